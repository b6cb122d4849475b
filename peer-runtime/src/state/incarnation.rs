//! One process of a peer. A restart replaces it.
//!
//! A `Handle` represents the peer across its restarts, and refers to the current `Incarnation`. An
//! incarnation groups the state of the process, mainly its `Identity`, `Link`, `Console` and
//! `Life`.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Instant;

use peer_base::diag::reason::Reason;
use peer_node::diag::error::{Error, ErrorKind};

use super::console::Console;
use super::crash_site::CrashSite;
use super::erlang_peer::ErlangPeer;
use super::identity::Identity;
use super::life::{Life, Status};
use super::machine::Request;
use super::pause::Pause;
use super::peer_state::PeerState;
use super::timeline::History;
use crate::link::state::Link;
use crate::output::last_words::{Explanation, explained};
use crate::process::client::Process;
use crate::verdicts::ending::{Cause, Ending};
use crate::verdicts::incidents::Incidents;
use crate::verdicts::observation::Observation;
use crate::verdicts::owner::{Owner, PeerEvent};

/// The state of one OS process of a peer, shared between the peer's handles and the control task.
pub struct Incarnation {
    pub identity: Identity,
    pub life: Life,
    pub link: Link,
    pub(crate) process: Arc<Process>,
    pub(crate) console: Console,
    pub(crate) pause: Pause,
    /// If the peer has a disk: whether a fault is holding or delaying one of its syncs.
    pub(crate) is_sync_stalled: Option<Arc<AtomicBool>>,
    pub(crate) history: History,
    pub(crate) crash_site: CrashSite,
    pub(crate) erlang: ErlangPeer,
    pub(crate) owner: Arc<dyn Owner>,
}

impl Incarnation {
    pub(crate) fn event(&self, event: PeerEvent<'_>) {
        self.owner.event(&self.identity.name, event);
    }

    /// The incidents of the peer's scope.
    pub fn incidents(&self) -> &Incidents {
        self.owner.incidents()
    }

    /// Records that the test has received a panic of this process as an error, unless the error
    /// goes elsewhere.
    pub fn panic_received(&self, location: &str) {
        if self.owner.errors_reach_test() {
            self.incidents()
                .panic_received(&self.identity.name, location);
        }
    }

    /// Records that the origin requests the end of the process. A report that it prints from now on
    /// announces nothing.
    pub(crate) fn record_end_request(&self) {
        self.life.end_requested_at.get_or_init(Instant::now);
        // A process that is exiting already does not react to the request.
        if !self.process.is_exiting() {
            self.console.announcements.lock().record_end_request();
        }
    }

    /// Records that a public function has told its caller something about the peer.
    /// `Observation::Error` is recorded only if the peer is down and the error reaches the test.
    pub(crate) fn observe(&self, observation: Observation) {
        if observation != Observation::Error
            || self.life.is_down() && self.owner.errors_reach_test()
        {
            self.life.observations.add(observation);
            if self.life.unexpected_exit().is_some() {
                self.event(PeerEvent::VerdictMayChange);
            }
        }
    }

    /// Whether the process has ended by a crash, expected or not.
    pub(crate) fn has_crashed(&self) -> bool {
        self.life
            .unexpected
            .get()
            .is_some_and(|exit| exit.ending.cause() == Cause::Crash && !exit.is_result())
    }

    /// Kills the process, and waits until it is gone. `operation` names the caller in the console
    /// note. Returns `false` if the process exited for another reason first.
    pub async fn kill(&self, operation: &str) -> bool {
        self.observe(Observation::Attempt);
        self.life.end_requested_at.get_or_init(Instant::now);
        let was_running = !self.process.has_ended();
        if was_running {
            self.console.fault(&format!("killed by `{operation}`"));
        }
        self.life.request(Request::Kill);
        self.life.wait_gone().await;
        let is_killed = self.life.ending.get().is_some_and(Ending::is_by_kill);
        if was_running && !is_killed {
            self.console.note(&format!(
                "`{operation}` came too late: the process had already begun to end"
            ));
        }
        is_killed
    }

    /// Resumes the process if it is paused. This is the first step of stopping a peer, and of
    /// ending its scope.
    pub(crate) async fn undo_pause(&self) {
        let _turn = self.pause.turn.lock().await;
        if self.pause.is_paused()
            && !self.process.has_ended()
            && let Err(error) = self.pause.end(&self.process).await
        {
            self.console.note(&format!("cannot resume it: {error}"));
        }
    }

    /// Returns a one-line explanation of why the peer went down for `reason`, based on its last
    /// output and its crash location.
    pub(crate) fn explanation(&self, reason: &Reason) -> Option<Explanation> {
        if let Some(error) = self.process.keeper_error() {
            return Some(Explanation::without_location(format!(
                "the keeper failed: {error}"
            )));
        }
        let slogan = self.erlang.slogan().map(Explanation::without_location);
        slogan.or_else(|| self.crash_site.explain(self.console.last_words(reason)))
    }

    /// The reason as text, with its explanation.
    pub(crate) fn explain(&self, reason: &Reason) -> String {
        explained(reason, self.explanation(reason).as_ref())
    }

    pub(crate) fn error(
        &self,
        kind: ErrorKind,
        operation: impl Into<String>,
        what: impl Into<String>,
    ) -> Error {
        // A panic error gets no output attached, because the panic text already contains what the
        // node printed last.
        let tail = if matches!(kind, ErrorKind::Panic(_)) {
            String::new()
        } else {
            self.console.last_lines()
        };
        Error::new(kind, operation, what)
            .on(self.identity.node())
            .output(tail)
    }

    /// Fails with an error for `operation` unless the peer is running.
    pub(crate) fn check_running(&self, operation: impl FnOnce() -> String) -> Result<(), Error> {
        let (kind, what) = match self.life.status() {
            Status {
                state: PeerState::Running,
                is_stopping: false,
                ..
            } => return Ok(()),
            Status {
                state: PeerState::Running,
                ..
            } => (
                ErrorKind::NoConnection(None),
                "the node is stopping".to_owned(),
            ),
            Status {
                state: PeerState::Booting,
                ..
            } => (
                ErrorKind::NoConnection(None),
                "the node is still booting; wait until it has started".to_owned(),
            ),
            Status {
                state: PeerState::Down(reason),
                is_kept,
                ..
            } => {
                let what = format!("the node is down: {}", self.explain(&reason));
                (
                    if is_kept {
                        ErrorKind::NoConnection(Some(reason))
                    } else {
                        ErrorKind::NoProcess(Some(reason))
                    },
                    what,
                )
            }
        };
        Err(self.error(kind, operation(), what))
    }
}
