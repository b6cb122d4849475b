//! One process of a peer. A restart replaces it.
//!
//! A `PeerHandle` represents the peer across its restarts, and refers to the current `Incarnation`.
//! An incarnation groups the state of the process, mainly its `PeerIdentity`, `ControlLink`,
//! `ProcessConsole` and `LifecycleState`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use peer_base::diag::reason::Reason;
use peer_node::diag::error::{DetailedKind, Error};

use super::console::ProcessConsole;
use super::crash_log::CrashLog;
use super::crash_site::CrashSite;
use super::erlang_peer::ErlangPeer;
use super::identity::PeerIdentity;
use super::lifecycle_state::LifecycleState;
use super::machine::LifecycleRequest;
use super::pause::PauseState;
use super::peer_state::PeerState;
use super::timeline::ActivityLog;
use crate::link::state::ControlLink;
use crate::output::exit_explanation::{ExitExplanation, format_exit};
use crate::process::client::SupervisedProcess;
use crate::verdicts::ending::{ExitCause, ProcessEnding};
use crate::verdicts::incidents::Incidents;
use crate::verdicts::observation::Observation;
use crate::verdicts::owner::{PeerEvent, PeerOwner};

/// The state of one OS process of a peer, shared between the peer's handles and the control task.
pub struct Incarnation {
    pub identity: PeerIdentity,
    pub lifecycle: LifecycleState,
    pub link: ControlLink,
    pub(crate) process: Arc<SupervisedProcess>,
    pub(crate) console: ProcessConsole,
    pub(crate) pause: PauseState,
    /// If the peer has a disk: whether a fault is holding or delaying one of its syncs.
    pub(crate) is_sync_stalled: Option<Arc<AtomicBool>>,
    pub(crate) activities: ActivityLog,
    pub(crate) crash_site: CrashSite,
    /// The crashes of all peers of the owner.
    pub(crate) crash_log: Arc<CrashLog>,
    pub(crate) erlang: ErlangPeer,
    pub(crate) owner: Arc<dyn PeerOwner>,
}

impl Incarnation {
    pub(crate) fn notify_owner(&self, event: PeerEvent<'_>) {
        self.owner.on_event(&self.identity.name, event);
    }

    /// The incidents of the peer's scope.
    pub fn incidents(&self) -> &Incidents {
        self.owner.incidents()
    }

    /// Records that the test has received a panic of this process as an error. Does nothing if a
    /// history, the nemesis or a cleanup consumes that error instead.
    pub fn record_panic_received(&self, location: &str) {
        if self.owner.errors_reach_test() {
            self.incidents()
                .record_panic_received(&self.identity.name, location);
        }
    }

    /// Records that the origin requests the end of the process. A crash report that the process
    /// prints from now on may follow from that request, so it does not count as an announcement.
    pub(crate) fn record_end_request(&self) {
        self.lifecycle.end_requested_at.get_or_init(Instant::now);
        // A process that is exiting already does not react to the request.
        if !self.process.is_exiting() {
            self.console.announcements.lock().record_end_request();
        }
    }

    /// Records that the caller now ends the process with the method `operation`. A fault of the
    /// nemesis does not count, because the test has not chosen its moment.
    pub(crate) fn record_end_attempt(&self, operation: &'static str) {
        if self.owner.errors_reach_test() {
            self.lifecycle.record_end_attempt(operation);
        }
    }

    /// Records that a public function has told its caller something about the peer.
    /// `Observation::Error` is recorded only if the peer is down and the error reaches the test. An
    /// observation can excuse a crash, so the scope learns of those that follow an unexpected exit.
    pub(crate) fn observe(&self, observation: Observation) {
        if observation == Observation::Error {
            let reveals_exit = self.lifecycle.is_down() && self.owner.errors_reach_test();
            if !reveals_exit {
                return;
            }
        }

        self.lifecycle.observations.add(observation);
        if self.lifecycle.unexpected_exit().is_some() {
            self.notify_owner(PeerEvent::VerdictMayChange);
        }
    }

