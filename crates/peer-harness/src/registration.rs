//! The entry of this crate in the link-time table of the runtime.

use peer_node::protocol::registry;
use peer_runtime::hook::{Harness, PEER_HARNESS};

use super::{declare, everywhere, plain_test};

#[linkme::distributed_slice(PEER_HARNESS)]
static HARNESS: Harness = Harness { before_main, plain_test_scope: plain_test::scope };

/// Returns whether this executable has tests. If it does, also registers the remote functions that run those tests in
/// nodes.
fn before_main() -> bool {
    let is_test = declare::is_test_executable();
    if is_test {
        registry::add(&everywhere::FUNCTIONS);
    }
    is_test
}
