//! What all handles of one peer share with its control process.

use std::ffi::OsString;
use std::process::ExitStatus;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use tokio::sync::{Notify, mpsc, oneshot, watch};

use super::crash_site::CrashSite;
use super::erlang_peer::ErlangPeer;
use super::faults::Faults;
use super::output::{LineReader, Output, Source};
use super::pending_calls::{CallAnswer, PendingCalls};
use super::status::Status;
use super::timeline::{ActivityKind, History};
use crate::api::options::{Crashes, PeerDown, Shutdown, StartOptions};
use crate::api::owner::{Owner, PeerEvent};
use crate::api::unexpected_exit::UnexpectedExit;
use crate::diag::error::{Error, ErrorKind};
use crate::diag::panic::RemoteBacktrace;
use crate::diag::reason::Reason;
use crate::diag::state::PeerState;
use crate::os;
use crate::os::crash_notice::CrashNotice;
use crate::process::client::Process;
use crate::process::host::Stay;
use crate::protocol::link::handshake::Hello;
use crate::protocol::link::outbox::Outbox;
use crate::protocol::wire::first_edition;
use crate::protocol::wire::message::{self, ToPeer};
use crate::util::io_thread;
use crate::util::mutex::Mutex;
use crate::util::timeouts::{HALT, display};

/// `Shutdown::Close`: from the end of the connection until the node has ended; then it is killed.
const EXIT_AFTER_CLOSE: Duration = Duration::from_secs(5);

/// The lines of output in an error.
const ERROR_LINES: usize = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum How {
    /// As its option `shutdown` says.
    Policy,
    Kill,
}

#[derive(Debug)]
pub(super) struct End {
    pub(super) how: How,
    pub(super) why: Reason,
    /// Answered when the stop is complete.
    pub(super) done: oneshot::Sender<()>,
}

pub(crate) struct PeerShared {
    pub(super) name: Arc<str>,
    /// Its full name.
    node: Mutex<String>,
    pub(super) hello: OnceLock<Hello>,
    os_pid: AtomicU32,
    pub(super) since: Instant,
    pub(super) process: Arc<Process>,
    pub(super) options: Arc<StartOptions>,
    pub(super) command_line: Arc<[OsString]>,
    pub(super) frame_limit: usize,
    /// Whether it speaks the [`first_edition`] of the protocol.
    pub(super) is_first_edition: bool,
    /// Whether it has announced its `exit`.
    pub(super) has_halted: AtomicBool,
    /// Set from the end of its console until it proves that its TCP connection is still open.
    pub(super) is_link_in_doubt: AtomicBool,
    /// The path of its own directory, on its host.
    pub(super) directory: Option<OsString>,
    status: Mutex<Status>,
    pub(super) gone: watch::Sender<bool>,
    pub(super) calls: PendingCalls,
    pub(super) history: History,
    /// Backtraces of its panics, as long as something may read them.
    pub(super) backtraces: Mutex<Vec<Weak<RemoteBacktrace>>>,
    pub(super) outbox: Outbox,
    pub(super) output: Mutex<Output>,
    /// Notified when more output arrives, and when the peer is down.
    pub(super) printed: Notify,
    /// The lines that [`Peer::next_line`](crate::Peer::next_line) has taken.
    pub(super) taken: Arc<Mutex<LineReader>>,
    pub(super) faults: Faults,
    pub(super) owner: Arc<dyn Owner>,
    pub(super) linked: bool,
    /// Whether the test has read its output, or ended its input.
    is_read: AtomicBool,
    /// When its process was first seen to be ending.
    exiting_since: OnceLock<Instant>,
    /// Its end, if it is linked and ended by itself.
    exit: OnceLock<Arc<UnexpectedExit>>,
    /// Set if the peer did not stop gracefully.
    failed_stop: OnceLock<Arc<UnexpectedExit>>,
    pub(super) crash_site: CrashSite,
    pub(super) erlang: ErlangPeer,
    ends: mpsc::UnboundedSender<End>,
}

