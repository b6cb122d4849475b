//! Queries on a snapshot of a peer, used to write a test's report.

use std::sync::atomic::Ordering;
use std::time::Instant;

use peer_base::diag::node_id::NodeId;
use peer_base::util::timeouts::Deadline;

use super::Snapshot;
use crate::calls::backtraces;
use crate::erlang;
use crate::options::kind::PeerKind;
use crate::os::stack_copy::ProcessCopy;
use crate::state::address;
use crate::state::peer_state::PeerState;

impl Snapshot {
    /// Asks the peer where its running async functions are waiting. Returns the name and the source
    /// location of each function.
    pub fn places(&self, deadline: Deadline) -> Vec<(String, String)> {
        let may_run = !self.calls.is_empty() || self.peer.history.has_cast.load(Ordering::Relaxed);
        if !may_run || self.state() != PeerState::Running {
            return Vec::new();
        }
        let places = if self.peer.identity.kind == PeerKind::Erlang {
            erlang::places
        } else {
            backtraces::places
        };
        places(&self.peer, deadline)
    }

    /// Asks the peer whether its own code has caught the most recent panic at this source location.
    /// Returns `false` if the peer is down.
    pub fn has_caught(&self, location: &str, deadline: Deadline) -> bool {
        self.state() == PeerState::Running && backtraces::is_caught(&self.peer, location, deadline)
    }

    /// Asks the peer for the backtrace of the panic with this number. Returns an empty string if
    /// the peer does not answer.
    pub fn backtrace(&self, panic: u64, deadline: Deadline) -> String {
        if self.state() == PeerState::Running {
            backtraces::of_panic(&self.peer, panic, deadline)
        } else {
            String::new()
        }
    }

    /// Asks the peer for the stacks of its threads.
    pub fn copied_stacks(&self, deadline: Deadline) -> Option<ProcessCopy> {
        backtraces::stacks(&self.peer, deadline)
    }

    /// Returns the peer's name and, if the peer runs on this machine, its process id. Returns
    /// `None` if the origin cannot interpret the peer's stacks, or if the peer is paused or not
    /// running.
    pub fn process(&self) -> Option<(String, Option<u32>)> {
        let is_here = self.peer.process.is_here();
        let is_known = if is_here {
            address::check_here(&self.peer, "look").is_ok()
        } else {
            self.peer.link.same_build()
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
        let has_crashed = || match at < self.peer.identity.since {
            true => self.peer.history.crashed_after(at),
            false => {
                self.peer.has_crashed()
                    && self
                        .peer
                        .life
                        .unexpected
                        .get()
                        .is_some_and(|exit| exit.at <= until)
            }
        };
        &*self.peer.identity.name == name && has_crashed()
    }

    /// Returns the names of the functions whose calls were in flight at the time of the snapshot.
    pub fn called(&self) -> impl Iterator<Item = &str> {
        self.calls.iter().map(|call| &*call.name.function)
    }

    /// Returns a note for the report on how tracing the process may have changed the peer's
    /// behaviour.
    pub fn tracing_remark(&self) -> Option<String> {
        Some(format!(
            "{}: {}",
            self.id(),
            self.peer.process.tracing_remark()?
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
    pub fn at(&self) -> Instant {
        self.at
    }

    pub fn id(&self) -> NodeId {
        self.peer.identity.id()
    }
}
