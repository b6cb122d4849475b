//! The control process of one peer. It runs from the spawn of the process until nothing of it is left.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tokio::sync::{mpsc, oneshot, watch};

use super::backtraces;
use super::boot_error::boot_error;
use super::connection::{ConnectionContext, ConnectionEvent};
use super::describe::describe;
use super::erlang;
use super::executable::is_no_node;
use super::faults::KILLED as KILLED_HERE;
use super::heartbeat::beat;
use super::leaks;
use super::post_mortem;
use super::readiness::Readiness;
use super::shared::{End, How, PeerShared};
use crate::api::options::{BootNotify, Exec, PeerDown, Shutdown, Signal};
use crate::api::owner::PeerEvent;
use crate::diag::error::Error;
use crate::diag::reason::Reason;
use crate::diag::state::PeerState;
use crate::disk::Device;
use crate::process::client::{Process, Spawned};
use crate::protocol::link::tcp::Listener;
use crate::protocol::wire::message::{self, BootSpec, Connect, ToPeer};
use crate::util::io_thread;
use crate::util::name::Reservation;
use crate::util::setting;
use crate::util::timeouts::{BOOT, Deadline, EXIT_AFTER_SERVER_LINK, KILLED, LOOK_AT_CRASH, display};

/// From the request to stop until the origin checks whether a signal has stopped the process.
const STOPPED_CHECK: Duration = Duration::from_millis(500);
/// Between the loss of a control connection and the exit status that explains it.
const EXIT_AFTER_LINK: Duration = Duration::from_millis(500);

/// How a process may end after a request to stop gracefully, which may be SIGTERM.
const GRACEFUL: [Reason; 3] = [Reason::Exited(0), Reason::Killed(15), Reason::Exited(128 + 15)];

pub(super) enum BootWaiter {
    Start { sender: oneshot::Sender<Result<(), Error>>, timeout: Duration },
    Notify(BootNotify),
}

impl BootWaiter {
    fn timeout(&self) -> Duration {
        match self {
            Self::Start { timeout, .. } => *timeout,
            Self::Notify(_) => BOOT,
        }
    }

    fn send(self, name: &str, outcome: Result<String, Error>) {
        match self {
            // Fails if the start was dropped, and the peer with it.
            Self::Start { sender, .. } => drop(sender.send(outcome.map(drop))),
            Self::Notify(notify) => notify.send(name, outcome),
        }
    }
}

pub(super) struct New {
    pub(super) shared: Arc<PeerShared>,
    pub(super) ends: mpsc::UnboundedReceiver<End>,
    pub(super) spawned: Spawned,
    pub(super) listener: Option<Listener>,
    pub(super) reservation: Reservation,
    pub(super) spec: BootSpec,
    /// The first frame to the node.
    pub(super) boot: Vec<u8>,
    pub(super) waiter: Option<BootWaiter>,
    pub(super) begun: Instant,
    /// Set for a program, and for a node with the option `ready`.
    pub(super) readiness: Option<Arc<Readiness>>,
    pub(super) disk: Option<Device>,
}

enum Cause {
    Exited(Reason),
    /// The connection ended; with a reason if the peer broke the protocol, or the origin failed.
    Link(Option<Reason>),
    /// It has crashed and does not end; with the signal, if its handler is running.
    StuckInCrash(Option<i32>),
    Silent,
    NoNode,
    BootTimeout,
    /// By [`Peer::kill`](crate::Peer::kill).
    Killed,
    Asked(End),
}

struct Ended {
    reason: Reason,
    /// Answers the `stop` that waits for this.
    done: Option<oneshot::Sender<()>>,
    /// Whether the process exited by itself, and so had time to end its children.
    orderly: bool,
    /// How it ended, if it should have stopped gracefully and did not. With the time that it had, if that was too short.
    failed_stop: Option<(Reason, Option<Duration>)>,
}