pub(super) struct Parts {
    pub(super) directory: Option<OsString>,
    pub(super) name: Arc<str>,
    /// Its full name, until it reports its own.
    pub(super) node: String,
    pub(super) process: Arc<Process>,
    pub(super) options: Arc<StartOptions>,
    pub(super) command_line: Arc<[OsString]>,
    pub(super) frame_limit: usize,
    pub(super) owner: Arc<dyn Owner>,
    pub(super) linked: bool,
    pub(super) erlang: ErlangPeer,
}

impl PeerShared {
    pub(super) fn new(parts: Parts) -> (Arc<Self>, mpsc::UnboundedReceiver<End>) {
        let (ends, inbox) = mpsc::unbounded_channel();
        let awaits_both = parts.options.program.is_none() && parts.options.ready.is_some();
        let shared = Self {
            name: parts.name,
            directory: parts.directory,
            node: Mutex::new(parts.node),
            hello: OnceLock::new(),
            os_pid: AtomicU32::new(parts.process.pid),
            since: Instant::now(),
            process: parts.process,
            is_first_edition: parts.options.exec.as_ref().is_some_and(first_edition::is_spoken_by),
            options: parts.options,
            command_line: parts.command_line,
            frame_limit: parts.frame_limit,
            status: Mutex::new(Status { state: PeerState::Booting, awaits_both, ending: false, kept: false }),
            gone: watch::channel(false).0,
            calls: PendingCalls::default(),
            history: History::default(),
            backtraces: Mutex::default(),
            outbox: Outbox::default(),
            output: Mutex::default(),
            printed: Notify::new(),
            taken: Arc::default(),
            faults: Faults::default(),
            owner: parts.owner,
            linked: parts.linked,
            has_halted: AtomicBool::new(false),
            is_link_in_doubt: AtomicBool::new(false),
            is_read: AtomicBool::new(false),
            exiting_since: OnceLock::new(),
            exit: OnceLock::new(),
            failed_stop: OnceLock::new(),
            crash_site: CrashSite::default(),
            erlang: parts.erlang,
            ends,
        };
        (Arc::new(shared), inbox)
    }

    pub(crate) fn state(&self) -> PeerState {
        self.status.lock().state.clone()
    }

    pub(crate) fn node(&self) -> String {
        self.node.lock().clone()
    }

    pub(crate) fn os_pid(&self) -> u32 {
        self.os_pid.load(Ordering::Relaxed)
    }

    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn is_node(&self) -> bool {
        self.options.program.is_none()
    }

    /// The number of the node's process in addresses. Known after its hello.
    pub(crate) fn home(&self) -> Option<u128> {
        self.hello.get().map(|hello| hello.home)
    }

    pub(super) fn same_build(&self) -> bool {
        self.hello.get().is_some_and(|hello| hello.build == os::build_id())
    }

    pub(super) fn greet(&self, hello: Hello) {
        self.os_pid.store(hello.os_pid, Ordering::Relaxed);
        // Set once: a second hello is a protocol error.
        let _ = self.hello.set(hello);
    }

    pub(super) fn started(&self, node: &str) {
        *self.node.lock() = node.to_owned();
        let mut status = self.status.lock();
        if !std::mem::take(&mut status.awaits_both) && status.state == PeerState::Booting {
            status.state = PeerState::Running;
            self.history.add(ActivityKind::Boot, Arc::clone(&self.name), self.since);
        }
    }

    /// Ends call `seq` with its answer.
    pub(super) fn answered(&self, seq: u64, answer: CallAnswer) {
        if let Some((function, since)) = self.calls.answer(seq, answer) {
            self.history.add(ActivityKind::Call, function, since);
        }
    }

    /// Marks the peer as down. Only the first reason counts. With `kept`, `stop` still succeeds once.
    pub(super) fn down(&self, reason: &Reason, kept: bool) {
        let mut status = self.status.lock();
        if !matches!(status.state, PeerState::Down(_)) {
            status.state = PeerState::Down(reason.clone());
            status.kept = kept;
            let at = self.exiting_since.get().copied().unwrap_or_else(Instant::now);
            self.history.add(ActivityKind::End, reason.to_string().into(), at);
        }
        drop(status);
        self.printed.notify_waiters();
    }

