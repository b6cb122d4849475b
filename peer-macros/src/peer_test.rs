//! Expands `#[peer_test]`. It generates a `#[test]` function for the default test harness, and an
//! entry in the table of tests that `peer::main!` runs.
//!
//! With `harness = false`, cargo passes `--cfg test` but not `--test`, so the compiler drops the
//! `#[test]` function and keeps the table entry.

use proc_macro2::{Span, TokenStream};
use quote::{quote, quote_spanned};
use syn::spanned::Spanned;
use syn::{Attribute, Type};

use crate::arguments::{MacroArgument, MacroArguments};
use crate::attributes::TestAttributes;
use crate::errors::MacroErrors;
use crate::function::{AnnotatedFunction, EntryParts, first_and_last_span};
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

pub(crate) fn expand(written: TokenStream, item: TokenStream) -> TokenStream {
    let mut errors = MacroErrors::default();
    let known = [
        &KNOWN_ARGUMENTS[..],
        &argument_values::START_OPTIONS,
        &argument_values::REPEATS,
    ]
    .concat();
    let arguments = MacroArguments::parse("#[peer_test]", written.clone(), &known, &mut errors);
    let fields = argument_values::entry_fields(&arguments, &mut errors);
    check_arguments(&arguments, &mut errors);
    let face = path::peer_crate_path(&arguments, &mut errors);
    let Some(mut function) = AnnotatedFunction::parse("#[peer_test]", item.clone(), &mut errors)
    else {
        return quote!(#item #errors);
    };
    if function.attributes.iter().any(makes_cases) {
        let AnnotatedFunction {
            attributes,
            visibility,
            signature,
            body,
        } = function;
        return quote!(#(#attributes)* #[#face::test(#written)] #visibility #signature #body);
    }
    let sorted = TestAttributes::sort(&function.attributes, &mut errors);
    check_function(&function, &sorted, &arguments, &mut errors);
    if errors.is_empty() {
        return generate_test(&function, &sorted, &arguments, &fields, &face);
    }
    // Remove the test-only attributes, which would cause further compile errors on a plain
    // function.
    function
        .attributes
        .retain(|attribute| !needs_a_test(attribute));
    quote!(#function #errors)
}

/// Returns the argument that makes the test boot nodes: `nodes`, or else `versions`.
fn nodes_argument(arguments: &MacroArguments) -> Option<&MacroArgument> {
    arguments.get("nodes").or_else(|| arguments.get("versions"))
}

/// Rejects arguments that have no meaning without another one.
fn check_arguments(arguments: &MacroArguments, errors: &mut MacroErrors) {
    let has_nodes = nodes_argument(arguments).is_some();
    match (arguments.get("exec"), arguments.get("versions")) {
        (None, Some(versions)) => {
            errors.add_at(
                &versions.name,
                "`versions` needs a program: add `exec = env!(\"CARGO_BIN_EXE_mydb\")`",
            );
        }
        (Some(exec), _) if !has_nodes => {
            errors.add_at(&exec.name, "`exec` needs nodes: add `nodes = 3`")
        }
        (Some(exec), _) if arguments.get("everywhere").is_some() => {
            errors.add_at(
                &exec.name,
                "`everywhere` runs the body of this test in each node, but the executable that \
                `exec` names does not contain that body: remove `exec` or `everywhere`",
            );
        }
        _ => {}
    }
    for option in [
        "program", "ready", "ports", "files", "input", "own_tmp", "user",
    ]
    .iter()
    .filter_map(|name| arguments.get(name))
    {
        if !has_nodes {
            errors.add_at(
                &option.name,
                format!("`{}` needs nodes: add `nodes = 3`", option.name),
            );
        } else if option.name == "program" && arguments.get("everywhere").is_some() {
            errors.add_at(
                &option.name,
                "`everywhere` runs the body of this test in each node, but a peer started with \
                `program` cannot run test code: remove `program` or `everywhere`",
            );
        }
    }
    if let Some(everywhere) = arguments.get("everywhere").filter(|_| !has_nodes) {
        errors.add_at(
            everywhere,
            "`everywhere` needs nodes: write `#[peer_test(nodes = 3, everywhere)]`",
        );
    }
    if let Some(own_dirs) = arguments.get("own_dirs").filter(|_| !has_nodes) {
        errors.add_at(
            own_dirs,
            "`own_dirs` needs nodes: add `nodes = 4`, or write `ct_peer!({ own_dir: true })`",
        );
    }
    let current_thread = arguments
        .get("flavor")
        .is_none_or(|flavor| flavor.value.to_string() == "\"current_thread\"");
    if let Some(threads) = arguments.get("worker_threads").filter(|_| current_thread) {
        errors.add_at(
            threads,
            "only a multi-threaded runtime has worker threads: add `flavor = \"multi_thread\"`",
        );
    }
}

/// Whether the attribute generates several test cases from the function, as `#[rstest]` does. Such
/// an attribute must expand before `#[peer_test]`, which is then applied to each case.
fn makes_cases(attribute: &Attribute) -> bool {
    matches!(
        &*attribute_name(attribute),
        "rstest" | "test_case" | "test_matrix"
    )
}

/// Whether the attribute itself makes a test, as `#[test]` and `#[tokio::test]` do.
fn makes_a_test(attribute: &Attribute) -> bool {
    matches!(&*attribute_name(attribute), "test" | "peer_test")
}

/// The last segment of the attribute's path.
fn attribute_name(attribute: &Attribute) -> String {
    attribute
        .path()
        .segments
        .last()
        .map(|last| last.ident.to_string())
        .unwrap_or_default()
}

/// Whether another macro generated the function. The check searches the function body for `helper`,
/// an identifier that occurs in the code that the other macro generates.
fn was_written_by(function: &AnnotatedFunction, helper: &str) -> bool {
    function.body.to_string().contains(helper)
}

fn needs_a_test(attribute: &Attribute) -> bool {
    makes_a_test(attribute)
        || ["ignore", "should_panic"]
            .iter()
            .any(|name| attribute.path().is_ident(name))
}

fn check_function(
    function: &AnnotatedFunction,
    sorted: &TestAttributes,
    arguments: &MacroArguments,
    errors: &mut MacroErrors,
) {
    function.check(errors);
    if let Some(other) = function
        .attributes
        .iter()
        .find(|attribute| makes_a_test(attribute))
    {
        // `#[rstest]` adds a `#[test]` to each case, unless the case has an attribute of that name.
        let is_generated = other
            .path()
            .span()
            .source_text()
            .is_some_and(|text| text.contains("rstest"));
        let remedy = match is_generated {
            true => {
                "`#[rstest]` does not recognise `#[peer_test]`: keep this attribute, and write \
                 `#[peer::test]` below it"
            }
            false => "`#[peer_test]` already makes this function a test: remove this attribute",
        };
        errors.add_at(other, remedy);
    }
    function.check_not_const(errors);
    if let Some(flavor) = arguments
        .get("flavor")
        .filter(|_| function.signature.asyncness.is_none())
    {
        errors.add_at(
            flavor,
            "a synchronous test has no runtime: remove `flavor`, or write `async fn`",
        );
    }
    let is_serial = ["local_async_serial_core", "local_serial_core"]
        .iter()
        .any(|name| was_written_by(function, name));
    let nodes = nodes_argument(arguments).filter(|_| is_serial);
    let serial = function
        .attributes
        .iter()
        .find(|attribute| attribute_name(attribute) == "serial");
    let serial = serial.filter(|_| function.parameters().next().is_some());
    if let Some(place) = nodes
        .map(|nodes| quote!(#nodes))
        .or_else(|| serial.map(|serial| quote!(#serial)))
    {
        errors.add_at(
            place,
            "`#[serial]` does not work for tests with parameters: write `#[peer_test(exclusive)]` \
             instead",
        );
    }
    let is_unit = |ty: &&Type| matches!(ty, Type::Tuple(tuple) if tuple.elems.is_empty());
    if let Some(result) = function
        .return_type()
        .filter(|ty| sorted.may_panic && !is_unit(ty))
    {
        errors.add_at(
            result,
            "a test with `#[should_panic]` cannot return a value: remove the return type, or \
            `#[should_panic]`",
        );
    }
}

fn generate_test(
    function: &AnnotatedFunction,
    sorted: &TestAttributes,
    arguments: &MacroArguments,
    fields: &TokenStream,
    face: &TokenStream,
) -> TokenStream {
    let (private, in_tests) = (path::private_alias(), path::cfg_test());
    let (import, private_of_face) = (path::import_private(face), path::private_module_path(face));
    let nodes = nodes_argument(arguments);
    let (role, body) = if arguments.get("everywhere").is_some() {
        (quote!(#private::Role::Everywhere), quote!(Everywhere))
    } else {
        let has_nodes = nodes.is_some();
        (
            quote!(#private::Role::Test { has_nodes: #has_nodes }),
            quote!(Here),
        )
    };
    // Use the span of the return type, so that the compile error for an invalid return type points
    // to it.
    let result = function
        .return_type()
        .map_or_else(Span::call_site, |result| first_and_last_span(result).0);
    let there = path::private_alias_at(result);
    let outcome = quote_spanned!(result=> #there::outcome);
    let EntryParts {
        checks,
        requires,
        run,
    } = function.entry_parts(&role, &outcome, &quote!(BodyFuture));
    let check_nodes = nodes
        .filter(|_| arguments.get("everywhere").is_none())
        .map(|nodes| {
            let (start, end) = first_and_last_span(nodes);
            let private = path::private_alias_at(start);
            let check = quote_spanned!(start=> #private::Requirement::check_nodes);
            let list = quote_spanned!(end=> (#requires));
            quote!(const _: () = #check #list;)
        });
    let TestAttributes {
        test,
        cfg,
        body: on_body,
        ignore,
        should_panic,
        ..
    } = sorted;
    let AnnotatedFunction {
        visibility,
        signature,
        body: block,
        ..
    } = function;
    let (ident, name, place) = (
        &signature.ident,
        function.name(),
        path::source_location(signature.ident.span()),
    );
    let is_synchronous = signature.asyncness.is_none();
    let parameters = function.parameter_names();
    let entry = path::table_entry(
        "TESTS",
        "Test",
        &quote! {
            module: ::core::module_path!(),
            name: #name,
            place: #place,
            ignore: #ignore,
            should_panic: #should_panic,
            requires: #requires,
            parameters: &[#(#parameters),*],
            is_synchronous: #is_synchronous,
            body: #private::Body::#body(__run),
            #fields
            ..#private::Test::DEFAULT
        },
    );
    quote! {
        #in_tests
        #[::core::prelude::v1::test]
        #(#test)*
        #(#cfg)*
        #visibility fn #ident() {
            #private_of_face::run_test(::core::module_path!(), #name)
        }

        #in_tests
        #(#cfg)*
        #[allow(clippy::unused_async, reason = "a test may be async for its runtime")]
        const _: () = {
            #import
            #(#on_body)*
            #signature #block
            #run
            #checks
            #check_nodes
            #entry
        };
    }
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
