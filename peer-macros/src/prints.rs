//! Lets the `println!` and its relatives in the body of a test also record their text, for the timeline of a failure.
//!
//! Only the arguments change. The user's macro still prints, so libtest captures the same text, and lints see the same call.

use proc_macro2::{Delimiter, Group, TokenStream, TokenTree};
use quote::quote;

use crate::path;

/// Each macro, and what it adds to its text.
const MACROS: [(&str, &str); 4] = [("print", ""), ("println", "\n"), ("eprint", ""), ("eprintln", "\n")];

/// The keywords that may precede a negation in parentheses, which looks like the call of a macro.
const KEYWORDS: [&str; 6] = ["if", "while", "match", "return", "break", "in"];

/// Returns the body with each such call wrapped.
pub(crate) fn recorded(body: &TokenStream) -> TokenStream {
    // Most tests print nothing, and the search is much faster than the walk.
    let prints = body.to_string().contains("print") && !source_file().is_some_and(has_own_macro);
    prints.then(|| wrapped(body.clone())).flatten().unwrap_or_else(|| body.clone())
}

fn source_file() -> Option<TokenStream> {
    let path = proc_macro::is_available().then(|| proc_macro::Span::call_site().local_file())??;
    std::fs::read_to_string(path).ok()?.parse().ok()
}

/// Whether a file defines or imports another macro under one of the names. That macro may expect other arguments.
fn has_own_macro(file: TokenStream) -> bool {
    let mut all = Vec::new();
    add_words(file, &mut all);
    let is_name = |word: &String| MACROS.iter().any(|(name, _)| word == name);
    let imports = |item: &[String]| {
        let paths = item.iter().rposition(|word| word == "use").map_or(&[][..], |at| &item[at..]);
        let is_of_std = paths.iter().skip(1).find(|word| *word != ":").is_some_and(|first| first == "std");
        (1..paths.len()).any(|at| {
            let is_last = paths.get(at + 1).is_none_or(|next| next == ",");
            is_name(&paths[at]) && is_last && (!is_of_std || paths[at - 1] == "as")
        })
    };
    all.windows(3).any(|words| words[0] == "macro_rules" && is_name(&words[2]))
        || all.split(|it| it == ";").any(imports)
}

/// Adds all tokens, without their delimiters.
fn add_words(tokens: TokenStream, all: &mut Vec<String>) {
    for token in tokens {
        match token {
            TokenTree::Group(group) => add_words(group.stream(), all),
            token => all.push(token.to_string()),
        }
    }
}

/// `None` if nothing changes, so that groups keep their exact spans.
fn wrapped(tokens: TokenStream) -> Option<TokenStream> {
    let mut tokens: Vec<TokenTree> = tokens.into_iter().collect();
    // The compiler forgets the invisible parentheses around a fragment of `macro_rules!` in a stream that was rebuilt.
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

/// The new content of a group that follows the tokens `before`.
fn content(before: &[TokenTree], group: &Group) -> Option<TokenStream> {
    match before {
        // Another macro may use its input as text, and a module does not see the import of the private module.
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

/// Whether the tokens before the name of a macro end in no path, or in `std::`.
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
    fn a_file_may_have_its_own_macro() {
        let has = |source: &str| has_own_macro(source.parse().unwrap());
        assert!(has("macro_rules! println { ($a:expr) => {} }") && has("use log::{info as eprint, warn};"));
        assert!(has("fn f() { use a::print; }") && has("use std::format as println;"));
        assert!(!has("macro_rules! say { () => { println!() } }") && !has("use std::{println, print as info};"));
        assert!(!has("use crate::print::table; // use a::println;") && !has("let s = \"we use print\";"));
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
