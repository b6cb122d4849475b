//! Expands `#[peer_test]`. It generates a `#[test]` function for the default test harness, and an
//! entry in the table of tests that `peer::main!` runs.
//!
//! With `harness = false`, cargo passes `--cfg test` but not `--test`, so the compiler drops the
//! `#[test]` function and keeps the table entry.

mod checks;

use proc_macro2::TokenStream;
use quote::{quote, quote_spanned};
use syn::{Attribute, Meta};

use self::checks::{check_arguments, check_function, is_test_log, makes_a_test, nodes_argument};
use crate::arguments::MacroArguments;
use crate::attributes::TestAttributes;
use crate::errors::MacroErrors;
use crate::function::{AnnotatedFunction, EndSpans, EntryParts, attribute_name};
use crate::{argument_values, path};

const KNOWN_ARGUMENTS: [&str; 23] = [
    "nodes = 4",
    "versions(\"v1.2\", \"self\")",
    "everywhere",
    "connection = \"tcp\"",
    "timetrap = \"30s\"",
    "flavor = \"multi_thread\"",
    "worker_threads = 2",
    "leaks = \"fail\"",
    "crashes = \"report\"",
    "strict",
    "allow = [\"panic\"]",
    "each = start_member",
    "retries = 2",
    "weight = 8",
    "exclusive",
    "own_dirs",
    "network",
    "clocks",
    "disks",
    "fillable",
    "incremental_syncs",
    "ports = [\"client\", \"raft\"]",
    path::CRATE_ARGUMENT,
];

