//! Runs one attempt of a test: calls its hooks, boots its nodes, runs its body within the time
//! limit, and cleans up.

use std::sync::Arc;
use std::time::{Duration, Instant};

use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts;
use peer_report::problem::Problem;
use peer_report::report::Blocked;
use peer_report::verdict::ShouldPanic;
use peer_runtime::scope::{LiveOutputSink, Scope, ScopeConclusion};
use peer_runtime::verdicts::warning::IncidentPolicy;

use super::booting::BootingNodes;
use super::cancel::CancelToken;
use super::group_scope::{drop_fixtures_job, hook_job};
use super::nemesis::TrialParams;
use super::shared::wire::CheckReply;
use super::shared::{FixtureClient, used_fixtures};
use super::worker::{JobPurpose, OwnNetwork, ScopeWorker, WorkerJob};
use crate::context::concurrent::RunningTestGuard;
use crate::context::runner;
use crate::declare::{
    Body, FixtureValue, Fixtures, Group, Hook, Inputs, Test, TestStatus, synchronous,
};
use crate::event::RunNote;
use crate::everywhere;
use crate::outcome::{
    AttemptOutcome, BodyStatus, FixtureEvidence, IncidentSummary, UnresolvedProblem,
    move_panic_into_problem,
};

/// What a test inherits from its groups.
#[derive(Clone, Debug, Default)]
pub(crate) struct InheritedContext {
    /// The fixtures of the suite and the groups.
    pub(super) fixtures: Fixtures,
    /// The enclosing groups that have an `init_per_testcase` or `end_per_testcase` hook, outermost
    /// first.
    pub(super) testcase_hooks: Vec<TestcaseHooks>,
    /// The time limit of the test. It also covers the test's init hooks.
    pub(super) timetrap: Duration,
    /// The scopes of the suite and the groups. The test may use their peers.
    pub(super) outer_scopes: Vec<Scope>,
    /// The hosts of the shared fixtures.
    pub(super) fixture_clients: Vec<Arc<FixtureClient>>,
    /// Whether the test must create its own network. This is the case if an enclosing group has the
    /// argument `network`, but no group scope has created that network. Only a group with an init
    /// hook or an end hook has a scope.
    pub(super) needs_network: bool,
    /// What the groups have decided about warnings.
    pub(super) policy: IncidentPolicy,
}

/// The time limit of a test without a `timetrap` of its own.
pub(crate) const DEFAULT_TIMETRAP: Duration = Duration::from_secs(60);

impl InheritedContext {
    /// The surroundings of the suite. `factor` multiplies all time limits.
    pub(crate) fn for_suite(factor: f64) -> Self {
        Self {
            timetrap: scale_time_limit(DEFAULT_TIMETRAP, factor),
            ..Self::default()
        }
    }

    /// Applies the arguments of `group`.
    pub(crate) fn enter_group(&mut self, group: &Group, factor: f64) {
        self.timetrap = group
            .timetrap
            .map_or(self.timetrap, |limit| scale_time_limit(limit, factor));
        self.needs_network |= group.network;
        self.policy = self.policy.merge(group.policy());
    }
}

/// Multiplies a time limit.
pub(crate) fn scale_time_limit(limit: Duration, factor: f64) -> Duration {
    let scaled = Duration::try_from_secs_f64(limit.as_secs_f64() * factor);
    scaled
        .ok()
        .filter(|_| limit != Duration::MAX)
        .unwrap_or(Duration::MAX)
}

/// The hooks that a group runs around each test.
#[derive(Clone, Debug)]
pub(super) struct TestcaseHooks {
    pub(super) init: Option<&'static Hook>,
    pub(super) end: Option<&'static Hook>,
    /// The fixtures of the group and of the groups around it.
    pub(super) fixtures: Fixtures,
    /// The time limit for each `end_per_testcase` hook.
    pub(super) limit: Duration,
}

/// The fixtures that the `init_per_testcase` hooks returned. There is one entry for each `TestcaseHooks`
/// that has been initialized successfully. The whole list becomes `None` when the harness stops
/// waiting for the test.
type TestcaseFixtures = Arc<Mutex<Option<Vec<Option<FixtureValue>>>>>;