impl Ended {
    fn by_itself(reason: Reason) -> Self {
        let orderly = matches!(reason, Reason::Exited(_));
        Self { reason, done: None, orderly, failed_stop: None }
    }
}

struct Control {
    shared: Arc<PeerShared>,
    process: Arc<Process>,
    waiter: Option<BootWaiter>,
    begun: Instant,
    /// Set until the peer is ready.
    readiness: Option<Arc<Readiness>>,
    disk: Option<Device>,
}

/// Whether `PEER_BOOT_DEBUG` requests every step of a boot.
pub(super) fn debugging() -> bool {
    setting::is_on("PEER_BOOT_DEBUG")
}

pub(super) fn spawn(new: New) {
    io_thread::spawn(run(new));
}

async fn run(new: New) {
    let New { shared, mut ends, spawned, listener, reservation, spec, boot, waiter, begun, readiness, disk } = new;
    let Spawned { process, stdin, frames, mut console } = spawned;
    let heard = Arc::new(AtomicBool::new(true));
    let mut control = Control { shared: Arc::clone(&shared), process, waiter, begun, readiness, disk };
    control.step(&format!("spawned as os pid {}", shared.os_pid()));
    let (events, mut inbox) = mpsc::unbounded_channel();
    let (ended, ending) = watch::channel(false);
    let heartbeat = matches!(spec.connect, Connect::Tcp { heartbeat: true, .. });
    // An Erlang node answers none.
    let heartbeat = heartbeat && !shared.options.is_erlang();
    let context = ConnectionContext {
        shared: Arc::clone(&shared),
        token: spec.token,
        events: events.clone(),
        heard: Arc::clone(&heard),
        ending,
        intercept: None,
    };
    // While the peer lives, this sends queued frames, times out calls, and runs heartbeats.
    let upkeep = io_thread::spawn(async move {
        tokio::join!(shared.outbox.drive(), shared.calls.expire(), beat(&shared, heartbeat, &heard, &events));
    });
    let mut tasks = Vec::new();
    let (of_node, of_program) = match control.shared.is_node() {
        true => (control.readiness.as_ref(), None),
        false => (None, control.readiness.as_ref()),
    };
    let observed = of_node.map_or(Ok(()), |ready| ready.observe(context.clone(), None, console.take(), &mut tasks));
    let attached = match of_program {
        Some(readiness) => readiness.attach(context, stdin, frames, console, &mut tasks),
        None if control.shared.options.is_erlang() => {
            erlang::attach(context, stdin, frames, console, listener, &mut tasks)
        }
        None if matches!(spec.connect, Connect::Distribution { .. }) => {
            erlang::attach_tunnel(context.clone(), &mut tasks)
                .and_then(|()| context.attach(stdin, None, console, None, &boot, &mut tasks))
        }
        None => context.attach(stdin, frames, console, listener, &boot, &mut tasks),
    };
    let cause = match observed.and(attached) {
        Ok(()) => control.watch(&mut inbox, &mut ends).await,
        Err(error) => Cause::Link(Some(Reason::Unheard(error.to_string()))),
    };
    let mut end = control.end(cause).await;
    let ended_at = Instant::now();
    leaks::reap_descendants(&control.shared, end.orderly).await;
    // All that it printed and sent is read before its end is reported.
    let _ = ended.send(true);
    for task in tasks {
        // A task that panicked has nothing more to read.
        let _ = task.await;
    }
    end.failed_stop =
        end.failed_stop.or(post_mortem::trap_in_stop(&control.shared, &end.reason).await.map(|trap| (trap, None)));
    let reason =
        end.failed_stop.as_ref().filter(|(_, limit)| limit.is_none()).map_or(&end.reason, |(reason, _)| reason);
    post_mortem::examine(&control.shared, reason, spec.is_watched).await;
    upkeep.abort();
    if let Some(disk) = &control.disk {
        disk.after_end().await;
    }
    drop(reservation);
    control.finish(end, ended_at);
}

