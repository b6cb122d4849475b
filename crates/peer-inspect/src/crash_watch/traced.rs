//! Watches a process for a crash, either by tracing it from its start or by checking it on demand.

use std::fmt;
use std::sync::Arc;

use peer_base::diag::crash_report::CrashReport;
use peer_base::diag::reason::Reason;
use peer_base::util::interrupt;
use peer_base::util::mutex::Mutex;
use peer_base::util::threads;
use peer_base::util::timeouts::{BACKTRACE_TIMEOUT, CRASH_INSPECTION_TIMEOUT};
use rustix::process::Signal;
use tokio::sync::oneshot;

use super::observed::Observed;
use super::running::HandlerHistory;
use super::search::Search;
use super::tracing::{CheckDepth, Condition};
use super::tracing::{Tracing, is_traceable};
use crate::os::processes::{self, ProcessTableEntry};
use crate::os::tracer::{self, Difference, Tracer};
use crate::os::{self, Stop, StopCause};
use crate::traced::{Handler, InHandler};

/// Watches one process for a crash, and finds the source location of the crash.
pub struct CrashWatch {
    pid: u32,
    may_trace: bool,
    tracer: Option<Tracer>,
    observed: Arc<Mutex<Observed>>,
    history: Mutex<HandlerHistory>,
}

impl CrashWatch {
    /// Starts watching the process. With [`Tracing::Lasting`], this also tries to attach a tracer.
    pub fn begin(pid: u32, tracing: Tracing) -> Self {
        let observed = Arc::<Mutex<Observed>>::default();
        let shared = Arc::clone(&observed);
        let observe = move |stop: &Stop| {
            shared.lock().update(stop);
            stop.cause != StopCause::Exec || is_traceable(&processes::executable(pid))
        };
        let tracer = (tracing == Tracing::Lasting)
            .then(|| Tracer::attach(pid, observe))
            .flatten();
        Self {
            pid,
            may_trace: tracing != Tracing::Never,
            tracer,
            observed,
            history: Mutex::default(),
        }
    }

    /// Whether a tracer was attached when the watch began.
    pub fn is_traced(&self) -> bool {
        self.tracer.is_some()
    }

    /// Whether the tracer knows that a signal has stopped the process.
    pub fn is_stopped(&self) -> bool {
        tracer::is_stopped(self.pid)
    }

    /// Whether the tracer has seen that the process is ending abnormally.
    pub fn is_fatal(&self) -> bool {
        self.observed.lock().is_fatal
    }

    /// Checks whether any thread is running the handler of a crash signal. Returns `Suspect` if the
    /// check was inconclusive.
    pub fn look_for_handler(&self, depth: CheckDepth) -> Condition {
        if depth == CheckDepth::Thorough {
            // Let the tracer catch up first, because a thread may be stopped at a signal that the
            // tracer has not processed yet.
            self.catch_up();
        }
        let is_complete = self
            .tracer
            .as_ref()
            .is_some_and(|tracer| !tracer.facts().has_gaps);
        let (handled, deliveries) = {
            let observed = self.observed.lock();
            (observed.handled.clone(), observed.deliveries)
        };
        if is_complete && handled.is_empty() {
            return Condition::Healthy;
        }
        let mut history = self.history.lock();
        let last = history.running.as_ref().map(|running| running.handler.tid);
        let search = Search {
            pid: self.pid,
            handled,
            is_complete,
            last,
            may_trace: self.may_trace,
            depth,
        };
        let found = match search.run() {
            InHandler::Yes(handler) => {
                Some(handler).filter(|handler| !self.may_be_paused_in(handler, deliveries))
            }
            InHandler::Unknown
                if history.running.as_ref().is_none_or(|running| {
                    running.last_seen.elapsed() < CRASH_INSPECTION_TIMEOUT
                }) =>
            {
                return Condition::Suspect;
            }
            InHandler::Unknown | InHandler::No => None,
        };
        if found.is_none() {
            // Let the tracer catch up, because a handler that has just returned may have left a
            // fatal signal pending.
            self.catch_up();
        }
        let delivery = found
            .as_ref()
            .and_then(|handler| Some(search.handled.get(&handler.tid)?.number));
        let signal = history.record(found, delivery);
        if self.may_trace && !is_complete {
            history.watch_for_recurrence(self.pid);
        }
        signal.map_or(Condition::Healthy, Condition::InCrashHandler)
    }

    fn catch_up(&self) {
        self.tracer.iter().for_each(|tracer| tracer.catch_up());
    }

    /// Whether a signal such as SIGSTOP has paused the process inside a handler that may be
    /// harmless. Such a handler might return once the process resumes.
    fn may_be_paused_in(&self, handler: &Handler, deliveries: u64) -> bool {
        let is_stopped = self.is_stopped()
            || ProcessTableEntry::read(self.pid).is_some_and(|process| process.is_stopped());
        is_stopped && deliveries != 1 && handler.signal != Signal::ABORT.as_raw()
    }

    /// Returns a note for the user if tracing may have changed the behaviour of the process.
    pub fn remark(&self) -> Option<String> {
        let what = match self.tracer.as_ref()?.facts().difference? {
            Difference::IgnoredSignal(signal) => {
                format!(
                    "it received signal {signal}, which it ignores; under tracing, even an ignored \
                     signal can interrupt or delay a traced system call"
                )
            }
            Difference::ManyFaults => "tracing paused after many handled faults, so a crash in \
                                       that pause has no location"
                .to_owned(),
            Difference::InterruptedCall => "an ignored signal interrupted one of the process's \
                                            system calls, so tracing was stopped"
                .to_owned(),
            Difference::ForeignWait => "a `wait` or `waitpid(-1)` in the test process returned a \
                                        traced thread, so tracing was stopped"
                .to_owned(),
        };
        Some(format!(
            "the process was traced: {what}; set PEER_TRACE=0 to run it without tracing"
        ))
    }

    /// Returns the crash location of a process that has exited for `reason`, if it is known.
    pub async fn report(&self, reason: &Reason) -> Option<CrashReport> {
        let is_crash = match reason {
            Reason::Killed(signal) => os::CRASH_SIGNALS.contains(signal),
            other => matches!(other, Reason::Exited(_)),
        };
        let stuck = self
            .history
            .lock()
            .running
            .take()
            .filter(|running| *reason == Reason::Killed(running.handler.signal));
        let site = self
            .observed
            .lock()
            .site
            .take()
            .filter(|_| is_crash)
            .or_else(|| stuck?.site)?;
        let ((found, report), is_overflow) = (oneshot::channel(), site.is_overflow);
        // The caller may have timed out.
        threads::spawn("peer-names", move || drop(found.send(site.report()))).ok()?;
        let overdue = CrashReport {
            is_overflow,
            ..CrashReport::symbolization_timed_out()
        };
        interrupt::within(BACKTRACE_TIMEOUT, report)
            .await
            .map_or(Some(overdue), Result::ok)
    }
}

impl fmt::Debug for CrashWatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CrashWatch").finish_non_exhaustive()
    }
}
