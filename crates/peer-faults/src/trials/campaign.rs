//! Runs a test in rounds until the time of its campaign is over.
//!
//! A *round* is one run of the test with a seed of its own. A *finding* stands for all failed
//! rounds that have the same [`FailureCause`]. The first of those rounds is reported at once, and
//! its schedule is then shrunk by *jobs*, which are further runs of the test.
//!
//! Only the test's body shows whether the test has a nemesis. So the first round begins as any
//! attempt does. When its nemesis has drawn a schedule, the other threads start. If that never
//! happens, the first round is reported as an ordinary attempt, and there is no campaign.
//!
//! Each thread repeats these steps: it waits for node slots, and then runs a job if a finding has
//! one, or else a new round. When the time is over, only jobs are left. With two threads:
//!
//! ```text
//! thread 1              thread 2
//! round 1 begins        waits for the nemesis of round 1
//! round 1 passes        round 2 panics at log.rs:329   a new finding: report it, and shrink it
//! job of the finding    job of the finding             jobs come before rounds
//! job of the finding    round 3 panics at log.rs:329   the same cause: only count it
//! round 4 passes        round 5 passes
//!                                                      the time is over
//! ```
//!
//! The findings are the results of the test. A campaign without findings reports one of its rounds
//! instead, with a summary of all rounds and with warnings about what no round has tested.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};
use std::{mem, thread};

use peer_base::util::mutex::Mutex;
use peer_base::util::setting;
use peer_harness::event::RunNote;
use peer_harness::outcome::AttemptOutcome;
use peer_harness::run::nemesis::{AttemptContext, CampaignContext, CampaignOutcome};
use peer_report::campaign::{Campaign, CampaignState};
use peer_report::problem::Problem;
use peer_report::verdict::{ShouldPanic, TestVerdict};
use peer_runtime::verdicts::pending_warning::WarningMessage;
use peer_runtime::verdicts::verdict::{IncidentJudgement, judge_warning_of_test};
use peer_runtime::verdicts::warning::{IncidentPolicy, Warning};

use super::attempt::finish_attempt;
use super::cause::FailureCause;
use super::run::{FinishedRun, RunMode, discard_outcome, run_test};
use super::shrink_queue::ShrinkQueue;
use super::shrinking::ShrinkSession;
use super::tally::{PlayedRound, Tally};
use crate::nemesis::{
    CampaignEligibility, CampaignRound, DEFAULT_SHRINK_TIME, Guide, RoundEffects, RoundEvents,
    Trial, shrink_limit,
};
use crate::seed::SeedVersion;

const FIRST_ROUND: u32 = 1;

pub(crate) fn run_campaign(harness: &CampaignContext<'_>) -> CampaignOutcome {
    let context = &harness.attempt_context;
    let runner = CampaignRunner::new(harness);
    if context.test.should_panic != ShouldPanic::No {
        runner.eligibility.get_or_init(|| Err("it expects a panic"));
    }

    let mut first_round = FirstRoundFacts::default();
    let only_run = thread::scope(|threads| {
        let active_run = runner.shrink_queue.begin_run();
        // If a thread cannot start, the campaign has fewer rounds at once.
        let _ = thread::Builder::new().spawn_scoped(threads, || runner.start_workers(threads));

        let _no_nemesis = NoNemesisGuard(&runner.eligibility);
        let trial = Trial {
            campaign_round: Some(runner.new_round(FIRST_ROUND)),
            ..Trial::default()
        };
        let run = run_test(context, trial, RunMode::Announced);
        let Some(&Ok(first_seed)) = runner.eligibility.get() else {
            return Some(run);
        };

        first_round = runner.record_first_round(run);
        drop(active_run);
        (harness.release_first_slots)();
        runner.work(first_seed);
        None
    });

    match only_run {
        Some(run) => CampaignOutcome::Ordinary(Box::new(runner.finish_only_run(run))),
        None => CampaignOutcome::Campaign(runner.finish(&first_round)),
    }
}

/// Records on drop that the test has no nemesis, unless its nemesis has begun. That ends the wait
/// in [`CampaignRunner::start_workers`], even if the first round panics.
struct NoNemesisGuard<'a>(&'a CampaignEligibility);

impl Drop for NoNemesisGuard<'_> {
    fn drop(&mut self) {
        self.0.get_or_init(|| Err("it has no nemesis"));
    }
}

