//! Runs a test in rounds until the time of its campaign is over.
//!
//! Only the test's body shows whether it has a nemesis. So the first round begins as any attempt
//! does, and the other rounds join it as soon as its nemesis has drawn a schedule.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use peer_base::util::mutex::Mutex;
use peer_base::util::setting;
use peer_harness::event::RunNote;
use peer_harness::outcome::AttemptOutcome;
use peer_harness::run::nemesis::{CampaignContext, CampaignOutcome};
use peer_report::campaign::{Campaign, State};
use peer_report::problem::Problem;
use peer_report::verdict::{ShouldPanic, TestVerdict};
use peer_runtime::verdicts::pending_warning::WarningMessage;
use peer_runtime::verdicts::warning::{IncidentPolicy, Warning};

use super::agenda::Agenda;
use super::attempt::conclude;
use super::cause::Cause;
use super::evidence::add_replay;
use super::rerun::{Ran, Voice, discard};
use super::shrinking::Shrinking;
use super::tally::{PlayedRound, Tally};
use crate::nemesis::{Effects, Fitness, Guide, Hunt, SHRINK, Sightings, Trial, shrink_limit};
use crate::seed::Drawing;

const OVERLONG: &str =
    "it was longer than an ordinary run, and exceeded the `timetrap` of the test";

pub(crate) fn campaign(harness: &CampaignContext<'_>) -> CampaignOutcome {
    let attempting = &harness.attempt_context;
    let is_guided = !setting::read_text("PEER_GUIDE").is_some_and(|text| setting::is_off(&text));
    let summary = Campaign {
        test: attempting.test.path(),
        limit: harness.time_limit,
        is_guided,
        ..Campaign::default()
    };
    let rounds = Rounds {
        harness,
        since: Instant::now(),
        guide: is_guided.then(Arc::default),
        fitness: Arc::default(),
        begun: AtomicU32::new(1),
        tally: Mutex::new(Tally::new(summary)),
        last: Mutex::default(),
        agenda: Agenda::default(),
        turn: Mutex::default(),
    };
    if attempting.test.should_panic != ShouldPanic::No {
        rounds.fitness.get_or_init(|| Err("it expects a panic"));
    }
    let mut expected = Expected::default();
    let ordinary = thread::scope(|threads| {
        let busy = rounds.agenda.busy();
        // If a thread cannot start, the campaign has fewer rounds at once.
        let _ = thread::Builder::new().spawn_scoped(threads, || {
            let Ok(seed) = *rounds.fitness.wait() else {
                return;
            };
            rounds.publish(State::Running);
            for _ in 1..harness.max_parallel_rounds {
                let rounds = &rounds;
                let _ = thread::Builder::new().spawn_scoped(threads, move || rounds.work(seed));
            }
        });
        let _no_nemesis = NoNemesis(&rounds.fitness);
        let first = Ran::new(
            attempting,
            Trial {
                hunt: Some(rounds.hunt(true)),
                ..Trial::default()
            },
            Voice::Loud,
        );
        let Some(&Ok(seed)) = rounds.fitness.get() else {
            return Some(first);
        };
        expected = Expected {
            policy: first.policy,
            has_time: rounds.since.elapsed() < harness.time_limit / 2,
        };
        rounds.add(first, 1);
        for doubt in rounds.untested(&expected) {
            if let WarningMessage::TriggerNotFired(fault) = doubt {
                attempting.send_note(RunNote::Campaign(format!(
                    "the trigger `{fault}` has not fired in the first round"
                )));
            }
        }
        drop(busy);
        (harness.release_first_slots)();
        rounds.work(seed);
        None
    });
    let Some(first) = ordinary else {
        return CampaignOutcome::Campaign(rounds.end(&expected));
    };
    if let Some(Err(why)) = rounds
        .fitness
        .get()
        .filter(|_| first.trial.plan.get().is_some())
    {
        attempting.send_note(RunNote::Campaign(format!(
            "PEER_CAMPAIGN runs this test only once, because {why}"
        )));
    }
    CampaignOutcome::Ordinary(Box::new(conclude(first, attempting)))
}

