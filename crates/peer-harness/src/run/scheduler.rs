//! Walks through the tree of groups and tests. Starts each test when enough slots are free, and runs the hooks around
//! the tests.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use peer_base::util::mutex::Mutex;
use peer_report::problem::Problem;
use peer_report::verdict::{SkippedBy, TestVerdict};
use peer_runtime::resources::slots::{self, Wait};
use peer_runtime::scope::{self, Scope, Show};

use super::attempt::{self, Level, Surroundings};
use super::cancel::Cancel;
use super::group_scope::GroupScope;
use super::nemesis::{self, Attempting, OnStart};
use super::options::Options;
use super::permits::Limiter;
use super::results::Results;
use super::retry::{self, Tried};
use super::tally::Tally;
use crate::declare::{Fixtures, Hook, Test};
use crate::event::{Event, EventSink, Note, Summary, UnitKind};
use crate::outcome::{AttemptOutcome, Ended, Finished, Subject};
use crate::plan::{Branch, Item, reservation, shuffled, weight};
use crate::running;

/// The time limit of a test without a `timetrap` of its own.
const TIMETRAP: Duration = Duration::from_secs(60);

/// Runs all tests in `plan`, and sends the events to `sink`. The last event contains the summary.
pub(crate) fn run(plan: &Branch, options: Options, cancel: &Cancel, sink: &EventSink) -> Summary {
    let started = Instant::now();
    let tests = plan.tests();
    let is_shuffled =
        options.shuffle || plan.any(&|Branch { group, .. }| group.shuffle && (options.seeded || group.seed.is_none()));
    let seed = is_shuffled.then_some(options.seed);
    sink.send(Event::RunStarted { tests: tests.len(), seed, slots: options.slots });
    // Subscribe before the limiter does, so that the interrupt is reported before any of its consequences.
    let reported = {
        let sink = sink.clone();
        cancel.subscribe(move || sink.send(Event::Interrupted))
    };
    let (limiter, limited) = Limiter::of_run(options.slots, cancel);
    let results = Results::new(sink, options.filtered, options.keeps_output);
    let scheduler = Scheduler { options, cancel, sink, results };
    let surroundings = Surroundings { limit: scheduler.limit(TIMETRAP), ..Surroundings::default() };
    // The settings of `peer::main!` also apply to the peers that belong to no running test.
    scope::root().incidents().add_policy(plan.group.policy());
    scheduler.group(plan, &Context { surroundings, limiter, round: None, owners: Vec::new() });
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
    let summary = scheduler.results.end(tests.len(), interrupted, started.elapsed());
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
    /// One entry for each enclosing group that has a scope. The string is the path of the hook under which the group is
    /// reported. The flag is set when one of the group's linked peers goes down.
    owners: Vec<(String, Arc<AtomicBool>)>,
}

impl Context {
    /// If a linked peer of an enclosing group went down, returns the verdict with which the remaining tests are
    /// skipped.
    fn crashed(&self) -> Option<TestVerdict> {
        let crashed = self.owners.iter().find(|(_, crashed)| crashed.load(Ordering::Relaxed));
        crashed.map(|(init, _)| TestVerdict::Skipped(SkippedBy::Init(init.clone())))
    }
}

