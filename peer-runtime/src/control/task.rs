//! The control task of one process. It runs the [`StateMachine`] from the spawn until the process
//! and its descendants are gone.
//!
//! While the process lives, the task turns connection events, requests and timers into events for
//! the machine, and performs the actions that the machine returns. After the exit, it waits for the
//! descendants, reads the remaining output, and finds out why the process has exited. Only then
//! does it release the peer's name and publish the exit, so whoever learns of the exit also sees
//! its complete evidence. With the option `keep_children`, it hands the descendants to the scope
//! instead of waiting for them.

use std::collections::VecDeque;
use std::future::pending;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use peer_base::diag::reason::Reason;
use peer_base::util::name::NameReservation;
use peer_base::util::setting;
use peer_base::util::timeouts::{
    CRASH_INSPECTION_TIMEOUT, Deadline, SERVER_EXIT_TIMEOUT, UNLIMITED, format_duration,
};
use peer_node::diag::error::{DetailedKind, Error, FailedOperation};
use peer_report::facts::timeline::ActivityKind;
use tokio::sync::{mpsc, oneshot};

use crate::calls::connection::ConnectionEvent;
use crate::options::peer_kind::PeerKind;
use crate::options::{Shutdown, Signal};
use crate::os::process_tree::SignalSender;
use crate::readiness::ReadinessMonitor;
use crate::state::boot_failure::BootSpecFate;
use crate::state::crash_log::CoreEvidence;
use crate::state::exit_detection;
use crate::state::handle::LaunchSpec;
use crate::state::incarnation::Incarnation;
use crate::state::lifecycle_state::QueuedRequest;
use crate::state::machine::{
    ExitManner, LifecycleAction, LifecycleConfig, LifecycleEvent, LifecycleRequest, ProcessSigns,
    StateMachine,
};
use crate::state::peer_state::PeerState;
use crate::verdicts::ending::{self, ExitCause, ProcessEnding};
use crate::verdicts::pending_warning::StopEscalation;
use crate::verdicts::verdict::ScopeLinkage;

use boot_input::BootInputWatch;
use boot_result::BootWaiter;
use executable_check::detect_non_node;
use link_tasks::{ConnectionSetup, LinkTasks};
use post_mortem::CrashHandler;

pub(crate) mod boot_input;
pub(crate) mod boot_result;
mod crash_core;
mod executable_check;
mod exit_report;
mod kernel_core;
pub(crate) mod leaks;
pub(crate) mod link_tasks;
pub(super) mod lost_profile;
mod outliving;
mod post_mortem;
mod stopping;

/// How long to wait, after the control connection is lost, for the exit status that explains the
/// loss.
const EXIT_AFTER_DISCONNECT_TIMEOUT: Duration = Duration::from_millis(500);

/// A node may survive a crash that it has announced. So an announcement counts as the beginning of
/// the exit only if it is younger than this.
const MAX_ANNOUNCEMENT_AGE: Duration = CRASH_INSPECTION_TIMEOUT.saturating_mul(2);

/// Whether `PEER_BOOT_DEBUG` is set, which logs every step of a boot.
pub(super) fn is_boot_debug_enabled() -> bool {
    setting::is_on("PEER_BOOT_DEBUG")
}

/// The error of an `operation` whose task on the I/O thread has ended without a result.
pub(super) fn io_thread_ended_error(operation: impl Into<FailedOperation>) -> Error {
    Error::new(DetailedKind::Io, operation, "the I/O thread has finished")
}

/// Whether a process is the first one of its peer.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum StartKind {
    First,
    Restart,
}

pub(crate) struct ControlTask {
    pub(crate) peer: Arc<Incarnation>,
    pub(crate) launch_spec: LaunchSpec,
    pub(crate) requests: mpsc::UnboundedReceiver<QueuedRequest>,
    pub(crate) boot_waiter: Option<BootWaiter>,
    pub(crate) boot_input: BootInputWatch,
    /// The readiness check of a peer that is not a node, or of a node with the option `ready`.
    /// `None` once the peer is ready.
    pub(crate) readiness: Option<Arc<ReadinessMonitor>>,
    pub(super) reservation: NameReservation,
    pub(crate) boot_began_at: Instant,
    pub(super) start_kind: StartKind,
}

