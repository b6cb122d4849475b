//! Watches a process for a crash, either by tracing it from its start or by checking it on demand.

use std::fmt;
use std::sync::Arc;

use peer_base::diag::crash_report::CrashReport;
use peer_base::diag::reason::Reason;
use peer_base::util::interrupt;
use peer_base::util::mutex::Mutex;
use peer_base::util::threads;
use peer_base::util::timeouts::{BACKTRACE_TIMEOUT, CORE_WRITE_TIMEOUT};
use rustix::process::Signal;
use tokio::sync::oneshot;

use super::evidence::{CrashEvidence, crashed_thread_of};
use super::handler_history::HandlerHistory;
use super::search::HandlerSearch;
use super::site::CrashSite;
use super::tracing::{CheckDepth, Condition, Tracing, TracingNote, TracingSymptom, is_traceable};
use crate::core_dump::{CoreDump, CoreError, CoreSettings, CoreWriter, CrashedThread};
use crate::os::crash_notice::CrashNotice;
use crate::os::processes::{self, ProcessTableEntry};
use crate::os::tracer::{self, SideEffect, Tracer};
use crate::os::{self, Stop, StopCause};
use crate::traced::{Handler, HandlerSearchResult};

const CORE_THREAD_NAME: &str = "peer-core";

/// Watches one process for a crash, and finds the source location of the crash.
pub struct CrashWatch {
    pid: u32,
    may_trace: bool,
    tracer: Option<Tracer>,
    evidence: Arc<Mutex<CrashEvidence>>,
    history: Mutex<HandlerHistory>,
    /// Set if a crash gets a core file.
    core_writer: Option<CoreWriter>,
}

impl CrashWatch {
    /// Starts watching the process. With [`Tracing::Lasting`], this also tries to attach a tracer.
    /// With `cores`, a crash that the watch sees gets a core file.
    pub fn begin(pid: u32, tracing: Tracing, cores: Option<CoreSettings>) -> Self {
        let core_writer = cores.map(CoreWriter::new);
        let evidence = Arc::<Mutex<CrashEvidence>>::default();
        let tracer = if tracing == Tracing::Lasting {
            attach_tracer(pid, Arc::clone(&evidence), core_writer.clone())
        } else {
            None
        };

        Self {
            pid,
            may_trace: tracing != Tracing::Never,
            tracer,
            evidence,
            history: Mutex::default(),
            core_writer,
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

    /// Writes the core file of the node `pid`, which has announced a crash, on a new thread. Then
    /// calls `release`, which lets the node go on. A notice that the node repeats meanwhile has no
    /// effect.
    ///
    /// Behind a prefix that does not call `exec`, the node is a descendant of the watched process.
    pub fn write_announced_core(
        &self,
        pid: u32,
        notice: CrashNotice,
        release: impl FnOnce() + Send + 'static,
    ) {
        if self.is_writing_core() {
            return;
        }
        let Some(writer) = self.reserve_core_writer() else {
            return release();
        };

        let write = {
            let writer = writer.clone();
            move || {
                // A node also announces an exit with an error status. No thread is in a handler
                // then.
                writer.write_in_handler(pid, |threads| {
                    CrashedThread::find(threads, notice.registers)
                });
                release();
            }
        };
        if threads::spawn(CORE_THREAD_NAME, write).is_err() {
            // The node repeats its notice.
            writer.cancel();
        }
    }

    /// Writes the core file of a process whose crash handler does not end. Call it before the
    /// process is killed.
    pub async fn write_stuck_core(&self) {
        let handler = self.history.lock().running_handler();
        let Some(crashed) = handler.as_ref().map(crashed_thread_of) else {
            return;
        };
        let Some(writer) = self.reserve_core_writer() else {
            return;
        };

        let pid = self.pid;
        let write = move || writer.write_in_handler(pid, |_| Some(crashed));
        // After an interrupt, the kill ends the writing.
        interrupt::within(CORE_WRITE_TIMEOUT, tokio::task::spawn_blocking(write)).await;
    }

    /// Returns `None` if core files are off, or if this process has one.
    fn reserve_core_writer(&self) -> Option<CoreWriter> {
        let writer = self.core_writer.as_ref()?;
        let is_reserved = writer.begin();
        is_reserved.then(|| writer.clone())
    }

    /// Whether the process stands still because its core file is being written.
    pub fn is_writing_core(&self) -> bool {
        self.core_writer
            .as_ref()
            .is_some_and(CoreWriter::is_writing)
    }

    /// Takes the core file of a process that has ended. Returns `None` if the watch has seen no
    /// crash, or if core files are off.
    pub fn take_core(&self) -> Option<Result<CoreDump, CoreError>> {
        self.core_writer.as_ref()?.take_result()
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
fn attach_tracer(
    pid: u32,
    evidence: Arc<Mutex<CrashEvidence>>,
    core_writer: Option<CoreWriter>,
) -> Option<Tracer> {
    Tracer::attach(pid, move |stop: &Stop| {
        evidence.lock().record_stop(stop);
        if let Some(writer) = &core_writer {
            write_core_if_crashed(pid, stop, &evidence, writer);
        }
        stop.cause != StopCause::Exec || is_traceable(&processes::executable(pid))
    })
}

/// Writes the core file if this stop is the first one that shows a fatal crash.
fn write_core_if_crashed(
    pid: u32,
    stop: &Stop,
    evidence: &Mutex<CrashEvidence>,
    writer: &CoreWriter,
) {
    if writer.has_begun() {
        return;
    }

    let mut evidence = evidence.lock();
    let crashed = evidence.crashed_thread.take();
    let Some(crashed) = crashed.or_else(|| evidence.find_exiting_handler(stop)) else {
        return;
    };
    // The I/O thread needs this lock, and a core file takes long.
    drop(evidence);

    let is_reserved = writer.begin();
    if is_reserved {
        writer.write_at_stop(pid, &crashed);
    }
}

impl fmt::Debug for CrashWatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CrashWatch").finish_non_exhaustive()
    }
}
