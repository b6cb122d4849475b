//! The handle to a process that the keeper spawned.

use std::collections::VecDeque;
use std::fmt;
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use rustix::io::Errno;
use tokio::sync::{oneshot, watch};

use super::crash_watch::{CrashWatch, Tracing};
use super::memory;
use crate::api::ip::HostAddress;
use crate::api::options::Signal;
use crate::diag::crash_report::CrashReport;
use crate::diag::reason::Reason;
use crate::os;
use crate::os::process_tag::ProcessTag;
use crate::os::processes::{self, Seen};
use crate::protocol::wire::keeper::{Condition, Exit, LeakedProcess, Look, ProcessEvent, ProcessRequest};
use crate::util::io_thread;
use crate::util::mutex::Mutex;
use crate::util::timeouts::{Deadline, KEEPER_ANSWER};

/// How long a relay may take to report the condition of a process. Then the process counts as healthy.
const EXAMINED: Duration = Duration::from_secs(2);

/// What supervises processes: the keeper on this machine, or that of another host.
pub(crate) trait ProcessKeeper: fmt::Debug + Send + Sync {
    /// Has no effect if the keeper is gone: its processes are ending anyway.
    fn request(&self, tag: ProcessTag, request: ProcessRequest);

    /// The error if it does not answer in time.
    fn silent(&self) -> io::Error;

    /// Whether it is on this machine.
    fn is_here(&self) -> bool;

    /// The address of its host, unless it is on this machine.
    fn address(&self) -> Option<HostAddress> {
        None
    }
}

#[derive(Debug)]
pub(crate) struct Process {
    tag: ProcessTag,
    pub(crate) pid: u32,
    keeper: Arc<dyn ProcessKeeper>,
    /// Whether the origin has requested to kill it.
    is_to_end: AtomicBool,
    exit: watch::Sender<Option<Reason>>,
    keeper_error: OnceLock<String>,
    /// Set for a peer on this machine.
    crash_watch: OnceLock<CrashWatch>,
    /// On another host: where it crashed.
    far_crash: OnceLock<CrashReport>,
    /// On another host: what the latest examination has said about tracing.
    far_remark: Mutex<Option<String>>,
    /// How many processes the kernel had killed for lack of memory, when this one was spawned.
    killed_before: u64,
    /// On another host: whether the kernel there has killed this one for that.
    ran_out_of_memory: AtomicBool,
    /// The processes that it leaked, set when all its descendants have ended.
    gone: watch::Sender<Option<Vec<LeakedProcess>>>,
    /// The number of the latest pause or resume. One runs at a time, and ignores a late answer to an earlier one.
    turn: tokio::sync::Mutex<u32>,
    pausing: Mutex<Option<(u32, oneshot::Sender<Option<i32>>)>>,
    /// On another host: who waits for its condition, oldest first.
    examining: Mutex<VecDeque<oneshot::Sender<Condition>>>,
}

impl Process {
    pub(crate) fn new(tag: ProcessTag, pid: u32, keeper: Arc<dyn ProcessKeeper>) -> Self {
        let (exit, gone) = (watch::channel(None).0, watch::channel(None).0);
        let (turn, pausing, is_to_end, ran_out_of_memory, keeper_error, crash_watch, far_crash) = Default::default();
        let killed_before = if keeper.is_here() { memory::killed() } else { 0 };
        Self {
            tag,
            pid,
            keeper,
            is_to_end,
            exit,
            keeper_error,
            crash_watch,
            far_crash,
            killed_before,
            ran_out_of_memory,
            gone,
            turn,
            pausing,
            examining: Mutex::default(),
            far_remark: Mutex::default(),
        }
    }

    /// Whether it runs on this machine, so that its pid means something here.
    pub(crate) fn is_here(&self) -> bool {
        self.keeper.is_here()
    }

    pub(crate) fn host_address(&self) -> Option<HostAddress> {
        self.keeper.address()
    }

    /// Whether `pid` names another process in its session on this machine. An id from a container or a host does not.
    pub(crate) fn has_descendant(&self, pid: u32) -> bool {
        pid != self.pid
            && self.is_here()
            && processes::Seen::read(pid).is_some_and(|process| process.session == self.pid)
    }

