//! The scope of a group, the suite or a shared function, and the worker that runs its hooks.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use peer_base::util::{io_thread, timeouts};
use peer_report::problem::Problem;
use peer_report::report::Blocked;
use peer_runtime::scope::{LiveOutputSink, Scope};
use peer_runtime::verdicts::verdict::VerdictContext;
use peer_runtime::verdicts::warning::Warning;

use super::cancel::CancelToken;
use super::nemesis;
use super::shared::used_fixtures;
use super::worker::{JobPurpose, OwnNetwork, ScopeWorker, WorkerJob};
use crate::declare::{
    Encoded, EncodedArguments, Fixtures, Flavor, Hook, Inputs, Moment, RuntimeSpec, SharedFunction,
    synchronous,
};
use crate::event::{EventSink, RunNote};
use crate::outcome::{
    AttemptOutcome, BodyStatus, IncidentSummary, PeerSnapshots, UnresolvedProblem,
    move_panic_into_problem,
};

/// Why the scope of a group ends.
const GROUP_FINISHED_REASON: &str = "its group has finished";

/// The scope of a group. It owns the peers that the group's init hook started, and keeps them
/// running until the group ends.
pub(crate) struct GroupScope {
    worker: ScopeWorker,
    /// Whether the report of a failed hook has already mentioned the group's directory.
    has_reported_directory: bool,
}

impl GroupScope {
    pub(crate) fn new(
        name: &str,
        show: Option<LiveOutputSink>,
        cancel: &CancelToken,
        outer: &[Scope],
        needs_network: bool,
    ) -> Self {
        let spec = RuntimeSpec {
            flavor: Flavor::MultiThread,
            worker_threads: None,
        };
        let worker = ScopeWorker::new(
            name,
            spec,
            show,
            cancel,
            outer,
            needs_network.then_some(OwnNetwork { seed: None }),
        );
        // Several tests may share the group's nodes, so only nodes take part in the group's
        // barriers.
        worker.scope().barriers().restrict_to_nodes();
        Self {
            worker,
            has_reported_directory: false,
        }
    }

    pub(crate) fn scope(&self) -> &Scope {
        self.worker.scope()
    }

    /// Returns a flag that becomes true when a linked peer of the group goes down.
    pub(super) fn crash_flag(&self) -> Arc<AtomicBool> {
        self.worker.crash_flag()
    }

    /// Runs a hook for at most `limit`. On success, returns `fixtures` plus the hook's own fixture.
    /// On failure, returns the hook's outcome.
    pub(super) fn run_hook(
        &mut self,
        hook: &'static Hook,
        fixtures: &Fixtures,
        limit: Duration,
    ) -> Result<Fixtures, Box<AttemptOutcome>> {
        let since = Instant::now();
        let inputs = Inputs {
            fixtures: fixtures.clone(),
            ..Inputs::default()
        };
        let is_end = matches!(hook.moment, Moment::EndPerSuite | Moment::EndPerGroup);
        let purpose = if is_end {
            JobPurpose::Cleanup
        } else {
            JobPurpose::Init
        };
        let result = self.worker.run(limit, purpose, hook_job(hook, inputs));
        result
            .map(|value| fixtures.extended_with(value))
            .map_err(|problem| self.failed_outcome(problem, since.elapsed()))
    }

    /// Runs a shared function in place of an init hook. Returns its encoded result, or a skip, or
    /// an error as text.
    pub(crate) fn run_function(
        &mut self,
        function: &'static SharedFunction,
        arguments: EncodedArguments,
        limit: Duration,
    ) -> Result<Vec<u8>, Problem> {
        let job: WorkerJob = Box::new(|| {
            Box::pin(async { Ok(Some(Arc::new((function.run)(arguments).await) as _)) })
        });
        let mut problem = match self.worker.run(limit, JobPurpose::Init, job) {
            Ok(value) => {
                let result = value.and_then(|it| it.downcast_ref::<Encoded>().cloned());
                return result
                    .expect("the job returns this type")
                    .map_err(Problem::error);
            }
            Err(problem) => problem,
        };
        move_panic_into_problem(&mut problem, self.scope(), false);
        Err(Problem::error(match (&problem, problem.location()) {
            (Problem::Skipped(_), _) => return Err(problem),
            (Problem::TimedOut(_), _) => {
                format!(
                    "{problem}\nif it needs more time, write `#[peer::shared(timetrap = \"10m\")]` \
                     at {}",
                    function.place
                )
            }
            (_, Some(location)) => format!("{problem}\nat {location}"),
            (_, None) => problem.to_string(),
        }))
    }

