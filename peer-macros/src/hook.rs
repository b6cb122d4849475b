//! The hook attributes. Each one emits the unchanged function and an entry for it in the hook
//! table.

use proc_macro2::{Ident, Span, TokenStream};
use quote::{quote, quote_spanned};

use crate::arguments::MacroArguments;
use crate::errors::MacroErrors;
use crate::function::{AnnotatedFunction, first_and_last_span};
use crate::path;

/// Expands the hook attribute named `attribute`. `moment` names the `Moment` variant that says when
/// the hook runs.
pub(crate) fn expand(
    attribute: &str,
    moment: &str,
    arguments: TokenStream,
    item: TokenStream,
) -> TokenStream {
    let mut errors = MacroErrors::default();
    let can_share = matches!(moment, "InitPerSuite" | "InitPerGroup");
    let known = &["shared", path::CRATE_ARGUMENT][usize::from(!can_share)..];
    let arguments =
        MacroArguments::parse(&format!("#[{attribute}]"), arguments, known, &mut errors);
    let import = path::import_private(&path::peer_crate_path(&arguments, &mut errors));
    let entry = AnnotatedFunction::parse(&format!("#[{attribute}]"), item.clone(), &mut errors)
        .map(|function| {
            function.check(&mut errors);
            function.check_not_const(&mut errors);
            hook_entry(
                &function,
                moment,
                &import,
                arguments.get("shared").is_some(),
            )
        });
    if !errors.is_empty() {
        return quote!(#item #errors);
    }
    quote! {
        #[allow(clippy::unused_async, reason = "a hook may be async for its runtime")]
        #item
        #entry
    }
}

/// The hooks that a group can have, as pairs of attribute name and `Moment` variant.
const GROUP_HOOKS: [(&str, &str); 4] = [
    ("init_per_group", "InitPerGroup"),
    ("end_per_group", "EndPerGroup"),
    ("init_per_testcase", "InitPerTestcase"),
    ("end_per_testcase", "EndPerTestcase"),
];

/// Generates hook entries for the functions of a group that count as hooks because of their name,
/// without a hook attribute. Such a function is async, has the name of a hook, and has none of this
/// library's attributes.
pub(crate) fn entries_for_named_hooks(
    module: TokenStream,
    import: &TokenStream,
    errors: &mut MacroErrors,
) -> TokenStream {
    let functions = AnnotatedFunction::all_in_module(module);
    let is_plain = |function: &AnnotatedFunction| {
        let mut ours =
            GROUP_HOOKS
                .iter()
                .map(|(name, _)| *name)
                .chain(["peer_test", "test", "remote"]);
        function.signature.asyncness.is_some() && !ours.any(|name| function.has_attribute(name))
    };
    let mut entries = TokenStream::new();
    // An explicit attribute takes precedence. For example, if a function has `#[init_per_group]`,
    // then another function that is named `init_per_group` is an ordinary function, not a hook.
    for (name, moment) in GROUP_HOOKS
        .iter()
        .filter(|(name, _)| !functions.iter().any(|other| other.has_attribute(name)))
    {
        for function in functions
            .iter()
            .filter(|function| function.name() == *name && is_plain(function))
        {
            function.check(errors);
            entries.extend(hook_entry(function, moment, import, false));
        }
    }
    entries
}

fn hook_entry(
    function: &AnnotatedFunction,
    moment: &str,
    import: &TokenStream,
    is_shared: bool,
) -> TokenStream {
    let (private, in_tests) = (path::private_alias(), path::cfg_test());
    let is_init = moment.starts_with("Init");
    let moment = Ident::new(moment, Span::call_site());
    let moment = quote!(#private::Moment::#moment);
    let (result, span) = match function.return_type() {
        Some(ty) => (quote!(#ty), first_and_last_span(ty).0),
        None => (quote!(()), Span::call_site()),
    };
    let there = path::private_alias_at(span);
    let returned = quote_spanned!(span=> #there::Returned::<#result>);
    let (outcome, output) = if is_init {
        (
            quote_spanned!(span=> #returned::provide),
            quote_spanned!(span=> #returned::OUTPUT),
        )
    } else {
        (
            quote_spanned!(span=> #there::ended),
            quote!(#private::Kind::of::<()>()),
        )
    };
    let shared = match is_shared {
        true => quote_spanned!(span=> ::core::option::Option::Some(#returned::codec)),
        false => quote!(::core::option::Option::None),
    };
    let registered = function.entry_parts(
        &quote!(#private::Role::Hook(#moment)),
        &outcome,
        &quote!(HookFuture),
    );
    let place = path::source_location(function.signature.ident.span());
    let (checks, requires, run) = (registered.checks, registered.requires, registered.run);
    let entry = path::table_entry(
        "HOOKS",
        "Hook",
        &quote! {
            module: ::core::module_path!(),
            moment: #moment,
            place: #place,
            requires: #requires,
            output: #output,
            shared: #shared,
            run: __run,
        },
    );
    let conditions = function.cfg_attributes();
    quote! {
        #in_tests
        #(#conditions)*
        const _: () = {
            #import
            #[allow(unused_imports, reason = "unused if the init can fail")]
            use #private::Infallible as _;
            #checks
            #run
            #entry
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_function_stays_and_its_conditions_are_copied() {
        let item = quote!(
            /// Text.
            #[cfg(unix)]
            pub async fn prepare(port: &u16) -> peer::Result<Cluster> {}
        );
        let text = expand(
            "init_per_group",
            "InitPerGroup",
            TokenStream::new(),
            item.clone(),
        )
        .to_string();
        assert!(
            text.contains(&item.to_string()) && text.contains("Moment :: InitPerGroup"),
            "{text}"
        );
        assert_eq!(text.matches("cfg (unix)").count(), 2, "{text}");
    }

    #[test]
    fn bad_input_stays_with_every_error() {
        let item = quote!(
            unsafe fn prepare<T>(self) {}
        );
        let text = expand("end_per_suite", "EndPerSuite", quote!(now), item.clone()).to_string();
        assert!(text.starts_with(&item.to_string()), "{text}");
        assert_eq!(text.matches("compile_error").count(), 4, "{text}");
    }
}
