//! The control task of one process. It runs the [`StateMachine`] from the spawn until the process
//! and its descendants are gone.

use std::collections::VecDeque;
use std::future::pending;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use peer_base::diag::reason::Reason;
use peer_base::util::name::NameReservation;
use peer_base::util::timeouts::{
    CRASH_INSPECTION_TIMEOUT, Deadline, SERVER_EXIT_TIMEOUT, SIGKILL_TIMEOUT, UNLIMITED,
    format_duration,
};
use peer_base::util::{io_thread, setting};
use peer_node::protocol::wire::message::{BootSpec, ControlTransport};
use peer_report::facts::timeline::ActivityKind;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinHandle;

use crate::calls::connection::{ConnectionContext, ConnectionEvent};
use crate::calls::heartbeat::send_heartbeats;
use crate::erlang;
use crate::link::tcp::ControlListener;
use crate::options::peer_kind::{Dialect, PeerKind};
use crate::options::{Exec, Shutdown, Signal};
use crate::process::client::SpawnedProcess;
use crate::readiness::ReadinessMonitor;
use crate::state::exit_detection;
use crate::state::handle::LaunchSpec;
use crate::state::incarnation::Incarnation;
use crate::state::lifecycle_state::QueuedRequest;
use crate::state::machine::{
    LifecycleAction, LifecycleConfig, LifecycleEvent, LifecycleRequest, StateMachine,
};
use crate::state::peer_state::PeerState;
use crate::verdicts::ending::{self, ExitCause, ProcessEnding};
use crate::verdicts::pending_warning::StopEscalation;

use boot_result::BootWaiter;
use executable_check::detect_non_node;

pub(crate) mod boot_result;
mod executable_check;
mod exit_report;
pub(crate) mod leaks;
mod post_mortem;
mod stopping;

/// How long to wait, after the control connection is lost, for the exit status that explains the
/// loss.
const EXIT_AFTER_DISCONNECT_TIMEOUT: Duration = Duration::from_millis(500);

/// Whether `PEER_BOOT_DEBUG` is set, which logs every step of a boot.
pub(super) fn is_boot_debug_enabled() -> bool {
    setting::is_on("PEER_BOOT_DEBUG")
}

/// A spawned process, and everything that the origin needs to connect to it.
pub(crate) struct ConnectionSetup {
    pub(crate) spawned: SpawnedProcess,
    pub(crate) listener: Option<ControlListener>,
    pub(crate) spec: BootSpec,
    /// The first frame to send to the node.
    pub(crate) boot_frame: Vec<u8>,
}

pub(crate) struct ControlTask {
    pub(crate) peer: Arc<Incarnation>,
    pub(crate) launch_spec: LaunchSpec,
    pub(crate) requests: mpsc::UnboundedReceiver<QueuedRequest>,
    pub(crate) boot_waiter: Option<BootWaiter>,
    /// The readiness check of a peer that is not a node, or of a node with the option `ready`.
    /// `None` once the peer is ready.
    pub(crate) readiness: Option<Arc<ReadinessMonitor>>,
    pub(super) reservation: NameReservation,
    pub(crate) boot_began_at: Instant,
    pub(super) is_restart: bool,
}

/// A future that produces an event for the state machine.
type EventFuture = Pin<Box<dyn Future<Output = LifecycleEvent> + Send>>;

/// The jobs that the control task is waiting for, and the callers that are waiting for the control
/// task.
#[derive(Default)]
struct ControlWaits {
    examination: Option<EventFuture>,
    step: Option<EventFuture>,
    confirmations: VecDeque<oneshot::Sender<()>>,
    stop: Option<oneshot::Sender<()>>,
    link_lost_at: Option<Instant>,
}

async fn wait_for_job(job: &mut Option<EventFuture>) -> LifecycleEvent {
    let Some(running) = job else {
        return pending().await;
    };
    let event = running.await;
    *job = None;
    event
}

