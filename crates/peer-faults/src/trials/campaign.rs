//! Runs a test in rounds until the time of its campaign is over.
//!
//! A *round* is one run of the test with a seed of its own. A *finding* stands for all failed
//! rounds that have the same [`FailureCause`]. The first of those rounds is reported at once, and
//! its schedule is then shrunk by further runs of the test, each of which is a job. A job that
//! shows another defect makes a finding, too.
//!
//! Only the test's body shows whether the test has a nemesis. So the first round begins as any
//! attempt does. When its nemesis has drawn a schedule, the other threads start. If that never
//! happens, the first round is reported as an ordinary attempt, and there is no campaign.
//!
//! Each thread repeats these steps: it waits for node slots, and then runs a job if a finding has
//! one and the share of the shrinking allows it, or else a new round. When the time is over, only
//! jobs are left. With two threads:
//!
//! ```text
//! thread 1              thread 2
//! round 1 begins        waits for the nemesis of round 1
//! round 1 passes        round 2 panics at log.rs:329   a new finding: report it, and shrink it
//! job of the finding    round 3 panics at log.rs:329   the same cause: only count it
//! round 4 passes        round 5 passes                 the jobs have used up their share
//! job of the finding    round 6 passes
//! job of the finding    job of the finding             the time is over
//! ```
//!
//! The findings are the results of the test. A campaign without findings reports one of its rounds
//! instead, with a summary of all rounds and with warnings about what no round has tested.

mod ending;
mod findings;
mod rounds;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use peer_base::util::mutex::Mutex;
use peer_base::util::setting;
use peer_harness::event::RunNote;
use peer_harness::outcome::AttemptOutcome;
use peer_harness::run::nemesis::{AttemptContext, CampaignContext, CampaignOutcome};
use peer_report::campaign::{Campaign, CampaignState};
use peer_report::verdict::{ShouldPanic, TestVerdict};
use peer_runtime::facade::verdicts::{IncidentPolicy, WarningMessage};

use super::other_failure::OtherCauses;
use super::run::{RunMode, run_test};
use super::shrink_queue::ShrinkQueue;
use super::tally::Tally;
use crate::nemesis::{CampaignEligibility, CampaignRound, Guide, Trial};
use crate::seed::SeedVersion;

const FIRST_ROUND: u32 = 1;

/// Set when a campaign of this process has used up its time.
static HAS_CAMPAIGN_ENDED: AtomicBool = AtomicBool::new(false);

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
            passed_over: runner.tally.lock().causes.passed_over(None),
            ..Trial::default()
        };
        let run = run_test(context, trial, RunMode::Announced);
        runner.shrink_queue.count_round(runner.started_at.elapsed());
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
        None => {
            if runner.time_left().is_zero() {
                HAS_CAMPAIGN_ENDED.store(true, Ordering::Relaxed);
            }
            CampaignOutcome::Campaign(runner.finish(&first_round))
        }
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
    /// Whether this test has begun only after the time of another campaign was over.
    follows_another_campaign: bool,
    /// Learns the events of the nodes from each round. `None` if `PEER_GUIDE` is off.
    guide: Option<Arc<Mutex<Guide>>>,
    /// The seed of the first round, or the reason why the test cannot run in rounds.
    eligibility: Arc<CampaignEligibility>,
    rounds_begun: AtomicU32,
    tally: Mutex<Tally>,
    /// The round that is reported if the campaign has no findings.
    representative: Mutex<Option<RepresentativeRound>>,
    shrink_queue: ShrinkQueue,
    /// The failures of jobs that may only be due to their schedules, and have got a bundle.
    unclear_causes: Mutex<OtherCauses>,
    /// The failures of jobs that are known to occur without any fault.
    refuted_causes: Mutex<OtherCauses>,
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
            follows_another_campaign: HAS_CAMPAIGN_ENDED.load(Ordering::Relaxed),
            guide: is_guided.then(Arc::default),
            eligibility: Arc::default(),
            rounds_begun: AtomicU32::new(FIRST_ROUND),
            tally: Mutex::new(Tally::new(summary)),
            representative: Mutex::default(),
            shrink_queue: ShrinkQueue::new(harness.max_parallel_rounds),
            unclear_causes: Mutex::default(),
            refuted_causes: Mutex::default(),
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
        if self.follows_another_campaign {
            let note = "this campaign has waited for the end of another one, so their times add \
                        up; to run them at once, use nextest with a thread for each test";
            self.context().send_note(RunNote::Campaign(note.to_owned()));
        }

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
            let has_rounds = !self.time_left().is_zero();
            let job = self.shrink_queue.take_job(has_rounds);
            drop(slot_wait);

            if let Some(job) = job {
                self.run_job(job);
            } else if has_rounds {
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
            passed_over: self.tally.lock().causes.passed_over(None),
            ..Trial::default()
        };

        let began = Instant::now();
        let run = run_test(self.context(), trial, RunMode::Quiet);
        self.shrink_queue.count_round(began.elapsed());
        self.record_round(run, round);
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
