//! The control task of one process. It runs the [`StateMachine`] from the spawn until the process
//! and its descendants are gone.

use std::collections::VecDeque;
use std::future::pending;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use peer_base::diag::reason::Reason;
use peer_base::util::name::Reservation;
use peer_base::util::timeouts::{
    Deadline, EXIT_AFTER_SERVER_LINK, KILLED, LOOK_AT_CRASH, UNLIMITED, display,
};
use peer_base::util::{io_thread, setting};
use peer_node::protocol::wire::message::{BootSpec, Connect};
use peer_report::facts::timeline::ActivityKind;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinHandle;

use crate::calls::connection::{ConnectionContext, ConnectionEvent};
use crate::calls::heartbeat::beat;
use crate::erlang;
use crate::link::tcp::Listener;
use crate::options::kind::{Dialect, PeerKind};
use crate::options::{Exec, Shutdown, Signal};
use crate::process::client::Spawned;
use crate::readiness::Readiness;
use crate::state::condition;
use crate::state::handle::LaunchSpec;
use crate::state::incarnation::Incarnation;
use crate::state::life::Order;
use crate::state::machine::{Action, Event, Request, Rules, StateMachine};
use crate::state::peer_state::PeerState;
use crate::verdicts::caveat::Escalation;
use crate::verdicts::ending::{self, Cause, Ending};

use boot_result::BootWaiter;
use executable::is_no_node;

pub(crate) mod boot_result;
mod down;
mod executable;
pub(crate) mod leaks;
mod post_mortem;
mod stopping;

/// How long to wait, after the control connection is lost, for the exit status that explains the
/// loss.
const EXIT_AFTER_LINK: Duration = Duration::from_millis(500);

/// Whether `PEER_BOOT_DEBUG` is set, which logs every step of a boot.
pub(super) fn debugging() -> bool {
    setting::is_on("PEER_BOOT_DEBUG")
}

/// A spawned process, and everything that the origin needs to connect to it.
pub(crate) struct Wiring {
    pub(crate) spawned: Spawned,
    pub(crate) listener: Option<Listener>,
    pub(crate) spec: BootSpec,
    /// The first frame to send to the node.
    pub(crate) boot: Vec<u8>,
}

pub(crate) struct Control {
    pub(crate) peer: Arc<Incarnation>,
    pub(crate) launch_spec: LaunchSpec,
    pub(crate) orders: mpsc::UnboundedReceiver<Order>,
    pub(crate) waiter: Option<BootWaiter>,
    /// The readiness check of a peer that is not a node, or of a node with the option `ready`.
    /// `None` once the peer is ready.
    pub(crate) readiness: Option<Arc<Readiness>>,
    pub(super) reservation: Reservation,
    pub(crate) begun: Instant,
    pub(super) is_restart: bool,
}

/// A future that produces an event for the state machine.
type Job = Pin<Box<dyn Future<Output = Event> + Send>>;

/// The jobs that the control task is waiting for, and the callers that are waiting for the control
/// task.
#[derive(Default)]
struct Waits {
    examination: Option<Job>,
    step: Option<Job>,
    confirmations: VecDeque<oneshot::Sender<()>>,
    stop: Option<oneshot::Sender<()>>,
    link_lost_at: Option<Instant>,
}

async fn finished(job: &mut Option<Job>) -> Event {
    let Some(running) = job else {
        return pending().await;
    };
    let event = running.await;
    *job = None;
    event
}

