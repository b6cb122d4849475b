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

/// The shortest time for which an attempt is the only new one.
pub(super) const MIN_ANSWER_WAIT: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReadinessStep {
    Begin,
    /// Cancel all open attempts, and begin another.
    Replace,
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
    /// The time-out of the boot.
    boot_timeout: Duration,
    /// Whether an attempt may keep later attempts waiting until it is cancelled.
    may_hold_locks: bool,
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
    pub(super) fn new(limit: Duration, may_hold_locks: bool) -> Self {
        let (newest, answered, took, resumes, cancellations) = Default::default();
        Self {
            boot_timeout: limit,
            may_hold_locks,
            open: Vec::new(),
            newest_number: newest,
            answered_number: answered,
            last_duration: took,
            resumes_at: resumes,
            cancellations,
        }
    }

    /// Returns the next step and its time, which apply unless an attempt finishes first.
    pub(super) fn next_step(&self) -> (Duration, ReadinessStep) {
        match self
            .open
            .last()
            .filter(|_| self.answered_number < self.newest_number)
        {
            None => (self.resumes_at, ReadinessStep::Begin),
            Some(newest) if self.may_hold_locks => (
                newest
                    .started_at
                    .saturating_add(doubled_wait(self.cancellations)),
                ReadinessStep::Replace,
            ),
            Some(newest) => (
                newest
                    .started_at
                    .saturating_add(self.answer_wait(newest.started_at)),
                ReadinessStep::Begin,
            ),
        }
    }

    /// Returns how long the attempt that began at `begun` remains the newest, if it has no answer.
    fn answer_wait(&self, begun: Duration) -> Duration {
        let crowd = u32::try_from(self.open.len().saturating_sub(2)).unwrap_or(u32::MAX);
        let grown = doubled_wait(crowd).max(self.last_duration.saturating_mul(2));
        // Leave time for a late attempt. A fault can extend the boot beyond its limit.
        self.boot_timeout
            .checked_sub(begun)
            .map_or(grown, |left| grown.min(left / 2).max(MIN_ANSWER_WAIT))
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
        let Some(index) = self.open.iter().position(|open| open.number == number) else {
            return false;
        };
        let begun = self.open.remove(index).started_at;
        let is_recent = number > self.answered_number;
        if is_recent {
            (self.answered_number, self.last_duration, self.resumes_at) =
                (number, now - begun, now + pause);
        }
        is_recent
    }

    /// Returns when the oldest attempt since the most recent result began, and its handle.
    pub(super) fn oldest_unanswered(&self) -> Option<(Duration, &T)> {
        self.open
            .iter()
            .find(|open| open.number > self.answered_number)
            .map(|open| (open.started_at, &open.handle))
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
    use super::*;

    const PAUSE: Duration = Duration::from_millis(50);
    const NEVER: Duration = Duration::MAX;

    fn seconds(count: u64) -> Duration {
        Duration::from_secs(count)
    }

    /// Simulates a boot. `server` returns when an attempt that begins now is answered, and whether
    /// it finds the program ready. With `is_locked`, only the oldest open attempt can finish.
    /// Returns when the program was found ready, and how many attempts were still open then.
    fn boot(
        mut schedule: ReadinessSchedule<(Duration, bool)>,
        is_locked: bool,
        mut server: impl FnMut(Duration) -> (Duration, bool),
    ) -> Option<(Duration, usize)> {
        let mut now = Duration::ZERO;
        loop {
            let (due, step) = schedule.next_step();
            let running = schedule
                .open
                .iter()
                .take(if is_locked { 1 } else { usize::MAX });
            let answer = running
                .map(|open| (open.handle, open.number))
                .min()
                .filter(|((at, _), _)| *at <= due);
            now = now.max(answer.map_or(due, |((at, _), _)| at));
            match answer {
                _ if now > schedule.boot_timeout.min(seconds(3600)) => return None,
                Some(((_, true), _)) => return Some((now, schedule.open.len() - 1)),
                Some((_, number)) => drop(schedule.finish_attempt(number, now, PAUSE)),
                None => schedule.take_step(step, now, |_| server(now)),
            }
        }
    }

    #[test]
    fn a_slow_answer_within_the_limit_counts() {
        for limit in [7, 15, 25, 60] {
            for slow in 1..limit {
                let ready = boot(
                    ReadinessSchedule::new(seconds(limit), false),
                    false,
                    |now| (now + seconds(slow), true),
                );
                assert_eq!(ready.map(|(at, _)| at), Some(seconds(slow)), "{limit}");
            }
        }
        assert!(
            boot(ReadinessSchedule::new(NEVER, true), false, |now| (
                now + seconds(500),
                true
            ))
            .is_some()
        );
    }

    #[test]
    fn attempts_that_hang_do_not_hide_a_server_that_answers_later() {
        for (limit, serves) in [(6, 1), (15, 10), (60, 54), (600, 590), (u64::MAX, 1000)] {
            let server = |now| (if now < seconds(serves) { NEVER } else { now }, true);
            assert!(
                boot(ReadinessSchedule::new(seconds(limit), false), false, server).is_some(),
                "{limit}"
            );
        }
        let slow_too = |now: Duration| {
            (
                if now.is_zero() {
                    NEVER
                } else {
                    now + seconds(8)
                },
                true,
            )
        };
        assert_eq!(
            boot(ReadinessSchedule::new(seconds(15), false), false, slow_too).map(|(at, _)| at),
            Some(seconds(13))
        );
    }

    #[test]
    fn a_call_that_hangs_frees_its_lock_for_a_call_with_twice_the_time() {
        for (limit, slow) in [(7, 1), (15, 9), (60, 0)] {
            let server = |now: Duration| {
                (
                    if now.is_zero() {
                        NEVER
                    } else {
                        now + seconds(slow)
                    },
                    true,
                )
            };
            assert_eq!(
                boot(ReadinessSchedule::new(seconds(limit), true), true, server),
                Some((seconds(5 + slow), 0))
            );
        }
    }

    #[test]
    fn a_server_with_one_thread_is_not_swamped() {
        for (slow, loaded, most) in [(4, 0, 0), (6, 0, 1), (20, 0, 2), (6, 100, 0), (20, 200, 0)] {
            let mut free = Duration::ZERO;
            let server = |now: Duration| {
                free = free.max(now) + seconds(slow);
                (free, free >= seconds(loaded))
            };
            let (_, queued) =
                boot(ReadinessSchedule::new(seconds(600), false), false, server).unwrap();
            assert!(queued <= most, "{slow} {loaded}: {queued}");
        }
    }

    #[test]
    fn an_attempt_is_unanswered_until_it_or_a_later_one_finishes() {
        let mut schedule = ReadinessSchedule::new(NEVER, false);
        (0..3)
            .for_each(|at| schedule.take_step(ReadinessStep::Begin, seconds(at), |number| number));
        assert_eq!(schedule.oldest_unanswered(), Some((seconds(0), &1)));
        assert!(schedule.finish_attempt(2, seconds(3), PAUSE));
        assert_eq!(schedule.oldest_unanswered(), Some((seconds(2), &3)));
        assert!(!schedule.finish_attempt(1, seconds(4), PAUSE));
    }
}
