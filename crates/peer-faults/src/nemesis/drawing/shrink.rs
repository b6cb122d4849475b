//! Searches for a schedule with few faults that fails a test in almost every run. This module only
//! decides which runs to make, and several of them can be under way at once.
//!
//! # Probes
//!
//! The search keeps the best candidate, which is the smallest set of steps that has failed so far.
//! At first, those are all steps that began before the failure. A *probe* runs a smaller candidate,
//! such as one step, one half, or all steps but one. If it fails in the same way, it becomes the
//! best.
//!
//! Runs are not deterministic, so a probe that passes proves little. Each candidate therefore gets
//! three probes, which play it once, three times and six times. The probe with the lowest
//! [cost](Shrinker::probe_cost) always comes next. The cost favours short probes that would remove
//! many faults, and that keep the last faults before the failure.
//!
//! For example, a test fails after the faults A, B and C, and its bug needs B and C:
//!
//! ```text
//! best    candidate   passes   cost   result
//! A B C   C           1         1     passes
//!         B           1         3     passes
//!         C           3         4     passes
//!         A           1         4     passes
//!         B C         1         6     fails, and becomes the best
//! B C     B           3        12     passes
//!         C           6        12     passes
//!         B           6        24     passes
//!         no fault    (three probes)  passes
//! ```
//!
//! # Measurements
//!
//! When no probe is left, or the time for probes is over, the best candidate runs ten times, to
//! measure how often it fails. If one of those runs passes, the number of passes is tripled and the
//! count begins again, as far as the time allows. So a failure that is rare in one pass becomes
//! reliable.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use peer_report::shrunk_schedule::ShrunkSchedule;

use crate::history::ClientTiming;
use crate::nemesis::injection::Injection;
use crate::nemesis::schedule::Schedule;
use crate::nemesis::timeline;

/// The number of passes in the first, the second and the third probe of a candidate.
const PASSES_BY_PROBE: [u32; 3] = [1, 3, 6];
/// After a measurement that passes, the number of passes is multiplied by this.
const PASS_GROWTH: u32 = 3;
const MAX_PASSES: u32 = 20;
/// The passes of one run take no longer than this, or than half of [`RunTiming::room`].
const MAX_RUN_TIME: Duration = Duration::from_secs(90);
/// How many runs measure the failure rate of the result.
pub(crate) const MEASUREMENTS: usize = 10;

/// The longest series of consecutive steps that is a candidate at every position.
const MAX_WINDOW: usize = 3;
/// Only so many chunks of each size are candidates, counted from the failure backwards. So a long
/// schedule must first lose large chunks, before its early steps are tried one by one.
const MAX_CHUNKS_PER_SIZE: usize = 64;
/// A result with more faults probably has some that only give the bug time to appear, even if no
/// smaller candidate has failed.
const MAX_NEEDED_FAULTS: usize = 3;
/// A candidate that only restores the default timing of the clients removes no fault, so its cost
/// would be a division by zero. It counts as removing a quarter of a fault instead, which
/// multiplies its cost by four. So it is still probed, but ranks below removing a real fault.
const CLIENT_TIMING_COST_FACTOR: usize = 4;

/// What the failed run has shown about the time that further runs have and need.
#[derive(Clone, Copy)]
pub(crate) struct RunTiming {
    /// What the test's time limit leaves after the set-up.
    pub(crate) room: Duration,
    /// How long the nemesis may have to wait for the clients after a fault.
    pub(crate) recovery: Duration,
}

/// A part of the failed schedule.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Candidate {
    /// The indices of the steps in the failed schedule.
    steps: BTreeSet<usize>,
    /// Whether the candidate changes the timing of the clients, as the failed schedule did.
    changes_clients: bool,
}

impl Candidate {
    /// Compares the number of steps first, and then whether the timing of the clients is changed.
    fn is_smaller_than(&self, other: &Self) -> bool {
        (self.steps.len(), self.changes_clients) < (other.steps.len(), other.changes_clients)
    }

    fn with_steps(&self, steps: impl IntoIterator<Item = usize>) -> Self {
        Self {
            steps: steps.into_iter().collect(),
            changes_clients: self.changes_clients,
        }
    }
}

/// A probe that has not begun yet.
struct Probe {
    candidate: Candidate,
    /// How many probes of the candidate have begun before this one.
    earlier_probes: usize,
}

impl Probe {
    fn passes(&self) -> u32 {
        PASSES_BY_PROBE[self.earlier_probes]
    }
}

