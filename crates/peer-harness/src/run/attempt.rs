//! Runs one attempt of a test: calls its hooks, boots its nodes, runs its body within the time
//! limit, and cleans up.

use std::sync::Arc;
use std::time::{Duration, Instant};

use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts;
use peer_report::problem::Problem;
use peer_report::report::Blocked;
use peer_report::verdict::ShouldPanic;
use peer_runtime::scope::{Conclusion, Scope, Show};
use peer_runtime::verdicts::warning::Policy;

use super::booting::Booting;
use super::cancel::Cancel;
use super::group_scope::{drop_job, hook_job};
use super::nemesis::Run;
use super::shared::wire::Checked;
use super::shared::{Client, uses};
use super::worker::{Job, OwnNetwork, Purpose, Worker};
use crate::context::concurrent::Presence;
use crate::context::runner;
use crate::declare::{Body, Fixtures, Group, Hook, Inputs, Test, TestStatus, Value, synchronous};
use crate::event::Note;
use crate::everywhere;
use crate::outcome::{AttemptOutcome, Consequences, Ended, Raised, Remote, claim_panic};

/// What a test inherits from its groups.
#[derive(Clone, Debug, Default)]
pub(crate) struct Surroundings {
    /// The fixtures of the suite and the groups.
    pub(super) fixtures: Fixtures,
    /// The enclosing groups that have an `init_per_testcase` or `end_per_testcase` hook, outermost
    /// first.
    pub(super) levels: Vec<Level>,
    /// The time limit of the test. It also covers the test's init hooks.
    pub(super) limit: Duration,
    /// The scopes of the suite and the groups. The test may use their peers.
    pub(super) outer: Vec<Scope>,
    /// The hosts of the shared fixtures.
    pub(super) hosts: Vec<Arc<Client>>,
    /// Whether the test must create its own network. This is the case if an enclosing group has the
    /// argument `network`, but no group scope has created that network. Only a group with an init
    /// hook or an end hook has a scope.
    pub(super) needs_network: bool,
    /// What the groups have decided about warnings.
    pub(super) policy: Policy,
}

/// The time limit of a test without a `timetrap` of its own.
pub(crate) const TIMETRAP: Duration = Duration::from_secs(60);

impl Surroundings {
    /// The surroundings of the suite. `factor` multiplies all time limits.
    pub(crate) fn of_run(factor: f64) -> Self {
        Self {
            limit: scaled(TIMETRAP, factor),
            ..Self::default()
        }
    }

    /// Applies the arguments of `group`.
    pub(crate) fn enter(&mut self, group: &Group, factor: f64) {
        self.limit = group
            .timetrap
            .map_or(self.limit, |limit| scaled(limit, factor));
        self.needs_network |= group.network;
        self.policy = self.policy.and(group.policy());
    }
}

/// Multiplies a time limit.
pub(crate) fn scaled(limit: Duration, factor: f64) -> Duration {
    let scaled = Duration::try_from_secs_f64(limit.as_secs_f64() * factor);
    scaled
        .ok()
        .filter(|_| limit != Duration::MAX)
        .unwrap_or(Duration::MAX)
}

/// The hooks that a group runs around each test.
#[derive(Clone, Debug)]
pub(super) struct Level {
    pub(super) init: Option<&'static Hook>,
    pub(super) end: Option<&'static Hook>,
    /// The fixtures of the group and of the groups around it.
    pub(super) fixtures: Fixtures,
    /// The time limit for each `end_per_testcase` hook.
    pub(super) limit: Duration,
}

/// The fixtures that the `init_per_testcase` hooks returned. There is one entry for each `Level`
/// that has been initialized successfully. The whole list becomes `None` when the harness stops
/// waiting for the test.
type Passed = Arc<Mutex<Option<Vec<Option<Value>>>>>;

/// Returns `fixtures` together with the fixtures that the `init_per_testcase` hooks returned.
fn with(fixtures: &Fixtures, passed: &[Option<Value>]) -> Fixtures {
    fixtures.and(passed.iter().flatten().cloned())
}

