//! The interface through which `peer-runtime` adds its features to a process: starting peers,
//! scopes and tests.
//!
//! A server that links only `peer-node` has no extension, and gets the default methods of the
//! trait. `peer-runtime` registers its extension in a table that the linker builds. A cargo feature
//! of this crate would not work instead: cargo unifies features, so a feature that the tests enable
//! would also be enabled in the server.

use std::backtrace::Backtrace;
use std::ffi::OsString;
use std::io::{self, Write};
use std::sync::Arc;

pub use peer_base::diag::CONSOLE_PREFIX;
use peer_base::diag::trace::UserTrace;
use peer_base::diag::{backtrace, user_frames};
use peer_base::os::BeforeMain;

use crate::api::barrier::BarrierGate;
use crate::api::mailbox::{DeliveryProblem, MailboxMessage, Mailboxes, UnopenedMailbox};
use crate::diag::error::{BarrierBreakCause, DetailedKind, Error};
use crate::protocol::wire::change_report::ChangeReport;

/// A closure that owns a captured stack. Calling the closure looks up the source locations of the
/// user's frames, which is slow.
pub type CapturedStack = Box<dyn FnOnce() -> Option<UserTrace> + Send>;

/// Holds the extension, if this executable links one.
#[linkme::distributed_slice]
pub static PEER_EXTENSIONS: [&'static dyn ProcessExtension];

/// The behaviour that differs between a plain server and a process that can also start peers.
pub trait ProcessExtension: Sync {
    /// Runs before `main`, and before the process becomes a node. Returns whether this executable
    /// contains tests.
    ///
    /// If the process was started as a helper of this library, such as the keeper that supervises a
    /// peer, this method never returns.
    fn before_main(&self, _start: &BeforeMain, _args: &[OsString]) -> bool {
        false
    }

    /// Runs before `main` in a process that does not become a node.
    fn before_main_of_origin(&self, _start: &BeforeMain, _args: &[OsString], _has_tests: bool) {}

    /// Runs before a node sends its last message to its origin.
    fn before_halt(&self) {}

    /// Returns the mailboxes of the calling thread's scope, or `None` to use the mailboxes of the
    /// process.
    fn mailboxes(&self) -> Option<Arc<Mailboxes>> {
        None
    }

    /// Returns the gate to which the calling thread reports its arrival at the barrier `name`. In a
    /// node, `origin_gate` is the gate that forwards arrivals to the node's origin.
    fn barrier_gate(
        &self,
        name: &str,
        origin_gate: Option<Arc<dyn BarrierGate>>,
    ) -> Result<Arc<dyn BarrierGate>, Error> {
        origin_gate.ok_or_else(|| {
            Error::new(
                DetailedKind::Barrier(BarrierBreakCause::Refused),
                format!("barrier `{name}`"),
                "no other participant exists: this process is not a node",
            )
        })
    }

    /// Sends `message` to a peer that this process has started. `home` is the id that identifies
    /// the peer in mailbox addresses. Returns `None` if there is no such peer.
    fn send_to_peer(
        &self,
        _home: u128,
        _message: &MailboxMessage,
    ) -> Option<Result<(), DeliveryProblem>> {
        None
    }

    /// Reports that a message has not reached an open mailbox.
    fn report_undelivered(&self, problem: &DeliveryProblem, _sent_at: Option<&str>) {
        print_note(&problem.to_string());
    }

    /// Reports that this process, which is no node, has not received a value as it was sent.
    fn report_changed_value(&self, report: ChangeReport) {
        print_note(&report.text);
    }

    /// Reports that a receive from the mailbox `awaited` has timed out beside an `unopened` one.
    fn report_unopened_mailbox(&self, _awaited: &str, _unopened: UnopenedMailbox) {}

    /// Captures the stack of the calling thread.
    ///
    /// A server that links only this crate has no unwinder of ours, so it uses the slower backtrace
    /// of the standard library.
    fn capture_stack(&self) -> CapturedStack {
        let captured = Backtrace::force_capture();
        Box::new(move || {
            let no_source_root = "";
            let frames = backtrace::parse(&captured.to_string(), no_source_root);
            user_frames::extract_trace(&frames)
        })
    }
}

fn print_note(text: &str) {
    let lines: String = text
        .lines()
        .map(|line| format!("{CONSOLE_PREFIX}{line}\n"))
        .collect();
    // Fails only if standard error is closed, and then there is no reader.
    let _ = io::stderr().write_all(lines.as_bytes());
}

struct PlainServer;

impl ProcessExtension for PlainServer {}

/// The extension that this executable links, or else one with the default methods.
pub fn get() -> &'static dyn ProcessExtension {
    PEER_EXTENSIONS.first().copied().unwrap_or(&PlainServer)
}

/// Whether this executable links the extension, without which it cannot be an origin.
pub fn is_linked() -> bool {
    !PEER_EXTENSIONS.is_empty()
}
