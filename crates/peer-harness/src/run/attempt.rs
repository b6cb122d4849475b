//! Runs one attempt of a test, in these steps:
//!
//! 1. One job calls the `init_per_testcase` hooks, boots the nodes and runs the body, all within
//!    the test's time limit.
//! 2. The `end_per_testcase` hooks run, and the fixtures are dropped. The peers are still running.
//! 3. The scope ends. Its incidents, or those of shared servers, may still fail the test.
//! 4. The evidence is collected. The directory is removed unless the test has failed.
//!
//! A job is a future that runs on a worker thread. The harness abandons a job when it stops waiting
//! for it, as after a timeout.

use std::sync::Arc;
use std::time::{Duration, Instant};

use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts;
use peer_report::problem::Problem;
use peer_report::report::{BlockedThread, CleanupFailure};
use peer_report::verdict::ShouldPanic;
use peer_runtime::facade::scope::{
    CleanupVerdict, LiveOutputSink, OutputCollection, Scope, ScopeConclusion,
};

use super::booting::BootingNodes;
use super::cancel::CancelToken;
use super::group_scope::{drop_fixtures_job, hook_job};
use super::inherited::InheritedContext;
use super::nemesis::TrialParams;
use super::shared::used_servers;
use super::worker::{OwnNetwork, ScopeWorker};
use super::worker_thread::{JobPurpose, WorkerJob};
use crate::context::concurrent::RunningTestGuard;
use crate::context::runner;
use crate::declare::{Body, FixtureValue, Fixtures, Inputs, Test, TestStatus, synchronous};
use crate::event::RunNote;
use crate::everywhere;
use crate::outcome::{
    AttemptOutcome, BodyStatus, IncidentSummary, PanicBacktrace, SharedEvidence, UnresolvedProblem,
    move_panic_into_problem,
};
use crate::progress::{SharedProgress, TestProgress};

/// The fixtures that the `init_per_testcase` hooks returned. There is one entry for each
/// `TestcaseHooks` that has been initialized successfully. The whole list becomes `None` when the
/// harness stops waiting for the test.
type TestcaseFixtures = Arc<Mutex<Option<Vec<Option<FixtureValue>>>>>;

/// Returns `fixtures` together with the fixtures that the `init_per_testcase` hooks returned.
fn with_testcase_fixtures(fixtures: &Fixtures, init_results: &[Option<FixtureValue>]) -> Fixtures {
    fixtures.extended_with(init_results.iter().flatten().cloned())
}

/// Runs `test` once. If `live_output` is set, it receives the peers' output. `params` has the seed
/// of the network, and receives the new scope and the notes.
pub(super) fn run(
    test: &'static Test,
    inherited: &InheritedContext,
    live_output: Option<LiveOutputSink>,
    cancel: &CancelToken,
    params: TrialParams<'_>,
) -> AttemptOutcome {
    let add_note = |note| params.notes.borrow_mut().push(note);

    let needs_network = test.network || inherited.needs_network;
    let runtime_spec = if inherited.has_init_per_testcase() {
        test.runtime_spec_with_setup()
    } else {
        test.runtime_spec()
    };
    let mut worker = ScopeWorker::new(
        &test.path(),
        runtime_spec,
        live_output,
        cancel,
        &inherited.outer_scopes,
        needs_network.then_some(OwnNetwork { seed: params.seed }),
    );
    worker.should_panic = test.should_panic != ShouldPanic::No;
    let scope = worker.scope().clone();
    let _running_test = RunningTestGuard::for_scope(&scope);
    configure_scope(&scope, test, inherited);
    (params.on_start)(&scope);

    let body = run_body(test, inherited, &mut worker);

    // Nextest prints the live output of a failed test. The output during the teardown is needed
    // only in the bundle.
    scope.set_muted(body.failed_at.is_some() && runner::is_nextest());
    let mut teardown = AttemptTeardown {
        test,
        inherited,
        worker,
        outcome: body.outcome,
        failed_at: body.failed_at,
        abandoned_hooks: Vec::new(),
    };

    // Copy the files of a failure before the end hooks can change them. The second call is for a
    // test that fails only during the teardown.
    teardown.keep_files_of_failure();
    teardown.run_end_hooks(&body.init_results);
    teardown.drop_fixtures(body.init_results);
    teardown.keep_files_of_failure();

    let conclusion = teardown.end_scope();
    let mut shared_incidents = used_servers::check_incidents(&scope);
    let failed_at = teardown.failed_at;
    let mut outcome = teardown.join_and_take_outcome(timeouts::now());

    apply_incidents(
        test,
        &mut outcome,
        conclusion,
        shared_incidents.warnings,
        |warning| add_note(RunNote::warning(warning, &scope.labels())),
    );
    // The failure of a shared server replaces a pass or a skip, but not the test's own failure.
    if classify_end(test, &outcome) == BodyStatus::Failed {
        shared_incidents.failures.clear();
    }
    if let Some(failure) = shared_incidents.failures.first()
        && let Some(problem) = failure.problem()
    {
        outcome.attempt.problem = Some(problem);
    }

    let status = classify_end(test, &outcome);
    collect_evidence(&mut outcome, &scope, status, shared_incidents.failures);
    if let Some(failed_at) = failed_at {
        diagnose_failure(&mut outcome, &scope, failed_at);
    } else if status == BodyStatus::Failed {
        outcome.add_node_facts(&scope);
    }
    // The test's own comments come before those that the steps above have added.
    outcome
        .attempt
        .comments
        .splice(0..0, scope.records().take_comments());

    // Do not report an ineffective `skip` call if the test was abandoned. The call might still have
    // taken effect if the test had continued.
    let problem = outcome.attempt.problem.as_ref();
    if status == BodyStatus::Failed && !problem.is_some_and(Problem::is_abandoned) {
        outcome.attempt.lost_skip = body.lost_skip;
    }

    clean_up_scope(&mut outcome, &scope, status, add_note);
    outcome
}

