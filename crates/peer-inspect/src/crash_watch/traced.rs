//! Watches a process for a crash, either by tracing it from its start or by checking it on demand.

use std::fmt;
use std::sync::Arc;

use peer_base::diag::crash_report::CrashReport;
use peer_base::diag::reason::Reason;
use peer_base::util::interrupt;
use peer_base::util::mutex::Mutex;
use peer_base::util::threads;
use peer_base::util::timeouts::BACKTRACE_TIMEOUT;
use rustix::process::Signal;
use tokio::sync::oneshot;

use super::evidence::CrashEvidence;
use super::handler_history::HandlerHistory;
use super::search::HandlerSearch;
use super::site::CrashSite;
use super::tracing::{CheckDepth, Condition, Tracing, TracingNote, TracingSymptom, is_traceable};
use crate::os::processes::{self, ProcessTableEntry};
use crate::os::tracer::{self, SideEffect, Tracer};
use crate::os::{self, Stop, StopCause};
use crate::traced::{Handler, HandlerSearchResult};

/// Watches one process for a crash, and finds the source location of the crash.
pub struct CrashWatch {
    pid: u32,
    may_trace: bool,
    tracer: Option<Tracer>,
    evidence: Arc<Mutex<CrashEvidence>>,
    history: Mutex<HandlerHistory>,
}

