//! Queries on a snapshot of a peer, used to write a test's report.

use std::sync::atomic::Ordering;
use std::time::Instant;

use peer_base::diag::node_id::NodeId;
use peer_base::diag::stacks::SentClosure;
use peer_base::util::timeouts::Deadline;
use peer_node::protocol::wire::message::WaitingFunction;

use super::PeerSnapshot;
use crate::calls::node_queries;
use crate::erlang;
use crate::link::call_name::CallName;
use crate::options::peer_kind::PeerKind;
use crate::os::stack_copy::ProcessStackCopy;
use crate::state::address;
use crate::state::peer_state::PeerState;

/// The process of a peer whose stacks the origin can read.
#[derive(Debug)]
pub struct InspectableProcess {
    /// The process id, if the peer runs on this machine.
    pub local_pid: Option<u32>,
}

impl PeerSnapshot {
    /// Asks the peer where its running async functions are waiting.
    pub fn query_await_locations(&self, deadline: Deadline) -> Vec<WaitingFunction> {
        // A cast has no reply, so its function may still run although no call is in flight.
        let may_run_functions =
            !self.calls.is_empty() || self.peer.activities.has_cast.load(Ordering::Relaxed);
        if !may_run_functions || self.state() != PeerState::Running {
            return Vec::new();
        }

        if self.peer.identity.kind == PeerKind::Erlang {
            return erlang::blocked_call_stacks(&self.peer, deadline);
        }

        let calls = self.calls.iter().map(|call| &call.name);
        node_queries::fetch_waits(&self.peer, calls, deadline)
    }

    /// Asks the peer whether its own code has caught the most recent panic at this source location.
    /// Returns `false` if the peer is down.
    pub fn has_caught_panic(&self, location: &str, deadline: Deadline) -> bool {
        self.state() == PeerState::Running
            && node_queries::is_panic_caught(&self.peer, location, deadline)
    }

    /// Asks the peer for the backtrace of the panic with this number. Returns an empty string if
    /// the peer does not answer.
    pub fn query_panic_backtrace(&self, panic: u64, deadline: Deadline) -> String {
        if self.state() == PeerState::Running {
            node_queries::fetch_backtrace(&self.peer, panic, deadline)
        } else {
            String::new()
        }
    }

    /// Asks the peer for the stacks of its threads.
    pub fn query_stacks(&self, deadline: Deadline) -> Option<ProcessStackCopy> {
        node_queries::fetch_stacks(&self.peer, deadline)
    }

    /// Returns the peer's process. Returns `None` if the origin cannot interpret the peer's stacks,
    /// or if the peer is paused or not running.
    pub fn inspectable_process(&self) -> Option<InspectableProcess> {
        let is_local = self.peer.process.is_local();
        let can_read_stacks = if is_local {
            // The check fails behind a command such as `ssh`. Only its error names the operation.
            let operation = "look";
            address::check_process_accessible(&self.peer, operation).is_ok()
        } else {
            // The node sends a copy of its stacks, which the origin reads with its own executable.
            self.peer.link.is_same_build()
        };
        if !can_read_stacks || self.paused || self.state() != PeerState::Running {
            return None;
        }

        let local_pid = is_local.then(|| self.peer.identity.os_pid());
        Some(InspectableProcess { local_pid })
    }

    /// Returns the peer's process id, if the process runs on this machine and has not exited.
    pub fn local_pid(&self) -> Option<u32> {
        let pid = address::local_pid(&self.peer)?;
        if self.peer.process.has_ended() {
            return None;
        }
        Some(pid)
    }

    /// Whether this peer is named `name`, and the process that it was running at `since` has
    /// crashed. If that process is the peer's current one, it must have crashed by time `until`.
    pub fn crashed_between(&self, name: &str, since: Instant, until: Instant) -> bool {
        if self.name() != name {
            return false;
        }

        let is_earlier_process = since < self.peer.identity.spawned_at;
        if is_earlier_process {
            return self.peer.activities.crashed_after(since);
        }

        let unexpected_exit = &self.peer.lifecycle.unexpected;
        self.peer.has_crashed() && unexpected_exit.get().is_some_and(|exit| exit.at <= until)
    }

    /// Returns the names of the functions whose calls were in flight at the time of the snapshot.
    pub fn functions_in_flight(&self) -> impl Iterator<Item = &str> {
        self.calls.iter().map(|call| &*call.name.function)
    }

    /// Returns the closures that the peer may have been running at the time of the snapshot.
    pub fn sent_closures(&self) -> Vec<SentClosure> {
        let called = self
            .calls
            .iter()
            .filter(|call| call.waits_for.is_none())
            .map(|call| &call.name);
        let cast = self.peer.link.cast_closures.lock();

        let describe = |name: &CallName| {
            let source = name.closure?;
            Some(SentClosure {
                node: self.name().to_owned(),
                name: name.function.to_string(),
                type_name: source.type_name,
                sent_at: source.sent_at.into(),
            })
        };
        called.chain(cast.values()).filter_map(describe).collect()
    }

    /// Whether a function of the peer has returned an error between `since` and the time of the
    /// snapshot.
    pub fn has_returned_error(&self, since: Instant) -> bool {
        self.last_err
            .as_ref()
            .is_some_and(|err| err.received_at >= since)
    }

    /// Whether the peer is waiting at a barrier for other nodes.
    pub fn is_at_barrier(&self) -> bool {
        !self.barriers.is_empty()
    }

    /// Returns the time at which the snapshot was taken.
    pub fn taken_at(&self) -> Instant {
        self.taken_at
    }

    pub fn id(&self) -> NodeId {
        self.peer.identity.id()
    }
}