    /// Whether a fault of the peer's disk is holding or delaying one of its syncs.
    pub(crate) fn has_stalled_sync(&self) -> bool {
        self.is_sync_stalled
            .as_ref()
            .is_some_and(|flag| flag.load(Ordering::Relaxed))
    }

    /// Whether the process has ended by a crash, expected or not.
    pub(crate) fn has_crashed(&self) -> bool {
        self.lifecycle
            .unexpected
            .get()
            .is_some_and(|exit| exit.ending.cause() == ExitCause::Crash && !exit.is_tool_result())
    }

    /// Kills the process, and waits until it is gone. `operation` names the caller in the console
    /// note. Returns `false` if the process exited for another reason first.
    pub async fn kill(&self, operation: &str) -> bool {
        self.observe(Observation::EndAttempt);
        // Unlike `record_end_request`, this still counts later crash reports as announcements,
        // because SIGKILL cannot make a process print one.
        self.lifecycle.end_requested_at.get_or_init(Instant::now);
        let was_running = !self.process.has_ended();
        if was_running {
            self.console.note_fault(&format!("killed by `{operation}`"));
        }

        self.lifecycle.request(LifecycleRequest::Kill);
        self.lifecycle.wait_gone().await;

        let is_killed = self
            .lifecycle
            .ending
            .get()
            .is_some_and(ProcessEnding::is_by_kill);
        if was_running && !is_killed {
            self.console.note(&format!(
                "`{operation}` came too late: the process had already begun to end"
            ));
        }
        is_killed
    }

    /// Resumes the process if it is paused. This is the first step of stopping a peer, and of
    /// ending its scope.
    pub(crate) async fn resume_if_paused(&self) {
        let _transition = self.pause.transition.lock().await;
        if !self.pause.is_paused() || self.process.has_ended() {
            return;
        }

        if let Err(error) = self.pause.resume(&self.process).await {
            self.console.note(&format!("cannot resume it: {error}"));
        }
    }

    /// Returns a one-line explanation of why the peer went down for `reason`, based on its last
    /// output and its crash location.
    pub(crate) fn explanation(&self, reason: &Reason) -> Option<ExitExplanation> {
        if let Some(error) = self.process.keeper_error() {
            return Some(ExitExplanation::without_location(format!(
                "the keeper failed: {error}"
            )));
        }
        if let Some(slogan) = self.erlang.crash_dump_slogan() {
            return Some(ExitExplanation::without_location(slogan));
        }

        self.crash_site.explain(self.console.exit_message(reason))
    }

    /// The reason as text, with its explanation.
    pub(crate) fn explain(&self, reason: &Reason) -> String {
        format_exit(reason, self.explanation(reason).as_ref())
    }

    /// Builds an error that names this node, and shows its last lines of output.
    pub(crate) fn error(
        &self,
        kind: DetailedKind,
        operation: impl Into<String>,
        message: impl Into<String>,
    ) -> Error {
        // A panic error gets no output attached, because the panic text already contains what the
        // node printed last.
        let tail = if matches!(kind, DetailedKind::Panic(_)) {
            String::new()
        } else {
            self.console.last_lines()
        };
        Error::new(kind, operation, message)
            .on(self.identity.node())
            .output(tail)
    }

    /// Fails with an error for `operation` unless the peer is running.
    pub(crate) fn check_running(&self, operation: impl FnOnce() -> String) -> Result<(), Error> {
        let status = self.lifecycle.status();
        match status.state {
            PeerState::Running if !status.is_stopping => Ok(()),
            PeerState::Running => {
                let message = "the node is stopping";
                Err(self.error(DetailedKind::NoConnection(None), operation(), message))
            }
            PeerState::Booting => {
                let message = "the node is still booting; wait until it has started";
                Err(self.error(DetailedKind::NoConnection(None), operation(), message))
            }
            PeerState::Down(reason) => {
                let message = format!("the node is down: {}", self.explain(&reason));

                // With `PeerDown::Continue`, the peer counts as existing until it is stopped.
                let kind = if status.accepts_stop_when_down {
                    DetailedKind::NoConnection(Some(reason))
                } else {
                    DetailedKind::NoProcess(Some(reason))
                };
                Err(self.error(kind, operation(), message))
            }
        }
    }
}