impl Control {
    pub(crate) async fn run(mut self, wiring: Wiring) {
        let peer = Arc::clone(&self.peer);
        self.debug(&format!("spawned as os pid {}", peer.identity.os_pid()));
        let mut machine = StateMachine::new(self.rules());
        let (events, mut inbox) = mpsc::unbounded_channel();
        let (ended, ending) = watch::channel(false);
        let (token, is_watched, heard) = (
            wiring.spec.token,
            wiring.spec.is_watched,
            Arc::new(AtomicBool::new(true)),
        );
        let context = ConnectionContext {
            peer: Arc::clone(&peer),
            token,
            events,
            heard,
            ending,
            intercept: None,
        };
        let upkeep = begin_upkeep(context.clone(), &wiring.spec);
        let mut readers = Vec::new();
        if let Err(error) = self.attach(context.clone(), wiring, &mut readers) {
            context.unreadable(&error);
        }
        let mut waits = Waits::default();
        let (mut ending, is_orderly) = self.live(&mut machine, &mut inbox, &mut waits).await;
        ending.requests.may_end =
            self.launch_spec.leniency.exits.are_allowed() || peer.life.exits.are_allowed();
        let signs = [
            *peer.life.ending_since.lock(),
            waits.link_lost_at,
            peer.crash_site.announced_within(2 * LOOK_AT_CRASH),
        ];
        let at = signs
            .into_iter()
            .flatten()
            .min()
            .unwrap_or_else(Instant::now);
        // Determine the exit time `at` before releasing the waiting callers. One of them may be a
        // scope that is ending, and the scope's end time must be later than `at`.
        peer.life.refuse_orders(&mut self.orders);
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
        post_mortem::examine(&peer, &ending, is_watched).await;
        io_thread::abort(&upkeep.abort_handle());
        if let Some(disk) = &self.launch_spec.disk {
            disk.after_end().await;
        }
        let reason = ending.reason().clone();
        self.debug(&format!("down: {reason}"));
        drop(self.reservation);
        // Decide whether the failed boot already reports this exit to the test. The error of a
        // failed restart does not count: the caller of `restart` already has a handle to the peer,
        // so it may ignore the error or drop the future.
        let is_starting = match self.waiter {
            Some(BootWaiter::Start { .. }) => !self.is_restart,
            Some(BootWaiter::Notify(_)) => true,
            None => false,
        };
        let bond = down::bond(&peer, &ending, self.launch_spec.linked, is_starting);
        down::publish(&peer, ending, at, bond);
        if let Some(waiter) = self.waiter {
            waiter.fail(&peer, self.readiness.as_deref(), &reason);
        }
        peer.life.publish_gone();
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
        ending: &Ending,
    ) {
        let Ending { exit, requests, .. } = ending;
        let is_own_exit = matches!(exit, Reason::Exited(_) | Reason::Killed(_))
            && !requests.kill
            && requests.stop.is_none();
        if !is_own_exit
            || self.peer.identity.options.given.ready.is_none()
            || self.peer.life.state() != PeerState::Booting
        {
            return;
        }
        while let Ok(event) = inbox.try_recv() {
            if let Some(event) = self.translate(event, &mut Waits::default()) {
                machine.handle(event);
            }
        }
        if machine.has_booted() {
            self.started();
        }
    }

    /// Completes `ending` with what the process did before the origin asked it to end.
    fn add_announcement(&self, ending: &mut Ending) {
        let is_server = self.peer.identity.kind != PeerKind::Tool
            && self.peer.life.state() == PeerState::Running;
        let (announcements, exit) = (self.peer.console.announcements.lock(), &ending.exit);
        ending.is_announced =
            announcements.announce(exit) || is_server && announcements.has_failed_unasked(exit);
        // A stop may still have been waiting for the process to become idle.
        if !announcements.is_asked() {
            ending.withdraw_stop();
        }
        if let Some(printed) = announcements
            .fatal(&ending.exit)
            .filter(|_| ending.cause() != Cause::Requested)
        {
            printed.is_fatal.store(true, Ordering::Release);
        }
    }

    fn rules(&self) -> Rules {
        let (identity, options) = (&self.peer.identity, &self.peer.identity.options);
        Rules {
            boot_reports: u8::from(identity.kind.dialect().is_some())
                + u8::from(self.readiness.is_some()),
            grace: identity.grace(),
            // With a command prefix such as `ssh`, the origin sees only the exit status of the
            // prefix. That status does not show whether the node stopped gracefully.
            is_graceful: matches!(options.given.shutdown, Shutdown::Graceful(_))
                && options.exec.as_ref().and_then(Exec::launcher).is_none(),
            has_shutdown: options.given.has_shutdown,
            usual_stops: stopping::usual_exits(identity),
            exit_after_link: if options.exec.is_some() {
                EXIT_AFTER_SERVER_LINK
            } else {
                EXIT_AFTER_LINK
            },
            // An Erlang node exits slowly because it stops its applications first.
            is_exit_slow: !self.peer.process.is_here() || identity.kind == PeerKind::Erlang,
            unknown_end: match &options.on {
                Some(host) => Reason::HostLost(format!("{host}: it does not answer")),
                None => ending::KILLED,
            },
        }
    }

