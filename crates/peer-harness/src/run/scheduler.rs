//! Walks through the tree of groups and tests. Starts each test when enough slots are free, and
//! runs the hooks around the tests.
//!
//! One thread walks the tree, in source order unless it is shuffled. Tests start in that order, so
//! small tests cannot starve a test with many nodes. Tests that follow a group wait for that group.
//! In a sequence, the walk waits for each test before it starts the next.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Instant;

use peer_base::util::mutex::Mutex;
use peer_report::problem::Problem;
use peer_report::render::result::Rendered;
use peer_report::report::OF_CAMPAIGN;
use peer_report::verdict::{SkippedBy, TestVerdict};
use peer_runtime::resources::slots::{self, SlotWait};
use peer_runtime::scope::{self, LiveOutputSink, Scope};

use super::attempt::{self, InheritedContext, TestcaseHooks};
use super::cancel::CancelToken;
use super::hooks::{GroupNotOpened, HookRunner, OpenGroup};
use super::nemesis::{self, AttemptContext, CampaignContext, CampaignOutcome, TrialParams};
use super::options::RunOptions;
use super::permits::{SlotLimiter, SlotPermit};
use super::persistent_groups::PersistentGroup;
use super::results::ResultRecorder;
use super::retry::{self, RetryOutcome};
use super::tally::RoundTally;
use crate::context::runner;
use crate::declare::Test;
use crate::event::{EventSink, RunEvent, RunNote, RunSummary, UnitKind, running};
use crate::outcome::{AttemptOutcome, FinishedUnit, ReportSubject};
use crate::plan::{GroupPlan, PlanItem, shuffle, slots_for_group, slots_for_test};

/// Runs all tests in `plan`, and sends the events to `sink`. The last event contains the summary.
pub(crate) fn run(
    plan: &GroupPlan,
    options: RunOptions,
    cancel: &CancelToken,
    sink: &EventSink,
) -> RunSummary {
    let started = Instant::now();
    let tests = plan.tests();
    let is_shuffled = options.shuffle
        || plan.any_group(&|GroupPlan { group, .. }| {
            group.shuffle && (options.is_seed_explicit || group.seed.is_none())
        });
    if is_shuffled {
        peer_base::util::variables::mark_used("PEER_SEED");
    }
    let seed = is_shuffled.then_some(options.seed);
    sink.send(RunEvent::RunStarted {
        tests: tests.len(),
        seed,
        slots: options.slots,
    });
    // Subscribe before the limiter does, so that the interrupt is reported before any of its
    // consequences.
    let reported = {
        let sink = sink.clone();
        cancel.subscribe(move || sink.send(RunEvent::Interrupted))
    };
    let (limiter, limited) = SlotLimiter::for_run(options.slots, cancel);
    let results = ResultRecorder::new(sink, options.filtered_out, options.keeps_output);
    let surroundings = InheritedContext::for_suite(options.timetrap_factor);
    let scheduler = Scheduler {
        options,
        cancel,
        sink,
        results,
    };
    // The settings of `peer::main!` also apply to the peers that belong to no running test.
    scope::root().incidents().add_policy(plan.group.policy());
    scheduler.run_group(
        plan,
        &SchedulingContext {
            inherited: surroundings,
            limiter,
            round: None,
            group_crash_flags: Vec::new(),
        },
    );
    // Unsubscribe. If an interrupt is being reported right now, this waits until that is done.
    drop((limited, reported));
    let interrupted = cancel.is_interrupted();
    if interrupted {
        // Ignored tests get a result even after an interrupt.
        for test in &tests {
            if scheduler.is_ignored(test) && !scheduler.results.has_result(test) {
                scheduler
                    .results
                    .report_skipped(test, &ignored_verdict(test));
            }
        }
    }
    let summary = scheduler
        .results
        .into_summary(tests.len(), interrupted, started.elapsed());
    if let Some(problem) = slots::take_problem() {
        sink.send_note("", RunNote::Problem(problem));
    }
    sink.send(RunEvent::RunFinished(summary.clone()));
    summary
}

struct Scheduler<'a> {
    options: RunOptions,
    cancel: &'a CancelToken,
    sink: &'a EventSink,
    results: ResultRecorder<'a>,
}

/// The state that a group passes down to its tests and nested groups.
#[derive(Clone)]
struct SchedulingContext {
    inherited: InheritedContext,
    limiter: SlotLimiter,
    /// The current round and the number of rounds of the innermost repeated group.
    round: Option<(u32, u32)>,
    /// One entry for each enclosing group that has a scope. The string is the path of the hook
    /// under which the group is reported. The flag is set when one of the group's linked peers goes
    /// down.
    group_crash_flags: Vec<(String, Arc<AtomicBool>)>,
}