impl CrashWatch {
    /// Starts watching the process. With [`Tracing::Lasting`], this also tries to attach a tracer.
    pub fn begin(pid: u32, tracing: Tracing) -> Self {
        let evidence = Arc::<Mutex<CrashEvidence>>::default();
        let tracer = if tracing == Tracing::Lasting {
            attach_tracer(pid, Arc::clone(&evidence))
        } else {
            None
        };

        Self {
            pid,
            may_trace: tracing != Tracing::Never,
            tracer,
            evidence,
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
        self.evidence.lock().is_fatal
    }

    /// Checks whether any thread is running the handler of a crash signal. Returns `Suspect` if the
    /// check was inconclusive.
    pub fn check_for_handler(&self, depth: CheckDepth) -> Condition {
        if depth == CheckDepth::Thorough {
            // Let the tracer catch up first, because a thread may be stopped at a signal that the
            // tracer has not processed yet.
            self.catch_up();
        }

        let has_seen_all_signals = self
            .tracer
            .as_ref()
            .is_some_and(|tracer| !tracer.status().has_gaps);
        let evidence = self.evidence.lock();
        let deliveries = evidence.latest_deliveries.clone();
        let delivery_count = evidence.delivery_count;
        drop(evidence);
        if has_seen_all_signals && deliveries.is_empty() {
            return Condition::Healthy;
        }

        let mut history = self.history.lock();
        let search = HandlerSearch {
            pid: self.pid,
            deliveries,
            has_seen_all_signals,
            previous_tid: history.running_tid(),
            may_trace: self.may_trace,
            depth,
        };
        let found = match search.run() {
            HandlerSearchResult::Found(handler) => {
                let may_be_harmless = self.may_be_paused_in(&handler, delivery_count);
                (!may_be_harmless).then_some(handler)
            }
            HandlerSearchResult::Unknown if !history.has_lost_handler() => {
                return Condition::Suspect;
            }
            HandlerSearchResult::Unknown | HandlerSearchResult::NotFound => None,
        };
        if found.is_none() {
            // Let the tracer catch up, because a handler that has just returned may have left a
            // fatal signal pending.
            self.catch_up();
        }

        let delivery_number = found
            .as_ref()
            .and_then(|handler| search.deliveries.get(&handler.tid))
            .map(|delivery| delivery.number);
        let crash_signal = history.record_check(found, delivery_number);
        if self.may_trace && !has_seen_all_signals {
            history.watch_for_recurrence(self.pid);
        }
        crash_signal.map_or(Condition::Healthy, Condition::InCrashHandler)
    }

    fn catch_up(&self) {
        if let Some(tracer) = &self.tracer {
            tracer.catch_up();
        }
    }

    /// Whether a signal such as SIGSTOP has paused the process inside a handler that may be
    /// harmless. Such a handler might return once the process resumes.
    fn may_be_paused_in(&self, handler: &Handler, delivery_count: u64) -> bool {
        let is_stopped = self.is_stopped()
            || ProcessTableEntry::read(self.pid).is_some_and(|process| process.is_stopped());

        // The handler of an abort, or of the first fault of the process, is not taken for routine
        // work.
        let may_be_routine = delivery_count != 1 && handler.signal != Signal::ABORT.as_raw();
        is_stopped && may_be_routine
    }

    /// Returns a note for the user if tracing may have changed the behaviour of the process.
    pub fn side_effect_note(&self) -> Option<TracingNote> {
        let side_effect = self.tracer.as_ref()?.status().side_effect?;
        let explains = match side_effect {
            SideEffect::IgnoredSignal(_) => TracingSymptom::InterruptedCall,
            SideEffect::ManyFaults => TracingSymptom::UnlocatedCrash,
            SideEffect::InterruptedCall | SideEffect::ForeignWait => TracingSymptom::AnyFailure,
        };

        let description = match side_effect {
            SideEffect::IgnoredSignal(signal) => {
                format!(
                    "it received signal {signal}, which it ignores; under tracing, even an ignored \
                     signal can interrupt a system call"
                )
            }
            SideEffect::ManyFaults => "tracing paused after many handled faults, so a crash in \
                                       that pause has no location"
                .to_owned(),
            SideEffect::InterruptedCall => "an ignored signal interrupted one of the process's \
                                            system calls, so tracing was stopped"
                .to_owned(),
            SideEffect::ForeignWait => "a `wait` or `waitpid(-1)` in the test process returned a \
                                        traced thread, so tracing was stopped"
                .to_owned(),
        };
        let text = format!(
            "the process was traced: {description}; set PEER_TRACE=0 to run it without tracing"
        );
        Some(TracingNote { text, explains })
    }

    /// Returns the crash location of a process that has exited for `reason`, if it is known.
    pub async fn report(&self, reason: &Reason) -> Option<CrashReport> {
        let site = self.take_site(reason)?;
        let is_overflow = site.is_overflow;

        let (sender, receiver) = oneshot::channel();
        let symbolize = move || {
            // The caller may have timed out.
            let _ = sender.send(site.report());
        };
        threads::spawn("peer-names", symbolize).ok()?;

        match interrupt::within(BACKTRACE_TIMEOUT, receiver).await {
            Some(report) => report.ok(),
            None => Some(CrashReport {
                is_overflow,
                ..CrashReport::symbolization_timed_out()
            }),
        }
    }

    /// Takes the crash site that explains an exit for `reason`. That is the site that the tracer
    /// has seen, or else that of a handler that never returned.
    fn take_site(&self, reason: &Reason) -> Option<CrashSite> {
        let stuck_handler = self.history.lock().running.take();
        let traced_site = self.evidence.lock().site.take();

        let is_crash = match reason {
            Reason::Killed(signal) => os::CRASH_SIGNALS.contains(signal),
            Reason::Exited(_) => true,
            _ => false,
        };
        if is_crash && traced_site.is_some() {
            return traced_site;
        }

        stuck_handler
            .filter(|running| *reason == Reason::Killed(running.handler.signal))
            .and_then(|running| running.site)
    }
}

/// Traces a process, and adds each of its stops to `evidence`. Tracing ends if the process executes
/// a program that is not traceable.
fn attach_tracer(pid: u32, evidence: Arc<Mutex<CrashEvidence>>) -> Option<Tracer> {
    Tracer::attach(pid, move |stop: &Stop| {
        evidence.lock().record_stop(stop);
        stop.cause != StopCause::Exec || is_traceable(&processes::executable(pid))
    })
}

impl fmt::Debug for CrashWatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CrashWatch").finish_non_exhaustive()
    }
}
