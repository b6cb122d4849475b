//! The arguments of attributes: `key = value`, `key(list)` or `flag`, separated by commas.

use proc_macro2::{Delimiter, Ident, TokenStream, TokenTree};
use quote::{ToTokens, quote};

use crate::errors::MacroErrors;

/// One parsed argument of an attribute. Its name has been checked: it is known to the attribute,
/// and occurs only once.
pub(crate) struct MacroArgument {
    pub(crate) name: Ident,
    pub(crate) value: TokenStream,
    /// An example of the argument, for error messages.
    pub(crate) example: &'static str,
}

pub(crate) struct MacroArguments(pub(crate) Vec<MacroArgument>);

impl MacroArguments {
    /// Splits and checks the arguments of `attribute`. `known` holds one example for each accepted
    /// argument. A one-word example denotes a flag, and square brackets mark an optional part, as
    /// in `shuffle[ = 42]`.
    pub(crate) fn parse(
        attribute: &str,
        input: TokenStream,
        known: &[&'static str],
        errors: &mut MacroErrors,
    ) -> Self {
        let mut found = Self(Vec::new());
        for piece in split_at_commas(input, errors) {
            let mut tokens = piece.clone().into_iter();
            let name = match tokens.next() {
                Some(TokenTree::Ident(name)) => name,
                _ => {
                    errors.add_at(
                        piece,
                        format!(
                            "each argument of this attribute must begin with its name, as in `{}`",
                            known[0]
                        ),
                    );
                    continue;
                }
            };
            let Some(example) = known
                .iter()
                .copied()
                .find(|example| name == name_in_example(example))
            else {
                errors.add_at(&name, unknown_argument_message(attribute, &name, known));
                continue;
            };
            let after_name = tokens.next();
            let rest: TokenStream = tokens.collect();
            let form = example[name_in_example(example).len()..].chars().next();
            let (is_valid, value) = match (form, after_name) {
                (None | Some('['), None) => (true, rest),
                (Some(' ' | '['), Some(TokenTree::Punct(sign))) => {
                    (sign.as_char() == '=' && !rest.is_empty(), rest)
                }
                (Some('('), Some(TokenTree::Group(list))) => (
                    list.delimiter() == Delimiter::Parenthesis && rest.is_empty(),
                    list.stream(),
                ),
                _ => (false, rest),
            };
            if !is_valid {
                errors.add_at(
                    piece,
                    format!("write `{}`", example.replace("[ = 42]", " = 42")),
                );
            } else if found.get(&name.to_string()).is_some() {
                errors.add_at(&name, format!("duplicate argument `{name}`: remove one"));
            } else {
                found.0.push(MacroArgument {
                    name,
                    value,
                    example,
                });
            }
        }
        found
    }

    pub(crate) fn get(&self, name: &str) -> Option<&MacroArgument> {
        self.0.iter().find(|argument| argument.name == name)
    }
}

fn name_in_example(example: &str) -> &str {
    example.split([' ', '[', '(']).next().unwrap_or(example)
}

/// Splits at the commas. A trailing comma is allowed.
fn split_at_commas(input: TokenStream, errors: &mut MacroErrors) -> Vec<TokenStream> {
    let mut pieces = vec![TokenStream::new()];
    for token in input {
        match (&token, pieces.last_mut()) {
            (TokenTree::Punct(comma), Some(piece)) if comma.as_char() == ',' => {
                if piece.is_empty() {
                    errors.add_at(
                        &token,
                        "there is no argument before this comma: remove the comma",
                    );
                } else {
                    pieces.push(TokenStream::new());
                }
            }
            (_, piece) => piece
                .into_iter()
                .for_each(|piece| piece.extend([token.clone()])),
        }
    }
    pieces.retain(|piece| !piece.is_empty());
    pieces
}

fn unknown_argument_message(attribute: &str, name: &Ident, known: &[&str]) -> String {
    let other = match name.to_string().as_str() {
        "ignore" => "#[ignore = \"why\"]",
        "should_panic" => "#[should_panic]",
        "cfg" => "#[cfg(..)]",
        _ => {
            let known: Vec<String> = known
                .iter()
                .map(|example| format!("`{}`", name_in_example(example)))
                .collect();
            return format!(
                "unknown argument `{name}`: `{attribute}` takes {}",
                known.join(", ")
            );
        }
    };
    format!("`{name}` is an attribute of its own: write `{other}` below this one")
}

impl ToTokens for MacroArgument {
    fn to_tokens(&self, tokens: &mut TokenStream) {
        let Self { name, value, .. } = self;
        tokens.extend(if value.is_empty() {
            quote!(#name)
        } else {
            quote!(#name = #value)
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(input: &str, found: &[&str], messages: &[&str]) {
        let mut errors = MacroErrors::default();
        let known = ["nodes = 4", "shuffle[ = 42]", "exclusive"];
        let input = input.parse().expect("the test's own input is valid");
        let arguments = MacroArguments::parse("#[test]", input, &known, &mut errors);
        let arguments: Vec<String> = arguments
            .0
            .iter()
            .map(|argument| argument.to_token_stream().to_string())
            .collect();
        assert_eq!(arguments, found);
        assert_eq!(errors.messages(), messages);
    }

    #[test]
    fn arguments_are_split_at_commas() {
        check("", &[], &[]);
        check(
            "nodes = 3, shuffle, exclusive,",
            &["nodes = 3", "shuffle", "exclusive"],
            &[],
        );
        check("shuffle = 1", &["shuffle = 1"], &[]);
    }

    #[test]
    fn every_mistake_is_reported() {
        check(
            "nods = 1, nodes, nodes(2), nodes = 2, nodes = 3, , 7, exclusive = true, shuffle =",
            &["nodes = 2"],
            &[
                "there is no argument before this comma: remove the comma",
                "unknown argument `nods`: `#[test]` takes `nodes`, `shuffle`, `exclusive`",
                "write `nodes = 4`",
                "write `nodes = 4`",
                "duplicate argument `nodes`: remove one",
                "each argument of this attribute must begin with its name, as in `nodes = 4`",
                "write `exclusive`",
                "write `shuffle = 42`",
            ],
        );
    }
}