    /// Records that the peer ended by itself, at this time.
    pub(super) fn exited(&self, reason: &Reason, at: Instant) {
        let mut exit = UnexpectedExit::new(&self.name, reason.clone());
        exit.explanation = self.explanation(reason);
        exit.at = self.exiting_since.get().copied().unwrap_or(at);
        exit.policy = self.options.crashes.or(self.options.peer_down.map(|_| Crashes::Ignore));
        let exit = Arc::new(exit);
        // Set once: a peer ends once.
        let _ = self.exit.set(Arc::clone(&exit));
        if self.is_read.load(Ordering::Acquire) {
            self.learn_status();
        }
        // A tool that succeeds is not an incident.
        if !(self.is_tool() && exit.reason == Reason::Exited(0)) {
            self.event(PeerEvent::Exited(exit));
        }
    }

    /// Records that the peer ended in this way when it was to stop gracefully; with the `limit` that it exceeded.
    pub(super) fn failed_to_stop(&self, reason: Reason, limit: Option<Duration>, at: Instant) {
        let mut exit = UnexpectedExit::new(&self.name, reason);
        exit.explanation = match limit {
            Some(limit) => Some(format!("it took longer than {}", display(limit))),
            None => self.explanation(&exit.reason),
        };
        (exit.at, exit.was_stopping, exit.policy) = (at, true, self.options.crashes);
        let tolerates_exits = matches!(self.options.peer_down, Some(PeerDown::Stop | PeerDown::Continue));
        if tolerates_exits && !matches!(self.options.shutdown, Shutdown::Graceful(_)) {
            exit.policy.get_or_insert(Crashes::Ignore);
        }
        if self.is_tool() && self.is_read.load(Ordering::Acquire) && matches!(exit.reason, Reason::Exited(_)) {
            exit.learn();
        }
        let exit = Arc::new(exit);
        // Set once: a peer ends once.
        let _ = self.failed_stop.set(Arc::clone(&exit));
        self.event(PeerEvent::Exited(exit));
    }

    /// The exit status of its process. Then the test knows whether the peer stopped gracefully.
    pub(super) fn exit_status(&self) -> Option<ExitStatus> {
        if let Some(exit) = self.failed_stop.get() {
            exit.learn();
        }
        self.process.exit_status()
    }

    /// Records that the test reads the output, or ends the input. It may then expect a tool to exit with any status.
    pub(super) fn read(&self) {
        self.is_read.store(true, Ordering::Release);
        self.learn_status();
    }

    fn learn_status(&self) {
        if self.is_tool() && self.exit.get().is_some_and(|exit| matches!(exit.reason, Reason::Exited(_))) {
            self.learn_exit();
        }
    }

    /// Whether it is a program without `ready`, such as a command line tool.
    pub(super) fn is_tool(&self) -> bool {
        !self.is_node() && self.options.ready.is_none()
    }

    /// Returns the reason, if the peer had ended by itself at this time.
    pub(super) fn ended_by(&self, time: Instant) -> Option<Reason> {
        self.exit.get().filter(|exit| exit.at <= time).map(|exit| exit.reason.clone())
    }

    /// Whether a peer that is down for this reason went down by itself.
    pub(super) fn went_down_by_itself(&self, reason: &Reason) -> bool {
        !matches!(reason, Reason::Stopped | Reason::ScopeEnded) && !self.faults.explain(reason)
    }

    /// Whether this is a crash: not a success, and not the status of a tool whose output the test reads.
    pub(super) fn is_crash(&self, reason: &Reason) -> bool {
        let is_status = self.is_tool() && self.is_read.load(Ordering::Acquire) && matches!(reason, Reason::Exited(_));
        *reason != Reason::Exited(0) && !is_status && self.went_down_by_itself(reason)
    }