/// Tells a new scope which incidents fail the test, which shared servers it uses, and whether its
/// peers get simulated disks and clocks.
fn configure_scope(scope: &Scope, test: &Test, inherited: &InheritedContext) {
    let policy = inherited.policy.merge(test.policy());
    scope.incidents().add_policy(policy);
    for client in &inherited.fixture_process_clients {
        used_servers::add(scope, Arc::clone(client));
    }
    scope.set_test_options(test.disk_and_clock_options());
}

/// The state of an attempt when its body has ended or was abandoned.
struct BodyEnd {
    outcome: AttemptOutcome,
    /// When the body ended with a problem other than an expected panic.
    failed_at: Option<Instant>,
    /// The final contents of the [`TestcaseFixtures`].
    init_results: Vec<Option<FixtureValue>>,
    /// The reason of a call of `skip` that did not end the test.
    lost_skip: Option<String>,
}

/// Runs the job of [`body_job`] on `worker`, within the test's time limit.
fn run_body(
    test: &'static Test,
    inherited: &InheritedContext,
    worker: &mut ScopeWorker,
) -> BodyEnd {
    let started_at = Instant::now();
    let testcase_fixtures = TestcaseFixtures::new(Mutex::new(Some(Vec::new())));
    let progress = SharedProgress::default();
    let job = body_job(
        test,
        inherited,
        &testcase_fixtures,
        &progress,
        worker.scope(),
    );

    let mut init_results = Vec::new();
    let mut final_progress = TestProgress::default();
    let result = worker.run_then(inherited.timetrap, JobPurpose::TestBody, job, || {
        // Take the list at once, because an init hook that returns after its time limit has not
        // passed.
        init_results = testcase_fixtures.lock().take().unwrap_or_default();
        // An abandoned job keeps running, and may make more progress.
        final_progress = progress.lock().clone();
    });
    let mut problem = result.err();
    let failed_at = match &problem {
        Some(problem) if !test.should_panic.accepts(Some(problem)) => Some(problem.at()),
        _ => None,
    };

    // Take the recorded skip now, because the end hooks may also call `skip`.
    let skip_reason = worker.scope().panics().take_skip_reason();
    let has_skipped = problem.as_ref().is_some_and(Problem::is_skip);
    let lost_skip = if has_skipped { None } else { skip_reason };
    let took = started_at.elapsed();

    // If an init hook has no result, the problem happened in that hook.
    if let Some(unfinished) = inherited.testcase_hooks.get(init_results.len())
        && let Some(init) = unfinished.init
    {
        problem = problem.map(|problem| problem.in_init(init.path()));
    }

    let mut outcome = AttemptOutcome::new(problem, took, worker.take_peers());
    if failed_at.is_some()
        && let Some(problem) = &outcome.attempt.problem
        && problem.may_have_cause()
        && let Some(hint) = final_progress.hint(test, problem)
    {
        outcome.attempt.comments.push(hint);
    }

    BodyEnd {
        outcome,
        failed_at,
        init_results,
        lost_skip,
    }
}

