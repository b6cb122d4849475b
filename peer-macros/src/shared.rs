//! `#[shared]`. The unchanged body moves into an inner function, which only the host calls. The
//! outer function keeps the signature, and asks the host for the result.

use proc_macro2::{Span, TokenStream, TokenTree};
use quote::{ToTokens, format_ident, quote, quote_spanned};
use syn::{FnArg, Pat, Signature, Type, parse_quote};

use crate::arguments::MacroArguments;
use crate::errors::MacroErrors;
use crate::function::{AnnotatedFunction, first_and_last_span};
use crate::{argument_values, path};

pub(crate) fn expand(arguments: TokenStream, item: TokenStream) -> TokenStream {
    let mut errors = MacroErrors::default();
    let arguments = MacroArguments::parse(
        "#[shared]",
        arguments,
        &["timetrap = \"10m\"", path::CRATE_ARGUMENT],
        &mut errors,
    );
    let face = path::peer_crate_path(&arguments, &mut errors);
    let timetrap = Some(argument_values::entry_fields(&arguments, &mut errors))
        .filter(|field| !field.is_empty());
    let timetrap = timetrap.unwrap_or_else(|| quote!(timetrap: ::core::option::Option::None,));
    let expanded =
        AnnotatedFunction::parse("#[shared]", item.clone(), &mut errors).map(|function| {
            function.check(&mut errors);
            function.check_not_const(&mut errors);
            if let Some(word) = find_token(function.signature.to_token_stream(), "Self") {
                errors.add_at(
                    word,
                    "a shared function cannot use `Self`: write the name of the type",
                );
            }
            generate_wrapper(&function, &face, &timetrap, &mut errors)
        });
    if errors.is_empty() {
        quote!(#expanded)
    } else {
        quote!(#item #errors)
    }
}

fn generate_wrapper(
    function: &AnnotatedFunction,
    face: &TokenStream,
    timetrap: &TokenStream,
    errors: &mut MacroErrors,
) -> TokenStream {
    let AnnotatedFunction {
        attributes,
        visibility,
        signature,
        body,
    } = function;
    let (private, import) = (path::private_alias(), path::import_private(face));
    let (mut outer, inner) = (
        signature.clone(),
        Signature {
            ident: format_ident!("__shared"),
            ..signature.clone()
        },
    );
    let (mut names, mut decoded) = (Vec::new(), Vec::new());
    for (at, input) in outer.inputs.iter_mut().enumerate() {
        let FnArg::Typed(parameter) = input else {
            continue;
        };
        let name = if let Pat::Ident(it) = &*parameter.pat {
            it.ident.clone()
        } else {
            format_ident!("argument{at}")
        };
        *parameter.pat = parse_quote!(#name);
        names.push(name);
        decoded.push(decode_parameter(&parameter.ty, at, errors));
    }
    let (result, span) = function
        .return_type()
        .map_or((quote!(()), Span::call_site()), |ty| {
            (quote!(#ty), first_and_last_span(ty).0)
        });
    let there = path::private_alias_at(span);
    let convert = quote_spanned!(span=> #there::SharedResult::<#result>);
    let call = quote!(#private::call_shared(&__SHARED, ::std::vec![#(#private::encode_argument(&#names)),*]));
    let (run, reply) = match signature.asyncness {
        Some(_) => (quote!(__shared(#(#names),*).await), quote!(#call.await)),
        None => (
            quote!(#private::synchronous(move || __shared(#(#names),*)).await),
            quote!(#face::block_on(#call)),
        ),
    };
    let (name, place) = (
        function.name(),
        path::source_location(signature.ident.span()),
    );
    let (run, reply) = (
        quote_spanned!(span=> #convert::encode(#run)),
        quote_spanned!(span=> #convert::decode(&__SHARED, #reply)),
    );
    quote! {
        #(#attributes)*
        #visibility #outer {
            #import
            #[allow(unused_imports, reason = "unused if the function can fail")]
            use #private::SharedValue as _;
            #inner #body
            #[#private::linkme::distributed_slice(#private::SHARED)]
            #[linkme(crate = #private::linkme)]
            static __SHARED: #private::SharedFunction = #private::SharedFunction {
                module: ::core::module_path!(),
                name: #name,
                place: #place,
                #timetrap
                run: |__arguments| ::std::boxed::Box::pin(async move { #(let #names = #decoded;)* #run }),
            };
            #reply
        }
    }
}

/// Generates the value of the parameter at the index `at`.
fn decode_parameter(ty: &Type, at: usize, errors: &mut MacroErrors) -> TokenStream {
    let private = path::private_alias();
    match ty {
        Type::Group(group) => return decode_parameter(&group.elem, at, errors),
        _ if find_token(ty.to_token_stream().into_iter().skip(1).collect(), "&").is_some() => {
            errors.add_at(
                ty,
                "only a whole argument can be a reference: write an owned type inside, as in \
                 `&[String]`",
            );
        }
        Type::ImplTrait(_) => {
            errors.add_at(ty, "this function cannot be generic: write a concrete type")
        }
        Type::Reference(it) if it.mutability.is_some() => {
            errors.add_at(
                ty,
                "a shared function gets a copy of its arguments: remove `mut`",
            );
        }
        // The function runs only once, and serde decodes `str`, `Path` and slices into boxes.
        Type::Reference(syn::TypeReference { elem, .. }) => {
            let boxed =
                quote!(#private::decode_argument::<::std::boxed::Box<#elem>>(&__arguments[#at])?);
            return quote!(&*::std::boxed::Box::leak(#boxed));
        }
        _ => {}
    }
    quote!(#private::decode_argument::<#ty>(&__arguments[#at])?)
}

fn find_token(tokens: TokenStream, text: &str) -> Option<TokenTree> {
    tokens.into_iter().find_map(|token| match token {
        TokenTree::Group(group) => find_token(group.stream(), text),
        token => (token.to_string() == text).then_some(token),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_cannot_be_sent_is_refused() {
        let item = quote!(
            fn start(a: &str, b: &[&str], c: &mut u8, d: impl Send) -> Option<Self> {}
        );
        let text = expand(TokenStream::new(), item.clone()).to_string();
        assert!(text.starts_with(&item.to_string()), "{text}");
        assert_eq!(text.matches("compile_error").count(), 4, "{text}");
    }
}