/// A future that produces an event for the state machine.
type EventFuture = Pin<Box<dyn Future<Output = LifecycleEvent> + Send>>;

/// The jobs that the control task is waiting for, and the callers that are waiting for the control
/// task.
#[derive(Default)]
struct ControlWaits {
    /// The check of [`LifecycleAction::Examine`].
    examination: Option<EventFuture>,
    /// The stop request that is being sent, or the running timer.
    stop_request_or_timer: Option<EventFuture>,
    /// The callers of [`LifecycleRequest::Confirm`], oldest first.
    confirmations: VecDeque<oneshot::Sender<()>>,
    /// The caller that has requested the stop.
    stop_waiter: Option<oneshot::Sender<()>>,
    link_lost_at: Option<Instant>,
}

impl ControlWaits {
    /// Remembers the caller that waits for the request, and returns the event for that request.
    fn accept_request(&mut self, queued: QueuedRequest) -> LifecycleEvent {
        if let Some(done) = queued.done {
            if queued.request == LifecycleRequest::Confirm {
                self.confirmations.push_back(done);
            } else if self.stop_waiter.is_none() {
                // Apart from a confirmation, only a `Stop` or an `Abandon` has a waiting caller.
                self.stop_waiter = Some(done);
            }
        }
        LifecycleEvent::Requested(queued.request)
    }
}

/// Waits for the event of `job`, and then clears `job`. Never completes if there is no job.
async fn wait_for_job(job: &mut Option<EventFuture>) -> LifecycleEvent {
    let Some(running) = job else {
        return pending().await;
    };
    let event = running.await;
    *job = None;
    event
}

impl ControlTask {
    /// Runs one process of a peer, from its boot until its last output has been forwarded.
    pub(crate) async fn run(self, setup: ConnectionSetup) {
        let peer = Arc::clone(&self.peer);
        self.supervise(setup).await;

        peer.owner.forward_last_output(&peer.identity.name).await;
        peer.lifecycle.publish_output_forwarded();
    }

    /// Supervises the process from its boot to its exit. Then reads its remaining output, and
    /// publishes how it has ended.
    async fn supervise(mut self, setup: ConnectionSetup) {
        let peer = Arc::clone(&self.peer);
        self.log_boot_step(&format!("spawned as os pid {}", peer.identity.os_pid()));
        let crash_handler = CrashHandler::from_spec(&setup.spec);

        let mut machine = StateMachine::new(self.lifecycle_config());
        let mut link_tasks = LinkTasks::spawn(&peer, self.readiness.as_ref(), setup);
        let mut waits = ControlWaits::default();
        let (mut ending, manner) = self
            .run_until_exit(&mut machine, &mut link_tasks.events, &mut waits)
            .await;
        // A fault can allow the exit of any process of the peer, or of this process alone.
        ending.requests.is_exit_allowed = self.launch_spec.allowances.exits.is_allowed()
            || peer.lifecycle.exit_allowance.is_allowed();

        // Determine the time of the exit before releasing the waiting callers. One of them may be a
        // scope that is ending, and the scope's end time must be later than the exit.
        let exit_began_at = self.first_sign_of_exit(&waits).unwrap_or_else(Instant::now);
        peer.lifecycle.close_requests(&mut self.requests);
        let stop_waiter = waits.stop_waiter.take();
        drop(waits);

        let is_outlived = outliving::is_outlived(&peer, &ending).await;
        let has_leaked = if is_outlived {
            false
        } else {
            leaks::wait_and_report_leaks(&peer, &ending, manner).await
        };
        link_tasks.drain_readers().await;
        // A leaked process may have been the real server, which met the `ready` condition and has
        // just been killed. The boot must then fail.
        if !has_leaked {
            self.complete_boot_after_exit(&mut machine, &mut link_tasks.events, &ending);
        }

        // Only now have the node's last message and all its output been read.
        if let Some(stop) = &mut ending.requests.stop {
            stop.has_halted = peer.link.has_halted.load(Ordering::Acquire);
        }
        peer.console.finish();
        self.apply_announcements(&mut ending);
        let core = crash_core::collect(&self.launch_spec, &peer, &ending).await;
        post_mortem::diagnose_exit(&peer, &ending, crash_handler, core.as_ref()).await;
        lost_profile::check(&peer, &self.launch_spec.request);
        let boot_input = std::mem::take(&mut self.boot_input);
        let boot_spec_fate = boot_input.conclude(&peer, ending.reason()).await;

        link_tasks.stop_maintenance();
        if let Some(disk) = &self.launch_spec.disk {
            disk.after_end().await;
        }
        // An ending scope that learns of the exit must already know of the descendants.
        if is_outlived {
            let children = outliving::watch_descendants(&peer, link_tasks.spare_pipes);
            self.launch_spec.owner.kept_children().add(children);
        }
        self.publish_end(ending, core, exit_began_at, stop_waiter, boot_spec_fate);
    }

