//! Watches a process for a crash: with a tracer from its start, or by a look when asked.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rustix::process::Signal;
use tokio::sync::oneshot;

use super::observed::{Observed, Site};
use super::search::Search;
use super::tracing::{Tracing, is_traceable};
use crate::diag::reason::Reason;
use crate::os::crash_notice::CrashReport;
use crate::os::processes::{self, Seen};
use crate::os::tracer::{Difference, Tracer};
use crate::os::{self, Stop, StopCause};
use crate::stacks::Handler;
use crate::util::io_thread;
use crate::util::mutex::Mutex;
use crate::util::threads;
use crate::util::timeouts::{Deadline, LOOK_AT_CRASH, NAMES};

/// Two looks that are at most this far apart belong to one wait for the end of a handler.
const SAME_WAIT: Duration = LOOK_AT_CRASH.saturating_mul(2);

pub(crate) struct CrashWatch {
    pid: u32,
    may_trace: bool,
    tracer: Option<Arc<Tracer>>,
    observed: Arc<Mutex<Observed>>,
    /// What the last look has found.
    running: Mutex<Option<Running>>,
}

/// A handler that a look has found running.
struct Running {
    handler: Handler,
    /// The number of its signal among those that the tracer has seen. Two faults can have the same frame.
    delivery: Option<u64>,
    /// Copied at once, since a handler that never ends is killed.
    site: Option<Site>,
    seen_at: Instant,
}

impl CrashWatch {
    pub(crate) fn begin(pid: u32, tracing: Tracing) -> Self {
        let observed = Arc::<Mutex<Observed>>::default();
        let shared = Arc::clone(&observed);
        let observe = move |stop: &Stop| {
            shared.lock().update(stop);
            stop.cause != StopCause::Exec || is_traceable(&processes::executable(pid))
        };
        let tracer = (tracing == Tracing::Lasting).then(|| Tracer::attach(pid, observe)).flatten();
        Self { pid, may_trace: tracing != Tracing::Never, tracer, observed, running: Mutex::new(None) }
    }

    pub(crate) fn is_traced(&self) -> bool {
        self.tracer.is_some()
    }

    /// Whether the tracer knows that a signal has stopped the process.
    pub(crate) fn is_stopped(&self) -> bool {
        self.tracer.as_ref().is_some_and(|tracer| tracer.facts().is_stopped)
    }

    /// Whether the tracer has seen that the process is ending abnormally.
    pub(crate) fn is_fatal(&self) -> bool {
        self.observed.lock().is_fatal
    }

    /// The signal of a crash whose handler is running.
    pub(crate) fn handled_signal(&self) -> Option<i32> {
        let is_complete = self.tracer.as_ref().is_some_and(|tracer| !tracer.facts().has_gaps);
        let (handled, deliveries) = {
            let observed = self.observed.lock();
            (observed.handled.clone(), observed.deliveries)
        };
        if is_complete && handled.is_empty() {
            return None;
        }
        let mut running = self.running.lock();
        let last = running.take().filter(|last| last.seen_at.elapsed() < SAME_WAIT);
        let tid = last.as_ref().map(|last| last.handler.tid);
        let search = Search { pid: self.pid, handled, is_complete, last: tid, may_trace: self.may_trace };
        let Some(handler) = search.run().filter(|handler| !self.may_be_paused_in(handler, deliveries)) else {
            // A handler that has just returned may have left a fatal signal.
            self.tracer.iter().for_each(|tracer| tracer.catch_up());
            return None;
        };
        let delivery = search.handled.get(&handler.tid).map(|delivery| delivery.number);
        let site = match last {
            Some(last) if last.handler == handler && last.delivery == delivery => last.site,
            // The last handler has returned: the process handles one fault after another, and makes progress.
            Some(_) => return None,
            None => Site::of(&handler),
        };
        Some(running.insert(Running { handler, delivery, site, seen_at: Instant::now() }).handler.signal)
    }

    /// Whether the handler may be a harmless one that cannot return only because the process is stopped.
    fn may_be_paused_in(&self, handler: &Handler, deliveries: u64) -> bool {
        let is_stopped = self.is_stopped() || Seen::read(self.pid).is_some_and(|process| process.is_stopped());
        is_stopped && deliveries != 1 && handler.signal != Signal::ABORT.as_raw()
    }

    /// Says how tracing may have changed the behaviour of the process.
    pub(crate) fn remark(&self) -> Option<String> {
        let what = match self.tracer.as_ref()?.facts().difference? {
            Difference::IgnoredSignal(signal) => {
                format!(
                    "it received signal {signal}, which it ignores, and that can interrupt or delay a traced system call"
                )
            }
            Difference::ManyFaults => {
                "it handled many faults, which tracing slows down, so a crash right after them has no line".to_owned()
            }
            Difference::InterruptedCall => {
                "a signal that it ignores interrupted one of its system calls, and the tracing ended there".to_owned()
            }
            Difference::ForeignWait => {
                "a `wait` or `waitpid(-1)` in the test process returned one of its threads, and the tracing ended there"
                    .to_owned()
            }
        };
        Some(format!("the process was traced: {what}; set PEER_TRACE=0 to run it without tracing"))
    }

    /// Says where the process was, after it has ended for `reason`.
    pub(crate) async fn report(&self, reason: &Reason) -> Option<CrashReport> {
        let is_crash = match reason {
            Reason::Killed(signal) => os::CRASH_SIGNALS.contains(signal),
            other => matches!(other, Reason::Exited(_)),
        };
        let stuck = self.running.lock().take().filter(|running| *reason == Reason::Killed(running.handler.signal));
        let site = self.observed.lock().site.take().filter(|_| is_crash).or_else(|| stuck?.site)?;
        let (found, report) = oneshot::channel();
        threads::spawn("peer-names", move || drop(found.send(site.report()))).ok()?; // The wait may have ended.
        io_thread::within(Deadline::after(NAMES), report).await?.ok()
    }
}

impl fmt::Debug for CrashWatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CrashWatch").finish_non_exhaustive()
    }
}