/// One run of the test: a probe or a measurement.
pub(crate) struct ShrinkJob {
    pub(crate) schedule: Schedule,
    pub(crate) is_probe: bool,
    /// An estimate of the time for which the nemesis plays the schedule.
    pub(crate) expected_time: Duration,
    /// The number of this run among the probes of its candidate, or among the measurements. It
    /// begins at 1.
    number: usize,
    candidate: Candidate,
}

impl ShrinkJob {
    /// Whether the schedule plays its faults more than once.
    pub(crate) fn is_repeated(&self) -> bool {
        self.schedule.repeat.is_some_and(|passes| passes > 1)
    }

    /// Returns a schedule with the same timing of the clients, which only waits for `time`.
    pub(crate) fn schedule_without_faults(&self, time: Duration) -> Schedule {
        Schedule {
            steps: Vec::new(),
            rest: time,
            repeat: None,
            ..self.schedule
        }
    }

    /// Describes the run for a line of progress.
    pub(crate) fn label(&self) -> String {
        let faults = self.schedule.short_description();
        let number = self.number;
        if self.is_probe {
            format!("{faults}, try {number} of {}", PASSES_BY_PROBE.len())
        } else {
            format!("{faults}, measurement {number} of {MEASUREMENTS}")
        }
    }
}

pub(crate) enum JobOutcome {
    /// The run has failed with the same cause as the original run, after these faults.
    Failed(Vec<Injection>),
    FailedOtherwise,
    Passed,
}

/// The measurements of the best candidate with one number of passes.
struct Measurements {
    passes: u32,
    begun: usize,
    ended: usize,
    failed: usize,
}

impl Measurements {
    fn new(passes: u32) -> Self {
        Self {
            passes,
            begun: 0,
            ended: 0,
            failed: 0,
        }
    }
}

pub(crate) struct Shrinker {
    /// The failed schedule, with each step as it was played.
    original: Schedule,
    /// How much longer than planned each step takes, for its restart and for the recovery after it.
    overheads: BTreeMap<usize, Duration>,
    /// How long the passes of one run may take.
    run_time_limit: Duration,
    best: Candidate,
    /// The steps of the best candidate, from the last one before the failure back to the first.
    latest_first: Vec<usize>,
    /// How many probes of each candidate have begun.
    probes_begun: BTreeMap<Candidate, usize>,
    running_probes: usize,
    measurements: Measurements,
    forbids_idle_faults: bool,
}

impl Shrinker {
    /// `suspects` are the faults of `planned` that began before its failure. The others are dropped
    /// without a run.
    pub(crate) fn new(planned: &Schedule, suspects: &[Injection], timing: RunTiming) -> Self {
        let mut original = planned.clone();
        let mut overheads = BTreeMap::new();
        for suspect in suspects {
            original.steps[suspect.index] = suspect.played.clone();
            overheads.insert(suspect.index, overtime(suspect) + timing.recovery);
        }

        let latest_first: Vec<usize> = suspects.iter().rev().map(|suspect| suspect.index).collect();
        let best = Candidate {
            steps: latest_first.iter().copied().collect(),
            changes_clients: original.clients != ClientTiming::default(),
        };
        Self {
            overheads,
            run_time_limit: MAX_RUN_TIME.min(timing.room / 2),
            best,
            latest_first,
            probes_begun: BTreeMap::new(),
            running_probes: 0,
            forbids_idle_faults: false,
            measurements: Measurements::new(original.repeat.unwrap_or(1)),
            original,
        }
    }

    /// Returns the run that is due. If there is none, there may be one again when a running job has
    /// ended. The caller must pass the job to [`Self::begin_job`] if it makes the run.
    pub(crate) fn next_job(&self, may_probe: bool) -> Option<ShrinkJob> {
        if may_probe && let Some(probe) = self.cheapest_probe() {
            let passes = probe.passes().min(self.max_passes(&probe.candidate));
            return Some(ShrinkJob {
                schedule: self.schedule_for(&probe.candidate, passes),
                is_probe: true,
                expected_time: self.time_of_pass(&probe.candidate) * passes,
                number: probe.earlier_probes + 1,
                candidate: probe.candidate,
            });
        }

        if self.measurements.begun >= MEASUREMENTS {
            return None;
        }
        Some(ShrinkJob {
            schedule: self.best_schedule(),
            is_probe: false,
            expected_time: self.time_of_pass(&self.best) * self.measurements.passes,
            number: self.measurements.begun + 1,
            candidate: self.best.clone(),
        })
    }

