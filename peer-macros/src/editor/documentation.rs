//! Reads the tables of arguments in the documentation of the macros, so that the editor shows the
//! same text as rustdoc.

/// One row of a table of arguments.
pub(super) struct DocumentedArgument<'a> {
    pub(super) name: &'a str,
    /// Markdown with an example, the meaning and the default.
    pub(super) text: String,
}

/// Returns the rows of the table in `page`.
pub(super) fn arguments_in(page: &str) -> Vec<DocumentedArgument<'_>> {
    page.lines().filter_map(parse_row).collect()
}

/// Parses ``| `example` | meaning |``, which may have a third cell with the default.
fn parse_row(line: &str) -> Option<DocumentedArgument<'_>> {
    let name = line.strip_prefix("| `")?.split([' ', '(', '`']).next()?;
    let mut cells = line.split('|').skip(1).map(str::trim);
    let example = cells.next()?;
    let meaning = cells.next()?;

    let text = match cells.next() {
        None | Some("") => format!("{example}: {meaning}."),
        Some(default) => format!("{example}: {meaning}.\n\nDefault: {default}."),
    };
    Some(DocumentedArgument { name, text })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proc_macro2::TokenStream;
    use quote::quote;

    use super::*;
    use crate::hook::{self, Moment};
    use crate::{peer_group, peer_test, remote, shared};

    /// Returns the names that the error about an unknown argument lists.
    fn accepted_names(expansion: &TokenStream) -> BTreeSet<String> {
        let text = expansion.to_string();
        let (_, list) = text.split_once("` takes ").expect("an error");
        let (list, _) = list.split_once('"').expect("the end of the message");
        let names = list.split(", ").map(|name| name.trim_matches('`'));
        names.map(str::to_owned).collect()
    }

    #[test]
    fn each_table_has_exactly_the_arguments_of_its_macro() {
        let wrong = || quote!(unknown);
        let item = TokenStream::new;
        let hook = |moment| hook::expand(moment, wrong(), item());

        for (name, expansion) in [
            ("remote", remote::expand("peer", wrong(), item())),
            ("node_remote", remote::expand("peer-node", wrong(), item())),
            ("peer_test", peer_test::expand(wrong(), item())),
            ("peer_group", peer_group::expand(wrong(), item())),
            ("shared", shared::expand(wrong(), item())),
            ("init_per_suite", hook(Moment::InitPerSuite)),
            ("end_per_suite", hook(Moment::EndPerSuite)),
            ("init_per_group", hook(Moment::InitPerGroup)),
            ("end_per_group", hook(Moment::EndPerGroup)),
            ("init_per_testcase", hook(Moment::InitPerTestcase)),
            ("end_per_testcase", hook(Moment::EndPerTestcase)),
            (
                "main_arguments",
                peer_group::expand_suite(quote!(peer unknown)),
            ),
        ] {
            let path = format!("{}/src/docs/{name}.md", env!("CARGO_MANIFEST_DIR"));
            let page = std::fs::read_to_string(path).expect("each macro has a page");
            let mut documented: Vec<_> = arguments_in(&page).iter().map(|row| row.name).collect();
            documented.sort_unstable();
            let accepted = Vec::from_iter(accepted_names(&expansion));
            assert_eq!(documented, accepted, "{name}");
        }
    }

    #[test]
    fn a_row_becomes_the_text_of_a_hover() {
        let row = parse_row("| `nodes = 4` | boots nodes | none |").expect("a row");
        assert_eq!(row.name, "nodes");
        assert_eq!(row.text, "`nodes = 4`: boots nodes.\n\nDefault: none.");
    }
}
