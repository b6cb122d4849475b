//! Searches for a schedule with few faults that fails a test in almost every run. This module only
//! decides which runs to make, and several of them can be under way at once.
//!
//! A *probe* runs a part of the best schedule so far. Runs are not deterministic, so each part is
//! probed with ever more passes. The probes that promise most for their time come first.
//! *Measurements* then run the result, and add passes if it does not fail.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use peer_report::campaign::Shrunk;

use crate::history::Manner;
use crate::nemesis::injection::Injection;
use crate::nemesis::schedule::Schedule;
use crate::nemesis::timeline;

/// The passes in each probe of a part.
const PROBES: [u32; 3] = [1, 3, 6];
const MOST_PASSES: u32 = 20;
/// The passes of a run take no longer than this, or than half of their room.
const LONGEST: Duration = Duration::from_secs(90);
pub(crate) const MEASUREMENTS: usize = 10;

#[derive(Clone, Copy)]
pub(crate) struct Timing {
    /// What the test's time limit leaves after the set-up.
    pub(crate) room: Duration,
    /// How long the nemesis may have to wait for the clients after a fault.
    pub(crate) recovery: Duration,
}

/// Some steps of the failed schedule.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Part {
    steps: BTreeSet<usize>,
    /// Whether it changes the clients as the failed schedule did.
    has_manner: bool,
}

impl Part {
    fn size(&self) -> (usize, bool) {
        (self.steps.len(), self.has_manner)
    }
}

/// One run of the test.
pub(crate) struct Job {
    pub(crate) schedule: Schedule,
    pub(crate) is_probe: bool,
    /// Its number among the probes of its part, or among the measurements.
    number: usize,
    part: Part,
}

impl Job {
    pub(crate) fn label(&self) -> String {
        let (kind, all) = if self.is_probe {
            ("try", PROBES.len())
        } else {
            ("measurement", MEASUREMENTS)
        };
        format!("{}, {kind} {} of {all}", self.schedule.brief(), self.number)
    }
}

pub(crate) enum Outcome {
    /// The run has failed as the first one did, after these faults.
    Failed(Vec<Injection>),
    FailedOtherwise,
    Passed,
}

/// The measurements of the best part with so many passes.
#[derive(Default)]
struct Rate {
    passes: u32,
    begun: usize,
    runs: usize,
    failed: usize,
}

pub(crate) struct Shrinker {
    /// The failed schedule, with each step as it was played.
    whole: Schedule,
    /// How much longer than planned each step has taken, for example for its restart.
    delays: BTreeMap<usize, Duration>,
    longest: Duration,
    best: Part,
    /// The steps of the best part, the last one before the failure first.
    recent: Vec<usize>,
    /// How many probes of each part have begun.
    probed: BTreeMap<Part, usize>,
    open_probes: usize,
    rate: Rate,
}

impl Shrinker {
    /// `suspects` are the faults of `planned` that began before its failure. The others are dropped
    /// without a run.
    pub(crate) fn new(planned: &Schedule, suspects: &[Injection], timing: Timing) -> Self {
        let (mut whole, mut delays) = (planned.clone(), BTreeMap::new());
        for Injection {
            index,
            played,
            began,
            healed,
            ..
        } in suspects
        {
            whole.steps[*index] = played.clone();
            let took = healed.map_or(played.lasting, |healed| healed - *began);
            delays.insert(
                *index,
                took.saturating_sub(played.end() - played.at) + timing.recovery,
            );
        }
        Self {
            longest: LONGEST.min(timing.room / 2),
            best: Part {
                steps: delays.keys().copied().collect(),
                has_manner: whole.clients != Manner::default(),
            },
            recent: suspects.iter().rev().map(|it| it.index).collect(),
            probed: BTreeMap::new(),
            open_probes: 0,
            rate: Rate {
                passes: whole.repeat.unwrap_or(1),
                ..Rate::default()
            },
            whole,
            delays,
        }
    }

    /// Returns the run that is due. There may be another one when a running job has ended.
    pub(crate) fn next(&self, may_probe: bool) -> Option<Job> {
        if let Some((part, tries)) = may_probe.then(|| self.next_probe()).flatten() {
            let schedule = self.schedule(&part, PROBES[tries].min(self.most_passes(&part)));
            return Some(Job {
                schedule,
                is_probe: true,
                number: tries + 1,
                part,
            });
        }
        let (schedule, number) = (
            self.schedule(&self.best, self.rate.passes),
            self.rate.begun + 1,
        );
        (number <= MEASUREMENTS).then(|| Job {
            schedule,
            is_probe: false,
            number,
            part: self.best.clone(),
        })
    }

    pub(crate) fn begin(&mut self, job: &Job) {
        if job.is_probe {
            self.probed.insert(job.part.clone(), job.number);
            self.open_probes += 1;
        } else {
            self.rate.begun = job.number;
        }
    }

