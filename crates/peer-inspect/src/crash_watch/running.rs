//! Tracks a running signal handler across successive checks, to distinguish a crash from a process
//! that routinely handles faults.
//!
//! Two successive faults can leave identical signal frames, so only a tracer can tell whether the
//! handler has returned between two checks.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use peer_base::util::timeouts::CRASH_INSPECTION_TIMEOUT;

use super::observed::Site;
use crate::os::tracer::Tracer;
use crate::os::{Stop, StopCause, ThreadStatus};
use crate::traced::Handler;

/// How long a process counts as one that handles faults routinely, after one of its handlers has
/// returned.
const HABIT: Duration = CRASH_INSPECTION_TIMEOUT.saturating_mul(2);
/// In a process that handles faults routinely, a handler must run this long before it counts as a
/// crash.
const ROUTINE: Duration = Duration::from_secs(1);

/// How many times a fault must recur with the same stack frame before it counts as routine. One
/// recurrence is not enough: a crash reporter may cause one when it returns to pass the fault on to
/// the previously installed handler.
const RECURRENCES: u64 = 2;

/// What the checks so far have found out about running crash handlers.
#[derive(Default)]
pub(super) struct HandlerHistory {
    pub(super) running: Option<Running>,
    /// Set when a handler is found to have returned. It is the time of the last check that saw that
    /// handler running.
    returned: Option<Instant>,
}

/// A signal handler that was running when the process was checked.
pub(super) struct Running {
    pub(super) handler: Handler,
    /// The sequence number of the handler's signal, as counted by the tracer. It tells apart two
    /// faults that have the same stack frame.
    delivery: Option<u64>,
    /// Detects repeated faults in an untraced process, where `delivery` is not available.
    recurrence: Option<Recurrence>,
    /// The crash site. It is captured immediately, because the process is killed if the handler
    /// never returns.
    pub(super) site: Option<Site>,
    first_seen: Instant,
    pub(super) last_seen: Instant,
}

/// Traces the thread that runs a handler, and counts repeats of the same fault. Each repeat proves
/// that the handler has returned.
struct Recurrence {
    count: Arc<AtomicU64>,
    _tracer: Option<Tracer>,
}

impl HandlerHistory {
    /// Records the result of a check. Returns the signal of the running handler, or `None` if there
    /// is no handler or the process handles faults routinely.
    pub(super) fn record(&mut self, found: Option<Handler>, delivery: Option<u64>) -> Option<i32> {
        let has_returned = |last: &mut Running| {
            found.as_ref() != Some(&last.handler)
                || last
                    .delivery
                    .zip(delivery)
                    .is_some_and(|(first, latest)| latest.abs_diff(first) >= RECURRENCES)
                || last.delivery.is_some() != delivery.is_some()
                || last.recurrence.as_ref().is_some_and(|recurrence| {
                    recurrence.count.load(Ordering::Acquire) >= RECURRENCES
                })
        };
        self.returned = self
            .running
            .take_if(has_returned)
            .map(|last| last.last_seen)
            .or(self.returned);
        let (handler, now) = (found?, Instant::now());
        let running = self.running.get_or_insert_with(|| Running {
            site: Site::of(&handler),
            handler,
            delivery,
            recurrence: None,
            first_seen: now,
            last_seen: now,
        });
        running.last_seen = now;
        let is_routine =
            self.returned.is_some_and(|at| now - at < HABIT) && now - running.first_seen < ROUTINE;
        (!is_routine).then_some(running.handler.signal)
    }

    /// Starts tracing the handler's thread once the handler has run for a while. Tracing does not
    /// start immediately, because a server's own crash dumper may need to trace that thread.
    pub(super) fn watch_for_recurrence(&mut self, pid: u32) {
        if let Some(running) = self
            .running
            .as_mut()
            .filter(|running| running.first_seen.elapsed() > ROUTINE)
        {
            running
                .recurrence
                .get_or_insert_with(|| Recurrence::watch(pid, running.handler.clone()));
        }
    }
}

impl Recurrence {
    fn watch(pid: u32, handler: Handler) -> Self {
        let count = Arc::<AtomicU64>::default();
        let (seen, tid) = (Arc::clone(&count), handler.tid);
        let observe = move |stop: &Stop| {
            // Count the fault only if a handler is still installed. If the handler has removed
            // itself, the repeated signal is fatal.
            let is_same = (stop.tid, stop.cause) == (tid, StopCause::Signal(handler.signal))
                && stop
                    .registers()
                    .is_some_and(|(registers, _)| registers == handler.frame.registers)
                && ThreadStatus::read(tid)
                    .is_some_and(|status| status.catches_any(&[handler.signal]));
            seen.fetch_add(is_same.into(), Ordering::Release) + u64::from(is_same) < RECURRENCES
        };
        Self {
            count,
            _tracer: Tracer::attach_to_thread(pid, tid, observe),
        }
    }
}
