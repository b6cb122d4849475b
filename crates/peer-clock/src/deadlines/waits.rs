//! Makes a timed wait end by the node's clock.
//!
//! The clock only notes when a wait begins, and the kernel runs it and delivers its wake-up. The
//! tracer is needed only if the kernel would end the wait at another time than the node's clock.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;

use peer_inspect::edit_calls;

use super::edits::{Prolong, Shorten, Ticket};
use super::timeouts::{Limit, TimedCall};
use crate::errand::Errand;
use crate::formula::Formula;
use crate::os::caller::Caller;
use crate::os::time;

pub(crate) struct Wait {
    pub(crate) timed: TimedCall,
    /// The deadline on the node's wall clock or monotonic clock. The other times are on the
    /// machine's monotonic clock.
    deadline: i64,
    pub(crate) due: i64,
    /// The time that the wait was to take when it began.
    pub(crate) length: i64,
    /// When the kernel ends the wait, unless it is prolonged.
    kernel_end: i64,
    is_prolonged: bool,
    ticket: Arc<Ticket>,
}

/// What must be done so that a wait ends when it is due.
#[derive(Debug, PartialEq)]
pub(crate) enum Need {
    Nothing,
    EndNow,
    EndAt(i64),
    Prolong,
}

impl Wait {
    pub(crate) fn read(
        caller: &Caller,
        timed: TimedCall,
        clock: &Formula,
        now: i64,
    ) -> io::Result<Self> {
        let limit = match timed.limit {
            Limit::Millis => i64::from(timed.operand as i32) * 1_000_000,
            Limit::After => caller.read_time(timed.operand, 1)?,
            Limit::Countdown(unit) => caller.read_time(timed.operand, unit)?,
            Limit::At(id) => caller.read_time(timed.operand, 1)? - time::lead_of(id),
        };
        Ok(Self::new(timed, limit, clock, now))
    }

    fn new(timed: TimedCall, limit: i64, clock: &Formula, now: i64) -> Self {
        let (deadline, kernel_end) = match timed.limit {
            Limit::At(_) => (limit, limit - if timed.is_wall() { clock.base } else { 0 }),
            _ => (
                limit.saturating_add(now + clock.skipped),
                limit.saturating_add(now),
            ),
        };
        let (due, length, is_prolonged, ticket) = Default::default();
        let mut wait = Self {
            timed,
            deadline,
            due,
            length,
            kernel_end,
            is_prolonged,
            ticket,
        };
        wait.follow(clock, now);
        Self {
            length: wait.due.saturating_sub(now),
            ..wait
        }
    }

    /// Whether the call of `next` only continues this wait, because the tracer has started it
    /// again.
    pub(crate) fn is_continued_by(&self, next: &Self, tid: u32) -> bool {
        let is_restarted =
            next.length > 0 && self.ticket.restarted_with.load(SeqCst) == next.length;
        self.timed == next.timed && (is_restarted || peer_inspect::is_repeating(tid))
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
    pub(crate) fn follow(&mut self, clock: &Formula, now: i64) {
        self.due = if self.timed.is_wall() {
            clock.reaches(self.deadline, now)
        } else {
            self.deadline - clock.skipped
        };
    }

    pub(crate) fn need(&self, now: i64) -> Need {
        let (due, kernel_end) = (self.due.max(now), self.kernel_end.max(now));
        match self.is_prolonged || due < kernel_end {
            _ if self.ticket.is_ending.load(SeqCst) => Need::Nothing,
            true if due == now => Need::EndNow,
            true => Need::EndAt(due),
            false if due > kernel_end && self.timed.is_wall() => Need::Prolong,
            false => Need::Nothing,
        }
    }

    pub(crate) fn shorten(&self, errand: Errand, now: i64) {
        self.ticket.is_ending.store(self.due <= now, SeqCst);
        let (timed, ticket, due) = (self.timed, Arc::downgrade(&self.ticket), self.due);
        edit_calls(
            errand.tid,
            Box::new(Shorten {
                errand,
                timed,
                ticket,
                due,
            }),
        );
    }

    pub(crate) fn prolong(&mut self, errand: Errand) {
        self.is_prolonged = true;
        let (timed, ticket) = (self.timed, Arc::downgrade(&self.ticket));
        edit_calls(
            errand.tid,
            Box::new(Prolong {
                errand: Some(errand),
                timed,
                ticket,
                is_replaced: false,
            }),
        );
    }
}

#[cfg(test)]
mod tests {
    use super::Need::*;
    use super::*;

    #[test]
    fn the_kernel_keeps_a_wait_until_the_clock_differs() {
        let clock = |skipped, offset| Formula {
            skipped,
            offset,
            ..Formula::true_clock(1000)
        };
        let sleep = |id, flags| {
            TimedCall::decode(libc::SYS_clock_nanosleep, [id, flags, 8, 0, 0, 0]).unwrap()
        };
        // A relative, a monotonic and a wall-clock sleep from 10 to 110, and what they need at 40.
        let needs = |later: Formula| {
            [(sleep(1, 0), 100), (sleep(1, 1), 110), (sleep(0, 1), 1110)].map(|(timed, limit)| {
                let mut wait = Wait::new(timed, limit, &clock(0, 0), 10);
                wait.follow(&later, 40);
                wait.need(40)
            })
        };
        assert_eq!(needs(clock(0, 0)), [Nothing, Nothing, Nothing]);
        assert_eq!(needs(clock(69, 0)), [41; 3].map(EndAt));
        assert_eq!(needs(clock(70, 0)), [EndNow, EndNow, EndNow]);
        assert_eq!(needs(clock(0, -5)), [Nothing, Nothing, Need::Prolong]);
        assert_eq!(
            Wait::new(sleep(1, 0), 100, &clock(500, 0), 10).need(10),
            Nothing
        );
    }
}
