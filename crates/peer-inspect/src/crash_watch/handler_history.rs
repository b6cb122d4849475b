//! Tracks a running signal handler across successive checks, to distinguish a crash from a process
//! that routinely handles faults.
//!
//! A running handler counts as a crash at once, unless a handler of the same process has recently
//! returned. In that case it must first run for a second:
//!
//! ```text
//! time    the check finds   result
//! 0.0 s   handler A         crash signal of A
//! 0.1 s   handler B         none: A has returned, so the process handles faults routinely
//! 1.2 s   handler B         crash signal of B: it has run too long for routine work
//! ```
//!
//! Two successive faults can leave identical signal frames, so only a tracer can tell whether the
//! handler has returned between two checks.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use peer_base::util::timeouts::CRASH_INSPECTION_TIMEOUT;

use super::site::CrashSite;
use crate::os::tracer::Tracer;
use crate::os::{Stop, StopCause, ThreadStatus};
use crate::traced::Handler;

/// How long a process counts as one that handles faults routinely, after one of its handlers has
/// returned.
const ROUTINE_FAULTS_PERIOD: Duration = CRASH_INSPECTION_TIMEOUT.saturating_mul(2);
/// In a process that handles faults routinely, a handler must run this long before it counts as a
/// crash.
const MAX_ROUTINE_HANDLER_TIME: Duration = Duration::from_secs(1);

/// How many times a fault must recur with the same stack frame before it counts as routine. One
/// recurrence is not enough: a crash reporter may cause one when it returns to pass the fault on to
/// the previously installed handler.
const MIN_RECURRENCES: u64 = 2;

/// What the checks so far have found out about running crash handlers.
#[derive(Default)]
pub(super) struct HandlerHistory {
    pub(super) running: Option<RunningHandler>,
    /// When the latest handler that has returned was last seen running.
    returned_handler_seen_at: Option<Instant>,
}

/// A signal handler that was running when the process was checked.
pub(super) struct RunningHandler {
    pub(super) handler: Handler,
    /// The sequence number of the handler's signal, as counted by the tracer. It tells apart two
    /// faults that have the same stack frame.
    delivery_number: Option<u64>,
    /// Detects repeated faults in an untraced process, where `delivery_number` is not available.
    recurrences: Option<RecurrenceCounter>,
    /// The crash site. It is captured immediately, because the process is killed if the handler
    /// never returns.
    pub(super) site: Option<CrashSite>,
    first_seen: Instant,
    last_seen: Instant,
}

/// Traces the thread that runs a handler, and counts repeats of the same fault. Each repeat proves
/// that the handler has returned.
struct RecurrenceCounter {
    count: Arc<AtomicU64>,
    _tracer: Option<Tracer>,
}

impl HandlerHistory {
    /// Returns the thread in which the latest conclusive check found a handler.
    pub(super) fn running_tid(&self) -> Option<u32> {
        self.running.as_ref().map(|running| running.handler.tid)
    }

    /// Returns the handler that the latest conclusive check has found.
    pub(super) fn running_handler(&self) -> Option<Handler> {
        self.running.as_ref().map(|running| running.handler.clone())
    }

    /// Whether a handler was found, but the checks since then have been inconclusive for too long.
    pub(super) fn has_lost_handler(&self) -> bool {
        self.running
            .as_ref()
            .is_some_and(|running| running.last_seen.elapsed() >= CRASH_INSPECTION_TIMEOUT)
    }

    /// Records the result of a check. Returns the signal of the running handler, or `None` if there
    /// is no handler or the process handles faults routinely.
    pub(super) fn record_check(
        &mut self,
        found: Option<Handler>,
        delivery_number: Option<u64>,
    ) -> Option<i32> {
        if let Some(previous) = &self.running
            && previous.has_returned(found.as_ref(), delivery_number)
        {
            self.returned_handler_seen_at = Some(previous.last_seen);
            self.running = None;
        }

        let handler = found?;
        let now = Instant::now();
        let running = self.running.get_or_insert_with(|| RunningHandler {
            site: CrashSite::capture_interrupted_code(&handler),
            handler,
            delivery_number,
            recurrences: None,
            first_seen: now,
            last_seen: now,
        });
        running.last_seen = now;

        let handles_faults_routinely = self
            .returned_handler_seen_at
            .is_some_and(|seen_at| now - seen_at < ROUTINE_FAULTS_PERIOD);
        if handles_faults_routinely && now - running.first_seen < MAX_ROUTINE_HANDLER_TIME {
            return None;
        }
        Some(running.handler.signal)
    }

    /// Starts tracing the handler's thread once the handler has run for a while. Tracing does not
    /// start immediately, because a server's own crash dumper may need to trace that thread.
    pub(super) fn watch_for_recurrence(&mut self, pid: u32) {
        if let Some(running) = &mut self.running
            && running.first_seen.elapsed() > MAX_ROUTINE_HANDLER_TIME
            && running.recurrences.is_none()
        {
            running.recurrences = Some(RecurrenceCounter::start(pid, running.handler.clone()));
        }
    }
}

impl RunningHandler {
    /// Whether the result of a later check shows that this handler has returned.
    fn has_returned(&self, found: Option<&Handler>, delivery_number: Option<u64>) -> bool {
        if found != Some(&self.handler) {
            return true;
        }

        // The same signal frame may belong to a later fault.
        let is_later_delivery = match (self.delivery_number, delivery_number) {
            (Some(first), Some(latest)) => latest.abs_diff(first) >= MIN_RECURRENCES,
            (Some(_), None) | (None, Some(_)) => true,
            (None, None) => false,
        };
        let has_recurred =
            |counter: &RecurrenceCounter| counter.count.load(Ordering::Acquire) >= MIN_RECURRENCES;
        is_later_delivery || self.recurrences.as_ref().is_some_and(has_recurred)
    }
}

impl RecurrenceCounter {
    /// Traces the thread of `handler` until the fault has recurred often enough.
    fn start(pid: u32, handler: Handler) -> Self {
        let count = Arc::<AtomicU64>::default();
        let tid = handler.tid;

        let shared_count = Arc::clone(&count);
        let observe = move |stop: &Stop| {
            if is_recurrence(stop, &handler) {
                shared_count.fetch_add(1, Ordering::Release);
            }
            // Only this callback changes the count.
            shared_count.load(Ordering::Relaxed) < MIN_RECURRENCES
        };

        Self {
            count,
            _tracer: Tracer::attach_to_thread(pid, tid, observe),
        }
    }
}

/// Whether a thread has stopped for the same fault that `handler` was handling.
fn is_recurrence(stop: &Stop, handler: &Handler) -> bool {
    let is_same_fault = stop.tid == handler.tid
        && stop.cause == StopCause::Signal(handler.signal)
        && stop
            .registers()
            .is_some_and(|registers| registers.frame == handler.frame.registers);

    // Count the fault only if a handler is still installed. If the handler has removed itself, the
    // repeated signal is fatal.
    is_same_fault
        && ThreadStatus::read(handler.tid)
            .is_some_and(|status| status.catches_any(&[handler.signal]))
}
