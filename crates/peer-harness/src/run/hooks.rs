//! Opens a group by running its init hook, and closes it by running its end hook.
//!
//! This is the only place that does so. It serves the scheduler, stock libtest and fixture
//! processes. The hooks of a group with a `shared` init hook run in such a fixture process. Every
//! other process opens that group by connecting to the fixture process, and closes it by leaving.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use peer_base::util::mutex::Mutex;
use peer_report::problem::Problem;
use peer_report::verdict::TestVerdict;
use peer_runtime::facade::scope::{LiveOutputSink, Scope};
use peer_runtime::facade::test_run::RunIdentity;
use peer_runtime::facade::verdicts::IncidentPolicy;

use super::cancel::CancelToken;
use super::group_scope::GroupScope;
use super::inherited::InheritedContext;
use super::permits::SlotPermit;
use super::results::ResultRecorder;
use super::shared::wire::{
    ClientRequest, CloseRequest, FixtureProcessAddress, HookFailure, OpenReply,
};
use super::shared::{FixtureProcessClient, files};
use super::tally::RoundTally;
use super::worker::OwnNetwork;
use crate::context::runner;
use crate::declare::{Codec, FixtureValue, Fixtures, Hook};
use crate::event::{EventSink, RunNote, UnitKind, running};
use crate::outcome::{AttemptOutcome, BodyStatus, PeerSnapshots};
use crate::plan::GroupPlan;

/// The copies of shared fixtures. They are never dropped, because a `Drop` may remove what other
/// tests still need.
static SHARED_FIXTURE_COPIES: Mutex<Vec<FixtureValue>> = Mutex::new(Vec::new());

/// Runs hooks, and reports those that do not pass.
#[derive(Clone, Copy)]
pub(crate) struct HookRunner<'a> {
    pub(crate) cancel: &'a CancelToken,
    pub(crate) sink: &'a EventSink,
    pub(crate) results: &'a ResultRecorder<'a>,
}

/// A group whose init hook has passed.
pub(crate) struct OpenGroup {
    /// The path of the hook under which the group is reported.
    pub(crate) reporting_hook: String,
    end_hook: Option<&'static Hook>,
    /// The time limit for the end hook, and for dropping the fixtures.
    limit: Duration,
    /// The inherited fixtures, and that of the init hook.
    pub(crate) fixtures: Fixtures,
    hook_process: HookProcess,
}

/// Where the hooks of a group run.
enum HookProcess {
    Current(Box<GroupScope>),
    /// In a fixture process. The tests inherit the policy from the init hook.
    Fixture(Arc<FixtureProcessClient>, IncidentPolicy),
}

/// Why a group did not open.
#[derive(Clone)]
pub(crate) struct GroupNotOpened {
    /// The verdict on the group's tests, or `None` after an interrupt.
    pub(super) verdict: Option<TestVerdict>,
    /// Whether the group itself has failed. It has not if its init hook has skipped, or never ran.
    pub(super) has_failed: bool,
}

/// How a process has used a group that it is closing.
pub(crate) struct GroupUsage {
    /// The paths of the tests that a fixture process need not wait for any longer.
    pub(crate) tests: Vec<String>,
    /// Whether anything in the group has failed.
    pub(crate) has_failed: bool,
}

/// A failure or a skip that happened while a group was closing.
struct ClosingProblem {
    hook_path: String,
    outcome: Box<AttemptOutcome>,
}

impl ClosingProblem {
    fn new(hook_path: &str, outcome: Box<AttemptOutcome>) -> Self {
        Self {
            hook_path: hook_path.to_owned(),
            outcome,
        }
    }
}

