//! The hook attributes. Each one emits the unchanged function and an entry for it in the hook
//! table.

use proc_macro2::TokenStream;
use quote::{quote, quote_spanned};

use crate::arguments::MacroArguments;
use crate::errors::MacroErrors;
use crate::function::{AnnotatedFunction, EntryParts};
use crate::path;

/// When a hook runs. The harness has an enum with the same variants.
#[derive(Clone, Copy)]
pub(crate) enum Moment {
    InitPerSuite,
    EndPerSuite,
    InitPerGroup,
    EndPerGroup,
    InitPerTestcase,
    EndPerTestcase,
}

impl Moment {
    fn attribute_name(self) -> &'static str {
        match self {
            Self::InitPerSuite => "init_per_suite",
            Self::EndPerSuite => "end_per_suite",
            Self::InitPerGroup => "init_per_group",
            Self::EndPerGroup => "end_per_group",
            Self::InitPerTestcase => "init_per_testcase",
            Self::EndPerTestcase => "end_per_testcase",
        }
    }

    /// Generates the path of the variant in the harness.
    fn variant_path(self) -> TokenStream {
        let variant = match self {
            Self::InitPerSuite => quote!(InitPerSuite),
            Self::EndPerSuite => quote!(EndPerSuite),
            Self::InitPerGroup => quote!(InitPerGroup),
            Self::EndPerGroup => quote!(EndPerGroup),
            Self::InitPerTestcase => quote!(InitPerTestcase),
            Self::EndPerTestcase => quote!(EndPerTestcase),
        };
        let private = path::private_alias();
        quote!(#private::Moment::#variant)
    }

    fn is_init(self) -> bool {
        matches!(
            self,
            Self::InitPerSuite | Self::InitPerGroup | Self::InitPerTestcase
        )
    }

    fn known_arguments(self) -> &'static [&'static str] {
        match self {
            Self::InitPerSuite | Self::InitPerGroup => &["shared", path::CRATE_ARGUMENT],
            _ => &[path::CRATE_ARGUMENT],
        }
    }
}

/// Whether a hook has the argument `shared`.
#[derive(Clone, Copy)]
enum Sharing {
    Shared,
    NotShared,
}

/// Expands the attribute of the hook that runs at `moment`.
pub(crate) fn expand(moment: Moment, arguments: TokenStream, item: TokenStream) -> TokenStream {
    let mut errors = MacroErrors::default();
    let attribute = format!("#[{}]", moment.attribute_name());
    let arguments =
        MacroArguments::parse(&attribute, arguments, moment.known_arguments(), &mut errors);
    let crate_path = path::peer_crate_path(&arguments, &mut errors);

    let Some(function) = AnnotatedFunction::parse(&attribute, item.clone(), &mut errors) else {
        return quote!(#item #errors);
    };
    function.check(&mut errors);
    function.check_not_const(&mut errors);
    if !errors.is_empty() {
        return quote!(#item #errors);
    }

    let sharing = if arguments.has("shared") {
        Sharing::Shared
    } else {
        Sharing::NotShared
    };
    let import = path::import_private(&crate_path);
    let entry = hook_entry(&function, moment, &import, sharing);
    quote! {
        #[allow(clippy::unused_async, reason = "a hook may be async for its runtime")]
        #item
        #entry
    }
}

/// The hooks that a group can have.
const GROUP_HOOKS: [Moment; 4] = [
    Moment::InitPerGroup,
    Moment::EndPerGroup,
    Moment::InitPerTestcase,
    Moment::EndPerTestcase,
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
    let mut entries = TokenStream::new();
    for moment in GROUP_HOOKS {
        // An explicit attribute takes precedence. For example, if a function has
        // `#[init_per_group]`, then another function that is named `init_per_group` is an ordinary
        // function, not a hook.
        let name = moment.attribute_name();
        if functions
            .iter()
            .any(|function| function.has_attribute(name))
        {
            continue;
        }

        for function in &functions {
            if function.name() == name && function.is_async() && !has_peer_attribute(function) {
                function.check(errors);
                entries.extend(hook_entry(function, moment, import, Sharing::NotShared));
            }
        }
    }
    entries
}

/// Whether an attribute makes the function a hook of its group, a test, or a remote function.
fn has_peer_attribute(function: &AnnotatedFunction) -> bool {
    let hook_attributes = GROUP_HOOKS.map(Moment::attribute_name);
    hook_attributes
        .into_iter()
        .chain(["peer_test", "test", "remote"])
        .any(|name| function.has_attribute(name))
}

/// The parts of a hook's table entry that depend on its return type. They have the span of that
/// type, so that compile errors point to it.
struct ResultParts {
    /// The path of the function that converts the hook's result.
    outcome: TokenStream,
    /// The kind of value that the hook provides.
    output: TokenStream,
    /// An `Option` with the codec that carries the value of a shared hook to other processes.
    codec: TokenStream,
}

/// Generates the handling of the hook's result. An init hook provides a value to the tests, while
/// an end hook only succeeds or fails.
fn result_parts(function: &AnnotatedFunction, moment: Moment, sharing: Sharing) -> ResultParts {
    let return_type = function.return_type_or_unit();
    let span = function.return_type_span();
    let private = path::private_alias();
    let spanned_private = path::private_alias_at(span);
    let returned = quote_spanned!(span=> #spanned_private::Returned::<#return_type>);

    let codec = match sharing {
        Sharing::Shared => quote_spanned!(span=> ::core::option::Option::Some(#returned::codec)),
        Sharing::NotShared => quote!(::core::option::Option::None),
    };

    if moment.is_init() {
        ResultParts {
            outcome: quote_spanned!(span=> #returned::provide),
            output: quote_spanned!(span=> #returned::OUTPUT),
            codec,
        }
    } else {
        ResultParts {
            outcome: quote_spanned!(span=> #spanned_private::ended),
            output: quote!(#private::Kind::of::<()>()),
            codec,
        }
    }
}

/// Generates an anonymous constant that registers the function in the hook table.
///
/// The constant imports the trait `Infallible`, which supplies the items of `Returned<T>` for a
/// hook that returns no `Result`.
fn hook_entry(
    function: &AnnotatedFunction,
    moment: Moment,
    import: &TokenStream,
    sharing: Sharing,
) -> TokenStream {
    let private = path::private_alias();
    let ResultParts {
        outcome,
        output,
        codec,
    } = result_parts(function, moment, sharing);
    let moment = moment.variant_path();
    let role = quote!(#private::Role::Hook(#moment));
    let EntryParts {
        checks,
        requires,
        run,
    } = function.entry_parts(&role, &outcome, &quote!(HookFuture));

    let location = path::source_location(function.signature.ident.span());
    let entry = path::table_entry(
        "HOOKS",
        "Hook",
        &quote! {
            module: ::core::module_path!(),
            moment: #moment,
            place: #location,
            requires: #requires,
            output: #output,
            shared: #codec,
            run: __run,
        },
    );

    let cfg_test = path::cfg_test();
    let cfg_attributes = function.cfg_attributes();
    quote! {
        #cfg_test
        #(#cfg_attributes)*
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
        let text = expand(Moment::InitPerGroup, TokenStream::new(), item.clone()).to_string();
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
        let text = expand(Moment::EndPerSuite, quote!(now), item.clone()).to_string();
        assert!(text.starts_with(&item.to_string()), "{text}");
        assert_eq!(text.matches("compile_error").count(), 4, "{text}");
    }
}
