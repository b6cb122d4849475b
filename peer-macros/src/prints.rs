//! Makes `println!` and the other print macros in a test body also record their text, for the timeline of a failed
//! test.
//!
//! Only the arguments change. The user's macro still prints, so libtest captures the same text, and lints see the same call.
//!
//! Stable Rust cannot read libtest's captured output, and redirecting standard output to a pipe would lose the last
//! lines of a process that aborts. So the arguments are wrapped in a value that records a copy of the text when it is
//! formatted. The body stays as it is if the crate may give the name of a print macro another meaning (see
//! `own_prints`).

use proc_macro2::{Delimiter, Group, TokenStream, TokenTree};
use quote::quote;

use crate::{own_prints, path};

/// The name of each print macro, and the suffix that it appends to its text.
const MACROS: [(&str, &str); 4] = [("print", ""), ("println", "\n"), ("eprint", ""), ("eprintln", "\n")];

/// Keywords that can precede `!(..)`. Such a negation, as in `if !(done)`, would otherwise be mistaken for a macro
/// call.
const KEYWORDS: [&str; 6] = ["if", "while", "match", "return", "break", "in"];

/// Returns `body` with the arguments of each print macro wrapped, so that the printed text is recorded.
pub(crate) fn recorded(body: &TokenStream) -> TokenStream {
    // Most tests print nothing, and a substring search is much faster than walking the token tree.
    let prints = body.to_string().contains("print") && !own_prints::may_exist();
    prints.then(|| wrapped(body.clone())).flatten().unwrap_or_else(|| body.clone())
}

/// Wraps the arguments of the print macros in `tokens`. Returns `None` if nothing changes, so that unchanged groups
/// keep their exact spans.
fn wrapped(tokens: TokenStream) -> Option<TokenStream> {
    let mut tokens: Vec<TokenTree> = tokens.into_iter().collect();
    // Do not rebuild a stream that contains a `macro_rules!` fragment: the compiler would lose the invisible
    // parentheses around the fragment.
    if tokens.iter().any(|token| matches!(token, TokenTree::Group(group) if group.delimiter() == Delimiter::None)) {
        return None;
    }
    let mut has_changed = false;
    for at in 0..tokens.len() {
        let TokenTree::Group(group) = &tokens[at] else { continue };
        let Some(content) = content(&tokens[..at], group) else { continue };
        let mut changed = Group::new(group.delimiter(), content);
        changed.set_span(group.span());
        (tokens[at], has_changed) = (changed.into(), true);
    }
    has_changed.then(|| tokens.into_iter().collect())
}

/// Returns the rewritten content of `group`, or `None` to leave it unchanged. `before` holds the tokens that precede
/// the group.
fn content(before: &[TokenTree], group: &Group) -> Option<TokenStream> {
    match before {
        // Skip nested modules, because they cannot see the import of `peer::__private`. Also skip the input of other
        // macros, because those macros may turn their input into a string, as `stringify!` does.
        [.., TokenTree::Ident(word), TokenTree::Ident(_)] if word == "mod" => None,
        [.., TokenTree::Ident(word), _, TokenTree::Ident(_)] if word == "macro_rules" => None,
        [path @ .., TokenTree::Ident(name), TokenTree::Punct(bang)]
            if bang.as_char() == '!' && !KEYWORDS.iter().any(|word| name == word) =>
        {
            let (_, end) = MACROS.iter().find(|(known, _)| name == known)?;
            let (private, arguments) = (path::private(), group.stream());
            let has_format = matches!(arguments.clone().into_iter().next(), Some(TokenTree::Literal(_)));
            (has_format && is_of_std(path))
                .then(|| quote!("{}", #private::Printed(::core::format_args!(#arguments), #end)))
        }
        _ => wrapped(group.stream()),
    }
}

/// Whether a macro name is unqualified or qualified with `std::`. `before` holds the tokens that precede the name.
fn is_of_std(before: &[TokenTree]) -> bool {
    match before {
        [.., module, TokenTree::Punct(first), TokenTree::Punct(second)]
            if [first.as_char(), second.as_char()] == [':'; 2] =>
        {
            module.to_string() == "std"
        }
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn calls(body: &TokenStream) -> usize {
        recorded(body).to_string().matches("Printed").count()
    }

    #[test]
    fn prints_are_wrapped_at_any_depth() {
        let body = quote!({
            println!("a {}", 1);
            spawn(async { std::eprint!("b") });
            if !({
                eprintln!("c");
                true
            }) {}
        });
        assert_eq!(calls(&body), 3);
    }

    #[test]
    fn code_beside_a_fragment_of_a_macro_stays_as_it_is() {
        let sum = Group::new(Delimiter::None, quote!(1 + 1));
        assert_eq!(calls(&quote!({ println!("a"); #sum * 2 })), 0);
        assert_eq!(calls(&quote!({ println!("a"); f(#sum * 2) })), 1);
    }

    #[test]
    fn other_macros_and_modules_stay_as_they_are() {
        let body = quote!({
            println!();
            println!(target: "a");
            defmt::println!("{=u8}", 1);
            stringify!(println!("a"));
            macro_rules! say {
                () => {
                    println!("a")
                };
            }
            mod inner {
                fn say() {
                    println!("a")
                }
            }
        });
        assert_eq!(calls(&body), 0);
    }
}