/// Runs `test` once. If `show` is set, it receives the peers' output.
pub(super) fn run(
    test: &'static Test,
    around: &Surroundings,
    show: Option<Show>,
    cancel: &Cancel,
    Run {
        seed,
        on_start,
        notes,
    }: Run<'_>,
) -> AttemptOutcome {
    let note = |note| notes.borrow_mut().push(note);
    let network = (test.network || around.needs_network).then_some(OwnNetwork { seed });
    let runtime = test.runtime(around.levels.iter().any(|level| level.init.is_some()));
    let mut worker = Worker::new(&test.path(), runtime, show, cancel, &around.outer, network);
    worker.should_panic = test.should_panic != ShouldPanic::No;
    let scope = worker.scope().clone();
    let _present = Presence::of_scope(&scope);
    scope
        .incidents()
        .add_policy(around.policy.and(test.policy()));
    around
        .hosts
        .iter()
        .for_each(|host| uses::add(&scope, Arc::clone(host)));
    scope.set_test_options(test.devices());
    on_start(&scope);
    let since = Instant::now();
    let (passing, mut passed) = (Passed::new(Mutex::new(Some(Vec::new()))), Vec::new());
    let job = body_job(test, around, &passing, &scope);
    // An init hook that returns after its time limit has not passed.
    let close_inits = || passed = passing.lock().take().unwrap_or_default();
    let mut problem = worker
        .run_then(around.limit, Purpose::OnlyWork, job, close_inits)
        .err();
    let failed_at = problem
        .as_ref()
        .filter(|_| !test.should_panic.accepts(problem.as_ref()))
        .map(|problem| problem.at());
    // Take the recorded skip now, because the end hooks may also call `skip`.
    let lost_skip = scope
        .panics()
        .take_skip()
        .filter(|_| !problem.as_ref().is_some_and(Problem::is_skip));
    let took = since.elapsed();
    if let Some(Level {
        init: Some(init), ..
    }) = around.levels.get(passed.len())
    {
        problem = problem.map(|problem| problem.in_init(init.path()));
    }
    let mut outcome = AttemptOutcome::new(problem, took, worker.take_peers());
    outcome.attempt.labels = scope.labels();
    // Nextest prints the live output of a failed test. Only the bundle needs that of the teardown.
    scope.mute(failed_at.is_some() && runner::is_nextest());
    let mut teardown = Teardown {
        test,
        around,
        worker,
        outcome,
        failed_at,
        abandoned: Vec::new(),
    };
    teardown.keep_files_of_failure();
    teardown.run_ends(&passed);
    teardown.drop_fixtures(passed);
    teardown.keep_files_of_failure();
    let why = if teardown.outcome.attempt.problem.is_some() {
        "the test failed"
    } else {
        "the test ended"
    };
    let conclusion = teardown
        .worker
        .conclude(why, ended(test, &teardown.outcome));
    let Checked {
        failures: mut of_hosts,
        warnings,
    } = uses::check(&scope);
    let failed_at = teardown.failed_at;
    let mut outcome = teardown.join(timeouts::now());
    apply(test, &mut outcome, conclusion, warnings, note);
    of_hosts.retain(|_| ended(test, &outcome) != Ended::Failed);
    outcome.attempt.problem = of_hosts
        .first()
        .and_then(Remote::problem)
        .or(outcome.attempt.problem);
    let passes = test.should_panic.accepts(outcome.attempt.problem.as_ref());
    let has_report = !passes && !outcome.attempt.is_skip();
    outcome
        .attempt
        .problem
        .iter_mut()
        .for_each(|problem| claim_panic(problem, &scope, has_report));
    if has_report {
        outcome.keep_files(&scope);
        outcome.note_tracing();
        if let (Some(Problem::TimedOut(_)), Some(progress)) =
            (&outcome.attempt.problem, scope.progress().finish())
        {
            let hint = "the `timetrap` must cover its `budget`, its `check_timeout` and shrinking; \
                        a check that blocks its thread cannot time out, and needs \
                        `spawn_blocking`";
            outcome.attempt.comments.push(format!(
                "an exploration was still running ({progress}); {hint}"
            ));
        }
    }
    // Include the output of the groups' peers only if the test failed.
    outcome.attempt.output = scope.output(if passes { &[] } else { scope.outer() }, true);
    outcome.attempt.drop_repeated_output();
    of_hosts
        .into_iter()
        .for_each(|crash| crash.add_to(&mut outcome.attempt));
    if let Some(at) = failed_at {
        peer_runtime::scope::settle_fully(&scope);
        outcome.diagnose(&scope, at);
        outcome.add_shared_output(&scope);
        uses::add_evidence(&scope, &mut outcome.attempt, at);
        outcome.add_facts(&scope);
    }
    outcome.attempt.comments.splice(0..0, scope.comments());
    // Do not report an ineffective `skip` call if the test was abandoned. The call might still have
    // taken effect if the test had continued.
    let may_have_skipped = outcome
        .attempt
        .problem
        .as_ref()
        .is_some_and(Problem::is_abandoned);
    outcome.attempt.lost_skip = lost_skip.filter(|_| has_report && !may_have_skipped);
    outcome.attempt.directory = match scope.clear(!has_report) {
        Ok(Some(directory)) if !has_report => {
            note(Note::DirectoryKept(directory));
            None
        }
        Ok(directory) => directory,
        Err(error) => {
            note(Note::Problem(error.to_string()));
            None
        }
    };
    if !has_report {
        scope.note_stale_handles();
        let blocked = outcome.attempt.blocked.iter().cloned();
        blocked.for_each(|blocked| note(Note::Blocked(blocked)));
    }
    scope.forget_peers();
    outcome
}

