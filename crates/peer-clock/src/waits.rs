//! Ends the waits that have a deadline on the wall clock.
//!
//! The kernel would compare such a deadline with the true clock, so a program would hang if its clock is ahead, and spin
//! if it is behind. A seccomp listener cannot change the arguments of a call. So the call stays suspended, and this
//! module polls its futex word. To the program, that looks like a thread that was delayed on its way into the kernel.

use peer_seccomp::Answer;
use rustix::io::Errno;

use crate::formula::{Formula, SECOND};
use crate::os::caller::Caller;

/// The time between two looks at a wait is a part of its age, within these limits.
const SHORTEST_PAUSE: i64 = SECOND / 50_000;
const LONGEST_PAUSE: i64 = SECOND / 100;
const PART_OF_AGE: i64 = 8;
/// The time between two looks for a signal, which are more expensive.
const SIGNAL_PAUSE: i64 = SECOND / 50;
/// A futex wait ends after this time as if it was woken, which futex(2) allows. It may have missed a wake-up that left
/// the word unchanged.
const LONGEST_FUTEX: i64 = SECOND;
/// `ERESTARTNOHAND` of the kernel: the call fails with `EINTR` if a signal handler runs, and otherwise starts again.
const RESTART: Errno = Errno::from_raw_os_error(514);

pub(crate) struct Wait {
    caller: Caller,
    /// The address of the word, and the value that it has while the wait lasts. `None` for a sleep.
    futex: Option<(u64, u32)>,
    /// The deadline on the node's clock. All other times are those of the monotonic clock.
    deadline: i64,
    due: i64,
    since: i64,
    next_look: i64,
    next_signal_look: i64,
}

impl Wait {
    pub(crate) fn new(caller: Caller, futex: Option<(u64, u32)>, deadline: i64, clock: &Formula, now: i64) -> Self {
        let due = clock.reaches(deadline, now);
        Self { caller, futex, deadline, due, since: now, next_look: now, next_signal_look: now + SIGNAL_PAUSE }
    }

    /// Moves the end of the wait after a change of the clock.
    pub(crate) fn follow(&mut self, clock: &Formula, now: i64) {
        (self.due, self.next_look) = (clock.reaches(self.deadline, now), now);
    }

    pub(crate) fn has_caller(&self) -> bool {
        self.caller.is_waiting()
    }

    pub(crate) fn next_look(&self) -> i64 {
        self.next_look
    }

    /// Answers the call if the wait is over. Returns whether the wait goes on.
    pub(crate) fn poll(&mut self, now: i64) -> bool {
        if now < self.next_look {
            return true;
        }
        let pause = ((now - self.since) / PART_OF_AGE).clamp(SHORTEST_PAUSE, LONGEST_PAUSE);
        // Rounding lets all old waits share one wake-up.
        self.next_look = self.due.min((now / pause + 1) * pause);
        self.outcome(now).inspect(|answer| self.caller.answer(*answer)).is_none()
    }

    fn outcome(&mut self, now: i64) -> Option<Answer> {
        if let Some((address, expected)) = self.futex {
            match self.caller.read_word(address) {
                Ok(word) if word == expected => {}
                Ok(_) if now == self.since => return Some(Answer::Error(Errno::AGAIN)),
                // The kernel reports an invalid address.
                Err(_) if now == self.since => return Some(Answer::Continue),
                _ => return Some(Answer::Value(0)),
            }
        }
        if now >= self.due {
            return Some(if self.futex.is_some() { Answer::Error(Errno::TIMEDOUT) } else { Answer::Value(0) });
        }
        if now < self.next_signal_look {
            return None;
        }
        self.next_signal_look = now + SIGNAL_PAUSE;
        if self.caller.is_signalled() || !self.has_caller() {
            return Some(Answer::Error(RESTART));
        }
        (self.futex.is_some() && now - self.since > LONGEST_FUTEX).then_some(Answer::Value(0))
    }
}