    /// Returns when the process first showed a sign of its exit, if it has shown any.
    fn first_sign_of_exit(&self, waits: &ControlWaits) -> Option<Instant> {
        let ending_since = *self.peer.lifecycle.ending_since.lock();
        let announced_at = self.peer.crash_site.announced_within(MAX_ANNOUNCEMENT_AGE);
        [ending_since, waits.link_lost_at, announced_at]
            .into_iter()
            .flatten()
            .min()
    }

    /// Releases the peer's name, and reports the exit to everything that waits for it.
    fn publish_end(
        self,
        ending: ProcessEnding,
        core: Option<CoreEvidence>,
        exit_began_at: Instant,
        stop_waiter: Option<oneshot::Sender<()>>,
        boot_spec_fate: BootSpecFate,
    ) {
        let peer = &self.peer;
        let reason = ending.reason().clone();
        let linkage = self.scope_linkage(&ending);
        self.log_boot_step(&format!("down: {reason}"));
        // Release the name first, because whoever learns of the exit may start the peer again.
        drop(self.reservation);

        exit_report::publish(peer, ending, core, exit_began_at, linkage);
        if let Some(waiter) = self.boot_waiter {
            waiter.fail(peer, self.readiness.as_deref(), &reason, boot_spec_fate);
        }
        peer.lifecycle.publish_gone();

        // If the process has ended for another reason, dropping the waiter makes `stop` fail.
        if let Some(waiter) = stop_waiter
            && matches!(reason, Reason::Stopped | Reason::ScopeEnded)
        {
            // The send fails if the `Stop` future was dropped.
            let _ = waiter.send(());
        }
    }

    /// Returns how the end of the peer reaches its scope.
    fn scope_linkage(&self, ending: &ProcessEnding) -> ScopeLinkage {
        // Decide whether the failed boot already reports this exit to the test. The error of a
        // failed restart does not count: the caller of `restart` already has a handle to the peer,
        // so it may ignore the error or drop the future.
        let is_failed_start = match self.boot_waiter {
            Some(BootWaiter::Start { .. }) => self.start_kind == StartKind::First,
            Some(BootWaiter::Notify(_)) => true,
            None => false,
        };

        if is_failed_start {
            ScopeLinkage::Starting
        } else if self.launch_spec.linked {
            exit_report::linkage_of_linked_peer(&self.peer, ending)
        } else {
            ScopeLinkage::Unlinked
        }
    }