/// The state that the threads of a campaign share.
struct CampaignRunner<'a> {
    harness: &'a CampaignContext<'a>,
    started_at: Instant,
    /// Learns the events of the nodes from each round. `None` if `PEER_GUIDE` is off.
    guide: Option<Arc<Mutex<Guide>>>,
    /// The seed of the first round, or the reason why the test cannot run in rounds.
    eligibility: Arc<CampaignEligibility>,
    rounds_begun: AtomicU32,
    tally: Mutex<Tally>,
    /// The round that is reported if the campaign has no findings.
    representative: Mutex<Option<RepresentativeRound>>,
    shrink_queue: ShrinkQueue,
    /// Held while a thread waits for node slots, so that each test waits with only one round.
    slot_wait: Mutex<()>,
}

/// What the first round has shown about the test.
#[derive(Default)]
struct FirstRoundFacts {
    policy: IncidentPolicy,
    leaves_time_for_second_round: bool,
}

struct RepresentativeRound {
    outcome: AttemptOutcome,
    verdict: TestVerdict,
}

/// The warnings about the campaign as a whole, without those that the test allows.
#[derive(Default)]
struct CampaignWarnings {
    lines: Vec<String>,
    fails_test: bool,
}

impl CampaignWarnings {
    fn add(&mut self, line: String, judgement: IncidentJudgement) {
        match judgement {
            IncidentJudgement::Expected => {}
            IncidentJudgement::Warns(_) => self.lines.push(line),
            IncidentJudgement::Fails(_) => {
                self.lines.push(line);
                self.fails_test = true;
            }
        }
    }
}

// Running rounds and jobs.
impl<'a> CampaignRunner<'a> {
    fn new(harness: &'a CampaignContext<'a>) -> Self {
        let is_guided =
            !setting::read_text("PEER_GUIDE").is_some_and(|text| setting::is_off(&text));
        let summary = Campaign {
            test: harness.attempt_context.test.path(),
            limit: harness.time_limit,
            is_guided,
            ..Campaign::default()
        };

        Self {
            harness,
            started_at: Instant::now(),
            guide: is_guided.then(Arc::default),
            eligibility: Arc::default(),
            rounds_begun: AtomicU32::new(FIRST_ROUND),
            tally: Mutex::new(Tally::new(summary)),
            representative: Mutex::default(),
            shrink_queue: ShrinkQueue::default(),
            slot_wait: Mutex::default(),
        }
    }

    fn context(&self) -> &AttemptContext<'a> {
        &self.harness.attempt_context
    }

    fn time_left(&self) -> Duration {
        let elapsed = self.started_at.elapsed();
        self.harness.time_limit.saturating_sub(elapsed)
    }

    /// Whether the campaign must end early, because a round has skipped the test, or because the
    /// harness is stopping.
    fn is_stopped(&self) -> bool {
        let has_skipped = self
            .representative
            .lock()
            .as_ref()
            .is_some_and(|round| round.verdict.is_skip());
        has_skipped || (self.context().should_stop)()
    }

    fn new_round(&self, round: u32) -> CampaignRound {
        CampaignRound {
            is_first: round == FIRST_ROUND,
            guide: self.guide.clone(),
            log: Mutex::default(),
            eligibility: Arc::clone(&self.eligibility),
        }
    }

    /// Waits for the nemesis of the first round, and then starts the other threads.
    fn start_workers<'scope>(&'scope self, threads: &'scope thread::Scope<'scope, '_>) {
        let Ok(first_seed) = *self.eligibility.wait() else {
            return;
        };
        self.publish_summary(CampaignState::Running);

        // The thread of the first round becomes a worker, too.
        for _ in 1..self.harness.max_parallel_rounds {
            // If a thread cannot start, the campaign has fewer rounds at once.
            let _ = thread::Builder::new().spawn_scoped(threads, move || self.work(first_seed));
        }
    }

    /// Runs jobs and rounds, one after the other, until there are no more.
    fn work(&self, first_seed: u64) {
        loop {
            let slot_wait = self.slot_wait.lock();
            if !self.wait_for_work() {
                return;
            }
            let Some(_slots) = (self.harness.acquire_slots)() else {
                return;
            };
            // The campaign may have been stopped during the wait for the slots.
            if self.is_stopped() {
                return;
            }

            let _active_run = self.shrink_queue.begin_run();
            let job = self.shrink_queue.take_job();
            drop(slot_wait);

            if let Some((session, job)) = job {
                session.run_job(job, self.context(), &|_progress| {});
                self.publish_summary(CampaignState::Running);
            } else if !self.time_left().is_zero() {
                self.run_round(first_seed);
            }
        }
    }

    /// Returns whether there is a round or a job to run. Waits only after the time for rounds is
    /// over, when a run on another thread may still lead to a job.
    fn wait_for_work(&self) -> bool {
        if self.is_stopped() {
            return false;
        }
        if !self.time_left().is_zero() {
            return true;
        }
        self.shrink_queue.wait_for_job()
    }

    fn run_round(&self, first_seed: u64) {
        let round = self.rounds_begun.fetch_add(1, Ordering::Relaxed) + 1;
        let trial = Trial {
            round_seed: Some(SeedVersion::Busy.round_seed(first_seed, round)),
            campaign_round: Some(self.new_round(round)),
            ..Trial::default()
        };

        let run = run_test(self.context(), trial, RunMode::Quiet);
        self.record_round(run, round);
    }
}