    /// Starts the tasks that read the console and the control connection.
    fn attach(
        &self,
        context: ConnectionContext,
        wiring: Wiring,
        tasks: &mut Vec<JoinHandle<()>>,
    ) -> std::io::Result<()> {
        let Wiring {
            spawned:
                Spawned {
                    stdin,
                    frames,
                    mut console,
                    ..
                },
            listener,
            spec,
            boot,
        } = wiring;
        let dialect = self.peer.identity.kind.dialect();
        match (&self.readiness, dialect) {
            (Some(readiness), None) => {
                return readiness.attach(context, stdin, frames, console, tasks);
            }
            (Some(readiness), Some(_)) => {
                readiness.observe(context.clone(), None, console.take(), tasks)?
            }
            (None, _) => {}
        }
        match (dialect, spec.connect) {
            (Some(Dialect::Erlang), _) => {
                erlang::attach(context, stdin, frames, console, listener, tasks)
            }
            (_, Connect::Distribution { .. }) => erlang::attach_tunnel(context.clone(), tasks)
                .and_then(|()| context.attach(stdin, None, console, None, &boot, tasks)),
            _ => context.attach(stdin, frames, console, listener, &boot, tasks),
        }
    }

    /// Runs the state machine until the process has exited. Events from the process take priority
    /// over requests from the test.
    async fn live(
        &mut self,
        machine: &mut StateMachine,
        inbox: &mut mpsc::UnboundedReceiver<ConnectionEvent>,
        waits: &mut Waits,
    ) -> (Ending, bool) {
        let peer = Arc::clone(&self.peer);
        let boot_limit = self.waiter.as_ref().map_or(UNLIMITED, BootWaiter::timeout);
        let mut boot_overdue = pin!(self.launch_spec.leniency.unhindered_for(boot_limit));
        let (mut exited, mut no_node) = (pin!(peer.process.ended()), pin!(is_no_node(&peer)));
        let mut has_failed = false;
        loop {
            let event = tokio::select! {
                biased;
                Some(event) = inbox.recv() => match self.translate(event, waits) {
                    Some(event) => event,
                    None => continue,
                },
                reason = &mut exited => Event::Exited(reason),
                event = finished(&mut waits.examination) => event,
                event = finished(&mut waits.step) => event,
                Some((request, waiter)) = self.orders.recv() => {
                    match request {
                        Request::Confirm => waits.confirmations.extend(waiter),
                        _ => waits.stop = waits.stop.take().or(waiter),
                    }
                    Event::Requested(request)
                }
                () = &mut no_node, if !has_failed => Event::Failed(Reason::NoNode),
                () = &mut boot_overdue, if !has_failed && self.waiter.is_some() => {
                    self.readiness.iter().for_each(|readiness| readiness.conclude());
                    post_mortem::find_hang(&peer).await;
                    if let Some(readiness) = &self.readiness {
                        readiness.identify_protocol(&peer).await;
                    }
                    Event::Failed(Reason::BootTimeout)
                }
            };
            has_failed |= matches!(event, Event::Failed(_));
            for action in machine.handle(event) {
                if matches!(action, Action::ReportEscalation(Escalation::Overdue(_))) {
                    post_mortem::find_hung_stop(&peer).await;
                }
                if let Some(end) = self.perform(action, waits) {
                    return end;
                }
            }
        }
    }

    fn translate(&mut self, event: ConnectionEvent, waits: &mut Waits) -> Option<Event> {
        match event {
            ConnectionEvent::Hello => {
                self.debug("hello received");
                None
            }
            ConnectionEvent::Started => Some(Event::Booted),
            // Both standard output and standard error may report readiness, so only the first
            // report counts.
            ConnectionEvent::Ready => self
                .readiness
                .take_if(|it| !it.is_concluded())
                .map(|_| Event::Booted),
            ConnectionEvent::Silent => Some(Event::Failed(Reason::Silent)),
            ConnectionEvent::Ended(why) => {
                waits.link_lost_at.get_or_insert_with(Instant::now);
                self.peer.link.probe.lock().ended();
                *self.peer.link.behind_prefix.lock() = None;
                Some(why.map_or(Event::LinkLost, Event::Failed))
            }
        }
    }