/// Creates the job that runs the test's init hooks, boots its nodes and runs its body.
fn body_job(
    test: &'static Test,
    inherited: &InheritedContext,
    testcase_fixtures: &TestcaseFixtures,
    progress: &SharedProgress,
    scope: &Scope,
) -> WorkerJob {
    let testcase_fixtures = Arc::clone(testcase_fixtures);
    let progress = Arc::clone(progress);
    let scope = scope.clone();
    let testcase_hooks = inherited.testcase_hooks.clone();
    let group_fixtures = inherited.fixtures.clone();

    // If there are no init hooks, start booting the nodes now, while the test's thread is still
    // starting.
    let early_boot = if inherited.has_init_per_testcase() {
        None
    } else {
        Some(BootingNodes::begin(test, &scope))
    };

    Box::new(move || {
        Box::pin(async move {
            let with_results_so_far = |fixtures| {
                let init_results = testcase_fixtures.lock();
                with_testcase_fixtures(fixtures, init_results.as_deref().unwrap_or_default())
            };

            for hooks in &testcase_hooks {
                let mut fixture = None;
                if let Some(init) = hooks.init {
                    let inputs = Inputs {
                        fixtures: with_results_so_far(&hooks.fixtures),
                        ..Inputs::default()
                    };
                    fixture = (init.run)(&inputs)
                        .await
                        .map_err(UnresolvedProblem::Error)?;
                }

                // Record each result at once, so that its end hook runs even if a later step hangs.
                match testcase_fixtures.lock().as_mut() {
                    Some(init_results) => init_results.push(fixture),
                    // The harness has abandoned the attempt. Returning drops the fixture here, on
                    // the thread that created it.
                    None => return Ok(None),
                }
            }

            let fixtures = with_results_so_far(&group_fixtures);
            let booting = early_boot.unwrap_or_else(|| BootingNodes::begin(test, &scope));
            let nodes = booting.finish(&progress).await?;

            match test.body {
                Body::Here(body) => {
                    let inputs = Inputs {
                        nodes: Some(nodes),
                        fixtures,
                        ..Inputs::default()
                    };
                    body(&inputs).await.map_err(UnresolvedProblem::Error)?;
                }
                Body::Scenario(body) => synchronous(|| body.run())
                    .await
                    .map_err(UnresolvedProblem::Error)?,
                Body::Everywhere(_) => everywhere::run(test, &nodes, progress)
                    .await
                    .map_err(UnresolvedProblem::Problem)?,
            }
            Ok(None)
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
    abandoned_hooks: Vec<AbandonedHook>,
}

/// A hook that was abandoned, and may still block the thread of its worker.
struct AbandonedHook {
    path: String,
    worker: ScopeWorker,
}

impl AttemptTeardown<'_> {
    /// Runs the `end_per_testcase` hooks, innermost first, for each group whose `init_per_testcase`
    /// has passed. A failing end hook fails a test that had passed.
    fn run_end_hooks(&mut self, init_results: &[Option<FixtureValue>]) {
        for depth in (0..init_results.len()).rev() {
            let hooks = &self.inherited.testcase_hooks[depth];
            let Some(end) = hooks.end else {
                continue;
            };

            // First give an abandoned body time to drop the values that it owns.
            self.worker.wait_until_idle();

            let status = test_status(self.test, self.outcome.attempt.problem.as_ref());
            let inputs = Inputs {
                status: Some(status),
                fixtures: with_testcase_fixtures(&hooks.fixtures, &init_results[..=depth]),
                ..Inputs::default()
            };
            let result = self.run_on_new_worker(end.path(), hooks.limit, hook_job(end, inputs));
            if let Err(problem) = result
                && !problem.is_skip()
            {
                self.record_hook_failure(end.path(), problem);
            }
        }
    }

    /// Drops the fixtures that the `init_per_testcase` hooks returned. If a drop fails, the test
    /// fails even if it had passed.
    fn drop_fixtures(&mut self, init_results: Vec<Option<FixtureValue>>) {
        // All drops run under the name and the time limit of the innermost hook with a fixture.
        let Some(depth) = init_results.iter().rposition(Option::is_some) else {
            return;
        };
        let hooks = &self.inherited.testcase_hooks[depth];
        // This always matches, because only an init hook returns a fixture.
        let Some(init) = hooks.init else {
            return;
        };

        // An abandoned body may still refer to the fixtures, so give it time to let go of them.
        self.worker.wait_until_idle();
        let fixtures = Fixtures::default().extended_with(init_results.into_iter().flatten());
        match self.run_on_new_worker(init.path(), hooks.limit, drop_fixtures_job(fixtures)) {
            Ok(()) => {}
            // A drop that could not even start is reported only for a test that would pass.
            Err(Problem::NotRun(_)) if !self.passes() => {}
            Err(problem) => self.record_hook_failure(init.path(), Problem::Drop(Box::new(problem))),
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
        let mut worker = self.worker.new_sibling(&hook);
        let result = worker.run(limit, JobPurpose::Cleanup, job);

        if result.is_err() && self.passes() {
            // The test had passed, so its report will be about this hook's failure. Replace the
            // snapshot of the peers from the end of the test body with the snapshot from the end of
            // the hook.
            self.outcome.peers = worker.take_peers();
        }
        if result.as_ref().is_err_and(Problem::is_abandoned) {
            self.abandoned_hooks
                .push(AbandonedHook { path: hook, worker });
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

    /// Whether the test has passed so far. A skipped test has not.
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
            move_panic_into_problem(&mut problem, self.worker.scope(), PanicBacktrace::Resolve);
            let failure = CleanupFailure { hook, problem };
            self.outcome.attempt.cleanup_failures.push(failure);
        }
    }

    /// Stops the peers, and returns the incidents of the scope.
    fn end_scope(&self) -> ScopeConclusion {
        let reason = if self.outcome.attempt.problem.is_some() {
            "the test failed"
        } else {
            "the test ended"
        };
        let status = classify_end(self.test, &self.outcome);
        self.worker.conclude(reason, status)
    }

    /// Waits for the threads of the test and of any abandoned hooks to exit. The returned outcome
    /// lists the threads that stay blocked. It also has a late crash, unless the test had failed
    /// already.
    fn join_and_take_outcome(mut self, scope_ended_at: Instant) -> AttemptOutcome {
        let mut outcome = self.outcome;
        if let Some(after) = self.worker.join(scope_ended_at) {
            outcome
                .attempt
                .blocked_threads
                .push(BlockedThread { hook: None, after });
        }

        // A crash that happened just before the scope ended also fails the test.
        let problem = outcome.attempt.problem.as_ref();
        let can_replace_problem =
            problem.is_none_or(Problem::is_skip) || self.test.should_panic.accepts(problem);
        if can_replace_problem && let Some(report) = self.worker.take_crash() {
            outcome.attempt.problem = Some(Problem::Crashed(report));
        }

        for AbandonedHook { path, mut worker } in self.abandoned_hooks {
            if let Some(after) = worker.join(scope_ended_at) {
                outcome.attempt.blocked_threads.push(BlockedThread {
                    hook: Some(path),
                    after,
                });
            }
        }
        outcome
    }
}

/// Returns whether the test has passed, skipped or failed, by its problem so far.
fn classify_end(test: &Test, outcome: &AttemptOutcome) -> BodyStatus {
    match &outcome.attempt.problem {
        problem if test.should_panic.accepts(problem.as_ref()) => BodyStatus::Passed,
        Some(problem) if problem.is_skip() => BodyStatus::CutShort,
        _ => BodyStatus::Failed,
    }
}

/// Lets the incidents of the test's scope replace a pass or a skip. Reports the warnings of that
/// scope, and the `shared_warnings` about the shared servers.
fn apply_incidents(
    test: &Test,
    outcome: &mut AttemptOutcome,
    conclusion: ScopeConclusion,
    shared_warnings: Vec<String>,
    print_warning: impl Fn(&str),
) {
    // Without its network switch, the test could not work. So that loss replaces even the test's
    // own failure, which is kept as a comment.
    if let Some(error) = conclusion.lost_network {
        if let Some(consequence) = &outcome.attempt.problem {
            outcome.attempt.comments.push(consequence.to_string());
        }
        outcome.attempt.problem = Some(Problem::NotRun(error.to_string()));
    }

    let status = classify_end(test, outcome);
    let summary = IncidentSummary::from_incidents(conclusion.incidents, status);
    if let Some(problem) = summary.problem {
        outcome.attempt.problem = Some(problem);
    }

    for warning in summary.warnings.into_iter().chain(shared_warnings) {
        if status != BodyStatus::Failed {
            print_warning(&warning);
        }
        // Also add a comment, because JSON and JUnit reports contain comments but not notes.
        outcome.attempt.comments.push(warning);
    }

    let group_warnings = IncidentSummary::group_warnings(conclusion.group_incidents, status);
    outcome.attempt.comments.extend(group_warnings);
}

/// Adds the output and the failures of shared servers to `outcome`. A failed attempt also gets its
/// backtrace and the files for its bundle.
fn collect_evidence(
    outcome: &mut AttemptOutcome,
    scope: &Scope,
    status: BodyStatus,
    shared_failures: Vec<SharedEvidence>,
) {
    let has_report = status == BodyStatus::Failed;
    if let Some(problem) = &mut outcome.attempt.problem {
        let backtrace = if has_report {
            PanicBacktrace::Resolve
        } else {
            PanicBacktrace::Omit
        };
        move_panic_into_problem(problem, scope, backtrace);
    }
    if has_report {
        outcome.collect_bundle_files(scope);
        outcome.add_tracing_comments();
        add_exploration_hint(outcome, scope);
    }

    // Include the output of the groups' peers only if the test did not pass.
    let group_scopes = if status == BodyStatus::Passed {
        &[]
    } else {
        scope.enclosing_scopes()
    };
    outcome.attempt.output = scope.collect_output(group_scopes, OutputCollection::Final);
    outcome.attempt.drop_repeated_output();

    for failure in shared_failures {
        failure.add_to(&mut outcome.attempt);
    }
}

/// Adds a hint if the test timed out during an exploration of crash states.
fn add_exploration_hint(outcome: &mut AttemptOutcome, scope: &Scope) {
    let Some(progress) = scope.faults().progress().finish() else {
        return;
    };
    if matches!(outcome.attempt.problem, Some(Problem::TimedOut(_))) {
        let hint = "the `timetrap` must cover its `budget`, its `check_timeout` and shrinking; \
                    a check that blocks its thread cannot time out, and needs `spawn_blocking`";
        let comment = format!("an exploration was still running ({progress}); {hint}");
        outcome.attempt.comments.push(comment);
    }
}

/// Adds what the test's own peers and its shared servers did around `failed_at`.
fn diagnose_failure(outcome: &mut AttemptOutcome, scope: &Scope, failed_at: Instant) {
    peer_runtime::facade::scope::wait_for_exiting_peers(scope);
    outcome.diagnose(scope, failed_at);
    // Add the output of other tests' peers, and then the evidence of the shared servers. The facts
    // about the nodes come last, because they are drawn from all that output.
    outcome.add_shared_output(scope);
    used_servers::add_evidence(scope, &mut outcome.attempt, failed_at);
    outcome.add_node_facts(scope);
}

/// Releases the directory and the peers of an ended scope. The report of a failed attempt mentions
/// a kept directory and blocked threads. Any other attempt has no report, and gets notes instead.
fn clean_up_scope(
    outcome: &mut AttemptOutcome,
    scope: &Scope,
    status: BodyStatus,
    add_note: impl Fn(RunNote),
) {
    let has_failed = status == BodyStatus::Failed;

    match scope.clean_up_unless_needed(CleanupVerdict::passed_if(!has_failed)) {
        Ok(None) => {}
        Ok(Some(directory)) if has_failed => outcome.attempt.directory = Some(directory),
        Ok(Some(directory)) => add_note(RunNote::DirectoryKept(directory)),
        Err(error) => add_note(RunNote::Problem(error.to_string())),
    }

    if !has_failed {
        // Remember the stopped peers to which some code still holds a handle.
        scope.record_stale_handles();
        for blocked in &outcome.attempt.blocked_threads {
            add_note(RunNote::Blocked(blocked.clone()));
        }
    }
    // The scope and its peers refer to each other, so they would otherwise never be freed.
    scope.forget_peers();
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