    /// Records that a job has begun.
    pub(crate) fn begin_job(&mut self, job: &ShrinkJob) {
        if job.is_probe {
            self.probes_begun.insert(job.candidate.clone(), job.number);
            self.running_probes += 1;
        } else {
            self.measurements.begun = job.number;
        }
    }

    /// Records how a job has ended. `time_left` is the time in which further runs may begin.
    pub(crate) fn end_job(&mut self, job: &ShrinkJob, outcome: JobOutcome, time_left: Duration) {
        if job.is_probe {
            self.end_probe(job, outcome);
        } else {
            self.end_measurement(job, outcome, time_left);
        }
    }

    fn end_probe(&mut self, job: &ShrinkJob, outcome: JobOutcome) {
        self.running_probes -= 1;
        let JobOutcome::Failed(suspects) = outcome else {
            return;
        };
        // Another probe may have found a better candidate while this one ran.
        if !job.candidate.is_smaller_than(&self.best) {
            return;
        }

        // Keep only the steps that began before this failure. The suspects have indices into the
        // schedule of the probe, so translate them into those of the original schedule.
        let original_indices: Vec<usize> = job.candidate.steps.iter().copied().collect();
        self.latest_first = suspects
            .iter()
            .rev()
            .map(|suspect| original_indices[suspect.index])
            .collect();
        self.best = job.candidate.with_steps(self.latest_first.iter().copied());
        self.measurements = Measurements::new(job.schedule.repeat.unwrap_or(1));
    }

    fn end_measurement(&mut self, job: &ShrinkJob, outcome: JobOutcome, time_left: Duration) {
        // The best candidate or its number of passes may have changed while this run was under way.
        if job.schedule != self.best_schedule() {
            return;
        }

        if matches!(outcome, JobOutcome::Passed)
            && let Some(passes) = self.increased_passes(time_left)
        {
            self.measurements = Measurements::new(passes);
            return;
        }

        self.measurements.ended += 1;
        if matches!(outcome, JobOutcome::Failed(_)) {
            self.measurements.failed += 1;
        }
    }

    /// Returns a higher number of passes for the best candidate, if a run has room for them.
    fn increased_passes(&self, time_left: Duration) -> Option<u32> {
        let current = self.measurements.passes;
        let increased = (current * PASS_GROWTH).min(self.max_passes(&self.best));

        // More passes need new measurements, and there must be time for at least two of those.
        let run_time = self.time_of_pass(&self.best) * increased;
        let has_time = run_time < time_left / 2;
        (increased > current && has_time).then_some(increased)
    }

    /// Makes each fault without an effect a warning in the result. The failure needs that if it
    /// consists of such warnings.
    pub(crate) fn forbid_idle_faults(&mut self) {
        self.forbids_idle_faults = true;
    }

    /// Returns the best schedule so far, and what is known about it.
    pub(crate) fn result(&self) -> ShrunkSchedule {
        let is_complete = self.running_probes == 0 && self.cheapest_probe().is_none();
        let mut schedule = self.best_schedule();

        // A regression test must not fail only because a needless fault has had no effect.
        let max_needed_faults = if is_complete { MAX_NEEDED_FAULTS } else { 1 };
        let may_have_needless_faults = schedule.steps.len() > max_needed_faults;
        schedule.allows_idle_faults = may_have_needless_faults && !self.forbids_idle_faults;

        let passes = if schedule.repeat.is_some() {
            self.measurements.passes
        } else {
            1
        };
        ShrunkSchedule {
            schedule: schedule.to_string(),
            faults: schedule.steps.iter().map(ToString::to_string).collect(),
            passes,
            is_complete,
            failed: self.measurements.failed,
            runs: self.measurements.ended,
            is_measured: self.measurements.ended == MEASUREMENTS,
        }
    }

    /// Returns the most promising probe that has not begun. Of equal ones, it returns the first.
    fn cheapest_probe(&self) -> Option<Probe> {
        self.candidates()
            .into_iter()
            .filter_map(|candidate| self.next_probe_of(candidate))
            .min_by_key(|probe| self.probe_cost(probe))
    }

    /// Returns `None` if the candidate would be no improvement, or has had all of its probes.
    fn next_probe_of(&self, candidate: Candidate) -> Option<Probe> {
        if !candidate.is_smaller_than(&self.best) {
            return None;
        }

        // A candidate that only restores the default timing of the clients gains little, and so is
        // probed only once.
        let max_probes = if candidate.steps == self.best.steps {
            1
        } else {
            PASSES_BY_PROBE.len()
        };
        let earlier_probes = self.probes_begun.get(&candidate).copied().unwrap_or(0);
        (earlier_probes < max_probes).then_some(Probe {
            candidate,
            earlier_probes,
        })
    }

