//! Decides, without I/O, when the checks of whether a program is ready begin and when
//! they are cancelled.
//!
//! A check without an answer may be slow, or may hang for ever. So it stays open, and another
//! one begins beside it. The gaps between such checks grow, because a server with one thread has
//! to answer each of them in turn.
//!
//! A closure of the test is the exception. Its calls often share a client or a lock, which a call
//! that hangs would keep from all later ones. So each call replaces the previous one, and gets
//! twice its time.
//!
//! All times are measured from the spawn.

use std::time::Duration;

/// How long an unanswered check gets, at least, before another one begins.
pub(super) const MIN_ANSWER_WAIT: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReadinessStep {
    Begin,
    /// Cancel all open checks, and begin another.
    Replace,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct ScheduledStep {
    pub(super) due: Duration,
    pub(super) step: ReadinessStep,
}

/// Whether several checks may be open at once.
#[derive(Clone, Copy, Debug)]
pub(super) enum CheckOverlap {
    Concurrent,
    /// A check may hold a lock, and keep later checks waiting until it is cancelled.
    Exclusive,
}

#[derive(Debug)]
struct OpenCheck<T> {
    number: u64,
    started_at: Duration,
    handle: T,
}

/// The open checks. Each has a handle `T`, which is dropped to cancel it.
#[derive(Debug)]
pub(super) struct ReadinessSchedule<T> {
    boot_timeout: Duration,
    overlap: CheckOverlap,
    /// The oldest comes first.
    open: Vec<OpenCheck<T>>,
    /// The number of the newest check, counted from 1.
    newest_number: u64,
    /// The highest number of a check that has finished.
    answered_number: u64,
    /// How long that check took.
    last_duration: Duration,
    /// When the pause after that check ends.
    resumes_at: Duration,
    cancellations: u32,
}

impl<T> ReadinessSchedule<T> {
    pub(super) fn new(boot_timeout: Duration, overlap: CheckOverlap) -> Self {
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

    /// Returns the next step and its time, which apply unless a check finishes first.
    pub(super) fn next_step(&self) -> ScheduledStep {
        let Some(started_at) = self.newest_unanswered_start() else {
            return ScheduledStep {
                due: self.resumes_at,
                step: ReadinessStep::Begin,
            };
        };

        match self.overlap {
            CheckOverlap::Concurrent => ScheduledStep {
                due: started_at.saturating_add(self.answer_wait(started_at)),
                step: ReadinessStep::Begin,
            },
            CheckOverlap::Exclusive => ScheduledStep {
                due: started_at.saturating_add(doubled_wait(self.cancellations)),
                step: ReadinessStep::Replace,
            },
        }
    }

    /// Returns when the newest check began, if it is still waiting for its answer.
    fn newest_unanswered_start(&self) -> Option<Duration> {
        if self.answered_number >= self.newest_number {
            return None;
        }
        self.open.last().map(|check| check.started_at)
    }

    /// Returns how long the check from `started_at` remains the newest, if it has no answer.
    fn answer_wait(&self, started_at: Duration) -> Duration {
        /// Each open check beyond this number doubles the wait.
        const CHECKS_WITHOUT_BACKOFF: usize = 2;

        let doublings = self.open.len().saturating_sub(CHECKS_WITHOUT_BACKOFF);
        let backoff = doubled_wait(u32::try_from(doublings).unwrap_or(u32::MAX));
        // A server whose last answer was slow gets twice that time.
        let wait = backoff.max(self.last_duration.saturating_mul(2));

        match self.boot_timeout.checked_sub(started_at) {
            // Leave half of the remaining time for a later check.
            Some(remaining) => wait.min(remaining / 2).max(MIN_ANSWER_WAIT),
            // A fault can extend the boot beyond its limit.
            None => wait,
        }
    }

    /// Takes `step`, and calls `begin` with the number of the new check.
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
        self.open.push(OpenCheck {
            number: self.newest_number,
            started_at: now,
            handle: begin(self.newest_number),
        });
    }

    /// Records the end of a check. Returns whether its result is the most recent one: it was not
    /// cancelled, and no later check has finished. If it was the newest check, the next one is due
    /// after `pause`.
    pub(super) fn finish_check(&mut self, number: u64, now: Duration, pause: Duration) -> bool {
        let Some(index) = self.open.iter().position(|check| check.number == number) else {
            return false;
        };
        let check = self.open.remove(index);
        if number <= self.answered_number {
            return false;
        }

        self.answered_number = number;
        self.last_duration = now - check.started_at;
        self.resumes_at = now + pause;
        true
    }

    /// Returns when the oldest check since the most recent result began, and its handle.
    pub(super) fn oldest_unanswered(&self) -> Option<(Duration, &T)> {
        self.open
            .iter()
            .find(|check| check.number > self.answered_number)
            .map(|check| (check.started_at, &check.handle))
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
    use super::CheckOverlap::{Concurrent, Exclusive};
    use super::*;

    const PAUSE: Duration = Duration::from_millis(50);
    const NEVER: Duration = Duration::MAX;

    fn seconds(count: u64) -> Duration {
        Duration::from_secs(count)
    }

    /// How a simulated server answers one check.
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

    /// Returns a server that never answers the first check, and the others after `delay`.
    fn hangs_once(delay: Duration) -> impl Fn(Duration) -> Answer {
        move |now| ready_at(if now.is_zero() { NEVER } else { now + delay })
    }

    /// Which of the open checks can finish.
    enum Finishing {
        Any,
        /// The oldest check holds a lock that the others need.
        OnlyOldest,
    }

    /// Simulates a boot. `server` returns the answer to a check that begins now. Returns when
    /// the program was found ready, and how many checks were still open then.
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
                Finishing::Any => schedule.open.iter().min_by_key(|check| check.handle),
                Finishing::OnlyOldest => schedule.open.first(),
            };
            let finished = next_to_finish.filter(|check| check.handle.time <= due);

            now = now.max(finished.map_or(due, |check| check.handle.time));
            if now > time_limit {
                return None;
            }

            let Some(check) = finished else {
                schedule.take_step(step, now, |_| server(now));
                continue;
            };
            if check.handle.is_ready {
                return Some((now, schedule.open.len() - 1));
            }
            schedule.finish_check(check.number, now, PAUSE);
        }
    }

    #[test]
    fn a_slow_answer_within_the_limit_counts() {
        for limit in [7, 15, 25, 60] {
            for answer_secs in 1..limit {
                let schedule = ReadinessSchedule::new(seconds(limit), Concurrent);
                let server = |now| ready_at(now + seconds(answer_secs));
                let ready = boot(schedule, Finishing::Any, server);
                assert_eq!(
                    ready.map(|(at, _)| at),
                    Some(seconds(answer_secs)),
                    "{limit}"
                );
            }
        }

        let schedule = ReadinessSchedule::new(NEVER, Exclusive);
        let server = |now| ready_at(now + seconds(500));
        assert!(boot(schedule, Finishing::Any, server).is_some());
    }

    #[test]
    fn checks_that_hang_do_not_hide_a_server_that_answers_later() {
        for (limit, serves_from) in [(6, 1), (15, 10), (60, 54), (600, 590), (u64::MAX, 1000)] {
            let schedule = ReadinessSchedule::new(seconds(limit), Concurrent);
            let server = |now| {
                ready_at(if now < seconds(serves_from) {
                    NEVER
                } else {
                    now
                })
            };
            assert!(boot(schedule, Finishing::Any, server).is_some(), "{limit}");
        }

        let schedule = ReadinessSchedule::new(seconds(15), Concurrent);
        let ready = boot(schedule, Finishing::Any, hangs_once(seconds(8)));
        assert_eq!(ready.map(|(at, _)| at), Some(seconds(13)));
    }

    #[test]
    fn a_call_that_hangs_frees_its_lock_for_a_call_with_twice_the_time() {
        for (limit, answer_secs) in [(7, 1), (15, 9), (60, 0)] {
            let schedule = ReadinessSchedule::new(seconds(limit), Exclusive);
            let ready = boot(
                schedule,
                Finishing::OnlyOldest,
                hangs_once(seconds(answer_secs)),
            );
            assert_eq!(ready, Some((seconds(5 + answer_secs), 0)));
        }
    }

    #[test]
    fn a_server_with_one_thread_is_not_swamped() {
        for (answer_secs, ready_from, max_queued) in
            [(4, 0, 0), (6, 0, 1), (20, 0, 2), (6, 100, 0), (20, 200, 0)]
        {
            let mut busy_until = Duration::ZERO;
            let server = |now: Duration| {
                busy_until = busy_until.max(now) + seconds(answer_secs);
                Answer {
                    time: busy_until,
                    is_ready: busy_until >= seconds(ready_from),
                }
            };

            let schedule = ReadinessSchedule::new(seconds(600), Concurrent);
            let (_, queued) = boot(schedule, Finishing::Any, server).unwrap();
            assert!(queued <= max_queued, "{answer_secs} {ready_from}: {queued}");
        }
    }

    #[test]
    fn a_check_is_unanswered_until_it_or_a_later_one_finishes() {
        let mut schedule = ReadinessSchedule::new(NEVER, Concurrent);
        for second in 0..3 {
            schedule.take_step(ReadinessStep::Begin, seconds(second), |number| number);
        }

        assert_eq!(schedule.oldest_unanswered(), Some((seconds(0), &1)));
        assert!(schedule.finish_check(2, seconds(3), PAUSE));
        assert_eq!(schedule.oldest_unanswered(), Some((seconds(2), &3)));
        assert!(!schedule.finish_check(1, seconds(4), PAUSE));
    }
}