impl Control {
    /// Waits for the first cause that ends the peer. What the peer did itself comes before a request to end it.
    async fn watch(
        &mut self,
        inbox: &mut mpsc::UnboundedReceiver<ConnectionEvent>,
        ends: &mut mpsc::UnboundedReceiver<End>,
    ) -> Cause {
        let boot_deadline = self.waiter.as_ref().map(|waiter| Deadline::of_user(waiter.timeout()));
        let boot_deadline = boot_deadline.unwrap_or(Deadline::at(None));
        let shared = Arc::clone(&self.shared);
        let mut no_node = pin!(is_no_node(&shared));
        loop {
            tokio::select! {
                biased;
                Some(event) = inbox.recv() => match event {
                    ConnectionEvent::Hello => self.step("hello received"),
                    ConnectionEvent::Started => self.started(),
                    // Standard output and standard error can each report it.
                    ConnectionEvent::Ready if self.readiness.take().is_none() => {}
                    ConnectionEvent::Ready => {
                        self.shared.started(&self.shared.node());
                        self.started();
                    }
                    ConnectionEvent::Silent => return Cause::Silent,
                    ConnectionEvent::Ended(why) => return Cause::Link(why),
                },
                reason = self.process.ended() => return Cause::Exited(reason),
                () = self.shared.faults.killed() => return Cause::Killed,
                Some(end) = ends.recv() => return self.crash_in_progress().await.unwrap_or(Cause::Asked(end)),
                () = &mut no_node => return Cause::NoNode,
                () = boot_deadline.passed(), if self.waiter.is_some() => return Cause::BootTimeout,
            }
        }
    }

    /// Waits for the end of a peer that crashed just before a request to stop it. That crash must not go unnoticed.
    async fn crash_in_progress(&self) -> Option<Cause> {
        if !self.shared.is_exiting() {
            return None;
        }
        let grace = if self.shared.may_abort() || self.shared.is_crashing() { LOOK_AT_CRASH } else { EXIT_AFTER_LINK };
        match self.ended_within(grace).await {
            Some(reason) => (reason != Reason::Exited(0)).then_some(Cause::Exited(reason)),
            None if self.shared.is_link_in_doubt.load(Ordering::Acquire) => Some(Cause::Link(None)),
            None => self.shared.is_crashing().then(|| Cause::StuckInCrash(self.process.handled_signal())),
        }
    }

    fn started(&mut self) {
        if self.shared.state() == PeerState::Booting {
            return;
        }
        self.step("started");
        if let Some(waiter) = self.waiter.take() {
            waiter.send(&self.shared.name, Ok(self.shared.node()));
        }
    }

    async fn end(&mut self, cause: Cause) -> Ended {
        let reason = match cause {
            Cause::Exited(reason) => return Ended::by_itself(reason),
            Cause::Link(None) => {
                self.shared.is_link_in_doubt.store(false, Ordering::Release);
                // A process closes its descriptors a moment before it has ended.
                let grace = if self.shared.options.exec.is_some() { EXIT_AFTER_SERVER_LINK } else { EXIT_AFTER_LINK };
                if let Some(reason) = self.ended_unless_killed(grace).await {
                    return Ended::by_itself(reason);
                }
                // On a busy machine that takes longer, and from another host. Erlang ends its applications first.
                if (self.shared.is_exiting() || !self.process.is_here() || self.shared.options.is_erlang())
                    && let Some(reason) = self.ended_unless_killed(KILLED).await
                {
                    return Ended::by_itself(reason);
                }
                Reason::ConnectionClosed
            }
            Cause::Link(Some(reason)) => reason,
            Cause::StuckInCrash(signal) => {
                self.shared.note(&format!("has crashed, and did not end within {}: killed", display(LOOK_AT_CRASH)));
                let killed = self.kill().await;
                signal.map(Reason::Killed).or(killed).unwrap_or(KILLED_HERE)
            }
            Cause::Silent => Reason::Silent,
            Cause::NoNode => Reason::NoNode,
            Cause::BootTimeout => {
                post_mortem::find_hang(&self.shared).await;
                Reason::BootTimeout
            }
            Cause::Killed => {
                let reason = self.kill().await.unwrap_or_else(|| self.unknown_end());
                return Ended { reason, done: None, orderly: false, failed_stop: None };
            }
            Cause::Asked(End { how, why, done }) => {
                let stopped = self.shut_down(how, why, done).await;
                return match self.kill().await {
                    // It may still run.
                    Some(reason @ Reason::HostLost(_)) => Ended { reason, done: None, ..stopped },
                    None if !self.process.is_here() => Ended { reason: self.unknown_end(), done: None, ..stopped },
                    // The kill came before the stop was done, so the stop fails.
                    Some(reason) if self.shared.faults.killed_for(&reason) => Ended { reason, done: None, ..stopped },
                    _ => stopped,
                };
            }
        };
        self.kill().await;
        Ended { reason, done: None, orderly: false, failed_stop: None }
    }

