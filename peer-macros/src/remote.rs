//! `#[remote]`: emits the unchanged function and its entry in the table of remote functions.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use proc_macro2::{Delimiter, Group, TokenStream, TokenTree};
use quote::{ToTokens as _, format_ident, quote, quote_spanned};
use syn::spanned::Spanned;

use crate::arguments::MacroArguments;
use crate::errors::MacroErrors;
use crate::function::AnnotatedFunction;
use crate::{editor, path};

/// The maximum number of arguments: the length of the longest tuple for which both serde and std
/// implement their traits.
const MAX_ARGUMENTS: usize = 12;

/// The error for a function in an `impl` block or a trait.
const NOT_A_FREE_FUNCTION: &str = "`#[remote]` cannot go on an associated function: put it on a \
    free function, or remove it and write `node.call(async || Type::function(), ())`";

/// Expands `#[remote]`. `package` is the crate through which the user reached the macro: `peer` or
/// `peer-node`.
pub(crate) fn expand(package: &str, arguments: TokenStream, item: TokenStream) -> TokenStream {
    let mut errors = MacroErrors::default();
    let arguments = MacroArguments::parse(
        "#[remote]",
        arguments,
        &[path::CRATE_ARGUMENT, "erlang = \"mydb_admin\""],
        &mut errors,
    );
    let crate_path = path::crate_path_of(package, &arguments, &mut errors);

    let Some(function) = AnnotatedFunction::parse("#[remote]", item.clone(), &mut errors) else {
        return quote!(#item #errors);
    };
    match find_self(&function) {
        // The other mistakes do not matter, because the attribute must go.
        Some(token) => errors.add_at(token, NOT_A_FREE_FUNCTION),
        None => check(&function, &mut errors),
    }
    if !errors.is_empty() {
        return quote!(#item #errors);
    }

    let entry = remote_entry(&function, &arguments, &path::import_private(&crate_path));
    quote! {
        #[allow(clippy::needless_pass_by_value, reason = "a call passes owned arguments")]
        #item
        #entry
    }
}

/// Finds a `self` parameter, or else `Self` in the signature. A free function can have neither.
fn find_self(function: &AnnotatedFunction) -> Option<TokenStream> {
    match function.signature.receiver() {
        Some(receiver) => Some(receiver.to_token_stream()),
        None => find_self_type(function.signature.to_token_stream()),
    }
}

fn find_self_type(tokens: TokenStream) -> Option<TokenStream> {
    let mut follows_macro_name = false;
    for token in tokens {
        match &token {
            TokenTree::Ident(word) if word == "Self" => return Some(token.into()),
            // A block or the input of a macro may give `Self` a meaning of its own.
            TokenTree::Group(group)
                if group.delimiter() != Delimiter::Brace && !follows_macro_name =>
            {
                if let Some(found) = find_self_type(group.stream()) {
                    return Some(found);
                }
            }
            _ => {}
        }
        follows_macro_name = matches!(&token, TokenTree::Punct(sign) if sign.as_char() == '!');
    }
    None
}

/// Rejects argument and result types that would otherwise cause a confusing compile error. Other
/// invalid types are left to the compiler, which reports that they lack serde's traits.
fn check(function: &AnnotatedFunction, errors: &mut MacroErrors) {
    function.check(errors);
    if let Some(parameter) = function.parameters().nth(MAX_ARGUMENTS) {
        errors.add_at(
            parameter,
            format!(
                "a remote function takes at most {MAX_ARGUMENTS} arguments: put some into a struct"
            ),
        );
    }

    for parameter in function.parameters() {
        check_type(parameter.ty.to_token_stream(), errors);
    }
    if let Some(return_type) = function.return_type() {
        check_type(return_type.to_token_stream(), errors);
    }
}

/// Rejects `&`, `impl` and `_` at any depth of a type.
fn check_type(ty: TokenStream, errors: &mut MacroErrors) {
    for token in ty {
        match &token {
            TokenTree::Group(group) => check_type(group.stream(), errors),
            TokenTree::Punct(sign) if sign.as_char() == '&' => {
                errors.add_at(
                    token,
                    "a call cannot send a reference to another process: use an owned type, such as \
                     `String` for `&str`",
                );
            }
            TokenTree::Ident(word) if word == "impl" => {
                errors.add_at(
                    token,
                    "a remote function needs concrete types: replace `impl` with a concrete type \
                     (to return a future, write `async fn`)",
                );
            }
            TokenTree::Ident(word) if word == "_" => errors.add_at(
                token,
                "a call can only send owned data: use a concrete type or the lifetime `'static` in \
                 place of `_`",
            ),
            _ => {}
        }
    }
}

/// Generates the function's entry in the table of remote functions. A node looks it up by type
/// name, or by module and name.
fn remote_entry(
    function: &AnnotatedFunction,
    arguments: &MacroArguments,
    import: &TokenStream,
) -> TokenStream {
    let callee = function.callee();
    let name = function.name();
    let signature = signature_text(function);
    let arity = function.parameters().count();
    // This is the module name for calls from Erlang. An empty string means that there is none.
    let erlang = match arguments.get("erlang") {
        Some(argument) => argument.value.clone(),
        None => quote!(""),
    };
    let location = path::source_location(function.signature.ident.span());
    let handler = handler_expression(function);

    let entry = path::table_entry(
        "REMOTE_FUNCTIONS",
        "RemoteFunction",
        &quote! {
            type_name: || ::core::any::type_name_of_val(&#callee),
            module: ::core::module_path!(),
            name: #name,
            signature: #signature,
            arity: #arity,
            erlang: #erlang,
            place: #location,
            handler: #handler,
        },
    );

    let cfg_attributes = function.cfg_attributes();
    let assertions = assertions(function);
    let constant = beside_free_function(function, &quote!(#import #assertions #entry));
    quote! {
        #(#cfg_attributes)*
        #[allow(deprecated, reason = "the entry in the table does not use the function")]
        #constant
    }
}

/// Generates a constant that contains `items`, and fails to compile in an `impl` block or a trait.
///
/// An attribute cannot see what surrounds its function, so the constant finds that out by using its
/// own name as a pattern. The name of a free constant is in scope, and matches only `true`. The
/// name of an associated constant is not, so the pattern is a new variable and matches `false`.
fn beside_free_function(function: &AnnotatedFunction, items: &TokenStream) -> TokenStream {
    // The hash tells apart two `#[remote]` on one function, since the first one sees the second.
    let mut hasher = DefaultHasher::new();
    function.to_token_stream().to_string().hash(&mut hasher);
    let name = format_ident!("__REMOTE_{:X}", hasher.finish());

    quote! {
        const #name: ::core::primitive::bool = {
            const _: () = match false {
                #name => ::core::panic!(#NOT_A_FREE_FUNCTION),
                _ => {}
            };
            const _: () = { #items };
            true
        };
    }
}

/// Generates the `Handler` that answers a request by calling the function.
fn handler_expression(function: &AnnotatedFunction) -> TokenStream {
    let private = path::private_alias();
    let callee = function.callee();
    let function_type = function_type_placeholder(function);
    let argument_types = tuple_of_arguments(function);
    let generics = quote!(<#function_type, #argument_types, _>);

    if function.is_async() {
        let answer = quote!(#private::answer_async::#generics(#callee, request));
        quote!(#private::Handler::Async(|request| #answer))
    } else {
        let answer = quote!(#private::answer::#generics(#callee, request));
        quote!(#private::Handler::Sync(|request| #answer))
    }
}

/// The signature as text, with roughly the spaces that rustfmt writes.
fn signature_text(function: &AnnotatedFunction) -> String {
    let mut text = function.signature.to_token_stream().to_string();
    for sign in ["::", "<", ">", "&"] {
        text = text.replace(&format!("{sign} "), sign);
    }
    for sign in ["::", "<", ">", ",", ":", ";"] {
        text = text.replace(&format!(" {sign}"), sign);
    }

    // The first parenthesis begins the parameters. The arrow has lost a space because of its `>`.
    text.replacen(" (", "(", 1)
        .replace("->", " -> ")
        .replace("  ", " ")
}

/// Generates code that requires serde's traits for the argument and result types, so that the
/// compiler reports each invalid type at the function's definition.
fn assertions(function: &AnnotatedFunction) -> TokenStream {
    let arguments = function.parameters().map(|parameter| {
        let ty = &parameter.ty;
        let span = editor::error_span(ty.span());
        let private = path::private_alias_at(span);
        quote_spanned!(span=> #private::assert_sendable::<#ty>();)
    });
    // Stable Rust does not accept `!` as a type argument.
    let return_type = function
        .return_type()
        .filter(|ty| !matches!(ty, syn::Type::Never(_)));
    let result = return_type.map(|ty| {
        let span = editor::error_span(ty.span());
        let private = path::private_alias_at(span);
        quote_spanned!(span=> #private::assert_returnable::<#ty, _>();)
    });

    quote!(const _: fn() = || { #(#arguments)* #result };)
}

/// The types of the arguments as a tuple, with the span of the argument list.
fn tuple_of_arguments(function: &AnnotatedFunction) -> TokenStream {
    let arguments = function.parameters().map(|parameter| &parameter.ty);
    let mut tuple = Group::new(Delimiter::Parenthesis, quote!(#(#arguments,)*));
    tuple.set_span(editor::error_span(
        function.signature.paren_token.span.join(),
    ));
    tuple.into_token_stream()
}

/// Generates the `_` placeholder for the function's type in a list of generic arguments. The
/// placeholder gets the span of the return type, because only an invalid return type can cause an
/// error there.
fn function_type_placeholder(function: &AnnotatedFunction) -> TokenStream {
    let span = function
        .return_type()
        .map_or(function.callee().span(), Spanned::span);
    quote_spanned!(editor::error_span(span)=> _)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn expanded(item: TokenStream) -> String {
        expand("peer", TokenStream::new(), item).to_string()
    }

    #[test]
    fn the_function_stays_and_its_conditions_are_copied() {
        let item = quote!(
            #[cfg(unix)]
            pub fn sum(values: Vec<u64>) -> u64 {
                values.iter().sum()
            }
        );
        let text = expanded(item.clone());
        assert!(text.contains(&item.to_string()), "{text}");
        assert_eq!(text.matches("cfg (unix)").count(), 2, "{text}");
    }

    #[test]
    fn signatures_read_as_they_are_written() {
        for written in [
            "fn nothing()",
            "async fn lookup(key: String, deep: bool) -> Result<Option<String>, std::io::Error>",
            "const fn id(value: [u8; 16]) -> [u8; 16]",
        ] {
            let mut errors = MacroErrors::default();
            let item = format!("{written} {{}}").parse().expect("tokens");
            let function =
                AnnotatedFunction::parse("#[remote]", item, &mut errors).expect("a function");
            assert_eq!(signature_text(&function), written);
        }
    }

    #[test]
    fn bad_input_stays_with_every_error() {
        let item = quote!(
            unsafe fn both<T>(word: &str) -> impl Debug {}
        );
        let text = expanded(item.clone());
        assert!(text.starts_with(&item.to_string()));
        assert_eq!(text.matches("compile_error").count(), 4, "{text}");
    }
}
