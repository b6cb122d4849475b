//! Reports the arguments, attributes and signatures of a test that do not fit together.

use syn::spanned::Spanned;
use syn::{Attribute, Type};

use crate::arguments::{MacroArgument, MacroArguments};
use crate::attributes::TestAttributes;
use crate::errors::MacroErrors;
use crate::function::{AnnotatedFunction, attribute_name};

/// Returns the argument that makes the test boot nodes: `nodes`, or else `versions`.
pub(super) fn nodes_argument(arguments: &MacroArguments) -> Option<&MacroArgument> {
    arguments.get("nodes").or_else(|| arguments.get("versions"))
}

/// Whether the attribute itself makes a test, as `#[test]` and `#[tokio::test]` do.
pub(super) fn makes_a_test(attribute: &Attribute) -> bool {
    matches!(&*attribute_name(attribute), "test" | "peer_test")
}

/// Whether the attribute is `test_log::test`, which starts a logger before the body of a test.
pub(super) fn is_test_log(attribute: &Attribute) -> bool {
    let segments = attribute.path().segments.iter();
    segments
        .map(|segment| &segment.ident)
        .eq(["test_log", "test"])
}

/// Rejects arguments that have no meaning without another one, or that contradict another one.
pub(super) fn check_arguments(arguments: &MacroArguments, errors: &mut MacroErrors) {
    if let Some(versions) = arguments.get("versions")
        && !arguments.has("exec")
    {
        errors.add_at(
            &versions.name,
            "`versions` needs a program: add `exec = env!(\"CARGO_BIN_EXE_mydb\")`",
        );
    }

    if nodes_argument(arguments).is_none() {
        reject_arguments_that_need_nodes(arguments, errors);
    } else if arguments.has("everywhere") {
        reject_other_executables(arguments, errors);
    }

    // `current_thread` is the default flavor.
    let is_current_thread = arguments
        .get("flavor")
        .is_none_or(|flavor| flavor.value.to_string() == "\"current_thread\"");
    if is_current_thread && let Some(threads) = arguments.get("worker_threads") {
        errors.add_at(
            threads,
            "only a multi-threaded runtime has worker threads: add `flavor = \"multi_thread\"`",
        );
    }
}

fn reject_arguments_that_need_nodes(arguments: &MacroArguments, errors: &mut MacroErrors) {
    let node_options = [
        "exec",
        "program",
        "ready",
        "ports",
        "files",
        "input",
        "own_tmp",
        "keep_children",
        "user",
    ];
    for name in node_options {
        if let Some(option) = arguments.get(name) {
            errors.add_at(
                &option.name,
                format!("`{name}` needs nodes: add `nodes = 3`"),
            );
        }
    }

    if let Some(everywhere) = arguments.get("everywhere") {
        errors.add_at(
            everywhere,
            "`everywhere` needs nodes: write `#[peer_test(nodes = 3, everywhere)]`",
        );
    }
    if let Some(own_dirs) = arguments.get("own_dirs") {
        errors.add_at(
            own_dirs,
            "`own_dirs` needs nodes: add `nodes = 4`, or write `ct_peer!({ own_dir: true })`",
        );
    }
}

/// Rejects `exec` and `program` in a test with `everywhere`.
fn reject_other_executables(arguments: &MacroArguments, errors: &mut MacroErrors) {
    if let Some(exec) = arguments.get("exec") {
        errors.add_at(
            &exec.name,
            "`everywhere` runs the body of this test in each node, but the executable that \
             `exec` names does not contain that body: remove `exec` or `everywhere`",
        );
    }
    if let Some(program) = arguments.get("program") {
        errors.add_at(
            &program.name,
            "`everywhere` runs the body of this test in each node, but a peer started with \
             `program` cannot run test code: remove `program` or `everywhere`",
        );
    }
}

pub(super) fn check_function(
    function: &AnnotatedFunction,
    attributes: &TestAttributes,
    arguments: &MacroArguments,
    errors: &mut MacroErrors,
) {
    function.check(errors);
    reject_second_test_attribute(function, errors);
    function.check_not_const(errors);

    if !function.is_async()
        && let Some(flavor) = arguments.get("flavor")
    {
        errors.add_at(
            flavor,
            "a synchronous test has no runtime: remove `flavor`, or write `async fn`",
        );
    }

    reject_serial_with_parameters(function, arguments, errors);

    if attributes.may_panic
        && let Some(return_type) = function.return_type()
        && !is_unit(return_type)
    {
        errors.add_at(
            return_type,
            "a test with `#[should_panic]` cannot return a value: remove the return type, or \
             `#[should_panic]`",
        );
    }
}

fn is_unit(ty: &Type) -> bool {
    matches!(ty, Type::Tuple(tuple) if tuple.elems.is_empty())
}

fn reject_second_test_attribute(function: &AnnotatedFunction, errors: &mut MacroErrors) {
    let Some(attribute) = function
        .attributes
        .iter()
        .find(|attribute| makes_a_test(attribute))
    else {
        return;
    };

    // `#[rstest]` and `#[test_log::test]` above this macro add a `#[test]`. Its span is theirs.
    let source_text = attribute.path().span().source_text().unwrap_or_default();
    let message = if source_text.contains("rstest") {
        "`#[rstest]` does not recognise `#[peer_test]`: keep this attribute, and write \
         `#[peer::test]` below it"
    } else if source_text.contains("test_log") || is_test_log(attribute) {
        "write `#[test_log::test]` below `#[peer_test]`, without an argument"
    } else {
        "`#[peer_test]` already makes this function a test: remove this attribute"
    };
    errors.add_at(attribute, message);
}

/// Rejects `#[serial]` of the crate `serial_test` on a test with parameters.
///
/// A `#[serial]` above `#[peer_test]` has already expanded, and shows only in the function's body.
/// The argument for nodes then stands in for the parameters. One below `#[peer_test]` is still an
/// attribute.
fn reject_serial_with_parameters(
    function: &AnnotatedFunction,
    arguments: &MacroArguments,
    errors: &mut MacroErrors,
) {
    const MESSAGE: &str = "`#[serial]` does not work for tests with parameters: write \
                           `#[peer_test(exclusive)]` instead";

    let has_parameters = function.parameters().next().is_some();
    if let Some(nodes) = nodes_argument(arguments)
        && was_generated_by_serial(function)
    {
        errors.add_at(nodes, MESSAGE);
    } else if has_parameters && let Some(serial) = function.find_attribute("serial") {
        errors.add_at(serial, MESSAGE);
    }
}

/// Whether the body has an identifier that occurs in the code that `#[serial]` generates.
fn was_generated_by_serial(function: &AnnotatedFunction) -> bool {
    let body = function.body.to_string();
    body.contains("local_async_serial_core") || body.contains("local_serial_core")
}
