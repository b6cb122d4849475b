//! Searches for fewer faults that still fail a test. A schedule does not repeat a run, so each candidate runs repeatedly.

use std::time::Duration;

use super::schedule::{Schedule, Step};
use crate::util::timeouts::Deadline;

/// A candidate is dropped after this many runs without the failure.
const TRIES: usize = 3;
/// How often the result runs, to show how reliably it fails.
const MEASUREMENTS: usize = 10;

/// Runs the test again.
pub(crate) trait Subject {
    /// Whether it fails as before with this schedule. `None` ends the search. `label` says what the run is for.
    fn fails(&mut self, schedule: &Schedule, label: &str) -> Option<bool>;
}

pub(crate) struct Shrunk {
    pub(crate) schedule: Schedule,
    /// Whether the search had the time to try all candidates.
    pub(crate) is_complete: bool,
    pub(crate) failed: usize,
    pub(crate) runs: usize,
}

/// Only the first `suspects` faults began before the failure. No run starts after `limit`.
pub(crate) fn shrink(schedule: &Schedule, suspects: usize, limit: Duration, subject: &mut dyn Subject) -> Shrunk {
    let end = Deadline::after(limit);
    let mut search =
        Search { best: schedule.clone(), passed: Vec::new(), subject, end: Deadline::after(limit / 4 * 3) };
    let is_complete = search.run(&schedule.steps[..suspects]).is_some();
    let mut shrunk = Shrunk { schedule: search.best, is_complete, failed: 0, runs: 0 };
    while shrunk.runs < MEASUREMENTS
        && !end.left().is_zero()
        && let Some(fails) =
            subject.fails(&shrunk.schedule, &format!("measurement {} of {MEASUREMENTS}", shrunk.runs + 1))
    {
        shrunk.runs += 1;
        shrunk.failed += usize::from(fails);
    }
    shrunk
}

struct Search<'a> {
    best: Schedule,
    passed: Vec<Vec<Step>>,
    subject: &'a mut dyn Subject,
    end: Deadline,
}

impl Search<'_> {
    fn run(&mut self, suspects: &[Step]) -> Option<()> {
        // No fault at all, then the last 1, 2, 4 … before the failure.
        let mut count = 0;
        while !self.adopts(suspects[suspects.len().saturating_sub(count)..].to_vec())? && count < suspects.len() {
            count = (count * 2).max(1);
        }
        // Without halves, quarters … and single faults.
        let mut size = self.best.steps.len();
        while size > 1 {
            size = size.div_ceil(2);
            let mut at = 0;
            while at < self.best.steps.len() {
                let mut steps = self.best.steps.clone();
                steps.drain(at..steps.len().min(at + size));
                if !self.adopts(steps)? {
                    at += size;
                }
            }
        }
        Some(())
    }

    /// Makes these faults the best schedule if the test fails with them.
    fn adopts(&mut self, steps: Vec<Step>) -> Option<bool> {
        if steps == self.best.steps || self.passed.contains(&steps) {
            return Some(false);
        }
        let mut candidate = Schedule { steps, rest: self.best.rest };
        if candidate.steps.is_empty() {
            // A bug that needs no fault gets as much time without faults as before.
            candidate.rest += self.best.steps.iter().map(|step| step.wait).sum();
        }
        for number in 1..=TRIES {
            if self.end.left().is_zero() {
                return None;
            }
            if self.subject.fails(&candidate, &format!("try {number} of {TRIES}"))? {
                self.best = candidate;
                return Some(true);
            }
        }
        self.passed.push(candidate.steps);
        Some(false)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::nemesis::file::{PINNED, parse};

    /// Fails in every second run that has the faults that it needs.
    struct Flaky {
        needs: Vec<Step>,
        sizes: Vec<usize>,
    }

    impl Subject for Flaky {
        fn fails(&mut self, schedule: &Schedule, _: &str) -> Option<bool> {
            self.sizes.push(schedule.steps.len());
            Some(self.sizes.len().is_multiple_of(2) && self.needs.iter().all(|step| schedule.steps.contains(step)))
        }
    }

    #[test]
    fn exactly_the_needed_faults_remain() {
        let schedule = parse(PINNED, |_| Ok(())).unwrap();
        for subset in 0..1 << schedule.steps.len() {
            let needed = schedule.steps.iter().enumerate().filter(|(at, _)| subset >> at & 1 == 1);
            let mut subject = Flaky { needs: needed.map(|(_, step)| step.clone()).collect(), sizes: Vec::new() };
            let shrunk = shrink(&schedule, 7, Duration::MAX, &mut subject);
            assert_eq!(shrunk.schedule.steps, subject.needs);
            assert_eq!((subject.sizes[0], shrunk.is_complete, shrunk.failed, shrunk.runs), (0, true, 5, 10));
        }
    }

    #[test]
    fn no_run_starts_after_the_limit() {
        let (schedule, mut subject) =
            (parse(PINNED, |_| Ok(())).unwrap(), Flaky { needs: Vec::new(), sizes: Vec::new() });
        let shrunk = shrink(&schedule, 7, Duration::ZERO, &mut subject);
        assert_eq!((shrunk.schedule, shrunk.is_complete, subject.sizes.len()), (schedule, false, 0));
    }
}