impl SchedulingContext {
    fn enter_group(&mut self, open: &OpenGroup) {
        open.provide_to(&mut self.inherited);
        self.group_crash_flags
            .push((open.reporting_hook.clone(), open.crash_flag()));
    }

    /// If a linked peer of an enclosing group went down, returns the verdict with which the
    /// remaining tests are skipped.
    fn verdict_after_crash(&self) -> Option<TestVerdict> {
        let crashed = self
            .group_crash_flags
            .iter()
            .find(|(_, crashed)| crashed.load(Ordering::Relaxed));
        crashed.map(|(init, _)| TestVerdict::Skipped(SkippedBy::Init(init.clone())))
    }
}

impl Scheduler<'_> {
    fn is_ignored(&self, test: &Test) -> bool {
        test.ignore.is_some() && !self.options.runs_ignored
    }

    fn hook_runner(&self) -> HookRunner<'_> {
        HookRunner {
            cancel: self.cancel,
            sink: self.sink,
            results: &self.results,
        }
    }

    /// Whether a failure keeps further tests from starting.
    fn has_failed_fast(&self) -> bool {
        self.options.fail_fast && self.results.has_failure()
    }

    /// Whether any test of a group would run. If none would, the group's hooks do not run either.
    fn has_work(&self, branch: &GroupPlan) -> bool {
        branch
            .tests()
            .into_iter()
            .any(|test| !self.is_ignored(test))
    }

    fn output_callback(&self, name: &str) -> Option<LiveOutputSink> {
        self.options
            .has_live_output
            .then(|| self.sink.output_callback(name))
    }

    /// Returns a callback that reports a long wait for slots that other runs hold.
    fn on_wait<'a>(&'a self, name: &'a str, kind: UnitKind) -> impl FnMut(&SlotWait) + 'a {
        move |wait| {
            self.sink.send(RunEvent::UnitWaiting {
                name: name.to_owned(),
                kind,
                wait: wait.clone(),
            })
        }
    }

    /// Runs all rounds of a group, or of the suite.
    fn run_group(&self, branch: &GroupPlan, context: &SchedulingContext) -> RoundTally {
        if !self.has_work(branch) {
            return self.skip_all(branch, &TestVerdict::Passed);
        }
        let (group, mut context, mut total) =
            (branch.group, context.clone(), RoundTally::default());
        context
            .inherited
            .enter_group(group, self.options.timetrap_factor);
        for round in 1..=group.repeat.rounds {
            if group.repeat.rounds > 1 {
                context.round = Some((round, group.repeat.rounds));
            }
            // `None` means that the run was interrupted or `--fail-fast` has stopped it, so no
            // further round starts.
            let Some(limiter) = self.reserve_slots(branch, &context.limiter) else {
                break;
            };
            let tally = self.run_round_with_hooks(
                branch,
                &SchedulingContext {
                    limiter,
                    ..context.clone()
                },
                round,
            );
            total.add(tally);
            let met = group.repeat.until.is_some_and(|until| tally.meets(until));
            if tally.stops_rounds || met || context.verdict_after_crash().is_some() {
                break;
            }
        }
        total
    }

    /// If the group has a `weight`, reserves the slots for the group and everything nested in it.
    /// Returns the limiter for the group's contents.
    fn reserve_slots(&self, branch: &GroupPlan, limiter: &SlotLimiter) -> Option<SlotLimiter> {
        if self.cancel.is_interrupted() || self.has_failed_fast() {
            return None;
        }
        let (Some(weight), Some(init)) = (branch.group.weight, branch.init) else {
            return Some(limiter.clone());
        };
        let all = slots_for_group(branch, self.options.runs_ignored, self.options.slots);
        limiter.reserve(weight, all, &mut self.on_wait(&init.path(), UnitKind::Hook))
    }

    /// Runs one round of a group, including its init hook and its end hook. Both hooks use the same
    /// scope.
    fn run_round_with_hooks(
        &self,
        branch: &GroupPlan,
        context: &SchedulingContext,
        round: u32,
    ) -> RoundTally {
        let Some(owner) = branch.reporting_hook() else {
            return self.run_round(branch, context, None, round);
        };
        let tests: Vec<_> = branch.tests().into_iter().map(Test::path).collect();
        let (first, mut inside) = (tests.first().cloned().unwrap_or_default(), context.clone());
        let open = || self.open_group(branch, context, (&owner.path(), &first));
        if self.options.persistent_group_sink.is_some() {
            let lasting = PersistentGroup::get_or_create(branch.group);
            if let Err(refusal) =
                lasting.enter((branch, &first), self.hook_runner(), open, |open| {
                    inside.enter_group(open)
                })
            {
                return self.skip_unopened_group(branch, refusal);
            }
            let tally = self.run_round(branch, &inside, None, round);
            // The hooks' thread must be the one that drops the fixtures.
            drop(inside);
            lasting.leave(&first, tally.failed > 0);
            return tally;
        }
        let mut open = match open() {
            Ok(open) => open,
            Err(refusal) => return self.skip_unopened_group(branch, refusal),
        };
        inside.enter_group(&open);
        let tally = self.run_round(branch, &inside, Some(&mut open), round);
        drop(inside);
        let slot = |path: &str| {
            context
                .limiter
                .acquire(1, &mut self.on_wait(path, UnitKind::Hook))
        };
        let closed = self
            .hook_runner()
            .close_group(open, (tests, tally.failed > 0), &slot);
        RoundTally {
            failed: tally.failed + closed.failed,
            stops_rounds: closed.stops_rounds,
            ..tally
        }
    }

    /// Waits for a slot, and opens the group of the hook `owner` for `test`.
    fn open_group(
        &self,
        branch: &GroupPlan,
        context: &SchedulingContext,
        (owner, test): (&str, &str),
    ) -> Result<OpenGroup, GroupNotOpened> {
        let permit = branch.init.and_then(|_| {
            context
                .limiter
                .acquire(1, &mut self.on_wait(owner, UnitKind::Hook))
        });
        // A peer may have crashed during the wait for slots.
        let verdict = context.verdict_after_crash();
        if verdict.is_some() || branch.init.is_some() && permit.is_none() {
            return Err(GroupNotOpened {
                verdict,
                has_failed: false,
            });
        }
        let show = self.options.has_live_output.then(|| {
            self.options
                .persistent_group_sink
                .as_ref()
                .unwrap_or(self.sink)
                .output_callback(owner)
        });
        self.hook_runner()
            .open_group(branch, &context.inherited, show, Some(test.to_owned()))
    }

    /// Reports the tests of a group that did not open.
    fn skip_unopened_group(
        &self,
        branch: &GroupPlan,
        GroupNotOpened {
            verdict,
            has_failed,
        }: GroupNotOpened,
    ) -> RoundTally {
        let tally = verdict
            .map(|why| self.skip_all(branch, &why))
            .unwrap_or_default();
        RoundTally {
            stops_rounds: true,
            failed: usize::from(has_failed),
            ..tally
        }
    }

    /// Runs one round of a group. Tests start in order when their slots are free. A nested group
    /// runs when its turn comes.
    fn run_round(
        &self,
        branch: &GroupPlan,
        context: &SchedulingContext,
        mut open: Option<&mut OpenGroup>,
        round: u32,
    ) -> RoundTally {
        let mut context = context.clone();
        if branch.init_case.is_some() || branch.end_case.is_some() {
            let InheritedContext {
                testcase_hooks: levels,
                fixtures,
                timetrap: limit,
                ..
            } = &mut context.inherited;
            let (init, end, fixtures) = (branch.init_case, branch.end_case, fixtures.clone());
            levels.push(TestcaseHooks {
                init,
                end,
                fixtures,
                limit: *limit,
            });
        }
        let (context, is_sequence) = (&context, branch.group.sequence);
        let tally = &Mutex::new(RoundTally::default());
        thread::scope(|threads| {
            // If set, the remaining items are skipped with this verdict. It is set when an item of
            // a sequence fails, or when a peer that an init hook started has crashed.
            let mut broken: Option<TestVerdict> = None;
            for item in self.ordered_items(branch, round) {
                let permit = match item {
                    PlanItem::Test(test) if broken.is_none() && !self.is_ignored(test) => {
                        context.limiter.acquire(
                            slots_for_test(test),
                            &mut self.on_wait(&test.path(), UnitKind::Test),
                        )
                    }
                    _ => None,
                };
                // A peer may have crashed during the wait for slots.
                broken =
                    broken.or_else(|| self.check_for_crash(context, open.as_deref_mut(), tally));
                let failed = match (item, &broken, permit.filter(|_| !self.has_failed_fast())) {
                    (PlanItem::Test(test), _, _) if self.is_ignored(test) => {
                        tally
                            .lock()
                            .count(&self.results.report_skipped(test, &ignored_verdict(test)));
                        None
                    }
                    (PlanItem::Test(test), Some(why), _) => {
                        tally.lock().count(&self.results.report_skipped(test, why));
                        None
                    }
                    (PlanItem::Test(test), None, Some(permit)) => {
                        // Run the test on this thread if the following items would have to wait for
                        // it anyway.
                        let is_inline = is_sequence
                            || permit.holds_all_slots() && self.options.campaign_duration.is_none();
                        // The closure is cloned so that it can still run on this thread if spawning
                        // fails. The `Arc` lets both copies own the permit.
                        let permit = Arc::new(permit);
                        let run = move || {
                            let verdict = self.run_test(test, context, (permit, is_sequence));
                            let mut tally = tally.lock();
                            tally.count(&verdict);
                            // A test that was skipped because its init hook failed counts as a
                            // failure.
                            tally.failed += usize::from(matches!(verdict, TestVerdict::Skipped(_)));
                            verdict
                        };
                        let spawned = !is_inline
                            && thread::Builder::new()
                                .spawn_scoped(threads, run.clone())
                                .is_ok();
                        (!spawned && run().fails()).then(|| test.path())
                    }
                    // Start no test, because the run was interrupted or `--fail-fast` has stopped
                    // it.
                    (PlanItem::Test(_), None, None) => None,
                    (PlanItem::Group(inner), ..) => {
                        let nested = match &broken {
                            Some(why) => self.skip_all(inner, why),
                            None => self.run_group(inner, context),
                        };
                        tally.lock().count_group(nested);
                        (nested.failed > 0).then(|| inner.name().to_owned())
                    }
                };
                let failed = failed.filter(|_| is_sequence && !self.cancel.is_interrupted());
                broken = broken
                    .or_else(|| failed.map(|name| TestVerdict::Skipped(SkippedBy::Sequence(name))));
            }
        });
        *tally.lock()
    }

    /// If a linked peer of this group or of an enclosing group went down, returns the verdict with
    /// which the rest of the round is skipped. Also reports the crash if it happened in this group.
    fn check_for_crash(
        &self,
        context: &SchedulingContext,
        open: Option<&mut OpenGroup>,
        tally: &Mutex<RoundTally>,
    ) -> Option<TestVerdict> {
        let own = open.and_then(|open| self.hook_runner().report_crash(open));
        own.inspect(|_| tally.lock().failed += 1)
            .or_else(|| context.verdict_after_crash())
    }

    /// Reports that everything in a group was skipped.
    fn skip_all(&self, branch: &GroupPlan, why: &TestVerdict) -> RoundTally {
        let mut tally = RoundTally::default();
        for test in branch.tests() {
            let verdict = if self.is_ignored(test) {
                ignored_verdict(test)
            } else {
                why.clone()
            };
            tally.count(&self.results.report_skipped(test, &verdict));
        }
        tally
    }

    fn ordered_items<'a>(&self, branch: &'a GroupPlan, round: u32) -> Vec<&'a PlanItem> {
        let mut items: Vec<&PlanItem> = branch.items.iter().collect();
        let group = branch.group;
        // `--shuffle` does not reorder a sequence, because its tests depend on their order.
        if self.options.shuffle && !group.sequence || group.shuffle {
            let own = group.seed.filter(|_| !self.options.is_seed_explicit);
            shuffle(
                &mut items,
                own.unwrap_or(self.options.seed),
                branch.name(),
                round,
            );
        }
        items
    }

    /// Runs all rounds of a test, with the slots of `permit`. Returns the verdict of the first
    /// round that failed, or of the last round if none failed.
    fn run_test(
        &self,
        test: &'static Test,
        context: &SchedulingContext,
        (permit, is_sequence): (Arc<SlotPermit>, bool),
    ) -> TestVerdict {
        let (name, permit) = (test.path(), Mutex::new(Some(permit)));
        let _registered = running::register(&name);
        let mut around = context.inherited.clone();
        around.timetrap = test.timetrap.map_or(around.timetrap, |limit| {
            attempt::scale_time_limit(limit, self.options.timetrap_factor)
        });
        let is_pointless = || {
            context.verdict_after_crash().is_some()
                || self.cancel.is_interrupted()
                || self.has_failed_fast()
        };
        let run = |run: TrialParams<'_>| {
            // A run that is not announced, such as a round of a campaign, still shows its nodes on
            // SIGQUIT.
            let on_start = |scope: &Scope| {
                (
                    running::set_attempt(&name, UnitKind::Test, scope),
                    (run.on_start)(scope),
                )
                    .1
            };
            // Nextest keeps all output until the test ends, and a campaign may have thousands of
            // further runs.
            let is_hidden = self.options.campaign_duration.is_some()
                && run.seed.is_some()
                && runner::is_nextest();
            attempt::run(
                test,
                &around,
                self.output_callback(&name).filter(|_| !is_hidden),
                self.cancel,
                TrialParams {
                    on_start: &on_start,
                    ..run
                },
            )
        };
        let mut total = TestVerdict::Passed;
        for own_round in 1..=test.repeat.rounds {
            let (round, rounds) = match (test.repeat.rounds, context.round) {
                (1, Some(of_group)) => of_group,
                (rounds, _) => (own_round, rounds),
            };
            let retried = |outcome: AttemptOutcome| {
                let verdict = outcome.attempt.verdict();
                let finished =
                    FinishedUnit::new(&name, ReportSubject::Test(test), verdict, vec![outcome]);
                self.sink.send(RunEvent::Retried(Box::new(
                    finished.with_round(round, rounds),
                )));
            };
            let before = context.round.map_or(0, |(round, _)| {
                (round - 1).saturating_mul(test.repeat.rounds)
            });
            let (overall_round, mut of_campaign) = (before.saturating_add(own_round), None);
            let RetryOutcome {
                verdict,
                earlier_attempts: mut attempts,
                last,
            } = retry::run(test, is_pointless, retried, |number| {
                let announce = &|scope: &Scope| {
                    self.results
                        .report_started(&name, UnitKind::Test, scope, number)
                };
                let (sink, timetrap) = (self.sink, around.timetrap);
                let attempting = AttemptContext {
                    test,
                    sink,
                    timetrap,
                    should_stop: &is_pointless,
                    announce,
                    run: &run,
                };
                // A retry gets the campaign if the attempts before it have failed without reaching
                // their nemesis.
                match (overall_round == 1)
                    .then(|| {
                        self.run_campaign(attempting, &context.limiter, (&permit, is_sequence))
                    })
                    .flatten()
                {
                    Some(CampaignOutcome::Campaign(verdict)) => {
                        of_campaign = Some(verdict);
                        AttemptOutcome::default()
                    }
                    Some(CampaignOutcome::Ordinary(outcome)) => *outcome,
                    None => nemesis::run_attempt(&attempting, overall_round),
                }
            });
            if let Some(verdict) = of_campaign {
                return verdict;
            }
            let init_failed = matches!(last.attempt.problem, Some(Problem::Init { .. }));
            attempts.push(self.results.split_off_init_failure(last, verdict.fails()));
            let mut tally = RoundTally::default();
            tally.count(&verdict);
            let finished =
                FinishedUnit::new(&name, ReportSubject::Test(test), verdict.clone(), attempts);
            self.results
                .report_finished(finished.with_round(round, rounds));
            if !total.fails() {
                total = verdict;
            }
            if init_failed
                || test.repeat.until.is_some_and(|until| tally.meets(until))
                || is_pointless()
            {
                break;
            }
        }
        total
    }

    /// Offers the test a campaign, if the run asks for one.
    fn run_campaign(
        &self,
        attempting: AttemptContext<'_>,
        limiter: &SlotLimiter,
        (permit, is_sequence): (&Mutex<Option<Arc<SlotPermit>>>, bool),
    ) -> Option<CampaignOutcome> {
        let test = attempting.test;
        nemesis::run_campaign(&CampaignContext {
            attempt_context: attempting,
            time_limit: self.options.campaign_duration?,
            max_parallel_rounds: if is_sequence {
                1
            } else {
                limiter.max_parallel_tests(slots_for_test(test))
            },
            release_first_slots: &|| drop(permit.lock().take()),
            acquire_slots: &|| {
                Some(Box::new(
                    limiter.acquire(slots_for_test(test), &mut |_| {})?,
                ))
            },
            report: &|outcome, verdict, round| {
                let finished = FinishedUnit::new(
                    &test.path(),
                    ReportSubject::Test(test),
                    verdict,
                    vec![outcome],
                );
                let finished = if let Some(round) = round {
                    finished.with_round(round, OF_CAMPAIGN)
                } else {
                    finished
                };
                let headline = Rendered::of(&finished.report).headline;
                self.results.report_finished(finished);
                headline
            },
        })
    }
}

/// The verdict on a test with `#[ignore]`.
fn ignored_verdict(test: &Test) -> TestVerdict {
    TestVerdict::Ignored(test.ignore.unwrap_or_default().to_owned())
}