/// Returns `fixtures` together with the fixtures that the `init_per_testcase` hooks returned.
fn with_testcase_fixtures(fixtures: &Fixtures, passed: &[Option<FixtureValue>]) -> Fixtures {
    fixtures.extended_with(passed.iter().flatten().cloned())
}

/// Runs `test` once. If `show` is set, it receives the peers' output.
pub(super) fn run(
    test: &'static Test,
    around: &InheritedContext,
    show: Option<LiveOutputSink>,
    cancel: &CancelToken,
    TrialParams {
        seed,
        on_start,
        notes,
    }: TrialParams<'_>,
) -> AttemptOutcome {
    let note = |note| notes.borrow_mut().push(note);
    let network = (test.network || around.needs_network).then_some(OwnNetwork { seed });
    let runtime = test.runtime_spec(
        around
            .testcase_hooks
            .iter()
            .any(|level| level.init.is_some()),
    );
    let mut worker = ScopeWorker::new(
        &test.path(),
        runtime,
        show,
        cancel,
        &around.outer_scopes,
        network,
    );
    worker.should_panic = test.should_panic != ShouldPanic::No;
    let scope = worker.scope().clone();
    let _present = RunningTestGuard::for_scope(&scope);
    scope
        .incidents()
        .add_policy(around.policy.merge(test.policy()));
    around
        .fixture_clients
        .iter()
        .for_each(|host| used_fixtures::add(&scope, Arc::clone(host)));
    scope.set_test_options(test.disk_and_clock_options());
    on_start(&scope);
    let since = Instant::now();
    let (passing, mut passed) = (
        TestcaseFixtures::new(Mutex::new(Some(Vec::new()))),
        Vec::new(),
    );
    let job = body_job(test, around, &passing, &scope);
    // An init hook that returns after its time limit has not passed.
    let close_inits = || passed = passing.lock().take().unwrap_or_default();
    let mut problem = worker
        .run_then(around.timetrap, JobPurpose::TestBody, job, close_inits)
        .err();
    let failed_at = problem
        .as_ref()
        .filter(|_| !test.should_panic.accepts(problem.as_ref()))
        .map(|problem| problem.at());
    // Take the recorded skip now, because the end hooks may also call `skip`.
    let lost_skip = scope
        .panics()
        .take_skip_reason()
        .filter(|_| !problem.as_ref().is_some_and(Problem::is_skip));
    let took = since.elapsed();
    if let Some(TestcaseHooks {
        init: Some(init), ..
    }) = around.testcase_hooks.get(passed.len())
    {
        problem = problem.map(|problem| problem.in_init(init.path()));
    }
    let mut outcome = AttemptOutcome::new(problem, took, worker.take_peers());
    outcome.attempt.labels = scope.labels();
    // Nextest prints the live output of a failed test. Only the bundle needs that of the teardown.
    scope.set_muted(failed_at.is_some() && runner::is_nextest());
    let mut teardown = AttemptTeardown {
        test,
        inherited: around,
        worker,
        outcome,
        failed_at,
        abandoned: Vec::new(),
    };
    teardown.keep_files_of_failure();
    teardown.run_end_hooks(&passed);
    teardown.drop_fixtures(passed);
    teardown.keep_files_of_failure();
    let why = if teardown.outcome.attempt.problem.is_some() {
        "the test failed"
    } else {
        "the test ended"
    };
    let conclusion = teardown
        .worker
        .conclude(why, classify_end(test, &teardown.outcome));
    let CheckReply {
        failures: mut of_hosts,
        warnings,
    } = used_fixtures::check_incidents(&scope);
    let failed_at = teardown.failed_at;
    let mut outcome = teardown.join(timeouts::now());
    apply_incidents(test, &mut outcome, conclusion, warnings, note);
    of_hosts.retain(|_| classify_end(test, &outcome) != BodyStatus::Failed);
    outcome.attempt.problem = of_hosts
        .first()
        .and_then(FixtureEvidence::problem)
        .or(outcome.attempt.problem);
    let passes = test.should_panic.accepts(outcome.attempt.problem.as_ref());
    let has_report = !passes && !outcome.attempt.is_skip();
    outcome
        .attempt
        .problem
        .iter_mut()
        .for_each(|problem| move_panic_into_problem(problem, &scope, has_report));
    if has_report {
        outcome.collect_bundle_files(&scope);
        outcome.add_tracing_comments();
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
    outcome.attempt.output = scope.collect_output(
        if passes {
            &[]
        } else {
            scope.enclosing_scopes()
        },
        true,
    );
    outcome.attempt.drop_repeated_output();
    of_hosts
        .into_iter()
        .for_each(|crash| crash.add_to(&mut outcome.attempt));
    if let Some(at) = failed_at {
        peer_runtime::scope::wait_for_exiting_peers(&scope);
        outcome.diagnose(&scope, at);
        outcome.add_shared_output(&scope);
        used_fixtures::add_evidence(&scope, &mut outcome.attempt, at);
        outcome.add_node_facts(&scope);
    }
    outcome.attempt.comments.splice(0..0, scope.take_comments());
    // Do not report an ineffective `skip` call if the test was abandoned. The call might still have
    // taken effect if the test had continued.
    let may_have_skipped = outcome
        .attempt
        .problem
        .as_ref()
        .is_some_and(Problem::is_abandoned);
    outcome.attempt.lost_skip = lost_skip.filter(|_| has_report && !may_have_skipped);
    outcome.attempt.directory = match scope.clean_up_unless_needed(!has_report) {
        Ok(Some(directory)) if !has_report => {
            note(RunNote::DirectoryKept(directory));
            None
        }
        Ok(directory) => directory,
        Err(error) => {
            note(RunNote::Problem(error.to_string()));
            None
        }
    };
    if !has_report {
        scope.record_stale_handles();
        let blocked = outcome.attempt.blocked.iter().cloned();
        blocked.for_each(|blocked| note(RunNote::Blocked(blocked)));
    }
    scope.forget_peers();
    outcome
}

/// Creates the job that runs the test's init hooks, boots its nodes and runs its body.
fn body_job(
    test: &'static Test,
    around: &InheritedContext,
    passed: &TestcaseFixtures,
    scope: &Scope,
) -> WorkerJob {
    let (passed, scope) = (Arc::clone(passed), scope.clone());
    let (levels, fixtures) = (around.testcase_hooks.clone(), around.fixtures.clone());
    // If there are no init hooks, start booting the nodes now, while the test's thread is still
    // starting.
    let early = levels
        .iter()
        .all(|level| level.init.is_none())
        .then(|| BootingNodes::begin(test, &scope));
    Box::new(move || {
        Box::pin(async move {
            let visible = |fixtures| {
                with_testcase_fixtures(fixtures, passed.lock().as_deref().unwrap_or_default())
            };
            for TestcaseHooks { init, fixtures, .. } in &levels {
                let value = match init {
                    Some(init) => (init.run)(&Inputs {
                        fixtures: visible(fixtures),
                        ..Inputs::default()
                    })
                    .await
                    .map_err(UnresolvedProblem::Error)?,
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
            let booting = early.unwrap_or_else(|| BootingNodes::begin(test, &scope));
            let nodes = booting.finish().await?;
            match test.body {
                Body::Here(body) => body(&Inputs {
                    nodes: Some(nodes),
                    fixtures,
                    ..Inputs::default()
                })
                .await
                .map_err(UnresolvedProblem::Error),
                Body::Scenario(body) => synchronous(|| body.run())
                    .await
                    .map_err(UnresolvedProblem::Error),
                Body::Everywhere(_) => everywhere::run(test, &nodes)
                    .await
                    .map_err(UnresolvedProblem::Problem),
            }
            .map(|()| None)
        })
    })
}

/// The cleanup after the test body: runs the `end_per_testcase` hooks, then drops the test's
/// fixtures. The peers are still running during this cleanup.
struct AttemptTeardown<'a> {
    test: &'a Test,
    inherited: &'a InheritedContext,
    worker: ScopeWorker,
    outcome: AttemptOutcome,
    /// When the body failed, or else when an end hook failed.
    failed_at: Option<Instant>,
    /// The abandoned hooks that may still block a thread, each with its worker.
    abandoned: Vec<(String, ScopeWorker)>,
}

impl AttemptTeardown<'_> {
    /// Runs the `end_per_testcase` hooks, innermost first, for each group whose `init_per_testcase`
    /// has passed. A failing end hook fails a test that had passed.
    fn run_end_hooks(&mut self, passed: &[Option<FixtureValue>]) {
        let around = self.inherited;
        for last in (0..passed.len()).rev() {
            let TestcaseHooks {
                end: Some(end),
                fixtures,
                limit,
                ..
            } = &around.testcase_hooks[last]
            else {
                continue;
            };
            // First give an abandoned body time to drop the values that it owns.
            self.worker.wait_until_idle();
            let status = Some(test_status(
                self.test,
                self.outcome.attempt.problem.as_ref(),
            ));
            let inputs = Inputs {
                status,
                fixtures: with_testcase_fixtures(fixtures, &passed[..=last]),
                ..Inputs::default()
            };
            if let Err(problem) = self.run_on_new_worker(end.path(), *limit, hook_job(end, inputs))
                && !problem.is_skip()
            {
                self.record_hook_failure(end.path(), problem);
            }
        }
    }

    /// Drops the fixtures that the `init_per_testcase` hooks returned. If a drop fails, the test
    /// fails even if it had passed.
    fn drop_fixtures(&mut self, passed: Vec<Option<FixtureValue>>) {
        let around = self.inherited;
        let last = passed
            .iter()
            .rposition(Option::is_some)
            .map(|last| &around.testcase_hooks[last]);
        let Some(TestcaseHooks {
            init: Some(init),
            limit,
            ..
        }) = last
        else {
            return;
        };
        self.worker.wait_until_idle();
        if let Err(problem) = self.run_on_new_worker(
            init.path(),
            *limit,
            drop_fixtures_job(Fixtures::default().extended_with(passed.into_iter().flatten())),
        ) && (!matches!(problem, Problem::NotRun(_)) || self.passes())
        {
            self.record_hook_failure(init.path(), Problem::Drop(Box::new(problem)));
        }
    }

    /// Runs a cleanup job on a separate thread, because the test may still be blocking its own
    /// thread.
    fn run_on_new_worker(
        &mut self,
        hook: String,
        limit: Duration,
        job: WorkerJob,
    ) -> Result<(), Problem> {
        let mut beside = self.worker.new_sibling(&hook);
        let result = beside.run(limit, JobPurpose::Cleanup, job);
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
            self.outcome.collect_bundle_files(scope);
        }
    }

    fn passes(&self) -> bool {
        self.test
            .should_panic
            .accepts(self.outcome.attempt.problem.as_ref())
    }

    /// Records that `hook` failed. A test that passed or was skipped now fails. A test that had
    /// already failed keeps its first problem, and its report also lists the hook's problem.
    fn record_hook_failure(&mut self, hook: String, mut problem: Problem) {
        let after_skip = self.outcome.attempt.is_skip();
        if after_skip || self.passes() {
            self.failed_at = Some(problem.at());
            self.outcome.attempt.problem = Some(Problem::End {
                hook,
                after_skip,
                problem: Box::new(problem),
            });
        } else {
            move_panic_into_problem(&mut problem, self.worker.scope(), true);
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

fn classify_end(test: &Test, outcome: &AttemptOutcome) -> BodyStatus {
    match &outcome.attempt.problem {
        problem if test.should_panic.accepts(problem.as_ref()) => BodyStatus::Passed,
        Some(problem) if problem.is_skip() => BodyStatus::CutShort,
        _ => BodyStatus::Failed,
    }
}

/// Lets the incidents of the test's scope replace a pass or a skip, and reports its warnings and
/// those `of_hosts`.
fn apply_incidents(
    test: &Test,
    outcome: &mut AttemptOutcome,
    conclusion: ScopeConclusion,
    of_hosts: Vec<String>,
    note: impl Fn(RunNote),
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
    let ended = classify_end(test, outcome);
    let IncidentSummary { problem, warnings } =
        IncidentSummary::from_incidents(conclusion.incidents, ended);
    let warnings = [warnings, of_hosts].concat();
    if ended != BodyStatus::Failed {
        warnings
            .iter()
            .for_each(|line| note(RunNote::Warning(line.clone())));
    }
    outcome.attempt.problem = problem.or(outcome.attempt.problem.take());
    // Also add the lines as comments, because JSON and JUnit reports contain comments but not
    // notes.
    outcome.attempt.comments.extend(warnings);
    outcome
        .attempt
        .comments
        .extend(IncidentSummary::group_warnings(
            conclusion.group_incidents,
            ended,
        ));
}

/// The `TestStatus` that is passed to the `end_per_testcase` hooks.
fn test_status(test: &Test, problem: Option<&Problem>) -> TestStatus {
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