    /// Reports the start of a process that met its `ready` condition just before it exited by
    /// itself.
    fn complete_boot_after_exit(
        &mut self,
        machine: &mut StateMachine,
        events: &mut mpsc::UnboundedReceiver<ConnectionEvent>,
        ending: &ProcessEnding,
    ) {
        let ProcessEnding { exit, requests, .. } = ending;
        let is_own_exit = matches!(exit, Reason::Exited(_) | Reason::Killed(_))
            && !requests.kill
            && requests.stop.is_none();
        let has_ready_condition = self.peer.identity.options.given.ready.is_some();
        let is_booting = self.peer.lifecycle.state() == PeerState::Booting;
        if !(is_own_exit && has_ready_condition && is_booting) {
            return;
        }

        // The machine has ended, so it only counts the reports of the boot, and returns no actions.
        while let Ok(connection_event) = events.try_recv() {
            let mut unused_waits = ControlWaits::default();
            if let Some(event) = self.handle_connection_event(connection_event, &mut unused_waits) {
                machine.handle(event);
            }
        }
        if machine.has_booted() {
            self.report_started();
        }
    }

    /// Completes `ending` with whether the process had *announced* its end, for example by printing
    /// a panic, before the origin asked it to end. No request excuses such an end. Also withdraws a
    /// stop that has not reached a crashed process, and marks the printed report of which the
    /// process has died.
    fn apply_announcements(&self, ending: &mut ProcessEnding) {
        let is_started_server = self.peer.identity.kind != PeerKind::Tool
            && self.peer.lifecycle.state() == PeerState::Running;
        let announcements = self.peer.console.announcements.lock();
        ending.is_announced = announcements.was_announced(&ending.exit)
            || (is_started_server && announcements.has_failed_unasked(&ending.exit));

        // A stop that was still waiting for the process to become idle has not reached it, and
        // cannot explain a crash.
        if !announcements.is_end_requested() {
            ending.distrust_status();
            ending.withdraw_stop();
        }

        // An uncaught exception or a sanitizer ends a process with an ordinary status.
        let fatal_report = announcements.fatal_report(&ending.exit);
        if fatal_report.is_some() {
            ending.distrust_status();
        }

        if let Some(printed) = fatal_report
            && ending.cause() != ExitCause::Requested
        {
            printed.is_fatal.store(true, Ordering::Release);
        }
    }

    fn lifecycle_config(&self) -> LifecycleConfig {
        let identity = &self.peer.identity;
        let options = &identity.options;

        // A node reports that it has started, and the monitor reports that the peer is ready.
        let mut boot_reports = 0;
        if identity.is_node() {
            boot_reports += 1;
        }
        if self.readiness.is_some() {
            boot_reports += 1;
        }

        LifecycleConfig {
            boot_reports,
            grace_period: identity.grace_period(),
            // With a command prefix such as `ssh`, the origin sees only the exit status of the
            // prefix. That status does not show whether the node stopped gracefully.
            is_graceful: matches!(options.given.shutdown, Shutdown::Graceful(_))
                && identity.launcher().is_none(),
            has_shutdown_option: options.given.has_shutdown,
            is_program: !identity.is_node(),
            usual_stop_exits: stopping::usual_exits(identity),
            // A server may close all its descriptors, as a daemon does, and fail only later. Its
            // timeout leaves time to see that exit status.
            exit_after_disconnect: if options.exec.is_some() {
                SERVER_EXIT_TIMEOUT
            } else {
                EXIT_AFTER_DISCONNECT_TIMEOUT
            },
            // An Erlang node exits slowly because it stops its applications first.
            is_exit_slow: !self.peer.process.is_local() || identity.kind == PeerKind::Erlang,
            fallback_exit: match &options.on {
                Some(host) => Reason::HostLost(format!("{host}: it does not answer")),
                None => ending::KILLED_BY_SIGKILL,
            },
        }
    }