    /// Records that the test knows why the peer is down.
    pub(super) fn learn_exit(&self) {
        if let Some(exit) = self.exit.get() {
            exit.learn();
        }
    }

    /// What explains in one line that the peer went down for `reason`: its last words, and where it was.
    pub(super) fn explanation(&self, reason: &Reason) -> Option<String> {
        if let Some(error) = self.process.keeper_error() {
            return Some(format!("the keeper failed: {error}"));
        }
        if let Some(slogan) = self.erlang.slogan() {
            return Some(slogan);
        }
        let said = self.output.lock().tail().explanation(reason);
        self.crash_site.explain(said)
    }

    /// The reason as text, with its explanation.
    pub(super) fn explain(&self, reason: &Reason) -> String {
        reason.explained(self.explanation(reason).as_deref())
    }

    pub(super) fn close(&self, reason: &Reason) {
        self.erlang.end_input();
        self.outbox.close();
        for (function, since) in self.calls.close(reason) {
            self.history.add(ActivityKind::Call, function, since);
        }
        self.event(PeerEvent::Down { node: &self.node(), reason, output: &self.tail() });
    }

    /// Returns an error of `operation` unless the peer runs.
    pub(super) fn check_running(&self, operation: impl FnOnce() -> String) -> Result<(), Error> {
        let (kind, what) = {
            let status = self.status.lock();
            match &status.state {
                PeerState::Running if !status.ending => return Ok(()),
                PeerState::Running => (ErrorKind::NoConnection(None), "the node is stopping".to_owned()),
                PeerState::Booting => {
                    (ErrorKind::NoConnection(None), "the node is still booting; wait until it has started".to_owned())
                }
                PeerState::Down(reason) => {
                    let kind = if status.kept { ErrorKind::NoConnection } else { ErrorKind::NoProcess };
                    (kind(Some(reason.clone())), format!("the node is down: {}", self.explain(reason)))
                }
            }
        };
        Err(self.error(kind, operation(), what))
    }

    /// Asks the control process to end the peer. The error says why there is nothing to end.
    pub(crate) fn end(&self, how: How, why: Reason) -> Result<oneshot::Receiver<()>, Error> {
        let mut status = self.status.lock();
        let (done, wait) = oneshot::channel();
        if status.kept {
            status.kept = false;
            let _ = done.send(()); // Cannot fail: `wait` is here.
            return Ok(wait);
        }
        if let Some((reason, what)) = status.no_process() {
            drop(status);
            return Err(self.error(ErrorKind::NoProcess(reason), "stop", what));
        }
        status.ending = true;
        // Cannot fail: the control process ends after its peer.
        let _ = self.ends.send(End { how, why, done });
        Ok(wait)
    }

    /// Returns an error of `operation` if the peer is down, or if it is being stopped and `may_end` is false.
    pub(super) fn check_alive(&self, operation: &str, may_end: bool) -> Result<(), Error> {
        let none = self.status.lock().no_process();
        match none {
            Some((reason, what)) if reason.is_some() || !may_end => {
                self.learn_exit();
                Err(self.error(ErrorKind::NoProcess(reason), operation, what))
            }
            _ => Ok(()),
        }
    }

    /// Whether its process is ending or has ended, or waits in a crash for its origin. The first call that returns `true`
    /// sets the time of its end.
    pub(crate) fn is_exiting(&self) -> bool {
        let is_exiting =
            self.process.is_exiting() || self.is_crashing() || self.is_link_in_doubt.load(Ordering::Acquire);
        // A crash dump or a backtrace takes a while.
        let is_exiting = is_exiting || self.erlang.dumps() || self.may_abort();
        if is_exiting {
            self.exiting_since.get_or_init(Instant::now);
        }
        is_exiting
    }

    /// Whether it has printed a panic that aborts. A child may have printed it, so only the exit status decides.
    pub(super) fn may_abort(&self) -> bool {
        self.output.lock().tail().is_about_to_abort()
    }