    /// Performs one action. For the final action, returns how the process ended and whether the
    /// exit was orderly.
    fn perform(&mut self, action: Action, waits: &mut Waits) -> Option<(Ending, bool)> {
        let peer = Arc::clone(&self.peer);
        match action {
            Action::ReportStart => self.started(),
            Action::Examine(look) => {
                waits.examination = Some(Box::pin(async move {
                    Event::Examined(condition::examine(&peer, look).await)
                }));
            }
            // The send fails if the caller has stopped waiting.
            Action::Confirm => drop(
                waits
                    .confirmations
                    .pop_front()
                    .map(|waiter| waiter.send(())),
            ),
            Action::Signal(signal) => {
                if !matches!(signal, Signal::Hup | Signal::Usr1 | Signal::Usr2) {
                    peer.record_end_request();
                }
                peer.process.signal(peer.identity.os_pid(), signal.number());
            }
            Action::AskToStop(why) => {
                if peer.identity.options.given.shutdown == Shutdown::Close {
                    // With `Shutdown::Close`, `stop` returns without waiting for the exit.
                    let _ = waits.stop.take().map(|stop| stop.send(()));
                }
                if let Some(disk) = &self.launch_spec.disk {
                    disk.before_stop(why == Reason::ScopeEnded);
                }
                waits.step = Some(Box::pin(async move {
                    Event::Asked(stopping::ask(&peer, &why).await)
                }));
            }
            Action::Wait(time) => {
                let deadline = Deadline::after(time);
                waits.step = Some(Box::pin(async move {
                    deadline.passed().await;
                    Event::Waited {
                        is_suspended: peer.process.is_stopped(),
                        is_ending: condition::look_for_end(&peer),
                    }
                }));
            }
            Action::Kill => {
                self.readiness
                    .iter()
                    .for_each(|readiness| readiness.conclude());
                peer.record_end_request();
                peer.process.kill();
            }
            Action::CloseLink => peer.link.outbox.close(),
            Action::ReportEscalation(why) => stopping::report_escalation(&peer, why),
            Action::ReportStuckCrash => {
                peer.console.note(&format!(
                    "has crashed, and did not end within {}, so `peer` killed it",
                    display(LOOK_AT_CRASH)
                ));
            }
            Action::ReportSurvivor if peer.process.is_here() => leaks::report(
                &peer,
                format!(
                    "os pid {} was still there {} after it was killed; another user may own the \
                     process, or its parent (peer's supervisor process) may be stopped",
                    peer.process.pid,
                    display(KILLED)
                ),
            ),
            Action::ReportSurvivor => {}
            Action::End { ending, is_orderly } => return Some((ending, is_orderly)),
        }
        None
    }

    fn started(&mut self) {
        let identity = &self.peer.identity;
        self.peer.life.publish(PeerState::Running, false);
        self.peer.history.add(
            ActivityKind::Boot,
            Arc::clone(&identity.name),
            identity.since,
        );
        self.debug("started");
        if let Some(waiter) = self.waiter.take() {
            waiter.succeed(&self.peer);
        }
    }

    fn debug(&self, what: &str) {
        if debugging() {
            let ms = self.begun.elapsed().as_secs_f64() * 1e3;
            self.peer.console.note(&format!("boot +{ms:.2}ms: {what}"));
        }
    }
}

/// Spawns the task that sends queued frames, times out calls, and sends heartbeats while the peer
/// is alive.
fn begin_upkeep(context: ConnectionContext, spec: &BootSpec) -> JoinHandle<()> {
    let ConnectionContext {
        peer,
        heard,
        events,
        ..
    } = context;
    // An Erlang node does not answer heartbeats.
    let beats = matches!(
        spec.connect,
        Connect::Tcp {
            heartbeat: true,
            ..
        }
    ) && peer.identity.kind != PeerKind::Erlang;
    io_thread::spawn(async move {
        let expire = peer.link.calls.expire(|| peer.process.is_exiting());
        tokio::join!(
            peer.link.outbox.drive(),
            expire,
            beat(&peer, beats, &heard, &events)
        );
    })
}
