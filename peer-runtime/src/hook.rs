//! The hook that runs before main. It turns a process that was started as a node or a keeper into one.

use std::sync::Arc;

#[cfg(feature = "test")]
use crate::harness;
use crate::net;
use crate::node;
use crate::os;
use crate::os::loader;
use crate::process::client;
use crate::process::host;
use crate::process::keeper;
use crate::process::launch::{MAIN, SELF};
#[cfg(feature = "test")]
use crate::protocol::registry;
use crate::protocol::wire::keeper::KEEPER;
use crate::scope;

os::before_main!(before_main);

/// Runs in every process that links this crate, so it must cost little in a process that is neither.
fn before_main(start: &os::Start) {
    // Keeps this text in the executable: an origin searches for it if a process does not become a node.
    std::hint::black_box(MAIN);
    let args = start.args();
    loader::hide_variable(start);
    if args.len() == 2 && args[1] == KEEPER {
        keeper::serve(start);
    }
    host::serve_if_asked(&args);
    #[cfg(any(hosts, feature = "erlang"))]
    crate::process::launch::proxy_shell::serve_if_asked(&args);
    net::serve_if_asked(&args);
    node::erlang::offer_functions();
    // Registered first, so they run last, the second one before the first.
    os::at_exit(client::end_keeper);
    os::at_exit(host::leave_all);
    let is_test = is_test_executable();
    let Some(at) = args.iter().position(|arg| arg == SELF || arg == MAIN) else {
        if !is_test && let Some(prepared) = node::erlang::prepare(&args, start, || Arc::new(scope::root().clone())) {
            return node::keep(prepared);
        }
        if is_test {
            scope::has_peer_tests();
            client::run_by(std::os::unix::process::parent_id());
        }
        #[cfg(feature = "test")]
        scope::find_plain_tests(harness::plain_test_scope);
        return;
    };
    start.hide(at);
    let prepared = node::prepare(args[at + 1..].to_vec(), Arc::new(scope::root().clone()));
    // The main of a test executable would run the tests again, in every node.
    if args[at] == SELF || is_test {
        start.run_later_constructors();
        node::serve_here(prepared);
    }
    node::keep(prepared);
}

/// Whether this executable has tests. If so, registers the functions that run them in nodes.
#[cfg(feature = "test")]
fn is_test_executable() -> bool {
    let is_test = harness::is_test_executable();
    if is_test {
        registry::add(&harness::FUNCTIONS);
    }
    is_test
}

#[cfg(not(feature = "test"))]
fn is_test_executable() -> bool {
    false
}
