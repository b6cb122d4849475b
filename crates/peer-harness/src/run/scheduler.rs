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
use peer_runtime::scope::{self, Scope, Show};

use super::attempt::{self, Level, Surroundings};
use super::cancel::Cancel;
use super::hooks::{Hooks, Open, Refusal};
use super::lasting::Lasting;
use super::nemesis::{self, Attempting, CampaignOutcome, Campaigning, Run};
use super::options::Options;
use super::permits::{Limiter, Permit};
use super::results::Results;
use super::retry::{self, Tried};
use super::tally::Tally;
use crate::context::runner;
use crate::declare::Test;
use crate::event::{Event, EventSink, Note, Summary, UnitKind, running};
use crate::outcome::{AttemptOutcome, Finished, Subject};
use crate::plan::{Branch, Item, reservation, shuffled, weight};

/// Runs all tests in `plan`, and sends the events to `sink`. The last event contains the summary.
pub(crate) fn run(plan: &Branch, options: Options, cancel: &Cancel, sink: &EventSink) -> Summary {
    let started = Instant::now();
    let tests = plan.tests();
    let is_shuffled = options.shuffle
        || plan
            .any(&|Branch { group, .. }| group.shuffle && (options.seeded || group.seed.is_none()));
    if is_shuffled {
        peer_base::util::variables::mark_used("PEER_SEED");
    }
    let seed = is_shuffled.then_some(options.seed);
    sink.send(Event::RunStarted {
        tests: tests.len(),
        seed,
        slots: options.slots,
    });
    // Subscribe before the limiter does, so that the interrupt is reported before any of its
    // consequences.
    let reported = {
        let sink = sink.clone();
        cancel.subscribe(move || sink.send(Event::Interrupted))
    };
    let (limiter, limited) = Limiter::of_run(options.slots, cancel);
    let results = Results::new(sink, options.filtered, options.keeps_output);
    let surroundings = Surroundings::of_run(options.factor);
    let scheduler = Scheduler {
        options,
        cancel,
        sink,
        results,
    };
    // The settings of `peer::main!` also apply to the peers that belong to no running test.
    scope::root().incidents().add_policy(plan.group.policy());
    scheduler.group(
        plan,
        &Context {
            surroundings,
            limiter,
            round: None,
            owners: Vec::new(),
        },
    );
    // Unsubscribe. If an interrupt is being reported right now, this waits until that is done.
    drop((limited, reported));
    let interrupted = cancel.is_interrupted();
    if interrupted {
        // Ignored tests get a result even after an interrupt.
        for test in &tests {
            if scheduler.is_ignored(test) && !scheduler.results.has(test) {
                scheduler.results.skip(test, &ignored(test));
            }
        }
    }
    let summary = scheduler
        .results
        .end(tests.len(), interrupted, started.elapsed());
    if let Some(problem) = slots::take_problem() {
        sink.note("", Note::Problem(problem));
    }
    sink.send(Event::RunFinished(summary.clone()));
    summary
}

struct Scheduler<'a> {
    options: Options,
    cancel: &'a Cancel,
    sink: &'a EventSink,
    results: Results<'a>,
}

/// The state that a group passes down to its tests and nested groups.
#[derive(Clone)]
struct Context {
    surroundings: Surroundings,
    limiter: Limiter,
    /// The current round and the number of rounds of the innermost repeated group.
    round: Option<(u32, u32)>,
    /// One entry for each enclosing group that has a scope. The string is the path of the hook
    /// under which the group is reported. The flag is set when one of the group's linked peers goes
    /// down.
    owners: Vec<(String, Arc<AtomicBool>)>,
}

impl Context {
    fn enter(&mut self, open: &Open) {
        open.provide(&mut self.surroundings);
        self.owners.push((open.owner.clone(), open.has_crashed()));
    }

    /// If a linked peer of an enclosing group went down, returns the verdict with which the
    /// remaining tests are skipped.
    fn crashed(&self) -> Option<TestVerdict> {
        let crashed = self
            .owners
            .iter()
            .find(|(_, crashed)| crashed.load(Ordering::Relaxed));
        crashed.map(|(init, _)| TestVerdict::Skipped(SkippedBy::Init(init.clone())))
    }
}