    /// Whether the process itself has ended. Its descendants may still run.
    pub(crate) fn has_ended(&self) -> bool {
        self.exit.borrow().is_some()
    }

    /// Whether the process itself is ending or has ended. On this machine it asks the kernel, which knows before the
    /// keeper does.
    pub(crate) fn condition(&self, look: Look) -> Condition {
        if self.has_ended() || !self.is_here() {
            return if self.has_ended() { Condition::Ending } else { Condition::Healthy };
        }
        // In the order of a crash, so that one that advances meanwhile is not missed.
        let is_suspect = os::awaits_crash_signal(self.pid, self.is_traced()) && !self.is_stopped();
        let of_handler = self.crash_watch.get().map_or(Condition::Healthy, |watch| watch.look_for_handler(look));
        if matches!(of_handler, Condition::InCrashHandler(_)) {
            return of_handler;
        }
        let is_fatal = self.crash_watch.get().is_some_and(CrashWatch::is_fatal) || os::is_dumping_core(self.pid);
        match is_fatal || processes::is_exiting(self.pid) {
            true => Condition::Ending,
            false if is_suspect => Condition::Suspect,
            false => of_handler,
        }
    }

    /// Like [`condition`](Self::condition), but on another host it asks the relay.
    pub(crate) async fn ask_condition(&self, look: Look) -> Condition {
        if self.is_here() || self.has_ended() {
            return self.condition(look);
        }
        let (sender, answer) = oneshot::channel();
        self.examining.lock().push_back(sender);
        self.keeper.request(self.tag, ProcessRequest::Examine(look));
        io_thread::within(Deadline::after(EXAMINED), answer).await.and_then(Result::ok).unwrap_or(Condition::Healthy)
    }

    /// Whether the kernel has killed processes for lack of memory since this one was spawned. Ask after its SIGKILL.
    pub(crate) fn ran_out_of_memory(&self) -> bool {
        match self.is_here() {
            true => memory::has_run_out(self.killed_before),
            false => self.ran_out_of_memory.load(Ordering::Acquire),
        }
    }

    /// Records what its host reports about that.
    pub(crate) fn host_ran_out_of_memory(&self) {
        self.ran_out_of_memory.store(true, Ordering::Release);
    }

    /// The error of its keeper, if the process ended because the keeper failed.
    pub(crate) fn keeper_error(&self) -> Option<&str> {
        self.keeper_error.get().map(String::as_str)
    }

    /// Begins to watch for its crash. With [`Tracing::Lasting`] the keeper holds the process, and this continues it.
    pub(super) fn watch_and_release(&self, tracing: Tracing) {
        self.crash_watch.get_or_init(|| CrashWatch::begin(self.pid, tracing));
        if tracing == Tracing::Lasting {
            self.keeper.request(self.tag, ProcessRequest::Release);
        }
    }

    /// Whether it was traced from its start.
    pub(crate) fn is_traced(&self) -> bool {
        self.crash_watch.get().is_some_and(CrashWatch::is_traced)
    }

    /// Says how tracing may have changed its behaviour, and how to turn tracing off.
    pub(crate) fn tracing_remark(&self) -> Option<String> {
        self.crash_watch.get().map_or_else(|| self.far_remark.lock().clone(), CrashWatch::remark)
    }

    /// Says where a traced process was when it ended for `reason`. Ask when it is [`gone`](Self::gone).
    pub(crate) async fn crash_report(&self, reason: &Reason) -> Option<CrashReport> {
        match self.crash_watch.get() {
            Some(watch) => watch.report(reason).await,
            None => self.far_crash.get().cloned(),
        }
    }

    /// Records what its host reports about that.
    pub(crate) fn crashed_on_host(&self, report: CrashReport) {
        self.far_crash.get_or_init(|| report);
    }

    /// Whether a signal has stopped it.
    pub(crate) fn is_stopped(&self) -> bool {
        self.crash_watch.get().is_some_and(CrashWatch::is_stopped)
            || self.is_here() && Seen::read(self.pid).is_some_and(|process| process.is_stopped())
    }

