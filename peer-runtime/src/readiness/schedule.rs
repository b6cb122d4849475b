//! Decides, without I/O, when the attempts to find out whether a program is ready begin and when
//! they are cancelled.
//!
//! An attempt without an answer may be slow, or may hang for ever. So it stays open, and another
//! one begins beside it. The gaps between such attempts grow, because a server with one thread has
//! to answer each of them in turn.
//!
//! A closure of the test is the exception. Its calls often share a client or a lock, which a call
//! that hangs would keep from all later ones. So each call replaces the previous one, and gets
//! twice its time.
//!
//! All times are measured from the spawn.

use std::time::Duration;

/// How long an unanswered attempt gets, at least, before another one begins.
pub(super) const MIN_ANSWER_WAIT: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReadinessStep {
    Begin,
    /// Cancel all open attempts, and begin another.
    Replace,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct ScheduledStep {
    pub(super) due: Duration,
    pub(super) step: ReadinessStep,
}

/// Whether several attempts may be open at once.
#[derive(Clone, Copy, Debug)]
pub(super) enum AttemptOverlap {
    Concurrent,
    /// An attempt may hold a lock, and keep later attempts waiting until it is cancelled.
    Exclusive,
}

#[derive(Debug)]
struct OpenReadyAttempt<T> {
    number: u64,
    started_at: Duration,
    handle: T,
}

/// The open attempts. Each has a handle `T`, which is dropped to cancel it.
#[derive(Debug)]
pub(super) struct ReadinessSchedule<T> {
    boot_timeout: Duration,
    overlap: AttemptOverlap,
    /// The oldest comes first.
    open: Vec<OpenReadyAttempt<T>>,
    /// The number of the newest attempt, counted from 1.
    newest_number: u64,
    /// The highest number of an attempt that has finished.
    answered_number: u64,
    /// How long that attempt took.
    last_duration: Duration,
    /// When the pause after that attempt ends.
    resumes_at: Duration,
    cancellations: u32,
}

impl<T> ReadinessSchedule<T> {
    pub(super) fn new(boot_timeout: Duration, overlap: AttemptOverlap) -> Self {
        Self {
            boot_timeout,
            overlap,
            open: Vec::new(),
            newest_number: 0,
            answered_number: 0,
            last_duration: Duration::ZERO,
            resumes_at: Duration::ZERO,
            cancellations: 0,
        }
    }

    /// Returns the next step and its time, which apply unless an attempt finishes first.
    pub(super) fn next_step(&self) -> ScheduledStep {
        let Some(started_at) = self.newest_unanswered_start() else {
            return ScheduledStep {
                due: self.resumes_at,
                step: ReadinessStep::Begin,
            };
        };

        match self.overlap {
            AttemptOverlap::Concurrent => ScheduledStep {
                due: started_at.saturating_add(self.answer_wait(started_at)),
                step: ReadinessStep::Begin,
            },
            AttemptOverlap::Exclusive => ScheduledStep {
                due: started_at.saturating_add(doubled_wait(self.cancellations)),
                step: ReadinessStep::Replace,
            },
        }
    }

    /// Returns when the newest attempt began, if it is still waiting for its answer.
    fn newest_unanswered_start(&self) -> Option<Duration> {
        if self.answered_number >= self.newest_number {
            return None;
        }
        self.open.last().map(|attempt| attempt.started_at)
    }

    /// Returns how long the attempt from `started_at` remains the newest, if it has no answer.
    fn answer_wait(&self, started_at: Duration) -> Duration {
        /// Each open attempt beyond this number doubles the wait.
        const ATTEMPTS_WITHOUT_BACKOFF: usize = 2;

        let doublings = self.open.len().saturating_sub(ATTEMPTS_WITHOUT_BACKOFF);
        let backoff = doubled_wait(u32::try_from(doublings).unwrap_or(u32::MAX));
        let wait = backoff.max(self.last_duration.saturating_mul(2));

        match self.boot_timeout.checked_sub(started_at) {
            // Leave half of the remaining time for a later attempt.
            Some(remaining) => wait.min(remaining / 2).max(MIN_ANSWER_WAIT),
            // A fault can extend the boot beyond its limit.
            None => wait,
        }
    }

    /// Takes `step`, and calls `begin` with the number of the new attempt.
    pub(super) fn take_step(
        &mut self,
        step: ReadinessStep,
        now: Duration,
        begin: impl FnOnce(u64) -> T,
    ) {
        if step == ReadinessStep::Replace {
            self.cancellations += 1;
            self.cancel_all();
        }

        self.newest_number += 1;
        self.open.push(OpenReadyAttempt {
            number: self.newest_number,
            started_at: now,
            handle: begin(self.newest_number),
        });
    }

    /// Records the end of an attempt. Returns whether its result is the most recent one: it was not
    /// cancelled, and no later attempt has finished.
    pub(super) fn finish_attempt(&mut self, number: u64, now: Duration, pause: Duration) -> bool {
        let Some(index) = self
            .open
            .iter()
            .position(|attempt| attempt.number == number)
        else {
            return false;
        };
        let attempt = self.open.remove(index);
        if number <= self.answered_number {
            return false;
        }

        self.answered_number = number;
        self.last_duration = now - attempt.started_at;
        self.resumes_at = now + pause;
        true
    }

    /// Returns when the oldest attempt since the most recent result began, and its handle.
    pub(super) fn oldest_unanswered(&self) -> Option<(Duration, &T)> {
        self.open
            .iter()
            .find(|attempt| attempt.number > self.answered_number)
            .map(|attempt| (attempt.started_at, &attempt.handle))
    }

    pub(super) fn cancel_all(&mut self) {
        self.open.clear();
    }
}

fn doubled_wait(times: u32) -> Duration {
    MIN_ANSWER_WAIT.saturating_mul(2_u32.saturating_pow(times))
}

#[cfg(test)]
mod tests {
    use super::AttemptOverlap::{Concurrent, Exclusive};
    use super::*;

    const PAUSE: Duration = Duration::from_millis(50);
    const NEVER: Duration = Duration::MAX;

    fn seconds(count: u64) -> Duration {
        Duration::from_secs(count)
    }

    /// How a simulated server answers one attempt.
    #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
    struct Answer {
        time: Duration,
        is_ready: bool,
    }

    fn ready_at(time: Duration) -> Answer {
        Answer {
            time,
            is_ready: true,
        }
    }

    /// Returns a server that never answers the first attempt, and the others after `delay`.
    fn hangs_once(delay: Duration) -> impl Fn(Duration) -> Answer {
        move |now| ready_at(if now.is_zero() { NEVER } else { now + delay })
    }

    /// Which of the open attempts can finish.
    enum Finishing {
        Any,
        /// The oldest attempt holds a lock that the others need.
        OnlyOldest,
    }

    /// Simulates a boot. `server` returns the answer to an attempt that begins now. Returns when
    /// the program was found ready, and how many attempts were still open then.
    fn boot(
        mut schedule: ReadinessSchedule<Answer>,
        finishing: Finishing,
        mut server: impl FnMut(Duration) -> Answer,
    ) -> Option<(Duration, usize)> {
        let time_limit = schedule.boot_timeout.min(seconds(3600));
        let mut now = Duration::ZERO;

        loop {
            let ScheduledStep { due, step } = schedule.next_step();
            let next_to_finish = match finishing {
                Finishing::Any => schedule.open.iter().min_by_key(|attempt| attempt.handle),
                Finishing::OnlyOldest => schedule.open.first(),
            };
            let finished = next_to_finish.filter(|attempt| attempt.handle.time <= due);

            now = now.max(finished.map_or(due, |attempt| attempt.handle.time));
            if now > time_limit {
                return None;
            }

            let Some(attempt) = finished else {
                schedule.take_step(step, now, |_| server(now));
                continue;
            };
            if attempt.handle.is_ready {
                return Some((now, schedule.open.len() - 1));
            }
            schedule.finish_attempt(attempt.number, now, PAUSE);
        }
    }

    #[test]
    fn a_slow_answer_within_the_limit_counts() {
        for limit in [7, 15, 25, 60] {
            for slow in 1..limit {
                let schedule = ReadinessSchedule::new(seconds(limit), Concurrent);
                let server = |now| ready_at(now + seconds(slow));
                let ready = boot(schedule, Finishing::Any, server);
                assert_eq!(ready.map(|(at, _)| at), Some(seconds(slow)), "{limit}");
            }
        }

        let schedule = ReadinessSchedule::new(NEVER, Exclusive);
        let server = |now| ready_at(now + seconds(500));
        assert!(boot(schedule, Finishing::Any, server).is_some());
    }

    #[test]
    fn attempts_that_hang_do_not_hide_a_server_that_answers_later() {
        for (limit, serves) in [(6, 1), (15, 10), (60, 54), (600, 590), (u64::MAX, 1000)] {
            let schedule = ReadinessSchedule::new(seconds(limit), Concurrent);
            let server = |now| ready_at(if now < seconds(serves) { NEVER } else { now });
            assert!(boot(schedule, Finishing::Any, server).is_some(), "{limit}");
        }

        let schedule = ReadinessSchedule::new(seconds(15), Concurrent);
        let ready = boot(schedule, Finishing::Any, hangs_once(seconds(8)));
        assert_eq!(ready.map(|(at, _)| at), Some(seconds(13)));
    }

    #[test]
    fn a_call_that_hangs_frees_its_lock_for_a_call_with_twice_the_time() {
        for (limit, slow) in [(7, 1), (15, 9), (60, 0)] {
            let schedule = ReadinessSchedule::new(seconds(limit), Exclusive);
            let ready = boot(schedule, Finishing::OnlyOldest, hangs_once(seconds(slow)));
            assert_eq!(ready, Some((seconds(5 + slow), 0)));
        }
    }

    #[test]
    fn a_server_with_one_thread_is_not_swamped() {
        for (slow, loaded, most) in [(4, 0, 0), (6, 0, 1), (20, 0, 2), (6, 100, 0), (20, 200, 0)] {
            let mut busy_until = Duration::ZERO;
            let server = |now: Duration| {
                busy_until = busy_until.max(now) + seconds(slow);
                Answer {
                    time: busy_until,
                    is_ready: busy_until >= seconds(loaded),
                }
            };

            let schedule = ReadinessSchedule::new(seconds(600), Concurrent);
            let (_, queued) = boot(schedule, Finishing::Any, server).unwrap();
            assert!(queued <= most, "{slow} {loaded}: {queued}");
        }
    }

    #[test]
    fn an_attempt_is_unanswered_until_it_or_a_later_one_finishes() {
        let mut schedule = ReadinessSchedule::new(NEVER, Concurrent);
        for second in 0..3 {
            schedule.take_step(ReadinessStep::Begin, seconds(second), |number| number);
        }

        assert_eq!(schedule.oldest_unanswered(), Some((seconds(0), &1)));
        assert!(schedule.finish_attempt(2, seconds(3), PAUSE));
        assert_eq!(schedule.oldest_unanswered(), Some((seconds(2), &3)));
        assert!(!schedule.finish_attempt(1, seconds(4), PAUSE));
    }
}