    /// Returns how many faults a probe plays for each fault that it would remove, with a penalty if
    /// it is unlikely to fail.
    fn probe_cost(&self, probe: &Probe) -> usize {
        let kept_steps = &probe.candidate.steps;
        let latest_kept = self
            .latest_first
            .iter()
            .position(|step| kept_steps.contains(step));
        let Some(latest_steps_dropped) = latest_kept else {
            // The empty schedule comes last. It is unlikely to fail, because the test has passed
            // with other faults.
            return usize::MAX;
        };

        let faults_played = probe.passes() as usize * kept_steps.len();
        // The last faults before the failure are its most likely causes.
        let penalty = 1 + latest_steps_dropped;
        // The number of steps is the same for all probes. As a factor, it only keeps the integer
        // division below from rounding the differences between them away.
        let step_count = self.latest_first.len();
        let effort = faults_played * penalty * step_count;

        let faults_removed = step_count - kept_steps.len();
        match effort.checked_div(faults_removed) {
            Some(cost) => cost,
            None => effort * CLIENT_TIMING_COST_FACTOR,
        }
    }

    /// Lists the parts of the best candidate that are worth a probe. The list may have duplicates,
    /// and the best candidate itself.
    fn candidates(&self) -> Vec<Candidate> {
        let best = &self.best;
        let without_faults = best.with_steps([]);
        let with_default_clients = Candidate {
            changes_clients: false,
            ..best.clone()
        };
        let mut candidates = vec![without_faults, with_default_clients];

        // Each short series of consecutive steps. The chunks below would cut some of them apart.
        for size in 2..=MAX_WINDOW {
            for window in self.latest_first.windows(size) {
                candidates.push(best.with_steps(window.iter().copied()));
            }
        }

        // Chunks of 1, 2, 4 and so on steps: all steps except each chunk, and that chunk alone.
        let mut size = 1;
        while size < self.latest_first.len() {
            for chunk in self.latest_first.chunks(size).take(MAX_CHUNKS_PER_SIZE) {
                let only_chunk = best.with_steps(chunk.iter().copied());
                let other_steps = best.steps.difference(&only_chunk.steps).copied();
                candidates.push(best.with_steps(other_steps));
                candidates.push(only_chunk);
            }
            size *= 2;
        }
        candidates
    }

    fn best_schedule(&self) -> Schedule {
        self.schedule_for(&self.best, self.measurements.passes)
    }

    fn schedule_for(&self, candidate: &Candidate, passes: u32) -> Schedule {
        let original = &self.original;
        let mut schedule = Schedule {
            steps: timeline::select_steps(original, |index| candidate.steps.contains(&index)),
            ..*original
        };

        if schedule.steps.is_empty() {
            // The bug may need no fault, but still as much time to appear.
            schedule.rest += timeline::fault_free_time(original);
        } else if schedule.has_triggers() {
            schedule.rest = original.rest_after(candidate.steps.iter().copied());
        }
        if !candidate.changes_clients {
            schedule.clients = ClientTiming::default();
        }
        schedule.with_passes(passes)
    }

    /// Estimates how long one pass of a candidate takes.
    fn time_of_pass(&self, candidate: &Candidate) -> Duration {
        let schedule = self.schedule_for(candidate, 1);
        let overhead: Duration = candidate
            .steps
            .iter()
            .map(|step| self.overheads[step])
            .sum();
        schedule.end() + schedule.rest + overhead
    }

    /// Returns how many passes of a candidate a run may have.
    fn max_passes(&self, candidate: &Candidate) -> u32 {
        let time_of_pass = self.time_of_pass(candidate);
        let fitting = self.run_time_limit.div_duration_f64(time_of_pass) as u32;
        let passes = fitting.clamp(1, MAX_PASSES);

        // A schedule refuses further passes if it is empty, or if it damages files.
        self.schedule_for(candidate, passes).repeat.unwrap_or(1)
    }
}