/// Creates the job that runs the test's init hooks, boots its nodes and runs its body.
fn body_job(test: &'static Test, around: &Surroundings, passed: &Passed, scope: &Scope) -> Job {
    let (passed, scope) = (Arc::clone(passed), scope.clone());
    let (levels, fixtures) = (around.levels.clone(), around.fixtures.clone());
    // If there are no init hooks, start booting the nodes now, while the test's thread is still
    // starting.
    let early = levels
        .iter()
        .all(|level| level.init.is_none())
        .then(|| Booting::begin(test, &scope));
    Box::new(move || {
        Box::pin(async move {
            let visible = |fixtures| with(fixtures, passed.lock().as_deref().unwrap_or_default());
            for Level { init, fixtures, .. } in &levels {
                let value = match init {
                    Some(init) => (init.run)(&Inputs {
                        fixtures: visible(fixtures),
                        ..Inputs::default()
                    })
                    .await
                    .map_err(Raised::Error)?,
                    None => None,
                };
                // If the harness has abandoned the attempt, `passed` holds `None`. The early return
                // then drops the fixture here, on the thread that created it.
                let mut passed = passed.lock();
                let Some(passed) = passed.as_mut() else {
                    return Ok(None);
                };
                passed.push(value);
            }
            let fixtures = visible(&fixtures);
            let booting = early.unwrap_or_else(|| Booting::begin(test, &scope));
            let nodes = booting.nodes().await?;
            match test.body {
                Body::Here(body) => body(&Inputs {
                    nodes: Some(nodes),
                    fixtures,
                    ..Inputs::default()
                })
                .await
                .map_err(Raised::Error),
                Body::Given(body) => synchronous(|| body.run()).await.map_err(Raised::Error),
                Body::Everywhere(_) => everywhere::run(test, &nodes).await.map_err(Raised::Problem),
            }
            .map(|()| None)
        })
    })
}

/// The cleanup after the test body: runs the `end_per_testcase` hooks, then drops the test's
/// fixtures. The peers are still running during this cleanup.
struct Teardown<'a> {
    test: &'a Test,
    around: &'a Surroundings,
    worker: Worker,
    outcome: AttemptOutcome,
    /// When the body failed, or else when an end hook failed.
    failed_at: Option<Instant>,
    /// The abandoned hooks that may still block a thread, each with its worker.
    abandoned: Vec<(String, Worker)>,
}

