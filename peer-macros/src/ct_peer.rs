//! The macros `ct_peer!` and `ct_peer_name!`. The first starts a peer that is named after the
//! enclosing function. The second only returns such a name.

use proc_macro2::{Delimiter, Ident, TokenStream, TokenTree};
use quote::{ToTokens, quote};
use syn::ext::IdentExt as _;
use syn::parse::{ParseStream, Parser as _};
use syn::{Expr, Token};

use crate::arguments::first_argument_length;
use crate::errors::MacroErrors;
use crate::{editor, path, start_option};

const USAGE: &str = "`ct_peer!` takes options and a release";

/// Expands `ct_peer!()`, `ct_peer!(options)` or `ct_peer!(options, release)`. The last form skips
/// the test if that release of OTP is not installed.
pub(crate) fn expand(input: TokenStream) -> TokenStream {
    let mut errors = MacroErrors::default();
    let (crate_path, input) = path::split_crate_path(input);
    let (options, release) = split_release(input);
    let release = parse_single_expression(USAGE, release, &mut errors);
    let options = options_expression(options, &mut errors);

    let private = path::private_alias();
    let function_path = enclosing_function_path();
    let start = match release {
        Some(Expr::Array(list)) => {
            errors.add_at(
                list,
                "the second argument of `ct_peer!` selects a release and cannot be a list: put all \
                command line arguments into one list",
            );
            quote!(#private::ct_peer(#function_path, #options))
        }
        Some(release) => {
            let options = quote!(#private::StartOptions::from(#options).release(#release));
            quote!(#private::ct_peer_or_skip(#function_path, #options))
        }
        None => quote!(#private::ct_peer(#function_path, #options)),
    };

    wrap_in_block(&crate_path, &errors, &start)
}

/// Generates the start options from the first argument of `ct_peer!`. That is `{ key: value, .. }`,
/// a list of command-line arguments, another expression, or nothing.
fn options_expression(input: TokenStream, errors: &mut MacroErrors) -> TokenStream {
    let private = path::private_alias();
    let default = quote!(#private::StartOptions::new());

    if let Some(pairs) = single_group_content(&input, Delimiter::Brace) {
        let mut calls = option_calls(pairs.clone(), errors);
        if editor::is_active() {
            calls = half_typed_option_calls(pairs);
        }
        return quote!(#default #calls);
    }
    let is_empty_list =
        single_group_content(&input, Delimiter::Bracket).is_some_and(|list| list.is_empty());
    if is_empty_list {
        return default;
    }
    if begins_with_key(&input) {
        errors.add_at(
            input,
            "put the options in braces: `ct_peer!({ name: \"other\" })`",
        );
        return default;
    }

    match parse_single_expression(USAGE, input, errors) {
        Some(Expr::Array(list)) => {
            let arguments = start_option::argument_array(list.elems.iter());
            quote!(#default.args(#arguments))
        }
        Some(options) => quote!(#options),
        None => default,
    }
}

/// Splits input of the form `options, release` into its two parts. Input of any other form is
/// returned whole, as the options.
fn split_release(input: TokenStream) -> (TokenStream, TokenStream) {
    let parser = |input: ParseStream<'_>| {
        // Options in braces are not a Rust expression, so a single token tree is left unparsed.
        let is_single_tree = input.peek(syn::token::Brace) || input.peek2(Token![,]);
        let options = if is_single_tree {
            input.parse::<TokenTree>()?.into_token_stream()
        } else {
            input.parse::<Expr>()?.into_token_stream()
        };

        input.parse::<Token![,]>()?;
        let release = input.parse()?;
        Ok((options, release))
    };

    parser
        .parse2(input.clone())
        .unwrap_or((input, TokenStream::new()))
}

/// Expands `ct_peer_name!()`, or `ct_peer_name!(case)`, in which `case` replaces the name of the
/// enclosing function.
pub(crate) fn expand_name(input: TokenStream) -> TokenStream {
    let mut errors = MacroErrors::default();
    let (crate_path, input) = path::split_crate_path(input);
    let private = path::private_alias();

    let name =
        match parse_single_expression("`ct_peer_name!` takes one argument", input, &mut errors) {
            Some(case) => quote!(#private::ct_peer_name_of(::core::module_path!(), #case)),
            None => {
                let function_path = enclosing_function_path();
                quote!(#private::ct_peer_name(#function_path))
            }
        };
    wrap_in_block(&crate_path, &errors, &name)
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
    crate_path: &TokenStream,
    errors: &MacroErrors,
    expression: &TokenStream,
) -> TokenStream {
    let import = path::import_private(crate_path);
    if editor::is_active() {
        // The errors change with each typed letter, so they must follow the code at the cursor.
        quote!({ #import (#expression, { #errors }).0 })
    } else {
        quote!({ #import #errors #expression })
    }
}

/// Whether the input begins with `key:` or `key =`, but not with `name::` or `name ==`.
fn begins_with_key(input: &TokenStream) -> bool {
    let tokens: Vec<TokenTree> = input.clone().into_iter().collect();
    let [TokenTree::Ident(_), sign, rest @ ..] = &tokens[..] else {
        return false;
    };
    is_colon_or_equals(sign) && !rest.first().is_some_and(is_colon_or_equals)
}

fn is_colon_or_equals(token: &TokenTree) -> bool {
    matches!(token, TokenTree::Punct(sign) if matches!(sign.as_char(), ':' | '='))
}

/// If the input is a single token group with this delimiter, returns its content. A trailing comma
/// is allowed.
fn single_group_content(input: &TokenStream, delimiter: Delimiter) -> Option<TokenStream> {
    let tokens: Vec<TokenTree> = input.clone().into_iter().collect();
    let group = match &tokens[..] {
        [TokenTree::Group(group)] => group,
        [TokenTree::Group(group), TokenTree::Punct(comma)] if comma.as_char() == ',' => group,
        _ => return None,
    };
    (group.delimiter() == delimiter).then(|| group.stream())
}

/// Parses the whole input as one expression. Returns `None` for empty input, and after an error.
/// `usage` says what the macro takes, and begins the message about surplus arguments.
fn parse_single_expression(
    usage: &str,
    input: TokenStream,
    errors: &mut MacroErrors,
) -> Option<Expr> {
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

    errors.ok_or_add(parser.parse2(input))
}

/// Turns `key: value, ..` into the calls `.key(value)`. The compiler reports an unknown key as a
/// missing method.
fn option_calls(input: TokenStream, errors: &mut MacroErrors) -> TokenStream {
    let parser = |input: ParseStream<'_>| {
        let mut calls = TokenStream::new();
        let mut seen_keys = Vec::new();
        while !input.is_empty() {
            let (key, value) = parse_option(input)?;
            calls.extend(start_option::method_call(&key, &value));

            // These two methods append a value, while the others replace the previous one.
            let may_repeat = key == "arg" || key == "env_var";
            if seen_keys.contains(&key) && !may_repeat {
                errors.add_at(&key, format!("duplicate option `{key}`: remove one"));
            }
            seen_keys.push(key);

            if !input.is_empty() {
                input.parse::<Token![,]>()?;
            }
        }
        Ok(calls)
    };

    let calls = parser.parse2(input);
    errors.ok_or_add(calls).unwrap_or_default()
}

/// Like [`option_calls`], but accepts any input. A key without a colon or with an unfinished value
/// still becomes a call, in which the editor can complete it.
fn half_typed_option_calls(input: TokenStream) -> TokenStream {
    let tokens: Vec<TokenTree> = input.into_iter().collect();
    let mut rest = &tokens[..];
    let mut calls = TokenStream::new();
    while let [first, after_key @ ..] = rest {
        rest = after_key;
        let TokenTree::Ident(key) = first else {
            continue;
        };

        let mut value = TokenStream::new();
        if let [sign, after_sign @ ..] = after_key
            && is_colon_or_equals(sign)
        {
            let (value_tokens, after_value) =
                after_sign.split_at(first_argument_length(after_sign));
            value.extend(value_tokens.iter().cloned());
            rest = after_value;
        }

        let value = syn::parse2(value.clone()).unwrap_or(Expr::Verbatim(value));
        calls.extend(start_option::method_call(
            &editor::without_keyword(key),
            &value,
        ));
    }
    calls
}

/// Parses one `key: value`.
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
    fn half_typed_pairs_become_calls_too() {
        let calls =
            half_typed_option_calls(quote!(pro name: f::<u8, u8>(), in, ready: Ready::, dir:));
        let expected = quote!(.pro().name(f::<u8, u8>()).in_().ready(Ready::).dir());
        assert_eq!(calls.to_string(), expected.to_string());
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