    /// Drops the fixtures on the thread that ran the hooks. Leaks the fixtures if a hook is still
    /// blocking that thread.
    pub(super) fn drop_fixtures(
        &mut self,
        fixtures: Fixtures,
        limit: Duration,
    ) -> Result<(), Box<AttemptOutcome>> {
        if !self.worker.wait_until_idle() {
            std::mem::forget(fixtures);
            return Ok(());
        }
        let since = Instant::now();
        let result = self
            .worker
            .run(limit, JobPurpose::Cleanup, drop_fixtures_job(fixtures));
        result.map(drop).map_err(|problem| {
            self.failed_outcome(Problem::Drop(Box::new(problem)), since.elapsed())
        })
    }

    /// Returns a failure if a linked peer went down while the group's init hook was not running.
    pub(super) fn take_crash(&mut self) -> Option<Box<AttemptOutcome>> {
        let report = self.worker.take_crash()?;
        Some(self.failed_outcome(Problem::Crashed(report), Duration::ZERO))
    }

    /// Returns a failure for the incidents so far, while the group goes on. Sends the warnings to
    /// `sink`. Each incident is reported once.
    pub(super) fn judge_incidents(
        &mut self,
        (sink, owner): (&EventSink, &str),
    ) -> Option<Box<AttemptOutcome>> {
        let scope = self.scope().clone();
        io_thread::handle().block_on(scope.wait_for_pending_crashes());
        // The end hook may still withdraw a warning about a check.
        let incidents = scope.incidents().settle(VerdictContext::Test, |it| {
            it.warning_kind().is_some_and(Warning::is_about_pass)
        });
        let IncidentSummary { problem, warnings } =
            IncidentSummary::from_incidents(incidents, BodyStatus::Passed);
        warnings
            .into_iter()
            .for_each(|line| sink.send_note(owner, RunNote::Warning(line)));
        let outcome = || AttemptOutcome::new(None, Duration::ZERO, PeerSnapshots::capture(&scope));
        self.take_crash()
            .or_else(|| Some(self.collect_evidence(outcome(), problem?)))
    }

    fn failed_outcome(&mut self, problem: Problem, took: Duration) -> Box<AttemptOutcome> {
        let peers = self.worker.take_peers();
        self.collect_evidence(AttemptOutcome::new(None, took, peers), problem)
    }

    fn collect_evidence(
        &mut self,
        mut outcome: AttemptOutcome,
        mut problem: Problem,
    ) -> Box<AttemptOutcome> {
        let (scope, failed_at) = (self.scope().clone(), problem.at());
        move_panic_into_problem(&mut problem, &scope, true);
        outcome.attempt.directory = if problem.is_skip() {
            None
        } else {
            scope.directory()
        };
        self.has_reported_directory |= outcome.attempt.directory.is_some();
        (outcome.attempt.output, outcome.attempt.problem) = (
            scope.collect_output(scope.enclosing_scopes(), false),
            Some(problem),
        );
        outcome.collect_bundle_files(&scope);
        outcome.attempt.comments.splice(0..0, scope.take_comments());
        outcome.add_tracing_comments();
        outcome.diagnose(&scope, failed_at);
        outcome.add_shared_output(&scope);
        used_fixtures::add_evidence(&scope, &mut outcome.attempt, failed_at);
        outcome.add_node_facts(&scope);
        nemesis::add_evidence(&mut outcome, &scope);
        Box::new(outcome)
    }