impl Teardown<'_> {
    /// Runs the `end_per_testcase` hooks, innermost first, for each group whose `init_per_testcase`
    /// has passed. A failing end hook fails a test that had passed.
    fn run_ends(&mut self, passed: &[Option<Value>]) {
        let around = self.around;
        for last in (0..passed.len()).rev() {
            let Level {
                end: Some(end),
                fixtures,
                limit,
                ..
            } = &around.levels[last]
            else {
                continue;
            };
            // First give an abandoned body time to drop the values that it owns.
            self.worker.settle();
            let status = Some(status(self.test, self.outcome.attempt.problem.as_ref()));
            let inputs = Inputs {
                status,
                fixtures: with(fixtures, &passed[..=last]),
                ..Inputs::default()
            };
            if let Err(problem) = self.run_beside(end.path(), *limit, hook_job(end, inputs))
                && !problem.is_skip()
            {
                self.fail(end.path(), problem);
            }
        }
    }

    /// Drops the fixtures that the `init_per_testcase` hooks returned. If a drop fails, the test
    /// fails even if it had passed.
    fn drop_fixtures(&mut self, passed: Vec<Option<Value>>) {
        let around = self.around;
        let last = passed
            .iter()
            .rposition(Option::is_some)
            .map(|last| &around.levels[last]);
        let Some(Level {
            init: Some(init),
            limit,
            ..
        }) = last
        else {
            return;
        };
        self.worker.settle();
        if let Err(problem) = self.run_beside(
            init.path(),
            *limit,
            drop_job(Fixtures::default().and(passed.into_iter().flatten())),
        ) && (!matches!(problem, Problem::NotRun(_)) || self.passes())
        {
            self.fail(init.path(), Problem::Drop(Box::new(problem)));
        }
    }

    /// Runs a cleanup job on a separate thread, because the test may still be blocking its own
    /// thread.
    fn run_beside(&mut self, hook: String, limit: Duration, job: Job) -> Result<(), Problem> {
        let mut beside = self.worker.beside(&hook);
        let result = beside.run(limit, Purpose::Cleanup, job);
        if result.is_err() && self.passes() {
            // The test had passed, so its report will be about this hook's failure. Replace the
            // snapshot of the peers from the end of the test body with the snapshot from the end of
            // the hook.
            self.outcome.peers = beside.take_peers();
        }
        if result.as_ref().is_err_and(Problem::is_abandoned) {
            self.abandoned.push((hook, beside));
        }
        result.map(drop)
    }

    /// Copies the files of the nodes if the test has failed, or if an incident is about to fail it.
    fn keep_files_of_failure(&mut self) {
        let scope = self.worker.scope();
        if !self.passes() || scope.incidents().has_failure() {
            self.outcome.keep_files(scope);
        }
    }

    fn passes(&self) -> bool {
        self.test
            .should_panic
            .accepts(self.outcome.attempt.problem.as_ref())
    }

    /// Records that `hook` failed. A test that passed or was skipped now fails. A test that had
    /// already failed keeps its first problem, and its report also lists the hook's problem.
    fn fail(&mut self, hook: String, mut problem: Problem) {
        let after_skip = self.outcome.attempt.is_skip();
        if after_skip || self.passes() {
            self.failed_at = Some(problem.at());
            self.outcome.attempt.problem = Some(Problem::End {
                hook,
                after_skip,
                problem: Box::new(problem),
            });
        } else {
            claim_panic(&mut problem, self.worker.scope(), true);
            self.outcome.attempt.later.push((hook, problem));
        }
    }

    /// Waits for the threads of the test and of any abandoned hooks to exit. `since` is the time at
    /// which the scope ended.
    fn join(self, since: Instant) -> AttemptOutcome {
        let Self {
            test,
            mut worker,
            mut outcome,
            abandoned,
            ..
        } = self;
        outcome.attempt.blocked.extend(
            worker
                .join(since)
                .map(|after| Blocked { hook: None, after }),
        );
        // A crash that happened just before the scope ended also fails the test.
        if outcome
            .attempt
            .problem
            .as_ref()
            .is_none_or(Problem::is_skip)
            || test.should_panic.accepts(outcome.attempt.problem.as_ref())
        {
            outcome.attempt.problem = worker
                .take_crash()
                .map(Problem::Crashed)
                .or(outcome.attempt.problem);
        }
        for (hook, mut worker) in abandoned {
            outcome
                .attempt
                .blocked
                .extend(worker.join(since).map(|after| Blocked {
                    hook: Some(hook),
                    after,
                }));
        }
        outcome
    }
}

fn ended(test: &Test, outcome: &AttemptOutcome) -> Ended {
    match &outcome.attempt.problem {
        problem if test.should_panic.accepts(problem.as_ref()) => Ended::Passed,
        Some(problem) if problem.is_skip() => Ended::CutShort,
        _ => Ended::Failed,
    }
}

/// Lets the incidents of the test's scope replace a pass or a skip, and reports its warnings and
/// those `of_hosts`.
fn apply(
    test: &Test,
    outcome: &mut AttemptOutcome,
    conclusion: Conclusion,
    of_hosts: Vec<String>,
    note: impl Fn(Note),
) {
    if let Some(error) = conclusion.lost_network {
        let consequence = outcome
            .attempt
            .problem
            .replace(Problem::NotRun(error.to_string()));
        outcome
            .attempt
            .comments
            .extend(consequence.map(|problem| problem.to_string()));
    }
    let ended = ended(test, outcome);
    let Consequences { problem, warnings } = Consequences::of(conclusion.incidents, ended);
    let warnings = [warnings, of_hosts].concat();
    if ended != Ended::Failed {
        warnings
            .iter()
            .for_each(|line| note(Note::Caveat(line.clone())));
    }
    outcome.attempt.problem = problem.or(outcome.attempt.problem.take());
    // Also add the lines as comments, because JSON and JUnit reports contain comments but not
    // notes.
    outcome.attempt.comments.extend(warnings);
    outcome
        .attempt
        .comments
        .extend(Consequences::of_group(conclusion.of_groups, ended));
}

/// The `TestStatus` that is passed to the `end_per_testcase` hooks.
fn status(test: &Test, problem: Option<&Problem>) -> TestStatus {
    match problem {
        problem if test.should_panic.accepts(problem) => TestStatus::Passed,
        Some(Problem::TimedOut(limit)) => TestStatus::TimedOut(*limit),
        Some(problem) if problem.is_skip() => TestStatus::Skipped(problem.to_string()),
        Some(Problem::Init { hook, problem }) => {
            TestStatus::Skipped(format!("`{hook}` failed: {problem}"))
        }
        Some(problem) => TestStatus::Failed {
            reason: problem.to_string(),
            place: problem.location().map(ToString::to_string),
        },
        None => TestStatus::Failed {
            reason: "it did not panic as expected".to_owned(),
            place: Some(test.place.to_string()),
        },
    }
}