pub(crate) fn expand(argument_tokens: TokenStream, item: TokenStream) -> TokenStream {
    let mut errors = MacroErrors::default();
    let known = [
        &KNOWN_ARGUMENTS[..],
        &argument_values::START_OPTIONS,
        &argument_values::REPEATS,
    ]
    .concat();
    let arguments =
        MacroArguments::parse("#[peer_test]", argument_tokens.clone(), &known, &mut errors);
    let fields = argument_values::entry_fields(&arguments, &mut errors);
    check_arguments(&arguments, &mut errors);
    let crate_path = path::peer_crate_path(&arguments, &mut errors);

    let Some(mut function) = AnnotatedFunction::parse("#[peer_test]", item.clone(), &mut errors)
    else {
        return quote!(#item #errors);
    };
    if function.attributes.iter().any(makes_cases) {
        // This drops `errors`, because the expansion for each case checks the arguments again.
        return with_test_attribute_last(&function, &crate_path, &argument_tokens);
    }

    if let Some(index) = function.attributes.iter().position(is_plain_test_log) {
        let test_log = function.attributes.remove(index);
        return wrapped_in(&test_log, &function, &crate_path, &argument_tokens);
    }

    let attributes = TestAttributes::sort(&function.attributes, &mut errors);
    check_function(&function, &attributes, &arguments, &mut errors);
    if errors.is_empty() {
        return generate_test(&function, &attributes, &arguments, &fields, &crate_path);
    }

    // Remove the test-only attributes, which would cause further compile errors on a plain
    // function.
    function
        .attributes
        .retain(|attribute| !needs_a_test(attribute));
    quote!(#function #errors)
}

/// Whether the attribute generates several test cases from the function, as `#[rstest]` does. Such
/// an attribute must expand before `#[peer_test]`, which is then applied to each case.
fn makes_cases(attribute: &Attribute) -> bool {
    matches!(
        &*attribute_name(attribute),
        "rstest" | "test_case" | "test_matrix"
    )
}

/// Whether the attribute is `#[test_log::test]`, without an argument.
fn is_plain_test_log(attribute: &Attribute) -> bool {
    is_test_log(attribute) && matches!(attribute.meta, Meta::Path(_))
}

/// Emits the function with `#[wrapper(peer::test(..))]`. The wrapper changes the body, and then
/// applies its argument in place of `#[test]`. That second expansion checks the arguments again.
fn wrapped_in(
    wrapper: &Attribute,
    function: &AnnotatedFunction,
    crate_path: &TokenStream,
    arguments: &TokenStream,
) -> TokenStream {
    let wrapper = wrapper.path();
    quote!(#[#wrapper(#crate_path::test(#arguments))] #function)
}

/// Whether the attribute belongs only on a test.
fn needs_a_test(attribute: &Attribute) -> bool {
    makes_a_test(attribute)
        || ["ignore", "should_panic"]
            .iter()
            .any(|name| attribute.path().is_ident(name))
}

/// Emits the function with `#[peer::test(..)]` below its other attributes, so that those expand
/// first.
fn with_test_attribute_last(
    function: &AnnotatedFunction,
    crate_path: &TokenStream,
    arguments: &TokenStream,
) -> TokenStream {
    let AnnotatedFunction {
        attributes,
        visibility,
        signature,
        body,
    } = function;
    quote!(#(#attributes)* #[#crate_path::test(#arguments)] #visibility #signature #body)
}

/// Generates the `#[test]` function, and an anonymous constant that contains the user's function
/// and its table entry.
fn generate_test(
    function: &AnnotatedFunction,
    attributes: &TestAttributes,
    arguments: &MacroArguments,
    fields: &TokenStream,
    crate_path: &TokenStream,
) -> TokenStream {
    let libtest_function = libtest_function(function, attributes, crate_path);
    let EntryParts {
        checks,
        requires,
        run,
    } = test_entry_parts(function, arguments);
    let nodes_check = nodes_check(arguments, &requires);
    let entry = test_entry(function, attributes, arguments, &requires, fields);

    let cfg_test = path::cfg_test();
    let import = path::import_private(crate_path);
    let cfg_attributes = &attributes.cfg;
    let body_attributes = &attributes.body;
    let AnnotatedFunction {
        signature, body, ..
    } = function;
    quote! {
        #cfg_test
        #libtest_function

        #cfg_test
        #(#cfg_attributes)*
        #[allow(clippy::unused_async, reason = "a test may be async for its runtime")]
        const _: () = {
            #import
            #(#body_attributes)*
            #signature #body
            #run
            #checks
            #nodes_check
            #entry
        };
    }
}

/// Generates the `#[test]` function, which runs the table entry with its module and name.
fn libtest_function(
    function: &AnnotatedFunction,
    attributes: &TestAttributes,
    crate_path: &TokenStream,
) -> TokenStream {
    let private_module = path::private_module_path(crate_path);
    let TestAttributes { test, cfg, .. } = attributes;
    let visibility = &function.visibility;
    let ident = &function.signature.ident;
    let name = function.name();

    quote! {
        #[::core::prelude::v1::test]
        #(#test)*
        #(#cfg)*
        #visibility fn #ident() {
            #private_module::run_test(::core::module_path!(), #name)
        }
    }
}

/// Generates the code that checks the test's parameters and calls it. The `Role` decides which
/// parameters are allowed.
fn test_entry_parts(function: &AnnotatedFunction, arguments: &MacroArguments) -> EntryParts {
    let private = path::private_alias();
    let role = if arguments.has("everywhere") {
        quote!(#private::Role::Everywhere)
    } else {
        let has_nodes = nodes_argument(arguments).is_some();
        quote!(#private::Role::Test { has_nodes: #has_nodes })
    };

    // Use the span of the return type, so that the compile error for an invalid return type points
    // to it.
    let span = function.return_type_span();
    let spanned_private = path::private_alias_at(span);
    let outcome = quote_spanned!(span=> #spanned_private::outcome);

    function.entry_parts(&role, &outcome, &quote!(BodyFuture))
}

/// Generates a constant that fails to compile if the test boots nodes that no parameter receives.
/// Returns `None` if the test has no nodes, or runs in them.
fn nodes_check(arguments: &MacroArguments, requires: &TokenStream) -> Option<TokenStream> {
    let nodes = nodes_argument(arguments)?;
    if arguments.has("everywhere") {
        return None;
    }

    let EndSpans { first, last } = EndSpans::of(nodes);
    let private = path::private_alias_at(first);
    let check = quote_spanned!(first=> #private::Requirement::check_nodes);
    let argument_list = quote_spanned!(last=> (#requires));
    Some(quote!(const _: () = #check #argument_list;))
}

/// Generates the entry in the table of tests. `fields` are those that the arguments set.
fn test_entry(
    function: &AnnotatedFunction,
    attributes: &TestAttributes,
    arguments: &MacroArguments,
    requires: &TokenStream,
    fields: &TokenStream,
) -> TokenStream {
    let private = path::private_alias();
    let name = function.name();
    let location = path::source_location(function.signature.ident.span());
    let TestAttributes {
        ignore,
        should_panic,
        ..
    } = attributes;
    let parameters = function.parameter_names();
    let is_synchronous = !function.is_async();
    let body_variant = if arguments.has("everywhere") {
        quote!(Everywhere)
    } else {
        quote!(Here)
    };

    let all_fields = quote! {
        module: ::core::module_path!(),
        name: #name,
        place: #location,
        ignore: #ignore,
        should_panic: #should_panic,
        requires: #requires,
        parameters: &[#(#parameters),*],
        is_synchronous: #is_synchronous,
        body: #private::Body::#body_variant(__run),
        #fields
        ..#private::Test::DEFAULT
    };
    path::table_entry("TESTS", "Test", &all_fields)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_become_fields() {
        let arguments = quote!(
            nodes = 4,
            connection = "tcp",
            timetrap = "30s",
            flavor = "multi_thread",
            worker_threads = 2,
            leaks = "fail",
            repeat = 9,
            retries = 2,
            weight = 8,
            exclusive,
            own_dirs
        );
        let body = quote!({
            let x = 1 + 1;
        });
        let text = expand(arguments, quote!(async fn adds(nodes: Nodes) #body)).to_string();

        let private = path::private_alias();
        let fields = quote! {
            nodes: 4u32,
            connection: #private::Connection::Tcp(0),
            timetrap: ::core::option::Option::Some(::core::time::Duration::from_millis(30000u64)),
            flavor: #private::Flavor::MultiThread,
            worker_threads: ::core::option::Option::Some(2u32 as usize),
            leaks: #private::Leaks::Fail,
            repeat: #private::Repeat { rounds: 9u32, ..#private::Repeat::ONCE },
            retries: 2u32,
            weight: ::core::option::Option::Some(8u32),
            exclusive: true,
            own_dirs: true,
        };
        assert!(
            text.contains(&fields.to_string()) && text.contains(&body.to_string()),
            "{text}"
        );
    }

    #[test]
    fn bad_input_comes_out_with_every_error() {
        let item = quote!(
            #[ignore]
            fn plain<T>(self) {}
        );
        let text = expand(quote!(node = 1, everywhere), item).to_string();
        assert!(text.starts_with("fn plain < T > (self) { }"), "{text}");
        assert_eq!(text.matches("compile_error").count(), 4, "{text}");
    }
}