impl ControlTask {
    pub(crate) async fn run(mut self, wiring: ConnectionSetup) {
        let peer = Arc::clone(&self.peer);
        self.log_boot_step(&format!("spawned as os pid {}", peer.identity.os_pid()));
        let mut machine = StateMachine::new(self.lifecycle_config());
        let (events, mut inbox) = mpsc::unbounded_channel();
        let (ended, ending) = watch::channel(false);
        let (token, is_watched, heard) = (
            wiring.spec.token,
            wiring.spec.announces_crashes,
            Arc::new(AtomicBool::new(true)),
        );
        let context = ConnectionContext {
            peer: Arc::clone(&peer),
            token,
            events,
            has_received_data: heard,
            process_exited: ending,
            intercept: None,
        };
        let upkeep = spawn_link_maintenance(context.clone(), &wiring.spec);
        let mut readers = Vec::new();
        if let Err(error) = self.spawn_readers(context.clone(), wiring, &mut readers) {
            context.report_read_error(&error);
        }
        let mut waits = ControlWaits::default();
        let (mut ending, is_orderly) = self
            .run_until_exit(&mut machine, &mut inbox, &mut waits)
            .await;
        ending.requests.is_exit_allowed = self.launch_spec.allowances.exits.is_allowed()
            || peer.lifecycle.exit_allowance.is_allowed();
        let signs = [
            *peer.lifecycle.ending_since.lock(),
            waits.link_lost_at,
            peer.crash_site
                .announced_within(2 * CRASH_INSPECTION_TIMEOUT),
        ];
        let at = signs
            .into_iter()
            .flatten()
            .min()
            .unwrap_or_else(Instant::now);
        // Determine the exit time `at` before releasing the waiting callers. One of them may be a
        // scope that is ending, and the scope's end time must be later than `at`.
        peer.lifecycle.close_requests(&mut self.requests);
        let stop = waits.stop.take();
        drop(waits);

        let has_leaked = leaks::reap_descendants(&peer, is_orderly).await;
        // Read all remaining output and messages of the process before reporting its exit.
        let _ = ended.send(true);
        for reader in readers {
            // Ignore the error: a reader task that panicked has nothing more to read.
            let _ = reader.await;
        }
        // A leaked process may have been the real server, which has just been killed.
        if !has_leaked {
            self.complete_boot(&mut machine, &mut inbox, &ending);
        }
        ending
            .requests
            .stop
            .iter_mut()
            .for_each(|stop| stop.has_halted = peer.link.has_halted.load(Ordering::Acquire));
        peer.console.finish();
        self.add_announcement(&mut ending);
        post_mortem::diagnose_exit(&peer, &ending, is_watched).await;
        io_thread::abort(&upkeep.abort_handle());
        if let Some(disk) = &self.launch_spec.disk {
            disk.after_end().await;
        }
        let reason = ending.reason().clone();
        self.log_boot_step(&format!("down: {reason}"));
        drop(self.reservation);
        // Decide whether the failed boot already reports this exit to the test. The error of a
        // failed restart does not count: the caller of `restart` already has a handle to the peer,
        // so it may ignore the error or drop the future.
        let is_starting = match self.boot_waiter {
            Some(BootWaiter::Start { .. }) => !self.is_restart,
            Some(BootWaiter::Notify(_)) => true,
            None => false,
        };
        let bond = exit_report::scope_linkage(&peer, &ending, self.launch_spec.linked, is_starting);
        exit_report::publish(&peer, ending, at, bond);
        if let Some(waiter) = self.boot_waiter {
            waiter.fail(&peer, self.readiness.as_deref(), &reason);
        }
        peer.lifecycle.publish_gone();
        if let Some(stop) = stop.filter(|_| matches!(reason, Reason::Stopped | Reason::ScopeEnded))
        {
            // The send fails if the `Stop` future was dropped.
            let _ = stop.send(());
        }
    }

    /// Reports the start of a process that met its `ready` condition just before it exited by
    /// itself.
    fn complete_boot(
        &mut self,
        machine: &mut StateMachine,
        inbox: &mut mpsc::UnboundedReceiver<ConnectionEvent>,
        ending: &ProcessEnding,
    ) {
        let ProcessEnding { exit, requests, .. } = ending;
        let is_own_exit = matches!(exit, Reason::Exited(_) | Reason::Killed(_))
            && !requests.kill
            && requests.stop.is_none();
        if !is_own_exit
            || self.peer.identity.options.given.ready.is_none()
            || self.peer.lifecycle.state() != PeerState::Booting
        {
            return;
        }
        while let Ok(event) = inbox.try_recv() {
            if let Some(event) = self.handle_connection_event(event, &mut ControlWaits::default()) {
                machine.handle(event);
            }
        }
        if machine.has_booted() {
            self.report_started();
        }
    }

    /// Completes `ending` with what the process did before the origin asked it to end.
    fn add_announcement(&self, ending: &mut ProcessEnding) {
        let is_server = self.peer.identity.kind != PeerKind::Tool
            && self.peer.lifecycle.state() == PeerState::Running;
        let (announcements, exit) = (self.peer.console.announcements.lock(), &ending.exit);
        ending.is_announced = announcements.was_announced(exit)
            || is_server && announcements.has_failed_unasked(exit);
        // A stop may still have been waiting for the process to become idle.
        if !announcements.is_end_requested() {
            ending.withdraw_stop();
        }
        if let Some(printed) = announcements
            .fatal_report(&ending.exit)
            .filter(|_| ending.cause() != ExitCause::Requested)
        {
            printed.is_fatal.store(true, Ordering::Release);
        }
    }

