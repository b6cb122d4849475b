//! The entry of this crate in the link-time table of the runtime.
#![allow(unsafe_code, reason = "linkme sets the sections of the entries")]

use peer_node::protocol::registry;

use super::{declare, everywhere, plain_test};
use crate::hook::{Harness, PEER_HARNESS};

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
