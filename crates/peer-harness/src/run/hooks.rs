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
use peer_runtime::process::run::Run;
use peer_runtime::scope::{Scope, Show};
use peer_runtime::verdicts::warning::Policy;

use super::attempt::Surroundings;
use super::cancel::Cancel;
use super::group_scope::GroupScope;
use super::permits::Permit;
use super::results::Results;
use super::shared::wire::{Address, Closed, Closing, Failures, Opened, Request};
use super::shared::{Client, files};
use super::tally::Tally;
use crate::context::runner;
use crate::declare::{Fixtures, Hook, Value};
use crate::event::{EventSink, Note, UnitKind, running};
use crate::outcome::{AttemptOutcome, Ended};
use crate::plan::Branch;

/// The copies of shared fixtures. They are never dropped, because a `Drop` may remove what other
/// tests still need.
static COPIES: Mutex<Vec<Value>> = Mutex::new(Vec::new());

/// Runs hooks, and reports those that do not pass.
#[derive(Clone, Copy)]
pub(crate) struct Hooks<'a> {
    pub(crate) cancel: &'a Cancel,
    pub(crate) sink: &'a EventSink,
    pub(crate) results: &'a Results<'a>,
}

/// A group whose init hook has passed.
pub(crate) struct Open {
    /// The path of the hook under which the group is reported.
    pub(crate) owner: String,
    end: Option<&'static Hook>,
    limit: Duration,
    /// The inherited fixtures, and that of the init hook.
    pub(crate) fixtures: Fixtures,
    home: Home,
}

/// Where the hooks of a group run.
enum Home {
    Here(Box<GroupScope>),
    /// With the policy that the tests inherit from the init hook.
    Host(Arc<Client>, Policy),
}

/// Why a group did not open.
#[derive(Clone)]
pub(crate) struct Refusal {
    /// The verdict on the group's tests, or `None` after an interrupt.
    pub(super) verdict: Option<TestVerdict>,
    pub(super) has_failed: bool,
}

impl Open {
    /// Gives the fixtures and the peers of this group to what is inside it.
    pub(crate) fn provide(&self, around: &mut Surroundings) {
        (around.fixtures, around.needs_network) = (self.fixtures.clone(), false);
        match &self.home {
            Home::Here(scope) => around.outer.push(scope.scope().clone()),
            Home::Host(client, policy) => {
                around.hosts.push(Arc::clone(client));
                around.policy = around.policy.and(*policy);
            }
        }
    }

    pub(crate) fn scope(&self) -> Option<&Scope> {
        if let Home::Here(scope) = &self.home {
            Some(scope.scope())
        } else {
            None
        }
    }

    /// Returns a flag that becomes true when a peer with `PeerDown::Crash` goes down in this
    /// process.
    pub(super) fn has_crashed(&self) -> Arc<AtomicBool> {
        if let Home::Here(scope) = &self.home {
            scope.has_crashed()
        } else {
            Arc::default()
        }
    }
}