    /// Stops the peer by its policy. The peer may still run afterwards.
    async fn shut_down(&self, how: How, why: Reason, done: oneshot::Sender<()>) -> Ended {
        let mut stopped = Ended { reason: why, done: Some(done), orderly: false, failed_stop: None };
        // A node that has not started has nothing to finish, and may not even read.
        if how == How::Kill || self.shared.state() != PeerState::Running {
            return stopped;
        }
        let policy = self.shared.options.shutdown;
        if policy == Shutdown::Close {
            // `stop` does not wait with this policy.
            let _ = stopped.done.take().map(|done| done.send(()));
        }
        if let Some(disk) = &self.disk {
            disk.before_stop(stopped.reason == Reason::ScopeEnded);
        }
        let before = async {
            // A paused node could not follow the request.
            self.shared.undo_pause().await;
            backtraces::fetch_all(&self.shared).await;
        };
        tokio::select! {
            biased;
            _ = self.process.ended() => {}
            () = self.shared.faults.killed() => {}
            () = before => {}
        }
        let asked = match policy {
            Shutdown::Close => {
                self.shared.outbox.close();
                true
            }
            Shutdown::Signal(signal, _) => self.ask_by(signal),
            _ if !self.shared.is_node() => self.ask_by(Signal::Term),
            Shutdown::Halt | Shutdown::HaltWithin(_) => self.shared.outbox.send(&message::small(&ToPeer::Halt)),
            Shutdown::Graceful(_) => self.shared.outbox.send(&message::small(&ToPeer::Shutdown)),
        };
        if !asked {
            return stopped;
        }
        let grace = self.shared.grace();
        let mut ended = self.ended_unless_killed(grace.min(STOPPED_CHECK)).await;
        // A process that a signal has stopped cannot follow the request, and nothing resumes it after its test.
        let is_stopped = ended.is_none() && stopped.reason == Reason::ScopeEnded && self.process.is_stopped();
        if ended.is_none() && !is_stopped {
            ended = self.ended_unless_killed(grace.saturating_sub(STOPPED_CHECK)).await;
        }
        stopped.orderly = matches!(ended, Some(Reason::Exited(_)));
        if self.shared.faults.kills() {
            return stopped;
        }
        if ended.is_none() && is_stopped {
            self.shared.note("did not run, because a signal such as SIGSTOP had stopped it: killed");
        } else if ended.is_none() && policy != Shutdown::Close {
            self.shared.note(&format!("did not stop within {}: killed", display(grace)));
        }
        // At the end of the scope all peers stop at once, so one may fail because another one has gone. Behind a prefix
        // such as `ssh`, the status is that of the prefix.
        let is_judged =
            stopped.reason == Reason::Stopped && self.shared.options.exec.as_ref().and_then(Exec::launcher).is_none();
        if matches!(policy, Shutdown::Graceful(_)) && is_judged {
            let is_graceful = |reason: &Reason| GRACEFUL.contains(reason) || self.shared.faults.explain(reason);
            stopped.failed_stop = match ended {
                Some(reason) => (!is_graceful(&reason)).then_some((reason, None)),
                None => Some((KILLED_HERE, (!is_stopped).then_some(grace))),
            };
        }
        stopped
    }