    /// Runs the state machine until the process has exited. Events from the process take priority
    /// over requests from the test.
    async fn run_until_exit(
        &mut self,
        machine: &mut StateMachine,
        events: &mut mpsc::UnboundedReceiver<ConnectionEvent>,
        waits: &mut ControlWaits,
    ) -> (ProcessEnding, ExitManner) {
        let peer = Arc::clone(&self.peer);
        let boot_limit = self
            .boot_waiter
            .as_ref()
            .map_or(UNLIMITED, BootWaiter::timeout);
        // The limit starts again after each fault that may have delayed the boot.
        let mut boot_overdue = pin!(self.launch_spec.allowances.unhindered_for(boot_limit));
        let mut exited = pin!(peer.process.ended());
        let mut not_a_node = pin!(detect_non_node(&peer));
        // Only the first failure counts, and its future must not be polled again.
        let mut has_failed = false;

        loop {
            let event = tokio::select! {
                biased;
                Some(event) = events.recv() => match self.handle_connection_event(event, waits) {
                    Some(event) => event,
                    None => continue,
                },
                reason = &mut exited => LifecycleEvent::Exited(reason),
                event = wait_for_job(&mut waits.examination) => event,
                event = wait_for_job(&mut waits.stop_request_or_timer) => event,
                Some(queued) = self.requests.recv() => waits.accept_request(queued),
                () = &mut not_a_node, if !has_failed => LifecycleEvent::Failed(Reason::NoNode),
                () = &mut boot_overdue, if !has_failed && self.boot_waiter.is_some() => {
                    self.diagnose_boot_timeout().await;
                    LifecycleEvent::Failed(Reason::BootTimeout)
                }
            };
            if matches!(event, LifecycleEvent::Failed(_)) {
                has_failed = true;
            }

            for action in machine.handle(event) {
                // After these actions the process is killed, so record its state now.
                match action {
                    LifecycleAction::ReportEscalation(StopEscalation::Overdue(_)) => {
                        post_mortem::record_hung_stop(&peer).await;
                    }
                    LifecycleAction::ReportStuckCrash => crash_core::write_if_stuck(&peer).await,
                    _ => {}
                }
                if let Some(end) = self.perform(action, waits) {
                    return end;
                }
            }
        }
    }

    /// Collects the evidence for the error of a boot that has timed out, while the process lives.
    async fn diagnose_boot_timeout(&self) {
        // End the readiness checks first, because the steps below disturb the process.
        if let Some(readiness) = &self.readiness {
            readiness.conclude();
        }
        post_mortem::record_hung_boot(&self.peer).await;
        if let Some(readiness) = &self.readiness {
            readiness.identify_protocol(&self.peer).await;
        }
    }

    /// Returns what `event` means for the state machine, if anything.
    fn handle_connection_event(
        &mut self,
        event: ConnectionEvent,
        waits: &mut ControlWaits,
    ) -> Option<LifecycleEvent> {
        match event {
            ConnectionEvent::Hello => {
                self.log_boot_step("hello received");
                self.boot_input = BootInputWatch::default();
                None
            }
            ConnectionEvent::Started => Some(LifecycleEvent::Booted),
            // Both standard output and standard error may report readiness, so only the first
            // report counts.
            ConnectionEvent::Ready => match &self.readiness {
                Some(readiness) if !readiness.is_concluded() => {
                    self.readiness = None;
                    Some(LifecycleEvent::Booted)
                }
                // The peer is ready already, or the origin has stopped waiting for that.
                _ => None,
            },
            ConnectionEvent::HeartbeatsMissed => Some(LifecycleEvent::Failed(Reason::Silent)),
            ConnectionEvent::Ended(failure) => {
                waits.link_lost_at.get_or_insert_with(Instant::now);
                self.peer.link.probe.lock().on_connection_ended();
                *self.peer.link.pid_behind_prefix.lock() = None;

                Some(failure.map_or(LifecycleEvent::LinkLost, LifecycleEvent::Failed))
            }
        }
    }