/// Ends the wait for a nemesis when it is dropped, even in a panic.
struct NoNemesis<'a>(&'a Fitness);

impl Drop for NoNemesis<'_> {
    fn drop(&mut self) {
        self.0.get_or_init(|| Err("it has no nemesis"));
    }
}

struct Rounds<'a> {
    harness: &'a CampaignContext<'a>,
    since: Instant,
    guide: Option<Arc<Mutex<Guide>>>,
    fitness: Arc<Fitness>,
    begun: AtomicU32,
    tally: Mutex<Tally>,
    /// The round that stands for a campaign without findings.
    last: Mutex<Option<Last>>,
    agenda: Agenda,
    /// Held while a round waits for slots, so that each test waits with only one round.
    turn: Mutex<()>,
}

/// What the first round has shown about the test.
#[derive(Default)]
struct Expected {
    policy: IncidentPolicy,
    /// Whether the campaign is long enough for a second round.
    has_time: bool,
}

struct Last {
    outcome: AttemptOutcome,
    verdict: TestVerdict,
}

impl Rounds<'_> {
    fn hunt(&self, is_first: bool) -> Hunt {
        Hunt {
            is_first,
            guide: self.guide.clone(),
            log: Mutex::default(),
            fitness: Arc::clone(&self.fitness),
        }
    }

    fn time_left(&self) -> Duration {
        self.harness.time_limit.saturating_sub(self.since.elapsed())
    }

    fn is_stopped(&self) -> bool {
        let has_skipped = self
            .last
            .lock()
            .as_ref()
            .is_some_and(|last| last.verdict.is_skip());
        has_skipped || (self.harness.attempt_context.should_stop)()
    }

    /// Makes one run after the other. `first` is the seed of the first round.
    fn work(&self, first: u64) {
        let attempting = &self.harness.attempt_context;
        loop {
            let turn = self.turn.lock();
            let has_work =
                !self.is_stopped() && (!self.time_left().is_zero() || self.agenda.wait_for_job());
            let Some(_slots) = has_work
                .then(self.harness.acquire_slots)
                .flatten()
                .filter(|_| !self.is_stopped())
            else {
                return;
            };
            let (_busy, job) = (self.agenda.busy(), self.agenda.take());
            drop(turn);
            if let Some((shrinking, job)) = job {
                shrinking.run(job, attempting, &drop);
                self.publish(State::Running);
            } else if !self.time_left().is_zero() {
                let round = self.begun.fetch_add(1, Ordering::Relaxed) + 1;
                let seed = Drawing::Combined.of_round(first, round);
                let trial = Trial {
                    round_seed: Some(seed),
                    hunt: Some(self.hunt(false)),
                    ..Trial::default()
                };
                self.add(Ran::new(attempting, trial, Voice::Quiet), round);
            }
        }
    }

    /// Returns for how long a new finding is shrunk. A late one gets some time beyond the end of
    /// the campaign.
    fn shrinking_time(&self) -> Option<Duration> {
        let wanted = if setting::read_text("PEER_SHRINK").is_some() {
            shrink_limit().ok()??
        } else {
            SHRINK
        };
        let end = self
            .harness
            .time_limit
            .saturating_add(SHRINK.min(self.harness.time_limit / 2));
        Some(wanted.min(end.saturating_sub(self.since.elapsed())))
    }

    /// Counts a round that has ended.
    fn add(&self, mut ran: Ran, round: u32) {
        let attempting = &self.harness.attempt_context;
        // A round may have so many faults that few operations succeed. That is no defect of the
        // system. Nor is it one that the test's time limit does not suffice for a longer run than
        // the test has asked for.
        let is_overlong = matches!(
            ran.cause,
            Some(Cause::InTest {
                verdict: TestVerdict::TimedOut(_),
                ..
            })
        ) && ran.trial.plan.get().is_some_and(|plan| plan.is_long);
        let is_inconclusive = round > 1 && (ran.cause == Some(Cause::Inconclusive) || is_overlong);
        if let Some(problem) = ran
            .outcome
            .attempt
            .problem
            .as_ref()
            .filter(|_| is_inconclusive)
        {
            let why = if is_overlong {
                OVERLONG
            } else {
                problem.message().lines().next().unwrap_or_default()
            };
            ran.notes.push(RunNote::Warning(format!(
                "round {round} of the campaign was inconclusive: {why}"
            )));
        }
        for note in std::mem::take(&mut ran.notes) {
            match &note {
                RunNote::Warning(text) | RunNote::Problem(text)
                    if !self.tally.lock().warn(text) => {}
                _ => attempting.send_note(note),
            }
        }
        if ran.verdict == TestVerdict::Interrupted {
            return self.stand_in(ran);
        }
        // The lines of a crash report are rare, but no events of a working server.
        let has_crashed = matches!(ran.cause, Some(Cause::InNode(_) | Cause::Exit(_)));
        let log = ran
            .trial
            .hunt
            .as_ref()
            .filter(|_| !has_crashed)
            .map(|hunt| std::mem::take(&mut *hunt.log.lock()));
        let injected = ran.trial.effective();
        let sightings = Sightings::of(log.unwrap_or_default(), &injected);
        self.guide
            .iter()
            .for_each(|guide| guide.lock().learn(&sightings, &injected));
        let effects = Effects {
            has_passed: ran.verdict.is_ok(),
            caveats: std::mem::take(&mut ran.caveats),
            had_overlap: ran.trial.had_overlap(),
        };
        self.tally.lock().untested.add(effects, round == 1);
        let faults = injected
            .iter()
            .map(|injection| injection.circumstances())
            .collect();
        let has_failed = ran.cause.is_some() && !is_inconclusive;
        self.tally.lock().count(PlayedRound {
            faults,
            events: sightings.counts(),
            operations: ran.trial.operations(),
            has_failed,
        });
        match &ran.cause {
            Some(_) if is_inconclusive => discard(ran.outcome, attempting),
            Some(_) => self.failed(ran, round),
            None => self.stand_in(ran),
        }
        self.publish(State::Running);
    }

    /// Keeps the outcome of a round that is no finding, in case that it is the last.
    fn stand_in(&self, ran: Ran) {
        let mut last = self.last.lock();
        if last.as_ref().is_some_and(|last| !last.verdict.is_ok()) {
            return discard(ran.outcome, &self.harness.attempt_context);
        }
        *last = Some(Last {
            outcome: ran.outcome,
            verdict: ran.verdict,
        });
    }

    /// Reports a failure if its cause is new. Its bundle is written before the shrinking, which an
    /// interrupt may end.
    fn failed(&self, mut ran: Ran, round: u32) {
        let (attempting, seed) = (
            &self.harness.attempt_context,
            ran.trial.seed.get().copied().or(ran.trial.round_seed),
        );
        let mut tally = self.tally.lock();
        let found = ran
            .cause
            .as_ref()
            .and_then(|it| tally.find(it, round, seed.unwrap_or_default(), self.since.elapsed()));
        let Some(index) = found else {
            return (drop(tally), discard(ran.outcome, attempting)).1;
        };
        ran.file
            .into_iter()
            .for_each(|file| add_replay(&mut ran.outcome, attempting.test, &ran.trial, file, true));
        if let Some(shrinking) = self
            .shrinking_time()
            .and_then(|time| Shrinking::of(&ran, time))
        {
            self.agenda.add(index, shrinking);
        }
        // The lock keeps the findings in the order of their results.
        tally.summary.findings[index].headline =
            (self.harness.report)(ran.outcome, ran.verdict, Some(round));
    }

    fn publish(&self, state: State) -> String {
        let summary = &mut self.tally.lock().summary;
        (summary.state, summary.took) = (state, self.since.elapsed());
        self.agenda.retain(|index, shrinking| {
            let finding = &mut summary.findings[index];
            finding.is_shrinking = state == State::Running && !shrinking.is_over();
            finding.shrunk = Some(shrinking.result());
            finding.is_shrinking
        });
        summary.seed = self.fitness.wait().unwrap_or_default();
        self.harness.publish_summary(summary.clone());
        summary.line()
    }

    /// Returns what no round has tested so far, unless the test expects that.
    fn untested(&self, expected: &Expected) -> Vec<WarningMessage> {
        let is_expected =
            |doubt: &WarningMessage| expected.policy.allows(Warning::for_message(doubt));
        self.tally
            .lock()
            .untested
            .doubts()
            .iter()
            .filter(|doubt| !is_expected(doubt))
            .cloned()
            .collect()
    }

    /// Returns the warnings about what the whole campaign has not tested.
    fn doubts(&self, expected: &Expected) -> Vec<String> {
        let mut lines: Vec<_> = self
            .untested(expected)
            .iter()
            .map(|it| format!("warning ({}): {it}", Warning::for_message(it)))
            .collect();
        let has_starved = self.time_left().is_zero()
            && self.tally.lock().summary.findings.is_empty()
            && expected.has_time
            && self.begun.load(Ordering::Relaxed) == 1;
        if has_starved && !expected.policy.allows(Warning::Fault) {
            lines.push(
                "the campaign had only one round, because other tests held the node slots; raise \
                 PEER_JOBS"
                    .into(),
            );
        }
        lines
    }

    /// Reports the campaign's result, unless its findings are its results.
    fn end(&self, expected: &Expected) -> TestVerdict {
        let (attempting, last, lines) = (
            &self.harness.attempt_context,
            self.last.lock().take(),
            self.doubts(expected),
        );
        lines
            .iter()
            .for_each(|line| _ = self.tally.lock().warn(line));
        let is_interrupted = last
            .as_ref()
            .is_some_and(|last| last.verdict == TestVerdict::Interrupted);
        let state = if self.time_left().is_zero() && !is_interrupted {
            State::Over
        } else {
            State::Stopped
        };
        let has_findings = !self.tally.lock().summary.findings.is_empty();
        match last {
            Some(Last {
                mut outcome,
                verdict,
            }) if !has_findings
                && verdict.is_ok()
                && expected.policy.is_strict
                && !lines.is_empty() =>
            {
                let (hint, round) = (
                    Warning::hint(&[Warning::Fault]),
                    self.begun.load(Ordering::Relaxed),
                );
                let mut tally = self.tally.lock();
                tally.find(
                    &Cause::Warned(hint.clone()),
                    round,
                    self.fitness.wait().unwrap_or_default(),
                    self.since.elapsed(),
                );
                outcome.attempt.problem = Some(Problem::Warned {
                    lines,
                    hint,
                    locations: Vec::new(),
                });
                tally.summary.findings[0].headline =
                    (self.harness.report)(outcome, TestVerdict::Failed, Some(round));
            }
            Some(Last {
                mut outcome,
                verdict,
            }) if !has_findings => {
                if verdict.is_ok() {
                    lines
                        .into_iter()
                        .for_each(|line| attempting.send_note(RunNote::Warning(line)));
                    let warnings = self
                        .tally
                        .lock()
                        .summary
                        .warnings
                        .iter()
                        .map(|(text, _)| text.clone())
                        .collect();
                    (outcome.attempt.comments, outcome.attempt.took) =
                        (warnings, self.since.elapsed());
                }
                outcome.attempt.comments.push(self.publish(state));
                (self.harness.report)(outcome, verdict.clone(), None);
                return verdict;
            }
            last => {
                lines
                    .into_iter()
                    .for_each(|line| attempting.send_note(RunNote::Warning(line)));
                last.into_iter()
                    .for_each(|last| discard(last.outcome, attempting));
            }
        }
        self.publish(state);
        TestVerdict::Failed
    }
}