// Recording a round that has ended.
impl CampaignRunner<'_> {
    fn record_first_round(&self, run: FinishedRun) -> FirstRoundFacts {
        let facts = FirstRoundFacts {
            policy: run.policy,
            leaves_time_for_second_round: self.started_at.elapsed() < self.harness.time_limit / 2,
        };
        self.record_round(run, FIRST_ROUND);

        for message in self.untested() {
            let judgement = judge_warning_of_test(Warning::for_message(&message), facts.policy);
            if judgement != IncidentJudgement::Expected
                && let WarningMessage::TriggerNotFired(fault) = message
            {
                self.context().send_note(RunNote::Campaign(format!(
                    "the trigger `{fault}` has not fired in the first round"
                )));
            }
        }
        facts
    }

    fn record_round(&self, mut run: FinishedRun, round: u32) {
        let is_inconclusive = is_inconclusive(&run, round);
        if is_inconclusive && let Some(why) = why_inconclusive(&run) {
            let text = format!("round {round} of the campaign was inconclusive: {why}");
            run.notes.push(RunNote::Warning(text));
        }
        self.send_new_notes(mem::take(&mut run.notes));

        if run.verdict == TestVerdict::Interrupted {
            self.keep_as_representative(run);
            return;
        }

        let has_failed = run.cause.is_some() && !is_inconclusive;
        self.learn_and_count(&mut run, round, has_failed);

        if has_failed {
            self.record_failure(run, round);
        } else if is_inconclusive {
            discard_outcome(run.outcome, self.context());
        } else {
            self.keep_as_representative(run);
        }
        self.publish_summary(CampaignState::Running);
    }

    /// Sends the notes of a round, except the warnings and problems that repeat an earlier one.
    fn send_new_notes(&self, notes: Vec<RunNote>) {
        for note in notes {
            if let RunNote::Warning(text) | RunNote::Problem(text) = &note {
                let is_new = self.tally.lock().count_warning(text);
                if !is_new {
                    continue;
                }
            }
            self.context().send_note(note);
        }
    }

    /// Gives the events and the faults of a round to the guide and to the tally.
    fn learn_and_count(&self, run: &mut FinishedRun, round: u32, has_failed: bool) {
        // The guide looks for the rare events of a working server. The lines of a crash report are
        // rare too, so the log of a round with a crash is left out.
        let has_crashed = matches!(
            run.cause,
            Some(FailureCause::InNode(_) | FailureCause::Exit(_))
        );
        let log = match &run.trial.campaign_round {
            Some(campaign_round) if !has_crashed => mem::take(&mut *campaign_round.log.lock()),
            _ => Default::default(),
        };
        let injections = run.trial.effective_injections();
        let events = RoundEvents::from_log(log, &injections);
        if let Some(guide) = &self.guide {
            guide.lock().learn(&events, &injections);
        }

        let effects = RoundEffects {
            has_passed: run.verdict.is_ok(),
            warnings: mem::take(&mut run.fault_warnings),
            had_overlap: run.trial.had_overlap(),
        };
        let is_first = round == FIRST_ROUND;
        self.tally.lock().untested.add_round(effects, is_first);

        let played = PlayedRound {
            faults: injections
                .iter()
                .map(|injection| injection.circumstances())
                .collect(),
            events: events.counts(),
            operations: run.trial.count_operations(),
            has_failed,
        };
        self.tally.lock().count_round(played);
    }

    /// Keeps the outcome of a round that has not failed, in place of that of an earlier round. A
    /// skipped or interrupted round is never replaced, because it decides the campaign's verdict.
    fn keep_as_representative(&self, run: FinishedRun) {
        let mut representative = self.representative.lock();
        let is_decided = representative
            .as_ref()
            .is_some_and(|round| !round.verdict.is_ok());

        if is_decided {
            discard_outcome(run.outcome, self.context());
        } else {
            *representative = Some(RepresentativeRound {
                outcome: run.outcome,
                verdict: run.verdict,
            });
        }
    }

    /// Counts a failure, and reports it if its cause is new. Its bundle is written before the
    /// shrinking, which an interrupt may end.
    fn record_failure(&self, mut run: FinishedRun, round: u32) {
        let seed = run.trial.seed.get().copied().or(run.trial.round_seed);
        let seed = seed.unwrap_or_default();

        // The lock is held until the finding is reported, so that the summary lists the findings in
        // the order of their results.
        let mut tally = self.tally.lock();
        let new_finding = match &run.cause {
            Some(cause) => tally.count_failure(cause, round, seed, self.started_at.elapsed()),
            None => None,
        };
        let Some(index) = new_finding else {
            drop(tally);
            discard_outcome(run.outcome, self.context());
            return;
        };

        let can_shrink = true;
        run.add_replay_command(self.context(), can_shrink);
        if let Some(limit) = self.time_for_shrinking()
            && let Some(session) = ShrinkSession::new(&run, limit)
        {
            self.shrink_queue.add(index, session);
        }

        let headline = (self.harness.report)(run.outcome, run.verdict, Some(round));
        tally.summary.findings[index].headline = headline;
    }

    /// Returns for how long a new finding is shrunk, or `None` if `PEER_SHRINK` is off. A late
    /// finding may prolong the campaign by up to half of its time.
    fn time_for_shrinking(&self) -> Option<Duration> {
        let wanted = match setting::read_text("PEER_SHRINK") {
            Some(_) => shrink_limit().ok().flatten()?,
            None => DEFAULT_SHRINK_TIME,
        };

        let overtime = DEFAULT_SHRINK_TIME.min(self.harness.time_limit / 2);
        let total_time = self.harness.time_limit.saturating_add(overtime);
        let available = total_time.saturating_sub(self.started_at.elapsed());
        Some(wanted.min(available))
    }

    /// Updates the summary, and sends it to the reporter. Returns the summary as one line of text.
    ///
    /// Also removes the findings whose shrinking is over from the queue.
    fn publish_summary(&self, state: CampaignState) -> String {
        let mut tally = self.tally.lock();
        let summary = &mut tally.summary;
        summary.state = state;
        summary.took = self.started_at.elapsed();

        self.shrink_queue.retain(|index, session| {
            let finding = &mut summary.findings[index];
            finding.is_shrinking = state == CampaignState::Running && !session.is_over();
            finding.shrunk = Some(session.result());
            finding.is_shrinking
        });
        summary.seed = self.first_seed();

        self.harness.publish_summary(summary.clone());
        summary.status_line()
    }

    fn first_seed(&self) -> u64 {
        self.eligibility.wait().unwrap_or_default()
    }

    /// Returns the warnings about what no round has tested so far.
    fn untested(&self) -> Vec<WarningMessage> {
        self.tally.lock().untested.unrefuted_warnings().to_vec()
    }
}