    fn lifecycle_config(&self) -> LifecycleConfig {
        let (identity, options) = (&self.peer.identity, &self.peer.identity.options);
        LifecycleConfig {
            boot_reports: u8::from(identity.kind.dialect().is_some())
                + u8::from(self.readiness.is_some()),
            grace_period: identity.grace_period(),
            // With a command prefix such as `ssh`, the origin sees only the exit status of the
            // prefix. That status does not show whether the node stopped gracefully.
            is_graceful: matches!(options.given.shutdown, Shutdown::Graceful(_))
                && options.exec.as_ref().and_then(Exec::launcher).is_none(),
            has_shutdown: options.given.has_shutdown,
            usual_stop_exits: stopping::usual_exits(identity),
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

    /// Starts the tasks that read the console and the control connection.
    fn spawn_readers(
        &self,
        context: ConnectionContext,
        wiring: ConnectionSetup,
        tasks: &mut Vec<JoinHandle<()>>,
    ) -> std::io::Result<()> {
        let ConnectionSetup {
            spawned:
                SpawnedProcess {
                    stdin,
                    frames,
                    mut console,
                    ..
                },
            listener,
            spec,
            boot_frame: boot,
        } = wiring;
        let dialect = self.peer.identity.kind.dialect();
        match (&self.readiness, dialect) {
            (Some(readiness), None) => {
                return readiness.attach(context, stdin, frames, console, tasks);
            }
            (Some(readiness), Some(_)) => {
                readiness.start_monitoring(context.clone(), None, console.take(), tasks)?
            }
            (None, _) => {}
        }
        match (dialect, spec.transport) {
            (Some(Dialect::Erlang), _) => {
                erlang::attach(context, stdin, frames, console, listener, tasks)
            }
            (_, ControlTransport::Distribution { .. }) => {
                erlang::attach_tunnel(context.clone(), tasks)
                    .and_then(|()| context.attach(stdin, None, console, None, &boot, tasks))
            }
            _ => context.attach(stdin, frames, console, listener, &boot, tasks),
        }
    }

    /// Runs the state machine until the process has exited. Events from the process take priority
    /// over requests from the test.
    async fn run_until_exit(
        &mut self,
        machine: &mut StateMachine,
        inbox: &mut mpsc::UnboundedReceiver<ConnectionEvent>,
        waits: &mut ControlWaits,
    ) -> (ProcessEnding, bool) {
        let peer = Arc::clone(&self.peer);
        let boot_limit = self
            .boot_waiter
            .as_ref()
            .map_or(UNLIMITED, BootWaiter::timeout);
        let mut boot_overdue = pin!(self.launch_spec.allowances.unhindered_for(boot_limit));
        let (mut exited, mut no_node) = (pin!(peer.process.ended()), pin!(detect_non_node(&peer)));
        let mut has_failed = false;
        loop {
            let event = tokio::select! {
                biased;
                Some(event) = inbox.recv() => match self.handle_connection_event(event, waits) {
                    Some(event) => event,
                    None => continue,
                },
                reason = &mut exited => LifecycleEvent::Exited(reason),
                event = wait_for_job(&mut waits.examination) => event,
                event = wait_for_job(&mut waits.step) => event,
                Some((request, waiter)) = self.requests.recv() => {
                    match request {
                        LifecycleRequest::Confirm => waits.confirmations.extend(waiter),
                        _ => waits.stop = waits.stop.take().or(waiter),
                    }
                    LifecycleEvent::Requested(request)
                }
                () = &mut no_node, if !has_failed => LifecycleEvent::Failed(Reason::NoNode),
                () = &mut boot_overdue, if !has_failed && self.boot_waiter.is_some() => {
                    self.readiness.iter().for_each(|readiness| readiness.conclude());
                    post_mortem::record_hung_boot(&peer).await;
                    if let Some(readiness) = &self.readiness {
                        readiness.identify_protocol(&peer).await;
                    }
                    LifecycleEvent::Failed(Reason::BootTimeout)
                }
            };
            has_failed |= matches!(event, LifecycleEvent::Failed(_));
            for action in machine.handle(event) {
                if matches!(
                    action,
                    LifecycleAction::ReportEscalation(StopEscalation::Overdue(_))
                ) {
                    post_mortem::record_hung_stop(&peer).await;
                }
                if let Some(end) = self.perform(action, waits) {
                    return end;
                }
            }
        }
    }

    fn handle_connection_event(
        &mut self,
        event: ConnectionEvent,
        waits: &mut ControlWaits,
    ) -> Option<LifecycleEvent> {
        match event {
            ConnectionEvent::Hello => {
                self.log_boot_step("hello received");
                None
            }
            ConnectionEvent::Started => Some(LifecycleEvent::Booted),
            // Both standard output and standard error may report readiness, so only the first
            // report counts.
            ConnectionEvent::Ready => self
                .readiness
                .take_if(|it| !it.is_concluded())
                .map(|_| LifecycleEvent::Booted),
            ConnectionEvent::HeartbeatsMissed => Some(LifecycleEvent::Failed(Reason::Silent)),
            ConnectionEvent::Ended(why) => {
                waits.link_lost_at.get_or_insert_with(Instant::now);
                self.peer.link.probe.lock().on_connection_ended();
                *self.peer.link.pid_behind_prefix.lock() = None;
                Some(why.map_or(LifecycleEvent::LinkLost, LifecycleEvent::Failed))
            }
        }
    }

    /// Performs one action. For the final action, returns how the process ended and whether the
    /// exit was orderly.
    fn perform(
        &mut self,
        action: LifecycleAction,
        waits: &mut ControlWaits,
    ) -> Option<(ProcessEnding, bool)> {
        let peer = Arc::clone(&self.peer);
        match action {
            LifecycleAction::ReportStart => self.report_started(),
            LifecycleAction::Examine(look) => {
                waits.examination = Some(Box::pin(async move {
                    LifecycleEvent::Examined(exit_detection::examine(&peer, look).await)
                }));
            }
            // The send fails if the caller has stopped waiting.
            LifecycleAction::Confirm => drop(
                waits
                    .confirmations
                    .pop_front()
                    .map(|waiter| waiter.send(())),
            ),
            LifecycleAction::Signal(signal) => {
                if !matches!(signal, Signal::Hup | Signal::Usr1 | Signal::Usr2) {
                    peer.record_end_request();
                }
                peer.process.signal(peer.identity.os_pid(), signal.number());
            }
            LifecycleAction::AskToStop(why) => {
                if peer.identity.options.given.shutdown == Shutdown::Close {
                    // With `Shutdown::Close`, `stop` returns without waiting for the exit.
                    let _ = waits.stop.take().map(|stop| stop.send(()));
                }
                if let Some(disk) = &self.launch_spec.disk {
                    disk.before_stop(why == Reason::ScopeEnded);
                }
                waits.step = Some(Box::pin(async move {
                    LifecycleEvent::StopSent(stopping::send_stop_request(&peer, &why).await)
                }));
            }
            LifecycleAction::Wait(time) => {
                let deadline = Deadline::after(time);
                waits.step = Some(Box::pin(async move {
                    deadline.wait().await;
                    LifecycleEvent::Waited {
                        is_suspended: peer.process.is_stopped(),
                        is_ending: exit_detection::check_for_exit(&peer),
                    }
                }));
            }
            LifecycleAction::Kill => {
                self.readiness
                    .iter()
                    .for_each(|readiness| readiness.conclude());
                peer.record_end_request();
                peer.process.kill();
            }
            LifecycleAction::CloseLink => peer.link.outbox.close(),
            LifecycleAction::ReportEscalation(why) => stopping::report_escalation(&peer, why),
            LifecycleAction::ReportStuckCrash => {
                peer.console.note(&format!(
                    "has crashed, and did not end within {}, so `peer` killed it",
                    format_duration(CRASH_INSPECTION_TIMEOUT)
                ));
            }
            LifecycleAction::ReportSurvivor if peer.process.is_local() => leaks::report(
                &peer,
                format!(
                    "os pid {} was still there {} after it was killed; another user may own the \
                     process, or its parent (peer's supervisor process) may be stopped",
                    peer.process.pid,
                    format_duration(SIGKILL_TIMEOUT)
                ),
            ),
            LifecycleAction::ReportSurvivor => {}
            LifecycleAction::End { ending, is_orderly } => return Some((ending, is_orderly)),
        }
        None
    }

    fn report_started(&mut self) {
        let identity = &self.peer.identity;
        self.peer.lifecycle.publish(PeerState::Running, false);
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

    fn log_boot_step(&self, what: &str) {
        if is_boot_debug_enabled() {
            let ms = self.boot_began_at.elapsed().as_secs_f64() * 1e3;
            self.peer.console.note(&format!("boot +{ms:.2}ms: {what}"));
        }
    }
}

/// Spawns the task that sends queued frames, times out calls, and sends heartbeats while the peer
/// is alive.
fn spawn_link_maintenance(context: ConnectionContext, spec: &BootSpec) -> JoinHandle<()> {
    let ConnectionContext {
        peer,
        has_received_data: heard,
        events,
        ..
    } = context;
    // An Erlang node does not answer heartbeats.
    let beats = matches!(
        spec.transport,
        ControlTransport::Tcp {
            heartbeat: true,
            ..
        }
    ) && peer.identity.kind != PeerKind::Erlang;
    io_thread::spawn(async move {
        let expire = peer.link.calls.expire(|| peer.process.is_exiting());
        tokio::join!(
            peer.link.outbox.drive(),
            expire,
            send_heartbeats(&peer, beats, &heard, &events)
        );
    })
}