    /// Sends the process a signal to end. Returns `true`, since that always works.
    fn ask_by(&self, signal: Signal) -> bool {
        self.shared.note(&format!("sent {signal} to stop it"));
        self.process.signal(self.shared.os_pid(), signal);
        true
    }

    /// Returns how the process ended, or `None` after `grace` and after [`Peer::kill`](crate::Peer::kill).
    async fn ended_unless_killed(&self, grace: Duration) -> Option<Reason> {
        tokio::select! {
            biased;
            ended = self.ended_within(grace) => ended,
            () = self.shared.faults.killed() => None,
        }
    }

    async fn ended_within(&self, grace: Duration) -> Option<Reason> {
        tokio::select! {
            reason = self.process.ended() => Some(reason),
            () = Deadline::after(grace).passed() => None,
        }
    }

    /// Kills the process and everything below it. Returns how it ended, if that is known.
    async fn kill(&self) -> Option<Reason> {
        self.process.kill();
        let ended = self.ended_within(STOPPED_CHECK).await;
        // Not earlier: a program may end by itself when its input ends. One that cannot be killed still notices it.
        self.shared.outbox.close();
        let ended = if ended.is_none() { self.ended_within(KILLED - STOPPED_CHECK).await } else { ended };
        if ended.is_none() && self.process.is_here() {
            self.shared.note(&format!(
                "os pid {} was still there {} after it was killed; does another user own it, or is the keeper, its \
                parent, stopped?",
                self.process.pid,
                display(KILLED)
            ));
        }
        ended
    }

    /// The reason if a killed process has not ended in time.
    fn unknown_end(&self) -> Reason {
        match &self.shared.options.on {
            Some(host) => Reason::HostLost(format!("{host}: it does not answer")),
            None => KILLED_HERE,
        }
    }

    fn finish(&mut self, ended: Ended, at: Instant) {
        let (shared, Ended { reason, done, failed_stop, .. }) = (&self.shared, ended);
        let reason = &reason;
        let unexpected = !matches!(reason, Reason::Stopped | Reason::ScopeEnded);
        let crashed = shared.went_down_by_itself(reason);
        let booting = shared.state() == PeerState::Booting;
        self.step(&format!("down: {reason}"));
        shared.event(PeerEvent::ConsoleEnd);
        let is_link_broken = crashed && !booting && shared.linked;
        // A start that waits for the boot reports this itself.
        if crashed && shared.linked && self.waiter.is_none() {
            shared.exited(reason, at);
        }
        if let Some((reason, limit)) = failed_stop.filter(|_| shared.linked) {
            shared.failed_to_stop(reason, limit, at);
        }
        shared.down(reason, unexpected && shared.options.peer_down == Some(PeerDown::Continue));
        // Before the calls in flight fail, so that the link fails the test, and not a failed call.
        if is_link_broken && shared.options.peer_down == Some(PeerDown::Crash) {
            let explanation = shared.explain(reason).split_off(reason.to_string().len());
            let report = describe(shared, &PeerState::Down(reason.clone()), &explanation).to_string();
            shared.event(PeerEvent::Crashed(report));
        }
        shared.close(reason);
        if let Some(waiter) = self.waiter.take() {
            let error = boot_error(shared, self.readiness.as_deref(), reason, waiter.timeout());
            waiter.send(&shared.name, Err(error));
        }
        shared.gone.send_replace(true);
        if let Some(done) = done {
            // Fails if the `stop` was dropped.
            let _ = done.send(());
        }
    }

    fn step(&self, what: &str) {
        if debugging() {
            let ms = self.begun.elapsed().as_secs_f64() * 1e3;
            self.shared.note(&format!("boot +{ms:.2}ms: {what}"));
        }
    }
}
