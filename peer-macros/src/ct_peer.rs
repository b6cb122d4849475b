//! The macros `ct_peer!` and `ct_peer_name!`. The first starts a peer that is named after the
//! enclosing function. The second only returns such a name.

use proc_macro2::{Delimiter, Ident, TokenStream, TokenTree};
use quote::{ToTokens, quote};
use syn::ext::IdentExt as _;
use syn::parse::{ParseStream, Parser as _};
use syn::{Expr, Token};

use crate::errors::MacroErrors;
use crate::{path, start_option};

const USAGE: &str = "`ct_peer!` takes options and a release";

pub(crate) fn expand(input: TokenStream) -> TokenStream {
    let mut errors = MacroErrors::default();
    let (face, input) = path::split_crate_path(input);
    let private = path::private_alias();
    let (input, release) = split_release(input);
    let release = only_expression(USAGE, release, &mut errors);
    let default = quote!(#private::StartOptions::new());
    let options = match only_group(&input) {
        Some((Delimiter::Brace, pairs)) => {
            let calls = option_calls(pairs, &mut errors);
            quote!(#default #calls)
        }
        Some((Delimiter::Bracket, list)) if list.is_empty() => default,
        _ if begins_with_key(&input) => {
            errors.add_at(
                input,
                "put the options in braces: `ct_peer!({ name: \"other\" })`",
            );
            default
        }
        _ => match only_expression(USAGE, input, &mut errors) {
            Some(Expr::Array(list)) => {
                let arguments = start_option::argument_array(list.elems.iter());
                quote!(#default.args(#arguments))
            }
            options => options.map_or(default, |options| quote!(#options)),
        },
    };
    let here = enclosing_function_path();
    let start = match release {
        Some(Expr::Array(list)) => {
            errors.add_at(
                list,
                "the second argument of `ct_peer!` selects a release and cannot be a list: put all \
                command line arguments into one list",
            );
            quote!(#private::ct_peer(#here, #options))
        }
        Some(release) => {
            quote!(#private::ct_peer_or_skip(#here, #private::StartOptions::from(#options).release(#release)))
        }
        None => quote!(#private::ct_peer(#here, #options)),
    };
    wrap_in_block(&face, &errors, &start)
}

/// Splits input of the form `options, release` into its two parts. Input of any other form is
/// returned whole, as the options.
fn split_release(input: TokenStream) -> (TokenStream, TokenStream) {
    let parser = |input: ParseStream<'_>| {
        let options = match input.peek(syn::token::Brace) || input.peek2(Token![,]) {
            true => input.parse::<TokenTree>()?.into_token_stream(),
            false => input.parse::<Expr>()?.into_token_stream(),
        };
        input.parse::<Token![,]>()?;
        Ok((options, input.parse()?))
    };
    parser
        .parse2(input.clone())
        .unwrap_or((input, TokenStream::new()))
}

pub(crate) fn expand_name(input: TokenStream) -> TokenStream {
    let mut errors = MacroErrors::default();
    let (face, input) = path::split_crate_path(input);
    let private = path::private_alias();
    let name = match only_expression("`ct_peer_name!` takes one argument", input, &mut errors) {
        Some(case) => quote!(#private::ct_peer_name_of(::core::module_path!(), #case)),
        None => {
            let here = enclosing_function_path();
            quote!(#private::ct_peer_name(#here))
        }
    };
    wrap_in_block(&face, &errors, &name)
}

/// Generates code that returns the path of the surrounding function, with `::here` appended.
fn enclosing_function_path() -> TokenStream {
    quote!({
        fn here() {}
        ::core::any::type_name_of_val(&here)
    })
}

/// Wraps `expression` in a block that imports the `__private` module and emits a compile error for
/// each of `errors`. The expression is kept even if there are errors, so that the compiler reports
/// no follow-up errors.
fn wrap_in_block(
    face: &TokenStream,
    errors: &MacroErrors,
    expression: &TokenStream,
) -> TokenStream {
    let import = path::import_private(face);
    quote!({ #import #errors #expression })
}

/// Whether the input begins with `key:` or `key =`.
fn begins_with_key(input: &TokenStream) -> bool {
    let mut tokens = input.clone().into_iter();
    let (Some(TokenTree::Ident(_)), Some(TokenTree::Punct(sign))) = (tokens.next(), tokens.next())
    else {
        return false;
    };
    let is_path = matches!(tokens.next(), Some(TokenTree::Punct(next)) if matches!(next.as_char(), ':' | '='));
    matches!(sign.as_char(), ':' | '=') && !is_path
}

/// If the input is a single token group, returns its delimiter and content. A trailing comma is
/// allowed.
fn only_group(input: &TokenStream) -> Option<(Delimiter, TokenStream)> {
    let tokens: Vec<TokenTree> = input.clone().into_iter().collect();
    match &tokens[..] {
        [TokenTree::Group(group)] => Some((group.delimiter(), group.stream())),
        [TokenTree::Group(group), TokenTree::Punct(comma)] if comma.as_char() == ',' => {
            Some((group.delimiter(), group.stream()))
        }
        _ => None,
    }
}

/// Parses the whole input as one expression. Returns `None` for empty input, and after an error.
fn only_expression(usage: &str, input: TokenStream, errors: &mut MacroErrors) -> Option<Expr> {
    if input.is_empty() {
        return None;
    }
    let parser = |input: ParseStream<'_>| {
        let expression: Expr = input.parse()?;
        input.parse::<Option<Token![,]>>()?;
        let rest: TokenStream = input.parse()?;
        if rest.is_empty() {
            return Ok(expression);
        }
        Err(syn::Error::new_spanned(
            rest,
            format!("{usage}: remove the others"),
        ))
    };
    parser.parse2(input).map_err(|error| errors.add(error)).ok()
}

/// Turns `key: value, ..` into the calls `.key(value)`. The compiler reports an unknown key as a
/// missing method.
fn option_calls(input: TokenStream, errors: &mut MacroErrors) -> TokenStream {
    let parser = |input: ParseStream<'_>| {
        let (mut calls, mut seen) = (TokenStream::new(), Vec::new());
        while !input.is_empty() {
            let (key, value) = parse_option(input)?;
            calls.extend(start_option::method_call(&key, &value));
            if seen.contains(&key) && key != "arg" && key != "env_var" {
                errors.add_at(&key, format!("duplicate option `{key}`: remove one"));
            }
            seen.push(key);
            if !input.is_empty() {
                input.parse::<Token![,]>()?;
            }
        }
        Ok(calls)
    };
    parser.parse2(input).unwrap_or_else(|error| {
        errors.add(error);
        TokenStream::new()
    })
}

fn parse_option(input: ParseStream<'_>) -> syn::Result<(Ident, Expr)> {
    let key = Ident::parse_any(input)?;
    if !input.peek(Token![:]) || input.peek(Token![::]) {
        return Err(syn::Error::new(
            key.span(),
            "write each option as `key: value`; to pass an expression, remove the braces",
        ));
    }
    input.parse::<Token![:]>()?;
    if input.is_empty() || input.peek(Token![,]) {
        return Err(syn::Error::new(
            key.span(),
            format!("`{key}` has no value: write `{key}: value`"),
        ));
    }
    Ok((key, input.parse()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pairs_become_calls_in_their_order() {
        let mut errors = MacroErrors::default();
        let text = option_calls(
            quote!(name: "x", args: f::<u8, u8>(), connection: Connection::Tcp(0),),
            &mut errors,
        );
        assert!(errors.is_empty(), "{:?}", errors.messages());
        assert_eq!(
            text.to_string(),
            quote!(.name("x").args(f::<u8, u8>()).connection(Connection::Tcp(0))).to_string()
        );
    }

    #[test]
    fn an_error_leaves_an_expression() {
        let text = expand(quote!(peer { host: 1, host: "h" })).to_string();
        assert!(
            text.contains("compile_error") && text.contains(". host (\"h\")"),
            "{text}"
        );
        syn::parse_str::<Expr>(&text).expect("an expression");
    }
}