    /// `left` is the time in which further runs may begin.
    pub(crate) fn end(
        &mut self,
        Job {
            schedule,
            is_probe,
            part,
            ..
        }: Job,
        outcome: Outcome,
        left: Duration,
    ) {
        self.open_probes -= usize::from(is_probe);
        let more = (self.rate.passes * 3).min(self.most_passes(&self.best));
        match outcome {
            Outcome::Failed(suspects) if is_probe && part.size() < self.best.size() => {
                let steps = Vec::from_iter(&part.steps);
                self.recent = suspects.iter().rev().map(|it| *steps[it.index]).collect();
                self.best = Part {
                    steps: self.recent.iter().copied().collect(),
                    ..part
                };
                self.rate = Rate {
                    passes: schedule.repeat.unwrap_or(1),
                    ..Rate::default()
                };
            }
            _ if is_probe || schedule != self.schedule(&self.best, self.rate.passes) => {}
            // More passes need new measurements, and there must be time for some of those.
            Outcome::Passed
                if more > self.rate.passes && left / 2 > self.time_of_pass(&self.best) * more =>
            {
                self.rate = Rate {
                    passes: more,
                    ..Rate::default()
                };
            }
            outcome => {
                self.rate.runs += 1;
                self.rate.failed += usize::from(matches!(outcome, Outcome::Failed(_)));
            }
        }
    }

    pub(crate) fn result(&self) -> Shrunk {
        let (
            schedule,
            Rate {
                passes,
                runs,
                failed,
                ..
            },
        ) = (self.schedule(&self.best, self.rate.passes), &self.rate);
        Shrunk {
            schedule: schedule.to_string(),
            faults: schedule.steps.iter().map(ToString::to_string).collect(),
            passes: schedule.repeat.map_or(1, |_| *passes),
            is_complete: self.open_probes == 0 && self.next_probe().is_none(),
            failed: *failed,
            runs: *runs,
            is_measured: *runs == MEASUREMENTS,
        }
    }

    /// Returns the most promising part, and how often it has been probed.
    fn next_probe(&self) -> Option<(Part, usize)> {
        let tried = self
            .parts()
            .into_iter()
            .map(|part| (self.probed.get(&part).copied().unwrap_or(0), part));
        // Usual clients are worth no further passes.
        let most = |part: &Part| {
            if part.steps == self.best.steps {
                1
            } else {
                PROBES.len()
            }
        };
        let open =
            tried.filter(|(tries, part)| *tries < most(part) && part.size() < self.best.size());
        open.min_by_key(|(tries, part)| self.cost(part, PROBES[*tries]))
            .map(|(tries, part)| (part, tries))
    }

    /// Relates the faults that a probe plays to those that it would remove. The last faults before
    /// the failure are the most likely causes. The empty schedule comes last, because the test has
    /// passed with other faults.
    fn cost(&self, part: &Part, passes: u32) -> usize {
        let Some(skipped) = self
            .recent
            .iter()
            .position(|step| part.steps.contains(step))
        else {
            return usize::MAX;
        };
        let (kept, all) = (part.steps.len(), self.recent.len());
        passes as usize * kept * (1 + skipped) * all * 4 / (4 * (all - kept)).max(1)
    }

    /// Returns each short series of steps, each half, quarter and so on, and what remains without
    /// it.
    fn parts(&self) -> Vec<Part> {
        let part = |steps: BTreeSet<usize>| Part { steps, ..self.best };
        let mut parts = vec![
            part(BTreeSet::new()),
            Part {
                has_manner: false,
                ..self.best.clone()
            },
        ];
        parts.extend(
            (2..=3)
                .flat_map(|size| self.recent.windows(size))
                .map(|it| part(it.iter().copied().collect())),
        );
        // A long schedule first loses larger pieces.
        let sizes = std::iter::successors(Some(1), |size| Some(size * 2))
            .take_while(|size| *size < self.recent.len());
        for chunk in sizes.flat_map(|size| self.recent.chunks(size).take(64)) {
            let chunk: BTreeSet<usize> = chunk.iter().copied().collect();
            parts.extend([part(&self.best.steps - &chunk), part(chunk)]);
        }
        parts
    }

    fn schedule(&self, part: &Part, passes: u32) -> Schedule {
        let steps = timeline::only(&self.whole, |index| part.steps.contains(&index));
        let rest = match &steps[..] {
            // The bug may need no fault, but still as much time to appear.
            [] => self.whole.rest + timeline::fault_free_time(&self.whole),
            _ if steps.iter().any(|step| step.trigger.is_some()) => {
                self.whole.rest_after(part.steps.iter().copied())
            }
            _ => self.whole.rest,
        };
        let clients = if part.has_manner {
            self.whole.clients
        } else {
            Manner::default()
        };
        Schedule {
            steps,
            rest,
            clients,
            ..self.whole
        }
        .repeated(passes)
    }

