//! The hook that runs before `main`. It turns a process that an origin has started into a node.

use peer_base::os;

use super::{boot, erlang, extension, serve};
use crate::protocol::wire::{NODE_ONLY_ARG, NODE_WITH_MAIN_ARG};

os::before_main!(before_main);

/// Runs in every process that links this crate, so it must be cheap in a process that is not a
/// node.
fn before_main(start: &os::BeforeMain) {
    // Keep the string `NODE_WITH_MAIN_ARG` in the executable. If a process does not become a node, the origin
    // searches its executable for this string to see whether it links this crate.
    std::hint::black_box(NODE_WITH_MAIN_ARG);
    let args = start.args();
    os::loader::restore_library_path(start);
    let has_tests = extension::get().before_main(start, &args);
    erlang::offer_functions();
    let Some(at) = args
        .iter()
        .position(|arg| arg == NODE_ONLY_ARG || arg == NODE_WITH_MAIN_ARG)
    else {
        if !has_tests && let Some(prepared) = erlang::prepare(&args, start) {
            *boot::PREPARED_NODE.lock() = Some(prepared);
        } else {
            extension::get().before_main_of_origin(start, &args, has_tests);
        }
        return;
    };
    start.hide_argument(at);
    let prepared = boot::prepare(args[at + 1..].to_vec());
    // Never run the `main` of a test executable in a node, because it would run the tests again.
    if args[at] == NODE_ONLY_ARG || has_tests {
        start.run_later_constructors();
        serve::serve_here(prepared);
    }
    *boot::PREPARED_NODE.lock() = Some(prepared);
}