impl Hooks<'_> {
    /// Opens a group that has an init hook or an end hook. `test` is the first test that needs it,
    /// or `None` in the host of a nested group.
    pub(crate) fn open(
        &self,
        branch: &Branch,
        around: &Surroundings,
        show: Option<Show>,
        test: Option<String>,
    ) -> Result<Open, Refusal> {
        match branch.init.and_then(|init| Some((init, init.shared?()))) {
            Some((init, codec)) => {
                let _registered = running::register(&init.path());
                if runner::is_process_per_test() && !Run::own().outlives_this_process() {
                    let text = "nextest is not an ancestor of this process, so each test runs this \
                                shared hook itself";
                    self.sink.note(&init.path(), Note::Caveat(text.to_owned()));
                }
                if let Some(refusal) = self.earlier_attempt(init, test.as_deref()) {
                    return Err(refusal);
                }
                let address = Address {
                    name: init.path(),
                    socket: files::socket(&init.path()),
                    is_hook: true,
                };
                let request = Request::Open {
                    test: test.clone(),
                    arguments: Vec::new(),
                };
                let (client, opened) = Client::open(address, &init.path(), &request, self.cancel)
                    .map_err(|why| self.refuse(init, why))?;
                // The earlier attempt may have been killed while its host was closing.
                if let Some(refusal) = self.earlier_attempt(init, test.as_deref()) {
                    self.leave_host(&client, &init.path(), Vec::from_iter(test), true);
                    return Err(refusal);
                }
                let failed = match opened {
                    Opened::Ready(bytes, policy) => match (codec.decode)(&bytes) {
                        Ok(value) => {
                            COPIES.lock().extend(value.clone());
                            let (fixtures, home) = (
                                around.fixtures.and(value),
                                Home::Host(Arc::new(client), policy),
                            );
                            return Ok(Open {
                                owner: init.path(),
                                end: None,
                                limit: around.limit,
                                fixtures,
                                home,
                            });
                        }
                        Err(why) => self.refuse(
                            init,
                            Problem::error(format!("its fixture cannot be decoded: {why}")),
                        ),
                    },
                    Opened::Refused(remote) => self.refusal(&init.path(), remote.into_outcome()),
                    Opened::FailedBefore { test, .. } => self.failed_before(init, &test),
                };
                self.leave_host(
                    &client,
                    &init.path(),
                    Vec::from_iter(test),
                    failed.has_failed,
                );
                Err(failed)
            }
            None => self.open_here(branch, around, show),
        }
    }

    /// Repeats the failures of a shared fixture that have failed an earlier attempt of `test` under
    /// nextest.
    fn earlier_attempt(&self, init: &Hook, test: Option<&str>) -> Option<Refusal> {
        let failures = files::kept_failures(&init.path(), test?)?;
        let text =
            "this shared fixture has failed in an earlier attempt, and a retry does not undo that";
        self.sink.note(&init.path(), Note::Problem(text.to_owned()));
        Some(Refusal {
            verdict: self.report_all(failures),
            has_failed: true,
        })
    }

    /// Runs the init hook in this process.
    pub(crate) fn open_here(
        &self,
        branch: &Branch,
        around: &Surroundings,
        show: Option<Show>,
    ) -> Result<Open, Refusal> {
        let owner = branch.owner().map(Hook::path).unwrap_or_default();
        let name = if branch.name().is_empty() {
            "suite"
        } else {
            branch.name()
        };
        let mut scope =
            GroupScope::new(name, show, self.cancel, &around.outer, around.needs_network);
        scope.scope().incidents().add_policy(around.policy);
        let initialized = branch
            .init
            .map(|init| self.run(init, &mut scope, &around.fixtures, around.limit));
        let failed = match initialized.unwrap_or_else(|| Ok(around.fixtures.clone())) {
            Ok(fixtures) => {
                let home = Home::Here(Box::new(scope));
                return Ok(Open {
                    owner,
                    end: branch.end,
                    limit: around.limit,
                    fixtures,
                    home,
                });
            }
            Err(failed) => failed,
        };
        let ended = if failed.attempt.is_skip() {
            Ended::CutShort
        } else {
            Ended::Failed
        };
        let incident = scope.conclude(ended, (self.sink, &owner));
        let crash = if ended == Ended::CutShort {
            scope.crash()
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
        Err(self.refusal(&owner, *failed))
    }

    /// Reports in one line that `init` has failed for an earlier test.
    pub(super) fn failed_before(&self, init: &Hook, test: &str) -> Refusal {
        self.refuse(
            init,
            Problem::error(format!(
                "it has failed earlier in this run; see the report of `{test}`"
            )),
        )
    }

    pub(crate) fn refuse(&self, init: &Hook, problem: Problem) -> Refusal {
        self.refusal(
            &init.path(),
            AttemptOutcome::new(Some(problem), Duration::ZERO, Default::default()),
        )
    }

    fn refusal(&self, owner: &str, failed: AttemptOutcome) -> Refusal {
        let has_failed = !failed.attempt.is_skip();
        let is_interrupted = matches!(failed.attempt.problem, Some(Problem::Interrupted));
        Refusal {
            verdict: Some(self.results.hook_failed(owner, failed)).filter(|_| !is_interrupted),
            has_failed,
        }
    }

    /// Reports that a peer with `PeerDown::Crash` went down. Returns the verdict on the remaining
    /// tests.
    pub(super) fn crash(&self, open: &mut Open) -> Option<TestVerdict> {
        let Home::Here(scope) = &mut open.home else {
            return None;
        };
        Some(self.results.hook_failed(&open.owner, *scope.crash()?))
    }

    /// Reports the incidents of a group that stays open.
    pub(crate) fn report_incidents(&self, open: &mut Open) {
        if let Home::Here(scope) = &mut open.home
            && let Some(failed) = scope.incidents((self.sink, &open.owner))
        {
            self.results.hook_failed(&open.owner, *failed);
        }
    }

    /// Closes a group after `tests` have run in it. `slot` waits until the end hook with the given
    /// path may run.
    pub(crate) fn close(
        &self,
        mut open: Open,
        (tests, has_failed): (Vec<String>, bool),
        slot: &dyn Fn(&str) -> Option<Permit>,
    ) -> Tally {
        let crashes = usize::from(self.crash(&mut open).is_some());
        let Open {
            owner,
            end,
            limit,
            fixtures,
            home,
        } = open;
        let mut scope = match home {
            Home::Here(scope) => scope,
            Home::Host(client, _) => {
                return Tally {
                    failed: self.leave_host(&client, &owner, tests, has_failed),
                    ..Tally::default()
                };
            }
        };
        let mut failures = Vec::new();
        if let Some(end) = end {
            // An end hook runs even after an interrupt. In that case it runs without a slot.
            let _permit = slot(&end.path());
            failures.extend(
                self.run(end, &mut scope, &fixtures, limit)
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
                .conclude(Ended::Passed, (self.sink, &owner))
                .map(|failed| (owner.clone(), failed)),
        );
        // Put the crash at the front of the list. If the hooks' thread is still blocked,
        // `scope.end` records that in the last failure of the list, and the blocked thread should
        // not be attributed to the crash.
        failures.splice(0..0, scope.crash().map(|crash| (owner.clone(), crash)));
        let failed = crashes
            + failures
                .iter()
                .filter(|(_, failed)| !failed.attempt.is_skip())
                .count();
        let stop = scope.has_crashed().load(Ordering::Relaxed);
        let last = failures.last_mut().map(|(_, failed)| &mut **failed);
        scope.end(!has_failed && failed == 0, last, (self.sink, &owner));
        for (name, failed) in failures {
            self.results.hook_failed(&name, *failed);
        }
        Tally {
            failed,
            stop,
            passed: 0,
        }
    }

    /// Leaves a shared fixture, and reports what its host has found. Returns the number of
    /// failures.
    fn leave_host(
        &self,
        client: &Client,
        owner: &str,
        tests: Vec<String>,
        has_failed: bool,
    ) -> usize {
        let (is_last, may_retry) = (!Run::own().outlives_this_process(), runner::may_retry());
        let Closed {
            failures,
            warnings,
            notes,
        } = match client.close(Closing {
            tests,
            has_failed,
            may_retry,
            is_last,
        }) {
            Ok(closed) => closed,
            Err(lost) => {
                self.results.hook_failed(
                    owner,
                    AttemptOutcome::new(Some(lost), Duration::ZERO, Default::default()),
                );
                return 1;
            }
        };
        warnings
            .into_iter()
            .for_each(|(name, text)| self.sink.note(&name, Note::Caveat(text)));
        notes
            .into_iter()
            .for_each(|text| self.sink.note("", Note::Problem(text)));
        let count = failures
            .iter()
            .filter(|(_, failed)| !failed.is_skip())
            .count();
        if count > 0 && !has_failed && runner::is_process_per_test() {
            let text = "this test has passed; it fails because of the shared hook, for which \
                        nextest has no result";
            self.sink.note("", Note::Problem(text.to_owned()));
        }
        self.report_all(failures);
        count
    }

    /// Reports the failures of a host. Returns the verdict on the tests that they keep from
    /// running.
    fn report_all(&self, failures: Failures) -> Option<TestVerdict> {
        failures.into_iter().fold(None, |_, (name, failed)| {
            Some(self.results.hook_failed(&name, failed.into_outcome()))
        })
    }

    /// Runs a hook. On success, returns the inherited fixtures plus the hook's own fixture.
    fn run(
        &self,
        hook: &'static Hook,
        scope: &mut GroupScope,
        fixtures: &Fixtures,
        limit: Duration,
    ) -> Result<Fixtures, Box<AttemptOutcome>> {
        let path = hook.path();
        let _registered = running::register(&path);
        self.results
            .started(&path, UnitKind::Hook, scope.scope(), 1);
        scope
            .run_hook(hook, fixtures, limit)
            .inspect(|_| self.results.hook_passed(&path))
    }
}