    pub(super) fn is_crashing(&self) -> bool {
        self.crash_site.is_looking() || self.process.is_crashing()
    }

    /// Records that its end begins now, although its process may take longer.
    pub(super) fn begins_to_end(&self) {
        self.exiting_since.get_or_init(Instant::now);
    }

    /// Its stay on a host that its options name.
    pub(crate) fn stay(&self) -> Option<Stay> {
        Stay::of(&self.options)
    }

    /// Kills the process at once, without its control process.
    pub(crate) fn kill_now(&self) {
        self.process.kill();
    }

    pub(crate) fn grace(&self) -> Duration {
        match self.options.shutdown {
            Shutdown::Close => EXIT_AFTER_CLOSE,
            Shutdown::Halt => HALT,
            Shutdown::HaltWithin(within) | Shutdown::Graceful(within) | Shutdown::Signal(_, within) => within,
        }
    }

    /// Waits until the process has ended and its name and ports are free. Returns why it went down.
    pub(crate) async fn wait_gone(&self) -> Reason {
        // Fails only if the sender is dropped, which is in `self`.
        io_thread::is_set(&mut self.gone.subscribe()).await;
        match self.state() {
            PeerState::Down(reason) => reason,
            PeerState::Booting | PeerState::Running => Reason::ConnectionClosed,
        }
    }

    /// Resumes the process if it is paused. The end of a peer, and of its scope, begins with this.
    pub(crate) async fn undo_pause(&self) {
        let _turn = self.faults.turn.lock().await;
        if self.faults.is_paused()
            && !self.process.has_ended()
            && let Err(error) = self.faults.resume(&self.process).await
        {
            self.note(&format!("cannot resume it: {error}"));
        }
    }

    /// Waits for the end of the peer, and returns the error of the `operation` that failed because of it.
    pub(super) async fn went_down(&self, operation: &str) -> Error {
        let reason = self.wait_gone().await;
        self.learn_exit();
        let by = match &reason {
            killed if self.faults.killed_for(killed) => "was killed",
            Reason::Stopped | Reason::ScopeEnded => "was ended",
            signalled if self.faults.explain(signalled) => "was ended",
            _ => "went down by itself",
        };
        let what = format!("the node {by} first: {reason}");
        self.error(ErrorKind::NoProcess(Some(reason)), operation, what)
    }

    pub(super) fn event(&self, event: PeerEvent<'_>) {
        self.owner.event(&self.name, event);
    }

    pub(super) fn print(&self, source: Source, bytes: &[u8]) {
        let pieces = match CrashNotice::find(bytes) {
            Some((line, notice)) => {
                self.exiting_since.get_or_init(Instant::now);
                self.crash_site.look(self.os_pid(), notice);
                // Fails if the connection is closed: then the node ends after a while.
                self.outbox.send(&message::small(&ToPeer::Seen));
                [&bytes[..line.start], &bytes[line.end..]]
            }
            None => [bytes, &[]],
        };
        for bytes in pieces.into_iter().filter(|bytes| !bytes.is_empty()) {
            self.output.lock().push(source, self.since.elapsed(), bytes);
            self.printed.notify_waiters();
            self.event(PeerEvent::Console(bytes));
        }
    }

    pub(super) fn note(&self, text: &str) {
        let lines: String = text.lines().map(|line| format!("[peer] {line}\n")).collect();
        self.output.lock().push(Source::Note, self.since.elapsed(), lines.as_bytes());
        self.event(PeerEvent::Note(text));
    }

    pub(super) fn tail(&self) -> String {
        self.output.lock().tail().lines(ERROR_LINES)
    }

    pub(super) fn error(&self, kind: ErrorKind, operation: impl Into<String>, what: impl Into<String>) -> Error {
        // The text of a panic contains what the node printed last.
        let tail = if matches!(kind, ErrorKind::Panic(_)) { String::new() } else { self.tail() };
        Error::new(kind, operation, what).on(self.node()).output(tail)
    }
}