    /// Performs one action. For the final action, returns how the process ended and whether the
    /// exit was orderly.
    fn perform(
        &mut self,
        action: LifecycleAction,
        waits: &mut ControlWaits,
    ) -> Option<(ProcessEnding, ExitManner)> {
        let peer = Arc::clone(&self.peer);
        match action {
            LifecycleAction::ReportStart => self.report_started(),
            LifecycleAction::Examine(depth) => {
                waits.examination = Some(Box::pin(async move {
                    LifecycleEvent::Examined(exit_detection::examine(&peer, depth).await)
                }));
            }
            LifecycleAction::Confirm => {
                if let Some(waiter) = waits.confirmations.pop_front() {
                    // The send fails if the caller has stopped waiting.
                    let _ = waiter.send(());
                }
            }
            LifecycleAction::Signal(signal) => {
                let asks_to_end = !matches!(signal, Signal::Hup | Signal::Usr1 | Signal::Usr2);
                if asks_to_end {
                    peer.record_end_request();
                }
                peer.process
                    .signal(peer.identity.os_pid(), signal.number(), SignalSender::Test);
            }
            LifecycleAction::AskToStop(reason) => self.begin_stop(reason, waits),
            LifecycleAction::Wait(time) => {
                let deadline = Deadline::after(time);
                waits.stop_request_or_timer = Some(Box::pin(async move {
                    deadline.wait().await;
                    LifecycleEvent::Waited(ProcessSigns {
                        is_suspended: peer.process.is_stopped(),
                        is_ending: exit_detection::check_for_exit(&peer),
                    })
                }));
            }
            LifecycleAction::Kill => {
                // End the readiness checks, so that they do not report the effects of the kill.
                if let Some(readiness) = &self.readiness {
                    readiness.conclude();
                }
                peer.record_end_request();
                if peer.identity.options.given.keep_children {
                    peer.process.kill_alone(peer.identity.os_pid());
                } else {
                    peer.process.kill();
                }
            }
            LifecycleAction::CloseLink => peer.link.outbox.close(),
            LifecycleAction::ReportEscalation(escalation) => {
                stopping::report_escalation(&peer, escalation)
            }
            LifecycleAction::ReportStuckCrash => {
                peer.console.note(&format!(
                    "has crashed, and did not end within {}, so `peer` killed it",
                    format_duration(CRASH_INSPECTION_TIMEOUT)
                ));
            }
            LifecycleAction::ReportSurvivor => leaks::report_survivor(&peer),
            LifecycleAction::End { ending, manner } => return Some((ending, manner)),
        }

        None
    }

    fn begin_stop(&self, reason: Reason, waits: &mut ControlWaits) {
        // With `Shutdown::Close`, `stop` returns without waiting for the exit.
        if self.peer.identity.options.given.shutdown == Shutdown::Close
            && let Some(waiter) = waits.stop_waiter.take()
        {
            let _ = waiter.send(());
        }

        // Release the held syncs, which would block the stop. At the end of the scope, end the
        // other faults of the disk, too.
        if let Some(disk) = &self.launch_spec.disk {
            if reason == Reason::ScopeEnded {
                disk.before_final_stop();
            } else {
                disk.before_stop();
            }
        }

        let peer = Arc::clone(&self.peer);
        waits.stop_request_or_timer = Some(Box::pin(async move {
            let is_sent = stopping::send_stop_request(&peer, &reason).await;
            LifecycleEvent::StopSent(is_sent)
        }));
    }

    fn report_started(&mut self) {
        let identity = &self.peer.identity;
        self.peer.lifecycle.publish_running();
        self.peer.activities.add(
            ActivityKind::Boot,
            Arc::clone(&identity.name),
            identity.spawned_at,
        );
        self.log_boot_step("started");

        if let Some(waiter) = self.boot_waiter.take() {
            waiter.succeed(&self.peer);
        }
    }

    fn log_boot_step(&self, step: &str) {
        if is_boot_debug_enabled() {
            let ms = self.boot_began_at.elapsed().as_secs_f64() * 1e3;
            self.peer.console.note(&format!("boot +{ms:.2}ms: {step}"));
        }
    }
}