impl OpenGroup {
    /// Gives the fixtures and the peers of this group to what is inside it.
    pub(crate) fn provide_to(&self, inherited: &mut InheritedContext) {
        inherited.fixtures = self.fixtures.clone();
        // If a network was needed, the scope of this group has created it.
        inherited.needs_network = false;

        match &self.hook_process {
            HookProcess::Current(scope) => inherited.outer_scopes.push(scope.scope().clone()),
            HookProcess::Fixture(client, policy) => {
                inherited.fixture_process_clients.push(Arc::clone(client));
                inherited.policy = inherited.policy.merge(*policy);
            }
        }
    }

    /// Returns the group's scope, or `None` if its hooks run in another process.
    pub(crate) fn scope(&self) -> Option<&Scope> {
        if let HookProcess::Current(scope) = &self.hook_process {
            Some(scope.scope())
        } else {
            None
        }
    }

    /// Returns a flag that becomes true when a peer with `PeerDown::Crash` goes down in this
    /// process. For a group in a fixture process, the flag stays false.
    pub(super) fn crash_flag(&self) -> Arc<AtomicBool> {
        if let HookProcess::Current(scope) = &self.hook_process {
            scope.crash_flag()
        } else {
            Arc::default()
        }
    }
}

impl HookRunner<'_> {
    /// Opens a group that has an init hook or an end hook.
    ///
    /// A shared init hook runs in a fixture process, which is told the first `test` that needs the
    /// group. That is `None` if the caller is the fixture process of a nested group. Any other hook
    /// runs in this process, and its output goes to `live_output`.
    pub(crate) fn open_group(
        &self,
        plan: &GroupPlan,
        inherited: &InheritedContext,
        live_output: Option<LiveOutputSink>,
        test: Option<String>,
    ) -> Result<OpenGroup, GroupNotOpened> {
        if let Some(init) = plan.init
            && let Some(make_codec) = init.shared
        {
            self.open_in_fixture_process(init, make_codec(), inherited, test)
        } else {
            self.open_in_this_process(plan, inherited, live_output)
        }
    }

    /// Connects to the fixture process of the shared hook `init`, and gets a copy of its fixture.
    fn open_in_fixture_process(
        &self,
        init: &Hook,
        codec: Codec,
        inherited: &InheritedContext,
        test: Option<String>,
    ) -> Result<OpenGroup, GroupNotOpened> {
        let hook_path = init.path();
        let _registered = running::register(&hook_path);
        let has_found_nextest = || RunIdentity::current().outlives_this_process();
        if runner::is_process_per_test() && !has_found_nextest() {
            let text = "nextest is not an ancestor of this process, so each test runs this shared \
                        hook itself";
            self.sink
                .send_note(&hook_path, RunNote::Warning(text.to_owned()));
        }
        self.repeat_kept_failures(init, test.as_deref())?;

        let address = FixtureProcessAddress {
            name: hook_path.clone(),
            socket: files::hook_socket(&hook_path),
            is_hook: true,
        };
        let request = ClientRequest::Open {
            test: test.clone(),
            arguments: Vec::new(),
        };
        let (client, reply) =
            FixtureProcessClient::open(address, &hook_path, &request, self.cancel)
                .map_err(|problem| self.report_init_problem(init, problem))?;

        // Look for kept failures again, because the earlier attempt may have been killed while its
        // fixture process was closing.
        let received = self
            .repeat_kept_failures(init, test.as_deref())
            .and_then(|()| self.decode_open_reply(init, codec, reply));
        let (fixture, policy) = match received {
            Ok(received) => received,
            Err(refusal) => {
                let usage = GroupUsage {
                    tests: Vec::from_iter(test),
                    has_failed: refusal.has_failed,
                };
                self.leave_fixture_process(&client, &hook_path, usage);
                return Err(refusal);
            }
        };

        if let Some(fixture) = &fixture {
            SHARED_FIXTURE_COPIES.lock().push(Arc::clone(fixture));
        }
        Ok(OpenGroup {
            reporting_hook: hook_path,
            // The fixture process runs the end hook.
            end_hook: None,
            limit: inherited.timetrap,
            fixtures: inherited.fixtures.extended_with(fixture),
            hook_process: HookProcess::Fixture(Arc::new(client), policy),
        })
    }

    /// Returns the fixture and the policy in `reply`, or reports why the group did not open.
    fn decode_open_reply(
        &self,
        init: &Hook,
        codec: Codec,
        reply: OpenReply,
    ) -> Result<(Option<FixtureValue>, IncidentPolicy), GroupNotOpened> {
        match reply {
            OpenReply::Ready(bytes, policy) => match (codec.decode)(&bytes) {
                Ok(fixture) => Ok((fixture, policy)),
                Err(error) => {
                    let problem = Problem::error(format!("its fixture cannot be decoded: {error}"));
                    Err(self.report_init_problem(init, problem))
                }
            },
            OpenReply::Refused(evidence) => {
                Err(self.report_init_outcome(&init.path(), evidence.into_outcome()))
            }
            OpenReply::FailedBefore { test, .. } => Err(self.report_earlier_failure(init, &test)),
        }
    }

    /// If the shared hook `init` has failed an earlier attempt of `test` under nextest, reports
    /// those failures again and returns an error. The fixture process has kept them in a file, so
    /// that a retry cannot hide them.
    fn repeat_kept_failures(&self, init: &Hook, test: Option<&str>) -> Result<(), GroupNotOpened> {
        let Some(failures) = test.and_then(|test| files::kept_failures(&init.path(), test)) else {
            return Ok(());
        };

        let text =
            "this shared fixture has failed in an earlier attempt, and a retry does not undo that";
        self.sink
            .send_note(&init.path(), RunNote::Problem(text.to_owned()));
        let verdict = self.report_shared_hook_failures(failures);
        Err(GroupNotOpened {
            verdict,
            has_failed: true,
        })
    }

    /// Runs the init hook in this process.
    pub(crate) fn open_in_this_process(
        &self,
        plan: &GroupPlan,
        inherited: &InheritedContext,
        live_output: Option<LiveOutputSink>,
    ) -> Result<OpenGroup, GroupNotOpened> {
        let reporting_hook = plan.reporting_hook().map(Hook::path).unwrap_or_default();
        let name = if plan.group.is_suite() {
            "suite"
        } else {
            plan.name()
        };
        let network = inherited.needs_network.then_some(OwnNetwork { seed: None });
        let mut scope = GroupScope::new(
            name,
            live_output,
            self.cancel,
            &inherited.outer_scopes,
            network,
        );
        scope.scope().incidents().add_policy(inherited.policy);

        let init_result = match plan.init {
            Some(init) => self.run_hook(init, &mut scope, &inherited.fixtures, inherited.timetrap),
            None => Ok(inherited.fixtures.clone()),
        };

        match init_result {
            Ok(fixtures) => Ok(OpenGroup {
                reporting_hook,
                end_hook: plan.end,
                limit: inherited.timetrap,
                fixtures,
                hook_process: HookProcess::Current(Box::new(scope)),
            }),
            Err(outcome) => Err(self.end_unopened_group(scope, &reporting_hook, outcome)),
        }
    }

    /// Ends the scope of a group whose init hook has failed or skipped, and reports the hook. A
    /// crash or another incident replaces a skip.
    fn end_unopened_group(
        &self,
        mut scope: GroupScope,
        hook_path: &str,
        init_outcome: Box<AttemptOutcome>,
    ) -> GroupNotOpened {
        let status_of = |outcome: &AttemptOutcome| {
            if outcome.attempt.is_skip() {
                BodyStatus::CutShort
            } else {
                BodyStatus::Failed
            }
        };

        let incident = scope.conclude(status_of(&init_outcome), self.sink, hook_path);
        let crash = if init_outcome.attempt.is_skip() {
            scope.take_crash()
        } else {
            None
        };
        let mut outcome = crash.or(incident).unwrap_or(init_outcome);

        // End the scope first, so that the hook's report can mention a thread that is still
        // blocked.
        let status = status_of(&outcome);
        scope.end(status, Some(&mut outcome), self.sink, hook_path);
        self.report_init_outcome(hook_path, *outcome)
    }

    /// Reports in one line that `init` has failed for an earlier test.
    pub(super) fn report_earlier_failure(&self, init: &Hook, test: &str) -> GroupNotOpened {
        let text = format!("it has failed earlier in this run; see the report of `{test}`");
        self.report_init_problem(init, Problem::error(text))
    }

    /// Reports `problem` as the result of `init`, without any evidence.
    pub(crate) fn report_init_problem(&self, init: &Hook, problem: Problem) -> GroupNotOpened {
        let outcome = AttemptOutcome::new(Some(problem), Duration::ZERO, PeerSnapshots::default());
        self.report_init_outcome(&init.path(), outcome)
    }

    /// Reports an init hook that has failed or skipped, and returns what that means for its tests.
    fn report_init_outcome(&self, hook_path: &str, outcome: AttemptOutcome) -> GroupNotOpened {
        let has_failed = !outcome.attempt.is_skip();
        let is_interrupted = matches!(outcome.attempt.problem, Some(Problem::Interrupted));
        let verdict = self.results.report_hook_failed(hook_path, outcome);
        GroupNotOpened {
            verdict: if is_interrupted { None } else { Some(verdict) },
            has_failed,
        }
    }

    /// If a peer with `PeerDown::Crash` went down, reports that and returns the verdict on the
    /// remaining tests.
    pub(super) fn report_crash(&self, group: &mut OpenGroup) -> Option<TestVerdict> {
        let HookProcess::Current(scope) = &mut group.hook_process else {
            return None;
        };
        let crash = scope.take_crash()?;
        let verdict = self
            .results
            .report_hook_failed(&group.reporting_hook, *crash);
        Some(verdict)
    }

    /// Reports the incidents of a group that stays open.
    pub(crate) fn report_incidents(&self, group: &mut OpenGroup) {
        let HookProcess::Current(scope) = &mut group.hook_process else {
            return;
        };
        if let Some(failure) = scope.judge_incidents(self.sink, &group.reporting_hook) {
            self.results
                .report_hook_failed(&group.reporting_hook, *failure);
        }
    }

    /// Closes a group outside of a scheduler, so its end hook waits for no slot.
    pub(crate) fn close_group_without_slot(&self, group: OpenGroup, usage: GroupUsage) {
        self.close_group(group, usage, &|_hook_path| None);
    }

    /// Closes a group: runs its end hook, drops its fixtures and stops its peers. Reports and
    /// counts the failures of these steps. `acquire_slot` waits until the end hook with the given
    /// path may run.
    pub(crate) fn close_group(
        &self,
        mut group: OpenGroup,
        usage: GroupUsage,
        acquire_slot: &dyn Fn(&str) -> Option<SlotPermit>,
    ) -> RoundTally {
        let mut tally = RoundTally::default();
        let verdict_after_crash = self.report_crash(&mut group);
        if verdict_after_crash.is_some() {
            tally.failed += 1;
        }

        let hook_path = &group.reporting_hook;
        let mut scope = match group.hook_process {
            HookProcess::Current(scope) => scope,
            HookProcess::Fixture(client, _) => {
                tally.failed += self.leave_fixture_process(&client, hook_path, usage);
                return tally;
            }
        };

        let mut problems = Vec::new();
        if let Some(end) = group.end_hook {
            // An end hook runs even after an interrupt. In that case it runs without a slot.
            let _permit = acquire_slot(&end.path());
            if let Err(outcome) = self.run_hook(end, &mut scope, &group.fixtures, group.limit) {
                problems.push(ClosingProblem::new(&end.path(), outcome));
            }
        }

        // List the hook as running during the drops, so that an `exit` in a `Drop` is blamed on it.
        let registered = running::register(hook_path);
        if let Err(outcome) = scope.drop_fixtures(group.fixtures, group.limit) {
            problems.push(ClosingProblem::new(hook_path, outcome));
        }
        drop(registered);

        if let Some(outcome) = scope.conclude(BodyStatus::Passed, self.sink, hook_path) {
            problems.push(ClosingProblem::new(hook_path, outcome));
        }
        // Put the crash at the front of the list. If the hooks' thread is still blocked,
        // `scope.end` records that in the last problem of the list, and the blocked thread should
        // not be attributed to the crash.
        if let Some(outcome) = scope.take_crash() {
            problems.insert(0, ClosingProblem::new(hook_path, outcome));
        }

        tally.failed += problems
            .iter()
            .filter(|problem| !problem.outcome.attempt.is_skip())
            .count();
        tally.stops_rounds = scope.crash_flag().load(Ordering::Relaxed);

        let status = if usage.has_failed || tally.failed > 0 {
            BodyStatus::Failed
        } else {
            BodyStatus::Passed
        };
        let last_outcome = problems.last_mut().map(|problem| &mut *problem.outcome);
        scope.end(status, last_outcome, self.sink, hook_path);

        for ClosingProblem { hook_path, outcome } in problems {
            self.results.report_hook_failed(&hook_path, *outcome);
        }
        tally
    }

    /// Leaves a shared group, and reports what its fixture process has found. Returns the number of
    /// failures.
    fn leave_fixture_process(
        &self,
        client: &FixtureProcessClient,
        hook_path: &str,
        usage: GroupUsage,
    ) -> usize {
        let request = CloseRequest {
            tests: usage.tests,
            has_failed: usage.has_failed,
            may_retry: runner::may_retry(),
            // If the run ends with this process, no other test can come.
            is_last_client: !RunIdentity::current().outlives_this_process(),
        };
        let reply = match client.close(request) {
            Ok(reply) => reply,
            Err(problem) => {
                let outcome =
                    AttemptOutcome::new(Some(problem), Duration::ZERO, PeerSnapshots::default());
                self.results.report_hook_failed(hook_path, outcome);
                return 1;
            }
        };

        for warning in reply.warnings {
            self.sink
                .send_note(&warning.hook_path, RunNote::Warning(warning.text));
        }
        for text in reply.notes {
            self.sink.send_run_note(RunNote::Problem(text));
        }

        let failure_count = reply
            .failures
            .iter()
            .filter(|failure| !failure.evidence.is_skip())
            .count();
        if failure_count > 0 && !usage.has_failed && runner::is_process_per_test() {
            let text = "this test has passed; it fails because of the shared hook, for which \
                        nextest has no result";
            self.sink.send_run_note(RunNote::Problem(text.to_owned()));
        }
        self.report_shared_hook_failures(reply.failures);
        failure_count
    }

    /// Reports the failures of a fixture process. Returns the verdict on the tests that the last of
    /// them keeps from running.
    fn report_shared_hook_failures(&self, failures: Vec<HookFailure>) -> Option<TestVerdict> {
        let mut verdict = None;
        for failure in failures {
            let outcome = failure.evidence.into_outcome();
            verdict = Some(self.results.report_hook_failed(&failure.hook_path, outcome));
        }
        verdict
    }

    /// Runs a hook. On success, returns the inherited fixtures plus the hook's own fixture.
    fn run_hook(
        &self,
        hook: &'static Hook,
        scope: &mut GroupScope,
        fixtures: &Fixtures,
        limit: Duration,
    ) -> Result<Fixtures, Box<AttemptOutcome>> {
        let path = hook.path();
        let _registered = running::register(&path);
        let attempt = 1;
        self.results
            .report_started(&path, UnitKind::Hook, scope.scope(), attempt);

        let extended_fixtures = scope.run_hook(hook, fixtures, limit)?;
        self.results.report_hook_passed(&path);
        Ok(extended_fixtures)
    }
}