    /// Whether the origin has requested to kill it.
    pub(crate) fn is_to_end(&self) -> bool {
        self.is_to_end.load(Ordering::Acquire)
    }

    pub(crate) async fn ended(&self) -> Reason {
        let exit = self.exit.subscribe().wait_for(Option::is_some).await.ok().and_then(|exit| exit.clone());
        exit.unwrap_or(Reason::ConnectionClosed)
    }

    /// The exit status; `None` if the process has not ended, or if the status is unknown.
    pub(crate) fn exit_status(&self) -> Option<ExitStatus> {
        match *self.exit.borrow() {
            Some(Reason::Exited(status)) => Some(ExitStatus::from_raw(status << 8)),
            Some(Reason::Killed(signal)) => Some(ExitStatus::from_raw(signal)),
            _ => None,
        }
    }

    /// Waits until all its descendants have ended, too. Returns the processes that it leaked.
    pub(crate) async fn gone(&self) -> Vec<LeakedProcess> {
        let gone = self.gone.subscribe().wait_for(Option::is_some).await.ok().and_then(|leaked| leaked.clone());
        gone.unwrap_or_default()
    }

    pub(crate) fn kill(&self) {
        self.is_to_end.store(true, Ordering::Release);
        self.keeper.request(self.tag, ProcessRequest::Kill);
    }

    /// Sends `signal` to one process: this one, or `pid` below it.
    pub(crate) fn signal(&self, pid: u32, signal: Signal) {
        self.keeper.request(self.tag, ProcessRequest::Signal { pid, signal });
    }

    /// Stops the process and all its descendants, and waits until all are stopped.
    pub(crate) async fn pause(&self) -> io::Result<()> {
        self.stop_or_continue(|turn| ProcessRequest::Pause { turn }).await
    }

    /// Continues what [`pause`](Self::pause) stopped.
    pub(crate) async fn resume(&self) -> io::Result<()> {
        self.stop_or_continue(|turn| ProcessRequest::Resume { turn }).await
    }

    async fn stop_or_continue(&self, request: impl FnOnce(u32) -> ProcessRequest) -> io::Result<()> {
        let mut turn = self.turn.lock().await;
        *turn = turn.wrapping_add(1);
        let (sender, answer) = oneshot::channel();
        *self.pausing.lock() = Some((*turn, sender));
        self.keeper.request(self.tag, request(*turn));
        tokio::select! {
            answer = answer => match answer {
                Ok(Some(errno)) => Err(io::Error::from_raw_os_error(errno)),
                _ => Ok(()),
            },
            _ = self.ended() => Err(Errno::SRCH.into()),
            () = Deadline::after(KEEPER_ANSWER).passed() => Err(self.keeper.silent()),
        }
    }

    /// Records an event that the keeper reports.
    pub(crate) fn happened(&self, event: ProcessEvent) {
        match event {
            ProcessEvent::Exited(exit) => drop(self.exit.send_replace(Some(match exit {
                Exit::Status(status) => Reason::Exited(status),
                Exit::Signal(signal) => Reason::Killed(signal),
            }))),
            ProcessEvent::Gone { leaked } => drop(self.gone.send_replace(Some(leaked))),
            ProcessEvent::KeeperFailed(why) => {
                self.keeper_error.get_or_init(|| why);
                self.lost(Reason::KeeperLost);
            }
            ProcessEvent::Examined { condition, tracing_remark } => {
                *self.far_remark.lock() = tracing_remark;
                // The caller may have given up.
                let _ = self.examining.lock().pop_front().map(|waiter| waiter.send(condition));
            }
            ProcessEvent::Paused { turn, errno } => {
                if let Some((_, sender)) = self.pausing.lock().take_if(|(asked, _)| *asked == turn) {
                    // The caller may have given up.
                    let _ = sender.send(errno);
                }
            }
        }
    }

    /// Records that its keeper was lost, for this reason, and that nothing more will be reported about it.
    pub(crate) fn lost(&self, reason: Reason) {
        self.exit.send_if_modified(|exit| {
            let is_new = exit.is_none();
            exit.get_or_insert(reason);
            is_new
        });
    }
}
