//! Queries on a snapshot of a peer, used to write a test's report.

use std::sync::atomic::Ordering;
use std::time::Instant;

use peer_base::diag::node_id::NodeId;
use peer_base::util::timeouts::Deadline;

use super::PeerSnapshot;
use crate::calls::node_queries;
use crate::erlang;
use crate::options::peer_kind::PeerKind;
use crate::os::stack_copy::ProcessStackCopy;
use crate::state::address;
use crate::state::peer_state::PeerState;

impl PeerSnapshot {
    /// Asks the peer where its running async functions are waiting. Returns the name and the source
    /// location of each function.
    pub fn query_await_locations(&self, deadline: Deadline) -> Vec<(String, String)> {
        let may_run =
            !self.calls.is_empty() || self.peer.activities.has_cast.load(Ordering::Relaxed);
        if !may_run || self.state() != PeerState::Running {
            return Vec::new();
        }
        let places = if self.peer.identity.kind == PeerKind::Erlang {
            erlang::blocked_call_stacks
        } else {
            node_queries::fetch_await_locations
        };
        places(&self.peer, deadline)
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

    /// Returns the peer's name and, if the peer runs on this machine, its process id. Returns
    /// `None` if the origin cannot interpret the peer's stacks, or if the peer is paused or not
    /// running.
    pub fn inspectable_process(&self) -> Option<(String, Option<u32>)> {
        let is_here = self.peer.process.is_local();
        let is_known = if is_here {
            address::check_process_accessible(&self.peer, "look").is_ok()
        } else {
            self.peer.link.is_same_build()
        };
        let is_running = is_known && !self.paused && self.state() == PeerState::Running;
        is_running.then(|| {
            (
                self.name().to_owned(),
                is_here.then(|| self.peer.identity.os_pid()),
            )
        })
    }

    /// Returns the peer's process id, if the process runs on this machine and has not exited.
    pub fn local_pid(&self) -> Option<u32> {
        address::local_pid(&self.peer).filter(|_| !self.peer.process.has_ended())
    }

    /// Whether this peer is named `name`, and the process that it was running at time `at` has
    /// crashed. If that process is the peer's current one, it must have crashed by time `until`.
    pub fn crashed_between(&self, name: &str, at: Instant, until: Instant) -> bool {
        let has_crashed = || match at < self.peer.identity.spawned_at {
            true => self.peer.activities.crashed_after(at),
            false => {
                self.peer.has_crashed()
                    && self
                        .peer
                        .lifecycle
                        .unexpected
                        .get()
                        .is_some_and(|exit| exit.at <= until)
            }
        };
        &*self.peer.identity.name == name && has_crashed()
    }

    /// Returns the names of the functions whose calls were in flight at the time of the snapshot.
    pub fn functions_in_flight(&self) -> impl Iterator<Item = &str> {
        self.calls.iter().map(|call| &*call.name.function)
    }

    /// Returns a note for the report on how tracing the process may have changed the peer's
    /// behaviour.
    pub fn tracing_note(&self) -> Option<String> {
        Some(format!(
            "{}: {}",
            self.id(),
            self.peer.process.tracing_note()?
        ))
    }

    /// Whether a function of the peer has returned an error between `since` and the time of the
    /// snapshot.
    pub fn has_returned_error(&self, since: Instant) -> bool {
        self.last_err.as_ref().is_some_and(|(_, at)| *at >= since)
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
