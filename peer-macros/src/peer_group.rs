//! Expands `#[peer_group]` and the arguments of `peer::main!`. Both generate an entry in the table
//! of groups. The entry for `peer::main!` applies to the whole test target.

use proc_macro2::{Group, Ident, TokenStream};
use quote::quote;
use syn::parse::{ParseStream, Parser as _};
use syn::{Attribute, Token, Visibility};

use crate::arguments::MacroArguments;
use crate::errors::MacroErrors;
use crate::{argument_values, hook, path};

const WARNING_ARGUMENTS: [&str; 2] = ["strict", "allow = [\"panic\"]"];

pub(crate) fn expand(arguments: TokenStream, item: TokenStream) -> TokenStream {
    let mut errors = MacroErrors::default();
    let known = [
        "parallel",
        "sequence",
        "shuffle[ = 42]",
        "timetrap = \"30s\"",
        "weight = 3",
        "network",
        path::CRATE_ARGUMENT,
    ];
    let known = [&known[..], &WARNING_ARGUMENTS, &argument_values::REPEATS];
    let arguments = MacroArguments::parse("#[peer_group]", arguments, &known.concat(), &mut errors);
    let fields = argument_values::entry_fields(&arguments, &mut errors);
    if let (Some(sequence), Some(_)) = (arguments.get("sequence"), arguments.get("parallel")) {
        errors.add_at(
            sequence,
            "a group cannot be both `sequence` and `parallel`: remove one",
        );
    }
    let import = path::import_private(&path::peer_crate_path(&arguments, &mut errors));
    let module = parse_module
        .parse2(item.clone())
        .map_err(|error| errors.add(error))
        .ok();
    let (Some((head, name, content)), true) = (module, errors.is_empty()) else {
        return quote!(#item #errors);
    };
    let (private, in_tests, place) = (
        path::private_alias(),
        path::cfg_test(),
        path::source_location(name.span()),
    );
    let entry = path::table_entry(
        "GROUPS",
        "Group",
        &quote! {
            module: ::core::module_path!(),
            place: #place,
            #fields
            ..#private::Group::DEFAULT
        },
    );
    let content = content.stream();
    let hooks = hook::entries_for_named_hooks(content.clone(), &import, &mut errors);
    if !errors.is_empty() {
        return quote!(#item #errors);
    }
    quote! {
        #[allow(clippy::wildcard_imports, reason = "clippy allows `use super::*` in test modules")]
        #head #name {
            #content
            #hooks

            #in_tests
            const _: () = { #import #entry };
        }
    }
}

/// Parses a module into three parts: the tokens before its name, its name, and its unparsed
/// content.
fn parse_module(input: ParseStream<'_>) -> syn::Result<(TokenStream, Ident, Group)> {
    let attributes = input.call(Attribute::parse_outer)?;
    let visibility: Visibility = input.parse()?;
    if !input.peek(Token![mod]) {
        return Err(input.error("`#[peer_group]` goes on a module: move it to a `mod`"));
    }
    let keyword: Token![mod] = input.parse()?;
    let name = input.parse()?;
    if input.peek(Token![;]) {
        return Err(
            input.error("a group needs its tests in the same file: write `mod name { .. }`")
        );
    }
    Ok((
        quote!(#(#attributes)* #visibility #keyword),
        name,
        input.parse()?,
    ))
}

/// Expands the arguments of `peer::main!(timetrap = "30s", weight = 3)`, which follow `$crate`.
pub(crate) fn expand_suite(input: TokenStream) -> TokenStream {
    let (face, arguments) = path::split_crate_path(input);
    let mut errors = MacroErrors::default();
    let known = [
        &["timetrap = \"30s\"", "weight = 3", "network"][..],
        &WARNING_ARGUMENTS,
    ]
    .concat();
    let arguments = MacroArguments::parse("peer::main!", arguments, &known, &mut errors);
    let fields = argument_values::entry_fields(&arguments, &mut errors);
    if fields.is_empty() {
        return quote!(#errors);
    }
    let (private, in_tests, import) = (
        path::private_alias(),
        path::cfg_test(),
        path::import_private(&face),
    );
    let entry = path::table_entry(
        "GROUPS",
        "Group",
        &quote!(#fields ..#private::Group::DEFAULT),
    );
    quote! {
        #in_tests
        const _: () = { #import #entry };
        #errors
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_entry_stands_in_a_module_with_any_content() {
        let item = quote! {
            #[cfg(unix)]
            pub mod r#type {
                super fn future(syntax) <- 1;
            }
        };
        let text = expand(
            quote!(sequence, shuffle = 7, repeat_until_any_fail = 3, weight = 3),
            item.clone(),
        )
        .to_string();
        let whole = item.to_string();
        let unclosed = whole
            .strip_suffix('}')
            .expect("it ends with a brace")
            .trim_end();
        assert!(text.contains(unclosed) && text.ends_with('}'), "{text}");
        let private = path::private_alias();
        let fields = quote! {
            sequence: true,
            shuffle: true,
            seed: ::core::option::Option::Some(7u64),
            repeat: #private::Repeat { rounds: 3u32, until: ::core::option::Option::Some(#private::Until::AnyFail) },
            weight: ::core::option::Option::Some(3u32),
        };
        assert!(text.contains(&fields.to_string()), "{text}");
    }

    #[test]
    fn bad_input_stays_with_every_error() {
        let item = quote!(
            mod a;
        );
        let text = expand(
            quote!(sequence, parallel, repeat = many, repeat_until_all_ok = 3),
            item.clone(),
        )
        .to_string();
        assert!(text.starts_with(&item.to_string()), "{text}");
        assert_eq!(text.matches("compile_error").count(), 4, "{text}");
    }

    #[test]
    fn a_target_without_arguments_has_no_entry() {
        assert!(expand_suite(quote!(peer)).is_empty());
        let text = expand_suite(quote!(peer timetrap = "30s", weight = 0)).to_string();
        assert!(text.contains("from_millis (30000u64)"), "{text}");
        assert_eq!(text.matches("compile_error").count(), 1, "{text}");
    }
}