/// Whether a round has failed without showing a defect of the system.
///
/// The first round is an ordinary run, so each of its failures counts. A later round may have so
/// many faults that few operations succeed, or be too long for the test's time limit.
fn is_inconclusive(run: &FinishedRun, round: u32) -> bool {
    round > FIRST_ROUND && (run.cause == Some(FailureCause::Inconclusive) || is_overlong(run))
}

/// Whether a round was longer than the test has asked for, and has timed out.
fn is_overlong(run: &FinishedRun) -> bool {
    let has_timed_out = matches!(
        run.cause,
        Some(FailureCause::InTest {
            verdict: TestVerdict::TimedOut(_),
            ..
        })
    );
    has_timed_out && run.trial.plan.get().is_some_and(|plan| plan.is_long)
}

fn why_inconclusive(run: &FinishedRun) -> Option<&str> {
    let problem = run.outcome.attempt.problem.as_ref()?;
    if is_overlong(run) {
        Some("it was longer than an ordinary run, and exceeded the `timetrap` of the test")
    } else {
        Some(problem.message().lines().next().unwrap_or_default())
    }
}

// Reporting the result, after all threads have ended.
impl CampaignRunner<'_> {
    /// Finishes the first round as an ordinary attempt, because the test cannot run in rounds.
    fn finish_only_run(&self, run: FinishedRun) -> AttemptOutcome {
        let has_nemesis = run.trial.plan.get().is_some();
        if has_nemesis && let Some(Err(why)) = self.eligibility.get() {
            self.context().send_note(RunNote::Campaign(format!(
                "PEER_CAMPAIGN runs this test only once, because {why}"
            )));
        }
        finish_attempt(run, self.context())
    }

    /// Returns the verdict of the campaign. Also reports its result, unless it has findings, which
    /// are already reported.
    fn finish(&self, first_round: &FirstRoundFacts) -> TestVerdict {
        let representative = self.representative.lock().take();
        let warnings = self.final_warnings(first_round);
        for line in &warnings.lines {
            self.tally.lock().count_warning(line);
        }

        let is_interrupted = representative
            .as_ref()
            .is_some_and(|round| round.verdict == TestVerdict::Interrupted);
        let state = if self.time_left().is_zero() && !is_interrupted {
            CampaignState::Over
        } else {
            CampaignState::Stopped
        };

        let has_findings = self.has_findings();
        match representative {
            Some(round) if !has_findings && round.verdict.is_ok() && warnings.fails_test => {
                self.report_warnings_as_finding(round.outcome, warnings.lines);
            }
            Some(round) if !has_findings => {
                return self.report_representative(round, warnings.lines, state);
            }
            // The campaign has findings, or no round represents it.
            unreported => {
                self.send_warnings(warnings.lines);
                if let Some(round) = unreported {
                    discard_outcome(round.outcome, self.context());
                }
            }
        }

        self.publish_summary(state);
        TestVerdict::Failed
    }

    fn has_findings(&self) -> bool {
        !self.tally.lock().summary.findings.is_empty()
    }

    /// Returns the warnings about what the whole campaign has not tested.
    fn final_warnings(&self, first_round: &FirstRoundFacts) -> CampaignWarnings {
        let mut warnings = CampaignWarnings::default();
        for message in self.untested() {
            let kind = Warning::for_message(&message);
            let line = format!("warning ({kind}): {message}");
            warnings.add(line, judge_warning_of_test(kind, first_round.policy));
        }

        let got_no_further_slots = self.time_left().is_zero()
            && !self.has_findings()
            && first_round.leaves_time_for_second_round
            && self.rounds_begun.load(Ordering::Relaxed) == FIRST_ROUND;
        if got_no_further_slots {
            let line = "the campaign had only one round, because other tests held the node slots; \
                        raise PEER_JOBS";
            let judgement = judge_warning_of_test(Warning::Fault, first_round.policy);
            warnings.add(line.to_owned(), judgement);
        }
        warnings
    }

    fn send_warnings(&self, lines: Vec<String>) {
        for line in lines {
            self.context().send_note(RunNote::Warning(line));
        }
    }

    /// Fails a strict test whose rounds have all passed. The warnings become the only finding, and
    /// `outcome` is that of a round that has passed.
    fn report_warnings_as_finding(&self, mut outcome: AttemptOutcome, lines: Vec<String>) {
        let hint = Warning::hint(&[Warning::Fault]);
        let cause = FailureCause::Warned(hint.clone());
        let round = self.rounds_begun.load(Ordering::Relaxed);

        let mut tally = self.tally.lock();
        tally.count_failure(&cause, round, self.first_seed(), self.started_at.elapsed());
        outcome.attempt.problem = Some(Problem::Warned {
            lines,
            hint,
            locations: Vec::new(),
        });
        let headline = (self.harness.report)(outcome, TestVerdict::Failed, Some(round));
        tally.summary.findings[0].headline = headline;
    }

    /// Reports one round as the result of a campaign without findings, and returns its verdict.
    fn report_representative(
        &self,
        round: RepresentativeRound,
        warnings: Vec<String>,
        state: CampaignState,
    ) -> TestVerdict {
        let mut outcome = round.outcome;
        if round.verdict.is_ok() {
            self.send_warnings(warnings);
            // The result describes the whole campaign, and not this one round.
            outcome.attempt.comments = self.tally.lock().warning_texts();
            outcome.attempt.took = self.started_at.elapsed();
        }

        let summary_line = self.publish_summary(state);
        outcome.attempt.comments.push(summary_line);
        (self.harness.report)(outcome, round.verdict.clone(), None);
        round.verdict
    }
}
