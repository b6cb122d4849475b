//! Checks that only the module `procfs` of `peer-base` names paths in `/proc`.

use proc_macro2::TokenTree;

use crate::source::{Violations, attribute, end_of_item, files, is_cfg_test, libraries, line};

const OWNER: &str = "crates/peer-base/src/os/procfs";

pub(crate) fn paths_elsewhere() -> Violations {
    let (mut violations, libraries) = (Violations::default(), libraries());
    let is_checked = |path: &str| {
        libraries.iter().any(|folder| path.starts_with(folder)) && !path.starts_with(OWNER)
    };
    let suspects = files("rs")
        .into_iter()
        .filter(|file| file.text.contains("\"/proc"));
    for file in suspects.filter(|file| is_checked(&file.path) && !file.is_unit_tests()) {
        for line in lines_with_paths(&file.tokens()) {
            // A comparison with a path opens nothing.
            let from_line: String = file.text.lines().skip(line - 1).collect();
            let statement = from_line.split([';', '{', '}']).next().unwrap_or_default();
            if !statement.contains(".starts_with(") {
                violations.add(
                    &file.path,
                    line,
                    "a path in `/proc`",
                    "get the file from `peer_base::os::procfs`",
                );
            }
        }
    }
    violations
}

/// Finds the strings that are paths in `/proc`, outside of `#[cfg(test)]`.
fn lines_with_paths(tokens: &[TokenTree]) -> Vec<usize> {
    let (mut lines, mut at) = (Vec::new(), 0);
    while let Some(token) = tokens.get(at) {
        if attribute(tokens, at).is_some_and(|attribute| is_cfg_test(&attribute)) {
            at = end_of_item(tokens, at);
            continue;
        }
        match token {
            TokenTree::Group(group) => {
                lines.extend(lines_with_paths(&Vec::from_iter(group.stream())))
            }
            TokenTree::Literal(literal) => {
                let text = literal.to_string();
                let rest = text
                    .split_once('"')
                    .and_then(|(_, content)| content.strip_prefix("/proc"));
                lines.extend(
                    rest.filter(|rest| rest.starts_with(['/', '"']))
                        .map(|_| line(token)),
                );
            }
            _ => {}
        }
        at += 1;
    }
    lines
}

#[test]
fn paths_are_found_only_in_product_code() {
    let text = r#"/// Reads "/proc/stat".
        fn f() { open(format!("/proc/{pid}")); }
        const ALL: &CStr = c"/proc";
        const OTHERS: [&str; 2] = ["/process", "mount `/proc`"];
        #[cfg(test)] mod tests { const OWN: &str = "/proc/self"; }"#;
    let file = crate::source::Source {
        path: "x.rs".to_owned(),
        text: text.to_owned(),
    };
    assert_eq!(lines_with_paths(&file.tokens()), [2, 3]);
}
