//! The entry of this crate in the link-time table of the runtime.

use std::ffi::OsString;

use peer_node::diag::panic;
use peer_node::protocol::registry;
use peer_runtime::hook::{Harness, PEER_HARNESS};
use peer_runtime::os::Start;

use super::{declare, everywhere, fixture_host, plain_test, variables};

#[linkme::distributed_slice(PEER_HARNESS)]
static HARNESS: Harness = Harness {
    before_main,
    before_main_of_origin,
    threads: plain_test::THREADS,
};

/// Returns whether this executable has tests. If it does, also registers the remote functions that
/// run those tests in nodes.
fn before_main() -> bool {
    let is_test = declare::is_test_executable();
    if is_test {
        registry::add(&everywhere::FUNCTIONS);
    }
    is_test
}

fn before_main_of_origin(start: &Start, args: &[OsString]) {
    panic::wrap_default_hook();
    plain_test::follow_threads();
    variables::share_uses();
    fixture_host::serve_if_asked(start, args);
    variables::check(args);
}
