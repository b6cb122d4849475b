//! The arguments of attributes: `key = value`, `key(list)` or `flag`, separated by commas.
//!
//! Each attribute declares the arguments that it accepts by a list of *examples*, such as
//! `nodes = 4`. An example gives the name and the form of an argument, and error messages quote it.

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

impl MacroArgument {
    /// Parses the tokens between two commas, and checks them against the examples in `known`.
    fn parse(attribute: &str, input: &TokenStream, known: &[&'static str]) -> syn::Result<Self> {
        let mut tokens = input.clone().into_iter();
        let Some(TokenTree::Ident(name)) = tokens.next() else {
            let message = format!(
                "each argument of this attribute must begin with its name, as in `{}`",
                known[0]
            );
            return Err(syn::Error::new_spanned(input, message));
        };

        let Some(example) = known
            .iter()
            .find(|example| name == name_in_example(example))
        else {
            let message = unknown_argument_message(attribute, &name, known);
            return Err(syn::Error::new_spanned(&name, message));
        };

        let Some(value) = ArgumentForm::of_example(example).parse_value(tokens) else {
            // The brackets in `shuffle[ = 42]` only mark the value as optional. Users do not write
            // them.
            let message = format!("write `{}`", example.replace("[ = 42]", " = 42"));
            return Err(syn::Error::new_spanned(input, message));
        };

        Ok(Self {
            name,
            value,
            example,
        })
    }
}

/// What must follow the name of an argument.
#[derive(Clone, Copy)]
enum ArgumentForm {
    /// Nothing, as in `exclusive`.
    Flag,
    /// A value, as in `nodes = 4`.
    Value,
    /// A value or nothing, as in `shuffle[ = 42]`.
    OptionalValue,
    /// A list in parentheses, as in `versions("v1.2", "self")`.
    List,
}

impl ArgumentForm {
    fn of_example(example: &str) -> Self {
        let after_name = &example[name_in_example(example).len()..];
        match after_name.chars().next() {
            None => Self::Flag,
            Some('[') => Self::OptionalValue,
            Some('(') => Self::List,
            Some(_) => Self::Value,
        }
    }

    /// Extracts the value, which is empty for a flag. Returns `None` if the tokens do not have this
    /// form.
    fn parse_value(self, mut after_name: impl Iterator<Item = TokenTree>) -> Option<TokenStream> {
        let first = after_name.next();
        let rest: TokenStream = after_name.collect();

        match (self, first) {
            (Self::Flag | Self::OptionalValue, None) => Some(TokenStream::new()),
            (Self::Value | Self::OptionalValue, Some(TokenTree::Punct(sign)))
                if sign.as_char() == '=' && !rest.is_empty() =>
            {
                Some(rest)
            }
            (Self::List, Some(TokenTree::Group(list)))
                if list.delimiter() == Delimiter::Parenthesis && rest.is_empty() =>
            {
                Some(list.stream())
            }
            _ => None,
        }
    }
}

/// The valid arguments of one attribute, in the order in which they are written.
pub(crate) struct MacroArguments(Vec<MacroArgument>);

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
        let mut arguments = Self(Vec::new());
        for piece in split_at_commas(input, errors) {
            match MacroArgument::parse(attribute, &piece, known) {
                Ok(MacroArgument { name, .. }) if arguments.has(&name.to_string()) => {
                    errors.add_at(&name, format!("duplicate argument `{name}`: remove one"));
                }
                Ok(argument) => arguments.0.push(argument),
                Err(error) => errors.add(error),
            }
        }
        arguments
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &MacroArgument> {
        self.0.iter()
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.get(name).is_some()
    }

    pub(crate) fn get(&self, name: &str) -> Option<&MacroArgument> {
        self.0.iter().find(|argument| argument.name == name)
    }
}

fn name_in_example(example: &str) -> &str {
    example.split([' ', '[', '(']).next().unwrap_or(example)
}

/// Splits at the commas between the arguments. A trailing comma is allowed.
pub(crate) fn split_at_commas(input: TokenStream, errors: &mut MacroErrors) -> Vec<TokenStream> {
    let tokens: Vec<TokenTree> = input.into_iter().collect();
    let mut pieces = Vec::new();
    let mut rest = &tokens[..];
    while !rest.is_empty() {
        let (piece, after) = rest.split_at(first_argument_length(rest));
        if piece.is_empty() {
            errors.add_at(
                &after[0],
                "there is no argument before this comma: remove the comma",
            );
        } else {
            pieces.push(piece.iter().cloned().collect());
        }
        rest = after.get(1..).unwrap_or_default();
    }
    pieces
}

/// Counts the tokens of the first argument. A value may contain commas, as `|node, rank| ..` does,
/// so the argument ends at the first comma that follows a whole expression. A malformed argument
/// ends at its first comma.
pub(crate) fn first_argument_length(tokens: &[TokenTree]) -> usize {
    let is_comma =
        |token: &TokenTree| matches!(token, TokenTree::Punct(sign) if sign.as_char() == ',');
    let is_expression =
        |tokens: &[TokenTree]| syn::parse2::<syn::Expr>(tokens.iter().cloned().collect()).is_ok();

    let ends: Vec<usize> = (0..tokens.len())
        .filter(|&index| is_comma(&tokens[index]))
        .chain([tokens.len()])
        .collect();
    let end_of_expression = ends.iter().find(|&&end| is_expression(&tokens[..end]));
    *end_of_expression.unwrap_or(&ends[0])
}

fn unknown_argument_message(attribute: &str, name: &Ident, known: &[&str]) -> String {
    let separate_attribute = match name.to_string().as_str() {
        "ignore" => Some("#[ignore = \"why\"]"),
        "should_panic" => Some("#[should_panic]"),
        "cfg" => Some("#[cfg(..)]"),
        _ => None,
    };
    if let Some(example) = separate_attribute {
        return format!("`{name}` is an attribute of its own: write `{example}` below this one");
    }

    let known_names: Vec<String> = known
        .iter()
        .map(|example| format!("`{}`", name_in_example(example)))
        .collect();
    format!(
        "unknown argument `{name}`: `{attribute}` takes {}",
        known_names.join(", ")
    )
}

impl ToTokens for MacroArgument {
    fn to_tokens(&self, tokens: &mut TokenStream) {
        let Self { name, value, .. } = self;
        name.to_tokens(tokens);
        if !value.is_empty() {
            tokens.extend(quote!(= #value));
        }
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
        check(
            "nodes = |a, _| a, shuffle = seed::<A, B>, exclusive",
            &[
                "nodes = | a , _ | a",
                "shuffle = seed ::< A , B >",
                "exclusive",
            ],
            &[],
        );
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
