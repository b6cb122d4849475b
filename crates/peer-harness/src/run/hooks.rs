//! Opens a group by running its init hook, and closes it by running its end hook.
//!
//! This is the only place that does so. It serves the scheduler, stock libtest and the host of a
//! shared fixture.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use peer_base::util::mutex::Mutex;
use peer_report::problem::Problem;
use peer_report::verdict::TestVerdict;
use peer_runtime::process::run_identity::RunIdentity;
use peer_runtime::scope::{LiveOutputSink, Scope};
use peer_runtime::verdicts::warning::IncidentPolicy;

use super::attempt::InheritedContext;
use super::cancel::CancelToken;
use super::group_scope::GroupScope;
use super::permits::SlotPermit;
use super::results::ResultRecorder;
use super::shared::wire::{
    CloseReply, CloseRequest, FixtureAddress, FixtureRequest, HookFailures, OpenReply,
};
use super::shared::{FixtureClient, files};
use super::tally::RoundTally;
use crate::context::runner;
use crate::declare::{FixtureValue, Fixtures, Hook};
use crate::event::{EventSink, RunNote, UnitKind, running};
use crate::outcome::{AttemptOutcome, BodyStatus};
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
    limit: Duration,
    /// The inherited fixtures, and that of the init hook.
    pub(crate) fixtures: Fixtures,
    hook_process: HookProcess,
}

/// Where the hooks of a group run.
enum HookProcess {
    Current(Box<GroupScope>),
    /// With the policy that the tests inherit from the init hook.
    Fixture(Arc<FixtureClient>, IncidentPolicy),
}

/// Why a group did not open.
#[derive(Clone)]
pub(crate) struct GroupNotOpened {
    /// The verdict on the group's tests, or `None` after an interrupt.
    pub(super) verdict: Option<TestVerdict>,
    pub(super) has_failed: bool,
}

impl OpenGroup {
    /// Gives the fixtures and the peers of this group to what is inside it.
    pub(crate) fn provide_to(&self, around: &mut InheritedContext) {
        (around.fixtures, around.needs_network) = (self.fixtures.clone(), false);
        match &self.hook_process {
            HookProcess::Current(scope) => around.outer_scopes.push(scope.scope().clone()),
            HookProcess::Fixture(client, policy) => {
                around.fixture_clients.push(Arc::clone(client));
                around.policy = around.policy.merge(*policy);
            }
        }
    }

    pub(crate) fn scope(&self) -> Option<&Scope> {
        if let HookProcess::Current(scope) = &self.hook_process {
            Some(scope.scope())
        } else {
            None
        }
    }

    /// Returns a flag that becomes true when a peer with `PeerDown::Crash` goes down in this
    /// process.
    pub(super) fn crash_flag(&self) -> Arc<AtomicBool> {
        if let HookProcess::Current(scope) = &self.hook_process {
            scope.crash_flag()
        } else {
            Arc::default()
        }
    }
}

