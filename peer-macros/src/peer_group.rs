//! Expands `#[peer_group]` and the arguments of `peer::main!`. Both generate an entry in the table
//! of groups. The entry for `peer::main!` applies to the whole test target.

use proc_macro2::{Group, Ident, TokenStream};
use quote::quote;
use syn::parse::{ParseStream, Parser as _};
use syn::{Attribute, Token, Visibility};

use crate::arguments::MacroArguments;
use crate::errors::MacroErrors;
use crate::{argument_values, hook, path};

const GROUP_ARGUMENTS: [&str; 7] = [
    "parallel",
    "sequence",
    "shuffle[ = 42]",
    "timetrap = \"30s\"",
    "weight = 3",
    "network",
    path::CRATE_ARGUMENT,
];
const SUITE_ARGUMENTS: [&str; 3] = ["timetrap = \"30s\"", "weight = 3", "network"];
/// The arguments about warnings, which both a group and a suite take.
const WARNING_ARGUMENTS: [&str; 2] = ["strict", "allow = [\"panic\"]"];

/// Emits the module with additional items: its entry in the table of groups, and entries for the
/// functions that are hooks by their name. On an error, the module stays unchanged.
pub(crate) fn expand(arguments: TokenStream, item: TokenStream) -> TokenStream {
    let mut errors = MacroErrors::default();
    let known = [
        &GROUP_ARGUMENTS[..],
        &WARNING_ARGUMENTS,
        &argument_values::REPEATS,
    ]
    .concat();
    let arguments = MacroArguments::parse("#[peer_group]", arguments, &known, &mut errors);
    let fields = argument_values::entry_fields(&arguments, &mut errors);
    if let Some(sequence) = arguments.get("sequence")
        && arguments.has("parallel")
    {
        errors.add_at(
            sequence,
            "a group cannot be both `sequence` and `parallel`: remove one",
        );
    }
    let crate_path = path::peer_crate_path(&arguments, &mut errors);

    let module = errors.ok_or_add(parse_module.parse2(item.clone()));
    let InlineModule {
        head,
        name,
        content,
    } = match module {
        Some(module) if errors.is_empty() => module,
        _ => return quote!(#item #errors),
    };

    let import = path::import_private(&crate_path);
    let hooks = hook::entries_for_named_hooks(content.clone(), &import, &mut errors);
    if !errors.is_empty() {
        return quote!(#item #errors);
    }

    let location = path::source_location(name.span());
    let fields = quote!(module: ::core::module_path!(), place: #location, #fields);
    let entry = group_entry(&import, &fields);
    quote! {
        #[allow(clippy::wildcard_imports, reason = "clippy allows `use super::*` in test modules")]
        #head #name {
            #content
            #hooks
            #entry
        }
    }
}

/// Generates an anonymous constant that registers a group. Other fields than `fields` keep their
/// default.
fn group_entry(import: &TokenStream, fields: &TokenStream) -> TokenStream {
    let private = path::private_alias();
    let all_fields = quote!(#fields ..#private::Group::DEFAULT);
    let entry = path::table_entry("GROUPS", "Group", &all_fields);

    let cfg_test = path::cfg_test();
    quote! {
        #cfg_test
        const _: () = { #import #entry };
    }
}

struct InlineModule {
    /// The tokens before the name.
    head: TokenStream,
    name: Ident,
    /// The unparsed tokens between the braces.
    content: TokenStream,
}

fn parse_module(input: ParseStream<'_>) -> syn::Result<InlineModule> {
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

    let braces: Group = input.parse()?;
    Ok(InlineModule {
        head: quote!(#(#attributes)* #visibility #keyword),
        name,
        content: braces.stream(),
    })
}

/// Expands the arguments of `peer::main!(timetrap = "30s", weight = 3)`, which follow `$crate`.
pub(crate) fn expand_suite(input: TokenStream) -> TokenStream {
    let (crate_path, arguments) = path::split_crate_path(input);
    let mut errors = MacroErrors::default();
    let known = [&SUITE_ARGUMENTS[..], &WARNING_ARGUMENTS].concat();
    let arguments = MacroArguments::parse("peer::main!", arguments, &known, &mut errors);
    let fields = argument_values::entry_fields(&arguments, &mut errors);
    // A test target without settings needs no entry.
    if fields.is_empty() {
        return quote!(#errors);
    }

    // The entry leaves `module` empty, which tells the harness that this group is the suite.
    let entry = group_entry(&path::import_private(&crate_path), &fields);
    quote!(#entry #errors)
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
            repeat: #private::Repeat {
                rounds: 3u32,
                until: ::core::option::Option::Some(#private::Until::AnyFail)
            },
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
