//! Connects this crate to `peer-node`, whose hook runs before `main`.

use std::ffi::OsString;
use std::sync::Arc;

use peer_keeper::wire::KEEPER;
use peer_node::api::barrier::BarrierGate;
use peer_node::api::mailbox::{Mailboxes, Message};
use peer_node::diag::error::Error;
use peer_node::node::extension::{CapturedStack, Extension, PEER_EXTENSIONS};
#[cfg(feature = "test")]
use peer_node::protocol::registry;

#[cfg(feature = "test")]
use crate::harness;
use crate::process::{client, host};
use crate::{disk, net, os, scope};

#[linkme::distributed_slice(PEER_EXTENSIONS)]
static RUNTIME: &'static dyn Extension = &Runtime;

struct Runtime;

impl Extension for Runtime {
    fn before_main(&self, start: &os::Start, args: &[OsString]) -> bool {
        os::open_files::record();
        if args.len() == 2 && args[1] == KEEPER {
            peer_keeper::serve(start, disk::prepare_interception);
        }
        host::serve_if_asked(args);
        #[cfg(any(hosts, feature = "erlang"))]
        crate::process::launch::proxy_shell::serve_if_asked(args);
        net::serve_if_asked(args);
        // Exit handlers run in reverse order of registration. So these two run after all others: first `leave_all`,
        // then `end_keeper`.
        os::at_exit(client::end_keeper);
        os::at_exit(host::leave_all);
        is_test_executable()
    }

    fn before_main_of_origin(&self, has_tests: bool) {
        if has_tests {
            scope::has_peer_tests();
            client::run_by(std::os::unix::process::parent_id());
        }
        #[cfg(feature = "test")]
        scope::find_plain_tests(harness::plain_test_scope);
        #[cfg(feature = "faults")]
        crate::nemesis::watch_histories();
    }

    fn mailboxes(&self) -> Option<Arc<Mailboxes>> {
        Some(scope::mailboxes())
    }

    fn barrier_gate(&self, name: &str, origin: Option<Arc<dyn BarrierGate>>) -> Result<Arc<dyn BarrierGate>, Error> {
        scope::barrier_gate(name, origin)
    }

    fn send_to_peer(&self, home: u128, message: &Message) -> Option<Result<(), Error>> {
        scope::send_to_peer(home, message)
    }

    fn note(&self, text: &str) {
        scope::note(text);
    }

    /// Unlike the standard library, this reads only the debug information that the captured frames need.
    #[cfg(stacks)]
    fn capture_stack(&self) -> CapturedStack {
        let stack = peer_inspect::OwnStack::take();
        Box::new(move || stack.path())
    }

    /// Without the feature `stacks`, no stack is captured, which saves the cost of finding source locations.
    #[cfg(not(stacks))]
    fn capture_stack(&self) -> CapturedStack {
        Box::new(|| None)
    }
}

/// Returns whether this executable has tests. If it does, also registers the remote functions that run those tests in
/// nodes.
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
