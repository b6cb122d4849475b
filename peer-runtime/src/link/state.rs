//! The state of a peer's control connection. A peer that is not a node has no control connection,
//! and uses this state only for its standard input and its output.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::sync::{OnceLock, Weak};
use std::time::Duration;

use peer_base::util::mutex::Mutex;
use peer_node::diag::panic::RemoteBacktrace;

use super::call_name::CallName;
use super::handshake::NodeHello;
use super::late_results::LateResults;
use super::outbox::Outbox;
use super::pending_calls::{CallInFlight, PendingCalls};
use super::probe::LinkProbe;
use super::streams::IncomingStreams;
use super::unanswered::UnansweredCalls;
use crate::os;

/// A report shows a cancelled call for this long, because its time-out may have failed the test.
const CANCELLED_CALL_RETENTION: Duration = Duration::from_secs(1);

#[derive(Default)]
pub struct ControlLink {
    pub(crate) frame_limit: usize,
    /// Whether the node speaks the [older variant](crate::link::legacy_protocol) of the protocol.
    pub(crate) is_legacy_protocol: bool,
    /// The node's first message, in which it describes itself.
    pub(crate) hello: OnceLock<NodeHello>,
    pub(crate) outbox: Outbox,
    pub(crate) streams: IncomingStreams,
    pub(crate) calls: PendingCalls,
    pub(crate) late_results: LateResults,
    pub(crate) unanswered: UnansweredCalls,
    /// The closures that were cast and have not ended, by their numbers.
    pub(crate) cast_closures: Mutex<BTreeMap<u64, CallName>>,
    /// Weak references to the backtraces of the node's panics that may still be fetched.
    pub(crate) backtraces: Mutex<Vec<Weak<RemoteBacktrace>>>,
    /// Whether the node has announced that it is about to call `exit`.
    pub(crate) has_halted: AtomicBool,
    pub(crate) probe: Mutex<LinkProbe>,
    /// The node's process id, if the node was started through a command prefix and is a local
    /// descendant of the prefix process. Cleared when the connection ends.
    pub(crate) pid_behind_prefix: Mutex<Option<u32>>,
}

impl ControlLink {
    /// Returns the number that identifies the node's process in mailbox addresses. `None` until the
    /// node has sent its hello.
    pub fn home_id(&self) -> Option<u128> {
        self.hello.get().map(|hello| hello.home)
    }

    /// Whether any caller in the origin is waiting for the result of a remote call to this peer.
    pub(crate) fn has_waiting_caller(&self) -> bool {
        self.calls.in_flight().iter().any(|call| call.has_caller)
    }

    /// Returns the calls in flight, and then one for each function that has just been cancelled.
    pub(crate) fn calls_for_report(&self) -> Vec<CallInFlight> {
        let mut calls = self.calls.in_flight();
        for unanswered in self.unanswered.all() {
            let name = unanswered.name;
            let is_recent = unanswered.last_given_up_at.elapsed() < CANCELLED_CALL_RETENTION;
            let is_listed = calls.iter().any(|call| call.name.function == name.function);
            if name.is_shared && is_recent && !is_listed {
                calls.push(CallInFlight {
                    name,
                    elapsed: unanswered.last_given_up_at - unanswered.last_sent_at,
                    has_caller: false,
                    is_awaited_by_library: false,
                    waits_for: unanswered.waited_for,
                });
            }
        }
        calls
    }

    /// Whether the node runs the same executable as this process. False until its hello arrives.
    pub(crate) fn is_same_build(&self) -> bool {
        self.hello
            .get()
            .is_some_and(|hello| hello.build == os::build_id())
    }
}
