//! Searches for a shorter schedule that still fails a test. Runs are not deterministic, so each candidate schedule is
//! tried several times.

use std::time::Duration;

use peer_base::util::timeouts::Deadline;
use peer_report::campaign;

use super::schedule::{Schedule, Step};
use super::timeline;

/// A candidate is dropped after this many runs without the failure.
const TRIES: usize = 3;
/// How many times the shrunk schedule is run to measure how reliably it fails.
const MEASUREMENTS: usize = 10;

/// A test that can be run again with another schedule.
pub(crate) trait Subject {
    /// Runs the test with `schedule`, and returns whether it fails in the same way as before. Returning `None` ends the
    /// search. `label` describes the purpose of the run.
    fn fails(&mut self, schedule: &Schedule, label: &str) -> Option<bool>;
}

pub(crate) struct Shrunk {
    pub(crate) schedule: Schedule,
    /// Whether the search tried all candidates before its time ran out.
    pub(crate) is_complete: bool,
    pub(crate) failed: usize,
    pub(crate) runs: usize,
}

impl Shrunk {
    pub(crate) fn reported(&self) -> campaign::Shrunk {
        let Self { ref schedule, is_complete, failed, runs } = *self;
        let (faults, is_measured) = (schedule.steps.len(), runs == MEASUREMENTS);
        campaign::Shrunk { schedule: schedule.to_string(), faults, is_complete, failed, runs, is_measured }
    }
}

/// Shrinks a failing schedule. `suspects` is the number of faults that began before the failure. No new run starts once
/// `limit` has elapsed.
pub(crate) fn shrink(schedule: &Schedule, suspects: usize, limit: Duration, subject: &mut dyn Subject) -> Shrunk {
    let end = Deadline::after(limit);
    let mut search =
        Search { best: schedule.clone(), passed: Vec::new(), subject, end: Deadline::after(limit / 4 * 3) };
    let is_complete = search.run(schedule, suspects).is_some();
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
    fn run(&mut self, whole: &Schedule, suspects: usize) -> Option<()> {
        // First try no faults at all, then only the last 1, 2, 4, … faults before the failure.
        let mut count = 0;
        let last = |count| timeline::only(whole, |index| (suspects.saturating_sub(count)..suspects).contains(&index));
        while !self.adopts(last(count))? && count < suspects {
            count = (count * 2).max(1);
        }
        // Then try removing each half of the faults, each quarter, and so on down to single faults.
        let mut size = self.best.steps.len();
        while size > 1 {
            size = size.div_ceil(2);
            let mut at = 0;
            while at < self.best.steps.len() {
                if !self.adopts(timeline::only(&self.best, |index| !(at..at + size).contains(&index)))? {
                    at += size;
                }
            }
        }
        Some(())
    }

    /// Runs the test with `steps`. If the test fails, keeps them as the best schedule and returns true.
    fn adopts(&mut self, steps: Vec<Step>) -> Option<bool> {
        if steps == self.best.steps || self.passed.contains(&steps) {
            return Some(false);
        }
        let mut candidate = Schedule { steps, rest: self.best.rest };
        if candidate.steps.is_empty() {
            // Move the gaps of the removed steps into the final wait, so that the total fault-free time stays the same.
            // The bug may not need any fault, but it may still need that much time to appear.
            candidate.rest += timeline::fault_free_time(&self.best);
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

    /// A fake test that fails on every second run, provided that the schedule contains all faults in `needs`.
    struct Flaky {
        needs: Vec<String>,
        sizes: Vec<usize>,
    }

    impl Subject for Flaky {
        fn fails(&mut self, schedule: &Schedule, _: &str) -> Option<bool> {
            self.sizes.push(schedule.steps.len());
            Some(self.sizes.len().is_multiple_of(2) && self.needs.iter().all(|step| lines(schedule).contains(step)))
        }
    }

    fn lines(schedule: &Schedule) -> Vec<String> {
        schedule.steps.iter().map(Step::to_string).collect()
    }

    /// A fake test that fails if a node is killed during a partition.
    struct NeedsOverlap;

    impl Subject for NeedsOverlap {
        fn fails(&mut self, schedule: &Schedule, _: &str) -> Option<bool> {
            let of = |name| schedule.steps.iter().filter(move |step| step.to_string().starts_with(name));
            Some(of("kill").any(|kill| of("partition").any(|cut| (cut.at..cut.end()).contains(&kill.at))))
        }
    }

    #[test]
    fn an_overlap_loses_the_faults_that_it_does_not_need() {
        let text = "peer schedule 3\nwait 1s\nstart mute 0 for 2s\nwait 1s\nstart partition 1 for 9s\nwait 1s\n\
            pause 2 for 2s\nwait 1s\nkill 0 for 1s\nwait 9s\nkill 1 for 1s\nwait 3s\nend";
        let shrunk = shrink(&parse(text, |_| Ok(())).unwrap(), 5, Duration::MAX, &mut NeedsOverlap);
        let left = "peer schedule 3\nwait 1s\nstart partition 1 for 9s\nwait 4s\nkill 0 for 1s\nwait 7s\nend\n";
        assert_eq!(shrunk.schedule.to_string(), left);
    }

    #[test]
    fn exactly_the_needed_faults_remain() {
        let schedule = parse(PINNED, |_| Ok(())).unwrap();
        for subset in 0..1 << schedule.steps.len() {
            let needed = schedule.steps.iter().enumerate().filter(|(at, _)| subset >> at & 1 == 1);
            let mut subject = Flaky { needs: needed.map(|(_, step)| step.to_string()).collect(), sizes: Vec::new() };
            let shrunk = shrink(&schedule, 7, Duration::MAX, &mut subject);
            assert_eq!(lines(&shrunk.schedule), subject.needs);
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
