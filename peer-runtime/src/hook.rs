//! Connects this crate to `peer-node`, whose hook runs before `main`.
//!
//! `peer-harness` in turn registers in a link-time table of this module. So this crate has no
//! feature for `junit`, and enabling that does not rebuild it.

use std::ffi::OsString;
use std::sync::Arc;

use peer_node::api::barrier::BarrierGate;
use peer_node::api::mailbox::{DeliveryProblem, MailboxMessage, Mailboxes, UnopenedMailbox};
use peer_node::diag::error::Error;
use peer_node::node::extension::{CapturedStack, PEER_EXTENSIONS, ProcessExtension};
use peer_node::protocol::wire::change_report::ChangeReport;

use crate::faults::provider as faults;
use crate::os::process_tree;
use crate::process::client;
use crate::{hosts, os, scope};

/// Has one entry if the executable links `peer-harness`.
#[linkme::distributed_slice]
pub static PEER_HARNESS: [HarnessCallbacks];

pub struct HarnessCallbacks {
    /// Runs before `main`. Returns whether this executable has tests.
    pub before_main: fn() -> bool,
    /// Runs before `main` in a process that does not become a node.
    pub before_main_of_origin: fn(&os::BeforeMain, &[OsString]),
    pub threads: scope::TestThreadHooks,
}

#[linkme::distributed_slice(PEER_EXTENSIONS)]
static RUNTIME: &'static dyn ProcessExtension = &RuntimeExtension;
os::link_tables::keep_table_entry!(RUNTIME);

struct RuntimeExtension;

impl ProcessExtension for RuntimeExtension {
    /// Prepares any process of this executable, and returns whether the executable has tests.
    fn before_main(&self, start: &os::BeforeMain, args: &[OsString]) -> bool {
        os::open_files::record_initial_limit();

        // This library starts its helper processes from the same executable. In such a process, one
        // of these calls does the helper's work, and never returns.
        process_tree::serve_if_asked(start, args, faults::prepare_interception);
        hosts::run_relay_if_asked(args);
        #[cfg(any(hosts, erlang))]
        crate::process::proxy_shell::serve_if_asked(args);
        if let Some(provider) = faults::linked_provider() {
            provider.before_main(args);
        }

        // Exit handlers run in reverse order of registration. So these two run after all others:
        // first `disconnect_all`, then `end_all_trees`.
        os::at_exit(process_tree::end_all_trees);
        os::at_exit(hosts::disconnect_all);

        for harness in PEER_HARNESS {
            let has_tests = (harness.before_main)();
            if has_tests {
                return true;
            }
        }
        false
    }

    /// Prepares a process that does not become a node.
    fn before_main_of_origin(&self, start: &os::BeforeMain, args: &[OsString], has_tests: bool) {
        if has_tests {
            // If the parent is a test runner, the keeper kills this process when that runner ends.
            client::record_runner(os::processes::parent_pid());
        }
        if let Some(provider) = faults::linked_provider() {
            provider.before_main_of_origin();
        }

        for harness in PEER_HARNESS {
            scope::set_thread_hooks(harness.threads);
            (harness.before_main_of_origin)(start, args);
        }
    }

    fn mailboxes(&self) -> Option<Arc<Mailboxes>> {
        Some(scope::mailboxes())
    }

    fn barrier_gate(
        &self,
        name: &str,
        origin: Option<Arc<dyn BarrierGate>>,
    ) -> Result<Arc<dyn BarrierGate>, Error> {
        scope::barrier_gate(name, origin)
    }

    fn send_to_peer(
        &self,
        home: u128,
        message: &MailboxMessage,
    ) -> Option<Result<(), DeliveryProblem>> {
        scope::send_to_peer(home, message)
    }

    fn before_halt(&self) {
        scope::report_before_halt();
    }

    fn report_undelivered(&self, problem: &DeliveryProblem, sent_at: Option<&str>) {
        scope::report_undelivered(problem, sent_at);
    }

    fn report_changed_value(&self, report: ChangeReport) {
        scope::report_changed_value(report);
    }

    fn report_unopened_mailbox(&self, awaited: &str, unopened: UnopenedMailbox) {
        scope::report_unopened_mailbox(awaited, unopened);
    }

    /// Unlike the standard library, this reads only the debug information that the captured frames
    /// need.
    fn capture_stack(&self) -> CapturedStack {
        let stack = peer_inspect::OwnStack::take();
        Box::new(move || stack.trace())
    }
}