impl HookRunner<'_> {
    /// Opens a group that has an init hook or an end hook. `test` is the first test that needs it,
    /// or `None` in the host of a nested group.
    pub(crate) fn open_group(
        &self,
        branch: &GroupPlan,
        around: &InheritedContext,
        show: Option<LiveOutputSink>,
        test: Option<String>,
    ) -> Result<OpenGroup, GroupNotOpened> {
        match branch.init.and_then(|init| Some((init, init.shared?()))) {
            Some((init, codec)) => {
                let _registered = running::register(&init.path());
                if runner::is_process_per_test() && !RunIdentity::current().outlives_this_process()
                {
                    let text = "nextest is not an ancestor of this process, so each test runs this \
                                shared hook itself";
                    self.sink
                        .send_note(&init.path(), RunNote::Warning(text.to_owned()));
                }
                if let Some(refusal) = self.repeat_kept_failures(init, test.as_deref()) {
                    return Err(refusal);
                }
                let address = FixtureAddress {
                    name: init.path(),
                    socket: files::hook_socket(&init.path()),
                    is_hook: true,
                };
                let request = FixtureRequest::Open {
                    test: test.clone(),
                    arguments: Vec::new(),
                };
                let (client, opened) =
                    FixtureClient::open(address, &init.path(), &request, self.cancel)
                        .map_err(|why| self.report_init_problem(init, why))?;
                // The earlier attempt may have been killed while its host was closing.
                if let Some(refusal) = self.repeat_kept_failures(init, test.as_deref()) {
                    self.leave_fixture_process(&client, &init.path(), Vec::from_iter(test), true);
                    return Err(refusal);
                }
                let failed = match opened {
                    OpenReply::Ready(bytes, policy) => match (codec.decode)(&bytes) {
                        Ok(value) => {
                            SHARED_FIXTURE_COPIES.lock().extend(value.clone());
                            let (fixtures, home) = (
                                around.fixtures.extended_with(value),
                                HookProcess::Fixture(Arc::new(client), policy),
                            );
                            return Ok(OpenGroup {
                                reporting_hook: init.path(),
                                end_hook: None,
                                limit: around.timetrap,
                                fixtures,
                                hook_process: home,
                            });
                        }
                        Err(why) => self.report_init_problem(
                            init,
                            Problem::error(format!("its fixture cannot be decoded: {why}")),
                        ),
                    },
                    OpenReply::Refused(remote) => {
                        self.report_init_outcome(&init.path(), remote.into_outcome())
                    }
                    OpenReply::FailedBefore { test, .. } => {
                        self.report_earlier_failure(init, &test)
                    }
                };
                self.leave_fixture_process(
                    &client,
                    &init.path(),
                    Vec::from_iter(test),
                    failed.has_failed,
                );
                Err(failed)
            }
            None => self.open_in_this_process(branch, around, show),
        }
    }

    /// Repeats the failures of a shared fixture that have failed an earlier attempt of `test` under
    /// nextest.
    fn repeat_kept_failures(&self, init: &Hook, test: Option<&str>) -> Option<GroupNotOpened> {
        let failures = files::kept_failures(&init.path(), test?)?;
        let text =
            "this shared fixture has failed in an earlier attempt, and a retry does not undo that";
        self.sink
            .send_note(&init.path(), RunNote::Problem(text.to_owned()));
        Some(GroupNotOpened {
            verdict: self.report_fixture_failures(failures),
            has_failed: true,
        })
    }

    /// Runs the init hook in this process.
    pub(crate) fn open_in_this_process(
        &self,
        branch: &GroupPlan,
        around: &InheritedContext,
        show: Option<LiveOutputSink>,
    ) -> Result<OpenGroup, GroupNotOpened> {
        let owner = branch.reporting_hook().map(Hook::path).unwrap_or_default();
        let name = if branch.name().is_empty() {
            "suite"
        } else {
            branch.name()
        };
        let mut scope = GroupScope::new(
            name,
            show,
            self.cancel,
            &around.outer_scopes,
            around.needs_network,
        );
        scope.scope().incidents().add_policy(around.policy);
        let initialized = branch
            .init
            .map(|init| self.run_hook(init, &mut scope, &around.fixtures, around.timetrap));
        let failed = match initialized.unwrap_or_else(|| Ok(around.fixtures.clone())) {
            Ok(fixtures) => {
                let home = HookProcess::Current(Box::new(scope));
                return Ok(OpenGroup {
                    reporting_hook: owner,
                    end_hook: branch.end,
                    limit: around.timetrap,
                    fixtures,
                    hook_process: home,
                });
            }
            Err(failed) => failed,
        };
        let ended = if failed.attempt.is_skip() {
            BodyStatus::CutShort
        } else {
            BodyStatus::Failed
        };
        let incident = scope.conclude(ended, (self.sink, &owner));
        let crash = if ended == BodyStatus::CutShort {
            scope.take_crash()
        } else {
            None
        };
        let mut failed = crash.or(incident).unwrap_or(failed);
        // End the scope first, so that the hook's report can mention a thread that is still
        // blocked.
        scope.end(
            failed.attempt.is_skip(),
            Some(&mut failed),
            (self.sink, &owner),
        );
        Err(self.report_init_outcome(&owner, *failed))
    }

    /// Reports in one line that `init` has failed for an earlier test.
    pub(super) fn report_earlier_failure(&self, init: &Hook, test: &str) -> GroupNotOpened {
        self.report_init_problem(
            init,
            Problem::error(format!(
                "it has failed earlier in this run; see the report of `{test}`"
            )),
        )
    }

    pub(crate) fn report_init_problem(&self, init: &Hook, problem: Problem) -> GroupNotOpened {
        self.report_init_outcome(
            &init.path(),
            AttemptOutcome::new(Some(problem), Duration::ZERO, Default::default()),
        )
    }

    fn report_init_outcome(&self, owner: &str, failed: AttemptOutcome) -> GroupNotOpened {
        let has_failed = !failed.attempt.is_skip();
        let is_interrupted = matches!(failed.attempt.problem, Some(Problem::Interrupted));
        GroupNotOpened {
            verdict: Some(self.results.report_hook_failed(owner, failed))
                .filter(|_| !is_interrupted),
            has_failed,
        }
    }

    /// Reports that a peer with `PeerDown::Crash` went down. Returns the verdict on the remaining
    /// tests.
    pub(super) fn report_crash(&self, open: &mut OpenGroup) -> Option<TestVerdict> {
        let HookProcess::Current(scope) = &mut open.hook_process else {
            return None;
        };
        Some(
            self.results
                .report_hook_failed(&open.reporting_hook, *scope.take_crash()?),
        )
    }

    /// Reports the incidents of a group that stays open.
    pub(crate) fn report_incidents(&self, open: &mut OpenGroup) {
        if let HookProcess::Current(scope) = &mut open.hook_process
            && let Some(failed) = scope.judge_incidents((self.sink, &open.reporting_hook))
        {
            self.results
                .report_hook_failed(&open.reporting_hook, *failed);
        }
    }

    /// Closes a group after `tests` have run in it. `slot` waits until the end hook with the given
    /// path may run.
    pub(crate) fn close_group(
        &self,
        mut open: OpenGroup,
        (tests, has_failed): (Vec<String>, bool),
        slot: &dyn Fn(&str) -> Option<SlotPermit>,
    ) -> RoundTally {
        let crashes = usize::from(self.report_crash(&mut open).is_some());
        let OpenGroup {
            reporting_hook: owner,
            end_hook: end,
            limit,
            fixtures,
            hook_process: home,
        } = open;
        let mut scope = match home {
            HookProcess::Current(scope) => scope,
            HookProcess::Fixture(client, _) => {
                return RoundTally {
                    failed: self.leave_fixture_process(&client, &owner, tests, has_failed),
                    ..RoundTally::default()
                };
            }
        };
        let mut failures = Vec::new();
        if let Some(end) = end {
            // An end hook runs even after an interrupt. In that case it runs without a slot.
            let _permit = slot(&end.path());
            failures.extend(
                self.run_hook(end, &mut scope, &fixtures, limit)
                    .err()
                    .map(|failed| (end.path(), failed)),
            );
        }
        let registered = running::register(&owner);
        let dropped = scope.drop_fixtures(fixtures, limit);
        drop(registered);
        failures.extend(dropped.err().map(|failed| (owner.clone(), failed)));
        failures.extend(
            scope
                .conclude(BodyStatus::Passed, (self.sink, &owner))
                .map(|failed| (owner.clone(), failed)),
        );
        // Put the crash at the front of the list. If the hooks' thread is still blocked,
        // `scope.end` records that in the last failure of the list, and the blocked thread should
        // not be attributed to the crash.
        failures.splice(0..0, scope.take_crash().map(|crash| (owner.clone(), crash)));
        let failed = crashes
            + failures
                .iter()
                .filter(|(_, failed)| !failed.attempt.is_skip())
                .count();
        let stop = scope.crash_flag().load(Ordering::Relaxed);
        let last = failures.last_mut().map(|(_, failed)| &mut **failed);
        scope.end(!has_failed && failed == 0, last, (self.sink, &owner));
        for (name, failed) in failures {
            self.results.report_hook_failed(&name, *failed);
        }
        RoundTally {
            failed,
            stops_rounds: stop,
            passed: 0,
        }
    }

    /// Leaves a shared fixture, and reports what its host has found. Returns the number of
    /// failures.
    fn leave_fixture_process(
        &self,
        client: &FixtureClient,
        owner: &str,
        tests: Vec<String>,
        has_failed: bool,
    ) -> usize {
        let (is_last, may_retry) = (
            !RunIdentity::current().outlives_this_process(),
            runner::may_retry(),
        );
        let CloseReply {
            failures,
            warnings,
            notes,
        } = match client.close(CloseRequest {
            tests,
            has_failed,
            may_retry,
            is_last,
        }) {
            Ok(closed) => closed,
            Err(lost) => {
                self.results.report_hook_failed(
                    owner,
                    AttemptOutcome::new(Some(lost), Duration::ZERO, Default::default()),
                );
                return 1;
            }
        };
        warnings
            .into_iter()
            .for_each(|(name, text)| self.sink.send_note(&name, RunNote::Warning(text)));
        notes
            .into_iter()
            .for_each(|text| self.sink.send_note("", RunNote::Problem(text)));
        let count = failures
            .iter()
            .filter(|(_, failed)| !failed.is_skip())
            .count();
        if count > 0 && !has_failed && runner::is_process_per_test() {
            let text = "this test has passed; it fails because of the shared hook, for which \
                        nextest has no result";
            self.sink.send_note("", RunNote::Problem(text.to_owned()));
        }
        self.report_fixture_failures(failures);
        count
    }

    /// Reports the failures of a host. Returns the verdict on the tests that they keep from
    /// running.
    fn report_fixture_failures(&self, failures: HookFailures) -> Option<TestVerdict> {
        failures.into_iter().fold(None, |_, (name, failed)| {
            Some(
                self.results
                    .report_hook_failed(&name, failed.into_outcome()),
            )
        })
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
        self.results
            .report_started(&path, UnitKind::Hook, scope.scope(), 1);
        scope
            .run_hook(hook, fixtures, limit)
            .inspect(|_| self.results.report_hook_passed(&path))
    }
}