    /// Stops the group's peers, and sends the warnings to `sink` under the name `owner`. Returns a
    /// failure if an incident fails the group. `ended` says how its init hook has ended.
    pub(super) fn conclude(
        &mut self,
        ended: BodyStatus,
        (sink, owner): (&EventSink, &str),
    ) -> Option<Box<AttemptOutcome>> {
        let scope = self.scope().clone();
        io_thread::handle().block_on(scope.wait_for_pending_crashes());
        // Keep the evidence of a failure that is known already, before the stop changes it.
        let early = (ended != BodyStatus::Failed && scope.incidents().has_failure()).then(|| {
            let mut outcome =
                AttemptOutcome::new(None, Duration::ZERO, PeerSnapshots::capture(&scope));
            outcome.collect_bundle_files(&scope);
            outcome
        });
        // The tests themselves report the loss of the network switch.
        let IncidentSummary { problem, warnings } = IncidentSummary::from_incidents(
            self.worker.conclude(GROUP_FINISHED_REASON, ended).incidents,
            ended,
        );
        warnings
            .into_iter()
            .for_each(|line| sink.send_note(owner, RunNote::Warning(line)));
        let outcome = || AttemptOutcome::new(None, Duration::ZERO, PeerSnapshots::capture(&scope));
        problem.map(|problem| self.collect_evidence(early.unwrap_or_else(outcome), problem))
    }

    /// Releases what the group owns, after [`conclude`](Self::conclude). Keeps the group's
    /// directory unless `passed` is true.
    ///
    /// `failed` is the outcome of a failed hook, if there is one. If the hooks' thread is still
    /// blocked, this is recorded in `failed`, or in a note if `failed` is `None`. Notes are sent to
    /// `sink` under the name `owner`.
    pub(super) fn end(
        mut self,
        passed: bool,
        failed: Option<&mut AttemptOutcome>,
        (sink, owner): (&EventSink, &str),
    ) {
        let scope = self.scope().clone();
        let blocked = self
            .worker
            .join(timeouts::now())
            .map(|after| Blocked { hook: None, after });
        match (failed, blocked) {
            (Some(failed), blocked) => failed.attempt.blocked.extend(blocked),
            (None, Some(blocked)) => sink.send_note(owner, RunNote::Blocked(blocked)),
            (None, None) => {}
        }
        // If the group did not pass, report the panics in its background tasks here, because no
        // test reports them.
        let panics = scope
            .collect_output(&[], true)
            .into_iter()
            .filter(|line| line.node.is_empty() && !line.is_shown && !passed);
        panics.for_each(|line| sink.send_note(owner, RunNote::Problem(line.text)));
        match scope.clean_up_unless_needed(passed) {
            Ok(Some(directory)) if !self.has_reported_directory => {
                sink.send_note(owner, RunNote::DirectoryKept(directory))
            }
            Ok(_) => {}
            Err(error) => sink.send_note(owner, RunNote::Problem(error.to_string())),
        }
        scope.forget_peers();
    }
}

/// A job that runs a hook.
pub(super) fn hook_job(hook: &'static Hook, inputs: Inputs) -> WorkerJob {
    Box::new(move || {
        Box::pin(async move { (hook.run)(&inputs).await.map_err(UnresolvedProblem::Error) })
    })
}

/// Creates a job that drops fixtures. A drop may panic. The job enters the runtime's handle,
/// because a `Drop` implementation may need the runtime. The job runs outside `block_on`, because a
/// `Drop` implementation may block on a runtime of its own.
pub(super) fn drop_fixtures_job(fixtures: Fixtures) -> WorkerJob {
    Box::new(move || {
        let runtime = tokio::runtime::Handle::current();
        Box::pin(synchronous(move || {
            let _entered = runtime.enter();
            drop(fixtures);
            Ok(None)
        }))
    })
}