    fn time_of_pass(&self, part: &Part) -> Duration {
        let schedule = self.schedule(part, 1);
        schedule.end() + schedule.rest + part.steps.iter().map(|step| self.delays[step]).sum()
    }

    fn most_passes(&self, part: &Part) -> u32 {
        let fitting =
            (self.longest.div_duration_f64(self.time_of_pass(part)) as u32).clamp(1, MOST_PASSES);
        self.schedule(part, fitting).repeat.unwrap_or(1)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use super::*;
    use crate::nemesis::file::{PINNED_3, parse};

    const TIMING: Timing = Timing {
        room: Duration::from_secs(60),
        recovery: Duration::ZERO,
    };

    fn read(lines: &str) -> Schedule {
        parse(&format!("peer schedule 6\n{lines}\nend"), |_| Ok(())).unwrap()
    }

    fn injected(schedule: &Schedule) -> Vec<Injection> {
        (0..schedule.steps.len())
            .map(|index| Injection::example(schedule, index, schedule.steps[index].at))
            .collect()
    }

    /// Searches with so many runs at once.
    fn shrink(whole: &Schedule, slots: usize, mut fails: impl FnMut(&Schedule) -> bool) -> Shrunk {
        let (mut search, mut running) = (
            Shrinker::new(whole, &injected(whole), TIMING),
            VecDeque::new(),
        );
        loop {
            while running.len() < slots
                && let Some(job) = search.next(true)
            {
                search.begin(&job);
                running.push_back(job);
            }
            let Some(job) = running.pop_front() else {
                return search.result();
            };
            let outcome = if fails(&job.schedule) {
                Outcome::Failed(injected(&job.schedule))
            } else {
                Outcome::Passed
            };
            search.end(job, outcome, Duration::MAX);
        }
    }

    #[test]
    fn an_overlap_loses_the_faults_and_the_clients_that_it_does_not_need() {
        let lines = "client_pace 4\nwait 1s\nstart mute 0 for 2s\nwait 1s\n\
                     start partition 1 for 9s\nwait 1s\npause 2 for 2s\nwait 1s\nkill 0 for 1s\n\
                     wait 9s\nkill 1 for 1s\nwait 3s";
        let shrunk = shrink(&read(lines), 2, |schedule| {
            let of = |name| {
                schedule
                    .steps
                    .iter()
                    .filter(move |step| step.to_string().starts_with(name))
            };
            of("kill").any(|kill| of("partition").any(|cut| (cut.at..cut.end()).contains(&kill.at)))
        });
        let left = "repeat 1\nwait 1s\nstart partition 1 for 9s\nwait 4s\nkill 0 for 1s\nwait 7s";
        assert_eq!(shrunk.schedule, read(left).to_string());
    }

    #[test]
    fn exactly_the_needed_faults_remain_although_each_first_run_passes() {
        let whole = parse(PINNED_3, |_| Ok(())).unwrap();
        for subset in 0..1 << whole.steps.len() {
            let needed = whole
                .steps
                .iter()
                .enumerate()
                .filter(|(at, _)| subset >> at & 1 == 1);
            let (needed, mut seen) = (
                Vec::from_iter(needed.map(|(_, step)| step.to_string())),
                BTreeSet::new(),
            );
            let shrunk = shrink(&whole, 1 + subset % 5, |schedule| {
                let lines = Vec::from_iter(schedule.steps.iter().map(ToString::to_string));
                needed.iter().all(|step| lines.contains(step)) && !seen.insert(lines)
            });
            assert_eq!(
                (shrunk.faults, shrunk.is_complete, shrunk.runs),
                (needed, true, 10)
            );
        }
    }

    #[test]
    fn a_rare_failure_gets_as_many_passes_as_it_needs_and_as_fit() {
        for (fault, passes, failed) in [
            ("kill 0 for 1s", 9, 10),
            ("kill 0 for 6s", 5, 0),
            ("truncate 1 a 0 for 1s", 1, 0),
        ] {
            let shrunk = shrink(&read(fault), 3, |schedule| schedule.repeat > Some(6));
            assert_eq!(
                (shrunk.passes, shrunk.failed, shrunk.runs),
                (passes, failed, 10),
                "{fault}"
            );
        }
    }

    #[test]
    fn later_faults_go_without_a_run_and_the_last_suspect_is_tried_first() {
        let whole = read("kill 0 for 1s\nkill 1 for 1s\nkill 2 for 1s");
        let search = Shrinker::new(&whole, &injected(&whole)[..2], TIMING);
        assert_eq!(
            (search.result().faults.len(), search.result().is_complete),
            (2, false)
        );
        assert_eq!(search.next(true).unwrap().schedule, read("kill 1 for 1s"));
    }
}