impl Scheduler<'_> {
    fn is_ignored(&self, test: &Test) -> bool {
        test.ignore.is_some() && !self.options.ignored
    }

    fn hooks(&self) -> Hooks<'_> {
        Hooks {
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
    fn has_work(&self, branch: &Branch) -> bool {
        branch
            .tests()
            .into_iter()
            .any(|test| !self.is_ignored(test))
    }

    fn show(&self, name: &str) -> Option<Show> {
        self.options.live.then(|| self.sink.show(name))
    }

    /// Returns a callback that reports a long wait for slots that other runs hold.
    fn on_wait<'a>(&'a self, name: &'a str, kind: UnitKind) -> impl FnMut(&SlotWait) + 'a {
        move |wait| {
            self.sink.send(Event::UnitWaiting {
                name: name.to_owned(),
                kind,
                wait: wait.clone(),
            })
        }
    }

    /// Runs all rounds of a group, or of the suite.
    fn group(&self, branch: &Branch, context: &Context) -> Tally {
        if !self.has_work(branch) {
            return self.skip_all(branch, &TestVerdict::Passed);
        }
        let (group, mut context, mut total) = (branch.group, context.clone(), Tally::default());
        context.surroundings.enter(group, self.options.factor);
        for round in 1..=group.repeat.rounds {
            if group.repeat.rounds > 1 {
                context.round = Some((round, group.repeat.rounds));
            }
            // `None` means that the run was interrupted or `--fail-fast` has stopped it, so no
            // further round starts.
            let Some(limiter) = self.reserve(branch, &context.limiter) else {
                break;
            };
            let tally = self.between(
                branch,
                &Context {
                    limiter,
                    ..context.clone()
                },
                round,
            );
            total.add(tally);
            let met = group.repeat.until.is_some_and(|until| tally.meets(until));
            if tally.stop || met || context.crashed().is_some() {
                break;
            }
        }
        total
    }

    /// If the group has a `weight`, reserves the slots for the group and everything nested in it.
    /// Returns the limiter for the group's contents.
    fn reserve(&self, branch: &Branch, limiter: &Limiter) -> Option<Limiter> {
        if self.cancel.is_interrupted() || self.has_failed_fast() {
            return None;
        }
        let (Some(weight), Some(init)) = (branch.group.weight, branch.init) else {
            return Some(limiter.clone());
        };
        let all = reservation(branch, self.options.ignored, self.options.slots);
        limiter.reserve(weight, all, &mut self.on_wait(&init.path(), UnitKind::Hook))
    }

    /// Runs one round of a group, including its init hook and its end hook. Both hooks use the same
    /// scope.
    fn between(&self, branch: &Branch, context: &Context, round: u32) -> Tally {
        let Some(owner) = branch.owner() else {
            return self.round(branch, context, None, round);
        };
        let tests: Vec<_> = branch.tests().into_iter().map(Test::path).collect();
        let (first, mut inside) = (tests.first().cloned().unwrap_or_default(), context.clone());
        let open = || self.open(branch, context, (&owner.path(), &first));
        if self.options.lasting.is_some() {
            let lasting = Lasting::of(branch.group);
            if let Err(refusal) = lasting.enter((branch, &first), self.hooks(), open, |open| {
                inside.enter(open)
            }) {
                return self.refuse(branch, refusal);
            }
            let tally = self.round(branch, &inside, None, round);
            // The hooks' thread must be the one that drops the fixtures.
            drop(inside);
            lasting.leave(&first, tally.failed > 0);
            return tally;
        }
        let mut open = match open() {
            Ok(open) => open,
            Err(refusal) => return self.refuse(branch, refusal),
        };
        inside.enter(&open);
        let tally = self.round(branch, &inside, Some(&mut open), round);
        drop(inside);
        let slot = |path: &str| {
            context
                .limiter
                .acquire(1, &mut self.on_wait(path, UnitKind::Hook))
        };
        let closed = self.hooks().close(open, (tests, tally.failed > 0), &slot);
        Tally {
            failed: tally.failed + closed.failed,
            stop: closed.stop,
            ..tally
        }
    }

    /// Waits for a slot, and opens the group of the hook `owner` for `test`.
    fn open(
        &self,
        branch: &Branch,
        context: &Context,
        (owner, test): (&str, &str),
    ) -> Result<Open, Refusal> {
        let permit = branch.init.and_then(|_| {
            context
                .limiter
                .acquire(1, &mut self.on_wait(owner, UnitKind::Hook))
        });
        // A peer may have crashed during the wait for slots.
        let verdict = context.crashed();
        if verdict.is_some() || branch.init.is_some() && permit.is_none() {
            return Err(Refusal {
                verdict,
                has_failed: false,
            });
        }
        let show = self.options.live.then(|| {
            self.options
                .lasting
                .as_ref()
                .unwrap_or(self.sink)
                .show(owner)
        });
        self.hooks()
            .open(branch, &context.surroundings, show, Some(test.to_owned()))
    }

    /// Reports the tests of a group that did not open.
    fn refuse(
        &self,
        branch: &Branch,
        Refusal {
            verdict,
            has_failed,
        }: Refusal,
    ) -> Tally {
        let tally = verdict
            .map(|why| self.skip_all(branch, &why))
            .unwrap_or_default();
        Tally {
            stop: true,
            failed: usize::from(has_failed),
            ..tally
        }
    }

    /// Runs one round of a group. Tests start in order when their slots are free. A nested group
    /// runs when its turn comes.
    fn round(
        &self,
        branch: &Branch,
        context: &Context,
        mut open: Option<&mut Open>,
        round: u32,
    ) -> Tally {
        let mut context = context.clone();
        if branch.init_case.is_some() || branch.end_case.is_some() {
            let Surroundings {
                levels,
                fixtures,
                limit,
                ..
            } = &mut context.surroundings;
            let (init, end, fixtures) = (branch.init_case, branch.end_case, fixtures.clone());
            levels.push(Level {
                init,
                end,
                fixtures,
                limit: *limit,
            });
        }
        let (context, is_sequence) = (&context, branch.group.sequence);
        let tally = &Mutex::new(Tally::default());
        thread::scope(|threads| {
            // If set, the remaining items are skipped with this verdict. It is set when an item of
            // a sequence fails, or when a peer that an init hook started has crashed.
            let mut broken: Option<TestVerdict> = None;
            for item in self.order(branch, round) {
                let permit = match item {
                    Item::Test(test) if broken.is_none() && !self.is_ignored(test) => {
                        context.limiter.acquire(
                            weight(test),
                            &mut self.on_wait(&test.path(), UnitKind::Test),
                        )
                    }
                    _ => None,
                };
                // A peer may have crashed during the wait for slots.
                broken = broken.or_else(|| self.crash(context, open.as_deref_mut(), tally));
                let failed = match (item, &broken, permit.filter(|_| !self.has_failed_fast())) {
                    (Item::Test(test), _, _) if self.is_ignored(test) => {
                        tally.lock().count(&self.results.skip(test, &ignored(test)));
                        None
                    }
                    (Item::Test(test), Some(why), _) => {
                        tally.lock().count(&self.results.skip(test, why));
                        None
                    }
                    (Item::Test(test), None, Some(permit)) => {
                        // Run the test on this thread if the following items would have to wait for
                        // it anyway.
                        let is_inline = is_sequence
                            || permit.is_everything() && self.options.campaign.is_none();
                        // The closure is cloned so that it can still run on this thread if spawning
                        // fails. The `Arc` lets both copies own the permit.
                        let permit = Arc::new(permit);
                        let run = move || {
                            let verdict = self.test(test, context, (permit, is_sequence));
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
                    (Item::Test(_), None, None) => None,
                    (Item::Group(inner), ..) => {
                        let nested = match &broken {
                            Some(why) => self.skip_all(inner, why),
                            None => self.group(inner, context),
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
    fn crash(
        &self,
        context: &Context,
        open: Option<&mut Open>,
        tally: &Mutex<Tally>,
    ) -> Option<TestVerdict> {
        let own = open.and_then(|open| self.hooks().crash(open));
        own.inspect(|_| tally.lock().failed += 1)
            .or_else(|| context.crashed())
    }

    /// Reports that everything in a group was skipped.
    fn skip_all(&self, branch: &Branch, why: &TestVerdict) -> Tally {
        let mut tally = Tally::default();
        for test in branch.tests() {
            let verdict = if self.is_ignored(test) {
                ignored(test)
            } else {
                why.clone()
            };
            tally.count(&self.results.skip(test, &verdict));
        }
        tally
    }

    fn order<'a>(&self, branch: &'a Branch, round: u32) -> Vec<&'a Item> {
        let mut items: Vec<&Item> = branch.items.iter().collect();
        let group = branch.group;
        // `--shuffle` does not reorder a sequence, because its tests depend on their order.
        if self.options.shuffle && !group.sequence || group.shuffle {
            let own = group.seed.filter(|_| !self.options.seeded);
            shuffled(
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
    fn test(
        &self,
        test: &'static Test,
        context: &Context,
        (permit, is_sequence): (Arc<Permit>, bool),
    ) -> TestVerdict {
        let (name, permit) = (test.path(), Mutex::new(Some(permit)));
        let _registered = running::register(&name);
        let mut around = context.surroundings.clone();
        around.limit = test.timetrap.map_or(around.limit, |limit| {
            attempt::scaled(limit, self.options.factor)
        });
        let is_pointless = || {
            context.crashed().is_some() || self.cancel.is_interrupted() || self.has_failed_fast()
        };
        let run = |run: Run<'_>| {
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
            let is_hidden =
                self.options.campaign.is_some() && run.seed.is_some() && runner::is_nextest();
            attempt::run(
                test,
                &around,
                self.show(&name).filter(|_| !is_hidden),
                self.cancel,
                Run {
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
                let finished = Finished::new(&name, Subject::Test(test), verdict, vec![outcome]);
                self.sink
                    .send(Event::Retried(Box::new(finished.in_round(round, rounds))));
            };
            let before = context.round.map_or(0, |(round, _)| {
                (round - 1).saturating_mul(test.repeat.rounds)
            });
            let (overall_round, mut of_campaign) = (before.saturating_add(own_round), None);
            let Tried {
                verdict,
                mut attempts,
                last,
            } = retry::run(test, is_pointless, retried, |number| {
                let announce =
                    &|scope: &Scope| self.results.started(&name, UnitKind::Test, scope, number);
                let (sink, timetrap) = (self.sink, around.limit);
                let attempting = Attempting {
                    test,
                    sink,
                    timetrap,
                    is_pointless: &is_pointless,
                    announce,
                    run: &run,
                };
                // A retry gets the campaign if the attempts before it have failed without reaching
                // their nemesis.
                match (overall_round == 1)
                    .then(|| self.campaign(attempting, &context.limiter, (&permit, is_sequence)))
                    .flatten()
                {
                    Some(CampaignOutcome::Campaign(verdict)) => {
                        of_campaign = Some(verdict);
                        AttemptOutcome::default()
                    }
                    Some(CampaignOutcome::Ordinary(outcome)) => *outcome,
                    None => nemesis::attempt(&attempting, overall_round),
                }
            });
            if let Some(verdict) = of_campaign {
                return verdict;
            }
            let init_failed = matches!(last.attempt.problem, Some(Problem::Init { .. }));
            attempts.push(self.results.report_init(last, verdict.fails()));
            let mut tally = Tally::default();
            tally.count(&verdict);
            let finished = Finished::new(&name, Subject::Test(test), verdict.clone(), attempts);
            self.results.finished(finished.in_round(round, rounds));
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
    fn campaign(
        &self,
        attempting: Attempting<'_>,
        limiter: &Limiter,
        (permit, is_sequence): (&Mutex<Option<Arc<Permit>>>, bool),
    ) -> Option<CampaignOutcome> {
        let test = attempting.test;
        nemesis::campaign(&Campaigning {
            attempting,
            limit: self.options.campaign?,
            parallel: if is_sequence {
                1
            } else {
                limiter.room_for(weight(test))
            },
            release: &|| drop(permit.lock().take()),
            acquire: &|| Some(Box::new(limiter.acquire(weight(test), &mut |_| {})?)),
            report: &|outcome, verdict, round| {
                let finished =
                    Finished::new(&test.path(), Subject::Test(test), verdict, vec![outcome]);
                let finished = if let Some(round) = round {
                    finished.in_round(round, OF_CAMPAIGN)
                } else {
                    finished
                };
                let headline = Rendered::of(&finished.report).headline;
                self.results.finished(finished);
                headline
            },
        })
    }
}

/// The verdict on a test with `#[ignore]`.
fn ignored(test: &Test) -> TestVerdict {
    TestVerdict::Ignored(test.ignore.unwrap_or_default().to_owned())
}
