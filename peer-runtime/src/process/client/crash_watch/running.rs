//! Follows a running handler from one look to the next, to tell a crash from a process that handles one fault after another.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use super::observed::Site;
use crate::os::tracer::Tracer;
use crate::os::{Stop, StopCause, ThreadStatus};
use crate::stacks::Handler;
use crate::util::timeouts::LOOK_AT_CRASH;

/// For how long the return of a handler shows that the process handles faults and goes on.
const HABIT: Duration = LOOK_AT_CRASH.saturating_mul(2);
/// During that time: how long a handler must run to count as that of a crash.
const ROUTINE: Duration = Duration::from_secs(1);

/// How often a fault must recur with the same frame to show that. A crash reporter may return once, so that the fault reaches
/// the handler that was installed before it.
const RECURRENCES: u64 = 2;

/// What the looks for a running handler have found.
#[derive(Default)]
pub(super) struct Looks {
    pub(super) running: Option<Running>,
    /// When a handler was last seen that has returned since.
    returned: Option<Instant>,
}

/// A handler that a look has found running.
pub(super) struct Running {
    pub(super) handler: Handler,
    /// The number of its signal among those that the tracer has seen. Two faults can have the same frame.
    delivery: Option<u64>,
    /// Takes the place of that number in an untraced process.
    recurrence: Option<Recurrence>,
    /// Copied at once, since a handler that never ends is killed.
    pub(super) site: Option<Site>,
    first_seen: Instant,
    pub(super) last_seen: Instant,
}

/// Traces the thread of a handler and counts its equal faults. Each proves that the handler has returned.
struct Recurrence {
    count: Arc<AtomicU64>,
    _tracer: Option<Arc<Tracer>>,
}

impl Looks {
    /// Returns the signal of the handler, unless the process is known to handle one fault after another.
    pub(super) fn record(&mut self, found: Option<Handler>, delivery: Option<u64>) -> Option<i32> {
        let has_returned = |last: &mut Running| {
            found.as_ref() != Some(&last.handler)
                || last.delivery.zip(delivery).is_some_and(|(first, latest)| latest.abs_diff(first) >= RECURRENCES)
                || last.delivery.is_some() != delivery.is_some()
                || last
                    .recurrence
                    .as_ref()
                    .is_some_and(|recurrence| recurrence.count.load(Ordering::Acquire) >= RECURRENCES)
        };
        self.returned = self.running.take_if(has_returned).map(|last| last.last_seen).or(self.returned);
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
        let is_routine = self.returned.is_some_and(|at| now - at < HABIT) && now - running.first_seen < ROUTINE;
        (!is_routine).then_some(running.handler.signal)
    }

    /// Begins to trace the thread of a handler that has run for a while. Not at once, since the crash dumper of a server
    /// may need to trace it.
    pub(super) fn watch_for_recurrence(&mut self, pid: u32) {
        if let Some(running) = self.running.as_mut().filter(|running| running.first_seen.elapsed() > ROUTINE) {
            running.recurrence.get_or_insert_with(|| Recurrence::watch(pid, running.handler.clone()));
        }
    }
}

impl Recurrence {
    fn watch(pid: u32, handler: Handler) -> Self {
        let count = Arc::<AtomicU64>::default();
        let (seen, tid) = (Arc::clone(&count), handler.tid);
        let observe = move |stop: &Stop| {
            let is_same = (stop.tid, stop.cause) == (tid, StopCause::Signal(handler.signal))
                && stop.registers().is_some_and(|(registers, _)| registers == handler.frame.registers)
                // A handler that has removed itself returns to a fatal signal.
                && ThreadStatus::read(tid).is_some_and(|status| status.catches_any(&[handler.signal]));
            seen.fetch_add(is_same.into(), Ordering::Release) + u64::from(is_same) < RECURRENCES
        };
        Self { count, _tracer: Tracer::attach_to_thread(pid, tid, observe) }
    }
}