impl Scheduler<'_> {
    fn is_ignored(&self, test: &Test) -> bool {
        test.ignore.is_some() && !self.options.ignored
    }

    /// Multiplies a time limit by the factor of this run.
    fn limit(&self, limit: Duration) -> Duration {
        let scaled = Duration::try_from_secs_f64(limit.as_secs_f64() * self.options.factor);
        scaled.ok().filter(|_| limit != Duration::MAX).unwrap_or(Duration::MAX)
    }

    /// Whether a failure keeps further tests from starting.
    fn has_failed_fast(&self) -> bool {
        self.options.fail_fast && self.results.has_failure()
    }

    /// Whether any test of a group would run. If none would, the group's hooks do not run either.
    fn has_work(&self, branch: &Branch) -> bool {
        branch.tests().into_iter().any(|test| !self.is_ignored(test))
    }

    fn show(&self, name: &str) -> Option<Show> {
        self.options.live.then(|| self.sink.show(name))
    }

    /// Returns a callback that reports a long wait for slots that other runs hold.
    fn on_wait<'a>(&'a self, name: &'a str, kind: UnitKind) -> impl FnMut(&Wait) + 'a {
        move |wait| self.sink.send(Event::UnitWaiting { name: name.to_owned(), kind, wait: wait.clone() })
    }

    /// Runs all rounds of a group, or of the suite.
    fn group(&self, branch: &Branch, context: &Context) -> Tally {
        if !self.has_work(branch) {
            return self.skip_all(branch, &TestVerdict::Passed);
        }
        let (group, mut context, mut total) = (branch.group, context.clone(), Tally::default());
        if let Some(limit) = group.timetrap {
            context.surroundings.limit = self.limit(limit);
        }
        context.surroundings.needs_network |= group.network;
        context.surroundings.policy = context.surroundings.policy.and(group.policy());
        for round in 1..=group.repeat.rounds {
            if group.repeat.rounds > 1 {
                context.round = Some((round, group.repeat.rounds));
            }
            // `None` means that the run was interrupted or `--fail-fast` has stopped it, so no further round starts.
            let Some(limiter) = self.reserve(branch, &context.limiter) else { break };
            let tally = self.between(branch, &Context { limiter, ..context.clone() }, round);
            total.add(tally);
            let met = group.repeat.until.is_some_and(|until| tally.meets(until));
            if tally.stop || met || context.crashed().is_some() {
                break;
            }
        }
        total
    }

    /// If the group has a `weight`, reserves the slots for the group and everything nested in it. Returns the limiter
    /// for the group's contents.
    fn reserve(&self, branch: &Branch, limiter: &Limiter) -> Option<Limiter> {
        if self.cancel.is_interrupted() || self.has_failed_fast() {
            return None;
        }
        let (Some(weight), Some(init)) = (branch.group.weight, branch.init) else { return Some(limiter.clone()) };
        let all = reservation(branch, self.options.ignored, self.options.slots);
        limiter.reserve(weight, all, &mut self.on_wait(&init.path(), UnitKind::Hook))
    }

    /// Runs one round of a group, including its init hook and its end hook. Both hooks use the same scope.
    fn between(&self, branch: &Branch, context: &Context, round: u32) -> Tally {
        let Some(owner) = branch.owner() else { return self.round(branch, context, None, round) };
        let owner = &*owner.path();
        let permit = branch.init.and_then(|_| context.limiter.acquire(1, &mut self.on_wait(owner, UnitKind::Hook)));
        // A peer may have crashed during the wait for slots.
        if let Some(why) = context.crashed() {
            return self.skip_all(branch, &why);
        }
        if branch.init.is_some() && permit.is_none() {
            return Tally::default();
        }
        let name = if branch.name().is_empty() { "suite" } else { branch.name() };
        let mut context = context.clone();
        let needs_network = std::mem::take(&mut context.surroundings.needs_network);
        let mut scope =
            GroupScope::new(name, self.show(owner), self.cancel, &context.surroundings.outer, needs_network);
        scope.scope().incidents().add_policy(context.surroundings.policy);
        if let Some(init) = branch.init {
            match self.hook(init, &mut scope, &context) {
                Ok(fixtures) => context.surroundings.fixtures = fixtures,
                Err(failed) => {
                    let is_skip = |failed: &AttemptOutcome| failed.attempt.is_skip();
                    let ended = if is_skip(&failed) { Ended::Skipped } else { Ended::Failed };
                    let incident = scope.conclude(ended, (self.sink, owner));
                    let crash = if ended == Ended::Skipped { scope.crash() } else { None };
                    let mut failed = crash.or(incident).unwrap_or(failed);
                    let was_skipped = is_skip(&failed);
                    let was_interrupted = matches!(failed.attempt.problem, Some(Problem::Interrupted));
                    // End the scope first, so that the hook's report can mention a thread that is still blocked.
                    scope.end(was_skipped, Some(&mut failed), (self.sink, owner));
                    let why = self.results.hook_failed(owner, *failed);
                    let tally = if was_interrupted { Tally::default() } else { self.skip_all(branch, &why) };
                    return Tally { stop: true, failed: usize::from(!was_skipped), ..tally };
                }
            }
        }
        drop(permit);
        context.owners.push((owner.to_owned(), scope.has_crashed()));
        context.surroundings.outer.push(scope.scope().clone());
        let mut tally = self.round(branch, &context, Some(&mut scope), round);
        if let Some(crash) = scope.crash() {
            self.results.hook_failed(owner, *crash);
            tally.failed += 1;
        }
        let mut failures = Vec::new();
        if let Some(end) = branch.end {
            let path = end.path();
            // An end hook runs even after an interrupt. In that case it runs without a slot.
            let _permit = context.limiter.acquire(1, &mut self.on_wait(&path, UnitKind::Hook));
            failures.extend(self.hook(end, &mut scope, &context).err().map(|failed| (path, failed)));
        }
        let fixtures = std::mem::take(&mut context.surroundings.fixtures);
        let registered = running::register(owner);
        let dropped = scope.drop_fixtures(fixtures, context.surroundings.limit);
        drop(registered);
        failures.extend(dropped.err().map(|failed| (owner.to_owned(), failed)));
        failures.extend(scope.conclude(Ended::Passed, (self.sink, owner)).map(|failed| (owner.to_owned(), failed)));
        // Put the crash at the front of the list. If the hooks' thread is still blocked, `scope.end` records that in
        // the last failure of the list, and the blocked thread should not be attributed to the crash.
        failures.splice(0..0, scope.crash().map(|crash| (owner.to_owned(), crash)));
        tally.failed += failures.iter().filter(|(_, failed)| !failed.attempt.is_skip()).count();
        tally.stop = scope.has_crashed().load(Ordering::Relaxed);
        let last = failures.last_mut().map(|(_, failed)| &mut **failed);
        scope.end(tally.failed == 0, last, (self.sink, owner));
        for (name, failed) in failures {
            self.results.hook_failed(&name, *failed);
        }
        tally
    }

    /// Runs a hook. On success, returns the inherited fixtures plus the hook's own fixture. On failure, returns the
    /// hook's outcome.
    fn hook(
        &self,
        hook: &'static Hook,
        scope: &mut GroupScope,
        context: &Context,
    ) -> Result<Fixtures, Box<AttemptOutcome>> {
        let Surroundings { fixtures, limit, .. } = &context.surroundings;
        let path = hook.path();
        let _registered = running::register(&path);
        self.results.started(&path, UnitKind::Hook, scope.scope(), 1);
        let result = scope.run_hook(hook, fixtures, *limit);
        if result.is_ok() {
            self.results.hook_passed(&path);
        }
        result
    }

    /// Runs one round of a group. Tests start in order when their slots are free. A nested group runs when its turn
    /// comes.
    fn round(&self, branch: &Branch, context: &Context, mut scope: Option<&mut GroupScope>, round: u32) -> Tally {
        let mut context = context.clone();
        if branch.init_case.is_some() || branch.end_case.is_some() {
            let Surroundings { levels, fixtures, limit, .. } = &mut context.surroundings;
            let (init, end, fixtures) = (branch.init_case, branch.end_case, fixtures.clone());
            levels.push(Level { init, end, fixtures, limit: *limit });
        }
        let (context, is_sequence) = (&context, branch.group.sequence);
        let tally = &Mutex::new(Tally::default());
        thread::scope(|threads| {
            // If set, the remaining items are skipped with this verdict. It is set when an item of a sequence fails, or
            // when a peer that an init hook started has crashed.
            let mut broken: Option<TestVerdict> = None;
            for item in self.order(branch, round) {
                let permit = match item {
                    Item::Test(test) if broken.is_none() && !self.is_ignored(test) => {
                        context.limiter.acquire(weight(test), &mut self.on_wait(&test.path(), UnitKind::Test))
                    }
                    _ => None,
                };
                // A peer may have crashed during the wait for slots.
                broken = broken.or_else(|| self.crash(branch, context, scope.as_deref_mut(), tally));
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
                        // Run the test on this thread if the following items would have to wait for it anyway.
                        let is_inline = is_sequence || permit.is_everything();
                        // The closure is cloned so that it can still run on this thread if spawning fails. The `Arc`
                        // lets both copies own the permit.
                        let permit = Arc::new(permit);
                        let run = move || {
                            let verdict = self.test(test, context);
                            drop(permit);
                            let mut tally = tally.lock();
                            tally.count(&verdict);
                            // A test that was skipped because its init hook failed counts as a failure.
                            tally.failed += usize::from(matches!(verdict, TestVerdict::Skipped(_)));
                            verdict
                        };
                        let spawned = !is_inline && thread::Builder::new().spawn_scoped(threads, run.clone()).is_ok();
                        (!spawned && run().fails()).then(|| test.path())
                    }
                    // Start no test, because the run was interrupted or `--fail-fast` has stopped it.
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
                broken = broken.or_else(|| failed.map(|name| TestVerdict::Skipped(SkippedBy::Sequence(name))));
            }
        });
        *tally.lock()
    }

    /// If a linked peer of this group or of an enclosing group went down, returns the verdict with which the rest of
    /// the round is skipped. Also reports the crash if it happened in this group.
    fn crash(
        &self,
        branch: &Branch,
        context: &Context,
        scope: Option<&mut GroupScope>,
        tally: &Mutex<Tally>,
    ) -> Option<TestVerdict> {
        let Some((crash, owner)) = scope.and_then(GroupScope::crash).zip(branch.owner()) else {
            return context.crashed();
        };
        tally.lock().failed += 1;
        Some(self.results.hook_failed(&owner.path(), *crash))
    }

    /// Reports that everything in a group was skipped.
    fn skip_all(&self, branch: &Branch, why: &TestVerdict) -> Tally {
        let mut tally = Tally::default();
        for test in branch.tests() {
            let verdict = if self.is_ignored(test) { ignored(test) } else { why.clone() };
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
            shuffled(&mut items, own.unwrap_or(self.options.seed), branch.name(), round);
        }
        items
    }

    /// Runs all rounds of a test. Returns the verdict of the first round that failed, or of the last round if none
    /// failed.
    fn test(&self, test: &'static Test, context: &Context) -> TestVerdict {
        let name = test.path();
        let _registered = running::register(&name);
        let mut around = context.surroundings.clone();
        around.limit = test.timetrap.map_or(around.limit, |limit| self.limit(limit));
        let is_pointless = || context.crashed().is_some() || self.cancel.is_interrupted() || self.has_failed_fast();
        let mut total = TestVerdict::Passed;
        for round in 1..=test.repeat.rounds {
            let (round, rounds) = match (test.repeat.rounds, context.round) {
                (1, Some(of_group)) => of_group,
                (rounds, _) => (round, rounds),
            };
            let retried = |outcome: AttemptOutcome| {
                let verdict = outcome.attempt.verdict();
                let finished = Finished::new(&name, Subject::Test(test), verdict, vec![outcome]);
                self.sink.send(Event::Retried(Box::new(finished.in_round(round, rounds))));
            };
            let Tried { verdict, mut attempts, last } = retry::run(test, is_pointless, retried, |number| {
                let on_start = |scope: &Scope| self.results.started(&name, UnitKind::Test, scope, number);
                let run = |on_start: OnStart<'_>| {
                    attempt::run(test, &around, self.show(&name), (self.cancel, self.sink), on_start)
                };
                nemesis::attempt(Attempting {
                    test,
                    sink: self.sink,
                    is_pointless: &is_pointless,
                    on_start: &on_start,
                    run: &run,
                })
            });
            let init_failed = matches!(last.attempt.problem, Some(Problem::Init { .. }));
            attempts.push(self.results.report_init(last, verdict.fails()));
            let mut tally = Tally::default();
            tally.count(&verdict);
            let finished = Finished::new(&name, Subject::Test(test), verdict.clone(), attempts);
            self.results.finished(finished.in_round(round, rounds));
            if !total.fails() {
                total = verdict;
            }
            if init_failed || test.repeat.until.is_some_and(|until| tally.meets(until)) || is_pointless() {
                break;
            }
        }
        total
    }
}

/// The verdict on a test with `#[ignore]`.
fn ignored(test: &Test) -> TestVerdict {
    TestVerdict::Ignored(test.ignore.unwrap_or_default().to_owned())
}
