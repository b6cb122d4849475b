//! Makes a timed wait end by the node's clock.
//!
//! The clock only notes when a wait begins, and the kernel runs it and delivers its wake-up. The
//! tracer is needed only if the kernel would end the wait at another time than the node's clock.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;

use peer_inspect::edit_calls;

use super::edits::{ProlongWait, ShortenWait, WaitTicket};
use super::timed_calls::{TimedCall, TimeoutForm};
use crate::formula::{ClockFormula, MILLISECOND, Nanos};
use crate::os::caller::Caller;
use crate::os::time::{self, Fraction};
use crate::tracer_requests::TracerRequest;

pub(crate) struct TimedWait {
    pub(crate) call: TimedCall,
    /// The deadline on the node's wall clock or monotonic clock.
    deadline: Nanos,
    /// When the node's clock reaches the deadline, on the machine's monotonic clock.
    pub(crate) due: Nanos,
    /// When the kernel ends the wait unless it is prolonged, on the machine's monotonic clock.
    kernel_end: Nanos,
    /// The time that the wait was to take when it began.
    pub(crate) length: Nanos,
    is_prolonged: bool,
    ticket: Arc<WaitTicket>,
}

/// What must be done so that a wait ends when it is due.
#[derive(Debug, PartialEq)]
pub(crate) enum WaitAction {
    Nothing,
    EndNow,
    EndAt(Nanos),
    Prolong,
}

impl TimedWait {
    /// Reads the time-out of a suspended call.
    pub(crate) fn read(
        caller: &Caller,
        call: TimedCall,
        formula: &ClockFormula,
        now: Nanos,
    ) -> io::Result<Self> {
        let argument = call.timeout_argument;
        let timeout = match call.form {
            TimeoutForm::Millis => i64::from(argument as i32) * MILLISECOND,
            TimeoutForm::Relative => caller.read_time(argument, Fraction::Nanos)?,
            TimeoutForm::Countdown(fraction) => caller.read_time(argument, fraction)?,
            TimeoutForm::Absolute(clock) => {
                caller.read_time(argument, Fraction::Nanos)? - time::lead_of(clock)
            }
        };
        Ok(Self::new(call, timeout, formula, now))
    }

    fn new(call: TimedCall, timeout: Nanos, formula: &ClockFormula, now: Nanos) -> Self {
        let deadline = if call.is_absolute() {
            timeout
        } else {
            timeout.saturating_add(now + formula.skipped)
        };
        let kernel_end = if call.is_wall() {
            timeout - formula.base
        } else if call.is_absolute() {
            timeout
        } else {
            timeout.saturating_add(now)
        };
        let due = due_time(&call, deadline, formula, now);

        Self {
            call,
            deadline,
            due,
            kernel_end,
            length: due.saturating_sub(now),
            is_prolonged: false,
            ticket: Arc::default(),
        }
    }

    /// Whether the call of `next` only continues this wait, because the tracer has started it
    /// again.
    pub(crate) fn is_continued_by(&self, next: &Self, tid: u32) -> bool {
        let is_restarted_countdown =
            next.length > 0 && self.ticket.restarted_with.load(SeqCst) == next.length;
        self.call == next.call && (is_restarted_countdown || peer_inspect::is_repeating(tid))
    }

    /// Returns the wait after an interruption. It goes on in the call of `next`, or else in its
    /// own.
    pub(crate) fn resumed(self, next: Option<&Self>) -> Self {
        Self {
            kernel_end: next.unwrap_or(&self).kernel_end,
            is_prolonged: false,
            ticket: Arc::default(),
            ..self
        }
    }

    /// Returns the wait after a spurious wake-up. If the tracer takes that for its own interruption
    /// and repeats the call, the wait is due at once.
    pub(crate) fn woken(self) -> Self {
        self.ticket.is_ending.store(true, SeqCst);
        Self {
            deadline: 0,
            due: 0,
            ..self
        }
    }

    /// Moves the end of the wait after a change of the clock.
    pub(crate) fn follow(&mut self, formula: &ClockFormula, now: Nanos) {
        self.due = due_time(&self.call, self.deadline, formula, now);
    }

    /// Whether the clock has ended the wait, or has asked the tracer to end it.
    pub(crate) fn is_ending(&self) -> bool {
        self.ticket.is_ending.load(SeqCst)
    }

    pub(crate) fn action(&self, now: Nanos) -> WaitAction {
        if self.is_ending() {
            return WaitAction::Nothing;
        }

        let due = self.due.max(now);
        let kernel_end = self.kernel_end.max(now);
        let is_kernel_late = self.is_prolonged || kernel_end > due;
        if is_kernel_late && due == now {
            WaitAction::EndNow
        } else if is_kernel_late {
            WaitAction::EndAt(due)
        } else if kernel_end < due && self.call.is_wall() {
            WaitAction::Prolong
        } else {
            WaitAction::Nothing
        }
    }

    /// Asks the tracer to end the wait, or to correct its countdown if it is not due yet.
    pub(crate) fn shorten(&self, request: TracerRequest, now: Nanos) {
        self.ticket.is_ending.store(self.due <= now, SeqCst);

        let tid = request.tid;
        let editor = ShortenWait {
            request,
            timed_call: self.call,
            ticket: Arc::downgrade(&self.ticket),
            due: self.due,
        };
        edit_calls(tid, Box::new(editor));
    }

    /// Asks the tracer to remove the wait's deadline. The clock must then end the wait itself.
    pub(crate) fn prolong(&mut self, request: TracerRequest) {
        self.is_prolonged = true;

        let tid = request.tid;
        let editor = ProlongWait {
            request: Some(request),
            timed_call: self.call,
            ticket: Arc::downgrade(&self.ticket),
            is_replaced: false,
        };
        edit_calls(tid, Box::new(editor));
    }
}

/// Returns when the node's clock reaches the `deadline` of `call`, on the machine's monotonic
/// clock.
fn due_time(call: &TimedCall, deadline: Nanos, formula: &ClockFormula, now: Nanos) -> Nanos {
    if call.is_wall() {
        formula.reaches(deadline, now)
    } else {
        deadline - formula.skipped
    }
}

#[cfg(test)]
mod tests {
    use super::WaitAction::*;
    use super::*;

    #[test]
    fn the_kernel_keeps_a_wait_until_the_clock_differs() {
        let clock = |skipped, offset| ClockFormula {
            skipped,
            offset,
            ..ClockFormula::true_clock(1000)
        };
        let sleep = |id, flags| {
            TimedCall::decode(libc::SYS_clock_nanosleep, [id, flags, 8, 0, 0, 0]).unwrap()
        };
        // A relative, a monotonic and a wall-clock sleep from 10 to 110, and what they need at 40.
        let actions = |later: ClockFormula| {
            [(sleep(1, 0), 100), (sleep(1, 1), 110), (sleep(0, 1), 1110)].map(|(call, timeout)| {
                let mut wait = TimedWait::new(call, timeout, &clock(0, 0), 10);
                wait.follow(&later, 40);
                wait.action(40)
            })
        };

        assert_eq!(actions(clock(0, 0)), [Nothing, Nothing, Nothing]);
        assert_eq!(actions(clock(69, 0)), [41; 3].map(EndAt));
        assert_eq!(actions(clock(70, 0)), [EndNow, EndNow, EndNow]);
        assert_eq!(actions(clock(0, -5)), [Nothing, Nothing, Prolong]);
        assert_eq!(
            TimedWait::new(sleep(1, 0), 100, &clock(500, 0), 10).action(10),
            Nothing
        );
    }
}