/// Returns how much more time a fault has taken than its schedule has for it.
fn overtime(injection: &Injection) -> Duration {
    let step = &injection.played;
    let actual = match injection.healed {
        Some(healed) => healed - injection.began,
        None => step.lasting,
    };
    let planned = step.end() - step.at;
    actual.saturating_sub(planned)
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use super::*;
    use crate::nemesis::file::{PINNED_3, parse};

    const TIMING: RunTiming = RunTiming {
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

    /// Searches with `slots` runs at once. `fails` decides the outcome of each run.
    fn shrink(
        whole: &Schedule,
        slots: usize,
        mut fails: impl FnMut(&Schedule) -> bool,
    ) -> ShrunkSchedule {
        let mut search = Shrinker::new(whole, &injected(whole), TIMING);
        let mut running = VecDeque::new();
        loop {
            while running.len() < slots
                && let Some(job) = search.next_job(true)
            {
                search.begin_job(&job);
                running.push_back(job);
            }

            let Some(job) = running.pop_front() else {
                return search.result();
            };
            let outcome = if fails(&job.schedule) {
                JobOutcome::Failed(injected(&job.schedule))
            } else {
                JobOutcome::Passed
            };
            search.end_job(&job, outcome, Duration::MAX);
        }
    }

    #[test]
    fn an_overlap_loses_the_faults_and_the_clients_that_it_does_not_need() {
        let lines = "client_pace 4\nwait 1s\nstart mute 0 for 2s\nwait 1s\n\
                     start partition 1 for 9s\nwait 1s\npause 2 for 2s\nwait 1s\nkill 0 for 1s\n\
                     wait 9s\nkill 1 for 1s\nwait 3s";
        let shrunk = shrink(&read(lines), 2, |schedule| {
            let steps_named = |name| {
                schedule
                    .steps
                    .iter()
                    .filter(move |step| step.to_string().starts_with(name))
            };
            steps_named("kill").any(|kill| {
                steps_named("partition").any(|cut| (cut.at..cut.end()).contains(&kill.at))
            })
        });
        let left = "repeat 1\nwait 1s\nstart partition 1 for 9s\nwait 4s\nkill 0 for 1s\nwait 7s";
        assert_eq!(shrunk.schedule, read(left).to_string());
    }

    #[test]
    fn busy_clients_remain_only_if_the_failure_needs_them() {
        let busy = "client_retries 20\nclient_returns 12\nkill 0 for 1s";
        let whole = read(&format!("{busy}\npause 1 for 1s"));
        let has_kill = |schedule: &Schedule| schedule.to_string().contains("kill");

        let needed = shrink(&whole, 2, |run| has_kill(run) && run.clients.is_busy());
        assert_eq!(needed.schedule, read(busy).to_string());
        let needless = shrink(&whole, 2, has_kill);
        assert_eq!(needless.schedule, read("kill 0 for 1s").to_string());
    }

    #[test]
    fn exactly_the_needed_faults_remain_although_each_first_run_passes() {
        let whole = parse(PINNED_3, |_| Ok(())).unwrap();
        for subset in 0..1 << whole.steps.len() {
            let needed: Vec<String> = (0..whole.steps.len())
                .filter(|index| subset >> index & 1 == 1)
                .map(|index| whole.steps[index].to_string())
                .collect();

            let mut seen = BTreeSet::new();
            let shrunk = shrink(&whole, 1 + subset % 5, |schedule| {
                let lines: Vec<String> = schedule.steps.iter().map(ToString::to_string).collect();
                if !needed.iter().all(|step| lines.contains(step)) {
                    return false;
                }
                let is_first_run = seen.insert(lines);
                !is_first_run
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
    fn only_a_result_that_may_have_needless_faults_allows_idle_ones() {
        let allows = |shrunk: ShrunkSchedule| shrunk.schedule.contains("allow_idle_faults");
        let kills = |count| read(&"kill 0 for 1s\n".repeat(count));

        let shrunk_to = |count| shrink(&kills(5), 1, |run| run.steps.len() >= count);
        assert!(!allows(shrunk_to(3)));
        assert!(allows(shrunk_to(4)));

        let unshrunk = |count| Shrinker::new(&kills(count), &injected(&kills(count)), TIMING);
        assert!(!allows(unshrunk(1).result()));
        let mut search = unshrunk(2);
        assert!(allows(search.result()));
        search.forbid_idle_faults();
        assert!(!allows(search.result()));
    }

    #[test]
    fn later_faults_go_without_a_run_and_the_last_suspect_is_tried_first() {
        let whole = read("kill 0 for 1s\nkill 1 for 1s\nkill 2 for 1s");
        let search = Shrinker::new(&whole, &injected(&whole)[..2], TIMING);
        assert_eq!(
            (search.result().faults.len(), search.result().is_complete),
            (2, false)
        );
        assert_eq!(
            search.next_job(true).unwrap().schedule,
            read("kill 1 for 1s")
        );
    }
}
