//! The host of a group with a `shared` init hook.
//!
//! Nextest's verdict is that of its tests, so a failure of the group must fail one of them. The
//! host therefore closes the group while its last selected test waits. If the selection is unknown,
//! any test may be the last one, so the group closes whenever no test is using it, and the next
//! test starts another host.

use std::collections::HashSet;
use std::io;
use std::os::unix::net::{UnixListener, UnixStream};
use std::sync::mpsc::{self, Receiver, Sender};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime};

use peer_base::util::{io_thread, threads};
use peer_report::problem::Problem;
use peer_runtime::process::run_identity::RunIdentity;
use peer_runtime::scope::{self, Scope, ScopeEndReason};
use peer_runtime::verdicts::verdict::VerdictContext;
use peer_runtime::verdicts::warning::IncidentPolicy;

use super::evidence::{self, diagnose};
use crate::context::selection::TestFilter;
use crate::declare::{self, Hook};
use crate::event::{RunEvent, RunEventReceiver, RunNote, event_channel};
use crate::outcome::{AttemptOutcome, BodyStatus, FixtureEvidence, IncidentSummary};
use crate::plan::GroupPlan;
use crate::report;
use crate::run::shared::wire::{
    self, CheckReply, CloseReply, CloseRequest, FixtureRequest, OpenReply,
};
use crate::run::shared::{files, used_fixtures};
use crate::run::{CancelToken, HookRunner, InheritedContext, OpenGroup, ResultRecorder};

/// After the end of the run, how long a host waits for the hosts of its nested groups to close.
const NESTED_GROUPS_TIMEOUT: Duration = Duration::from_secs(120);

/// The scope of the group, once it is open.
static GROUP_SCOPE: OnceLock<Scope> = OnceLock::new();

enum GroupFixtureEvent {
    /// A `Close` follows each of these.
    Connected,
    Open(Option<String>, Arc<UnixStream>),
    /// A client leaves. Without a stream, it has been killed.
    Close {
        closing: CloseRequest,
        is_host: bool,
        stream: Option<Arc<UnixStream>>,
    },
    RunEnded,
}

impl GroupFixtureEvent {
    fn client_lost(is_host: bool) -> Self {
        let closing = CloseRequest {
            tests: Vec::new(),
            has_failed: true,
            may_retry: true,
            is_last: false,
        };
        Self::Close {
            closing,
            is_host,
            stream: None,
        }
    }
}

pub(super) fn serve(
    init: &'static Hook,
    factor: f64,
    listener: UnixListener,
    wait_for_run: impl FnOnce() + Send + 'static,
) -> io::Result<()> {
    let (cancel, (inputs, inbox)) = (CancelToken::default(), mpsc::channel());
    watch_run(wait_for_run, cancel.clone(), inputs.clone())?;
    threads::spawn("peer-listener", move || {
        // The client that has started this host counts from the beginning, so that it is never
        // overtaken. A send fails only if the host is closing.
        let _ = inputs.send(GroupFixtureEvent::Connected);
        for (number, stream) in listener.incoming().flatten().enumerate() {
            let (own, is_first) = (inputs.clone(), number == 0);
            if threads::spawn("peer-client", move || {
                serve_client(&Arc::new(stream), is_first, &own)
            })
            .is_err()
                && is_first
            {
                let _ = inputs.send(GroupFixtureEvent::client_lost(false));
            }
        }
    })?;
    let (suite, (sink, events)) = (GroupPlan::suite(&declare::all_tests()), event_channel());
    let hooks = HookRunner {
        cancel: &cancel,
        sink: &sink,
        results: &ResultRecorder::new(&sink, 0, false),
    };
    let path = suite.path_to_hook(init);
    let group = path
        .last()
        .ok_or_else(|| io::Error::other("no test needs this hook"))?
        .group;
    // An earlier host has served some of the selected tests, which will not come again.
    let selection = TestFilter::of_nextest(RunIdentity::current().leader_pid)
        .filter(|_| files::try_mark_first_process(&init.path()));
    let remaining = selection
        .map(|it| it.selected_tests_in(group))
        .unwrap_or_default();
    let mut host = GroupFixtureProcess {
        init,
        hooks,
        events,
        groups: Vec::new(),
        remaining_tests: remaining,
        has_failed: false,
    };
    let opened = host.open(&path, factor);
    if !matches!(opened, OpenReply::Ready(..)) {
        // This host stays to repeat its refusal, and must not keep the groups around it open
        // meanwhile.
        host.close();
    }
    let last = host.serve_until_unused(opened, &inbox);
    host.close();
    host.end_remaining_scopes();
    let last = last.map(|(stream, closing, closed)| {
        (
            stream,
            host.keep_failures_for_retry(&closing, host.drain_events_into(closed)),
        )
    });
    // A test that comes after this starts another host.
    let removed = std::fs::remove_file(files::hook_socket(&init.path()));
    match last {
        // The send fails if the client has been killed, which fails its test.
        Some((stream, closed)) => drop(wire::send(&stream, &closed)),
        None => report::print_events_after_run(&host.events),
    }
    removed
}

/// Tells the host when the run ends, and interrupts an init hook that is still running then.
fn watch_run(
    wait: impl FnOnce() + Send + 'static,
    cancel: CancelToken,
    inputs: Sender<GroupFixtureEvent>,
) -> io::Result<()> {
    threads::spawn("peer-run", move || {
        wait();
        if GROUP_SCOPE.get().is_none() {
            cancel.interrupt();
        }
        // The send fails if the host is closing already.
        let _ = inputs.send(GroupFixtureEvent::RunEnded);
    })
}

/// Reads the requests of one client. A send fails only if the host is closing, or if the client has
/// been killed.
fn serve_client(stream: &Arc<UnixStream>, is_first: bool, inputs: &Sender<GroupFixtureEvent>) {
    let test = match (wire::receive(stream), GROUP_SCOPE.get()) {
        (Ok(FixtureRequest::Open { test, .. }), _) => test,
        (Ok(FixtureRequest::DrainOutput), Some(scope)) => {
            scope::sync_with_peers(scope);
            return drop(wire::send(stream, &()));
        }
        _ if is_first => return drop(inputs.send(GroupFixtureEvent::client_lost(false))),
        _ => return,
    };
    if !is_first {
        let _ = inputs.send(GroupFixtureEvent::Connected);
    }
    let is_host = test.is_none();
    let _ = inputs.send(GroupFixtureEvent::Open(test, Arc::clone(stream)));
    let mut rested = SystemTime::UNIX_EPOCH;
    let last = loop {
        match (wire::receive(stream), GROUP_SCOPE.get()) {
            (Ok(FixtureRequest::ClaimOutput { test, text }), _) => {
                evidence::claim_output(test, text);
                let _ = wire::send(stream, &());
            }
            (
                Ok(FixtureRequest::Diagnose {
                    test,
                    problem,
                    began,
                    ago,
                }),
                Some(scope),
            ) => {
                let _ = wire::send(
                    stream,
                    &evidence::filter_for_test(&test, diagnose(scope, problem, began, ago)),
                );
            }
            (
                Ok(FixtureRequest::Check {
                    test,
                    began,
                    ended,
                    policy,
                }),
                Some(scope),
            ) => {
                // The tests of one process ask one after the other. One wait serves all that had
                // ended before it.
                if rested <= ended {
                    rested = SystemTime::now();
                    io_thread::handle().block_on(scope.wait_until_peers_idle());
                }
                let _ = wire::send(stream, &check_for_crashes(scope, &test, began, policy));
            }
            (Ok(FixtureRequest::Close(closing)), _) => {
                break GroupFixtureEvent::Close {
                    closing,
                    is_host,
                    stream: Some(Arc::clone(stream)),
                };
            }
            _ => break GroupFixtureEvent::client_lost(is_host),
        }
    };
    let _ = inputs.send(last);
}

/// Checks the peers after a test that `began` at this time. Returns the crashes that fail the test.
fn check_for_crashes(
    scope: &Scope,
    test: &str,
    began: SystemTime,
    policy: IncidentPolicy,
) -> CheckReply {
    let since = evidence::to_instant(scope, began);
    io_thread::handle().block_on(scope.wait_for_pending_crashes());
    scope.add_user(test, since, policy);
    let mut crashes = scope
        .incidents()
        .judge_since(since, VerdictContext::Test, policy);
    crashes.retain(evidence::is_crash);
    evidence::build_check_reply(scope, crashes, began)
}

struct GroupFixtureProcess<'a> {
    init: &'static Hook,
    hooks: HookRunner<'a>,
    events: RunEventReceiver,
    /// The shared groups around this one, and then this one.
    groups: Vec<OpenGroup>,
    /// The tests that are certain to come. It is empty if the selection is unknown.
    remaining_tests: HashSet<String>,
    has_failed: bool,
}

impl GroupFixtureProcess<'_> {
    /// Opens the last group of `path`.
    fn open(&mut self, path: &[&GroupPlan], factor: f64) -> OpenReply {
        let init = self.init;
        let mut around = InheritedContext::for_suite(factor);
        for (at, branch) in path.iter().enumerate() {
            around.enter_group(branch.group, factor);
            let opened = match branch.is_shared() {
                false => continue,
                true if at + 1 < path.len() => self.hooks.open_group(branch, &around, None, None),
                true => self.hooks.open_in_this_process(branch, &around, None),
            };
            let Ok(open) = opened else {
                return self.take_refusal();
            };
            open.provide_to(&mut around);
            self.groups.push(open);
        }
        let encoded = self.groups.last().zip(init.shared).map(|(open, codec)| {
            open.scope()
                .inspect(|scope| drop(GROUP_SCOPE.set((*scope).clone())));
            (codec().encode)(&open.fixtures)
        });
        let policy = GROUP_SCOPE
            .get()
            .map_or_else(IncidentPolicy::default, |scope| {
                scope.incidents().policy().inherited()
            });
        encoded
            .unwrap_or_else(|| Ok(Vec::new()))
            .map(|bytes| OpenReply::Ready(bytes, policy))
            .unwrap_or_else(|why| {
                self.hooks.report_init_problem(
                    init,
                    Problem::error(format!("its fixture cannot be encoded: {why}")),
                );
                self.take_refusal()
            })
    }

    fn close(&mut self) {
        while let Some(open) = self.groups.pop() {
            self.hooks
                .close_group(open, (Vec::new(), self.has_failed), &|_| None);
        }
    }

    fn take_refusal(&mut self) -> OpenReply {
        let failure = self.drain_events_into(CloseReply::default()).failures.pop();
        OpenReply::Refused(Box::new(failure.map_or_else(
            || AttemptOutcome::default().into_attempt().into(),
            |it| it.1,
        )))
    }

    /// Serves the clients until the group must close. Returns the last client and its reply so far,
    /// or `None` if the run has ended.
    fn serve_until_unused(
        &mut self,
        mut opened: OpenReply,
        inbox: &Receiver<GroupFixtureEvent>,
    ) -> Option<(Arc<UnixStream>, CloseRequest, CloseReply)> {
        let reach = GROUP_SCOPE
            .get()
            .map(used_fixtures::hand_over_resources)
            .unwrap_or_default();
        let (mut clients, mut hosts, mut has_run_ended) = (0_usize, 0_usize, false);
        while !has_run_ended || hosts > 0 {
            // A send fails if the client has been killed, which its own thread reports.
            match inbox
                .recv_timeout(if has_run_ended {
                    NESTED_GROUPS_TIMEOUT
                } else {
                    Duration::MAX
                })
                .ok()?
            {
                GroupFixtureEvent::Connected => clients += 1,
                GroupFixtureEvent::Open(test, stream) => {
                    hosts += usize::from(test.is_none());
                    if test
                        .as_ref()
                        .is_some_and(|test| !self.remaining_tests.contains(test))
                    {
                        self.remaining_tests.clear();
                    }
                    if wire::send(&stream, &(&opened, &reach)).is_ok() {
                        opened = opened
                            .failure_for_later_tests(&test.unwrap_or_default())
                            .unwrap_or(opened);
                    }
                }
                GroupFixtureEvent::Close {
                    closing,
                    is_host,
                    stream,
                } => {
                    (clients, hosts) = (clients - 1, hosts - usize::from(is_host));
                    let closed = self.handle_close(&closing, clients == hosts);
                    let closed = self.keep_failures_for_retry(&closing, closed);
                    // After a failed init hook, the host stays to refuse the other tests and the
                    // retries.
                    let is_needed = clients > 0
                        || !self.remaining_tests.is_empty()
                        || matches!(opened, OpenReply::FailedBefore { .. });
                    match stream {
                        Some(stream) if closing.is_last || !is_needed => {
                            return Some((stream, closing, closed));
                        }
                        stream => stream
                            .into_iter()
                            .for_each(|stream| drop(wire::send(&stream, &closed))),
                    }
                }
                GroupFixtureEvent::RunEnded => has_run_ended = true,
            }
        }
        None
    }

    /// Returns what a client that leaves must report. Nextest's verdict is that of its tests, so a
    /// crash must fail one of them. Unless the test `is_alone`, a running test may still allow a
    /// warning.
    fn handle_close(
        &mut self,
        CloseRequest {
            tests,
            has_failed,
            may_retry,
            is_last,
        }: &CloseRequest,
        is_alone: bool,
    ) -> CloseReply {
        self.has_failed |= has_failed;
        if tests.is_empty() || *is_last {
            return CloseReply::default();
        }
        if is_alone {
            self.groups
                .last_mut()
                .into_iter()
                .for_each(|open| self.hooks.report_incidents(open));
        }
        let closed = self.drain_events_into(CloseReply::default());
        self.has_failed |= !closed.failures.is_empty();
        // The retry of a test that reports a failure of the fixture does not come here.
        if !(*has_failed && *may_retry && closed.failures.is_empty()) {
            self.remaining_tests.retain(|test| !tests.contains(test));
        }
        closed
    }

    /// Keeps the failures in `closed` for the retry of the test that is to report them.
    fn keep_failures_for_retry(
        &self,
        closing: &CloseRequest,
        mut closed: CloseReply,
    ) -> CloseReply {
        let has_failure = closed
            .failures
            .iter()
            .any(|(_, failure)| !failure.is_skip());
        if let Some(test) = closing
            .tests
            .first()
            .filter(|_| has_failure && closing.may_retry && !closing.is_last)
            && let Err(error) = files::keep_for_retry(&self.init.path(), test, &closed.failures)
        {
            closed.warnings.push((
                self.init.path(),
                format!("it has failed, but a retry may hide that: {error}"),
            ));
        }
        closed
    }

    /// Stops the peers that belong to this process and not to the group, and reports their
    /// incidents.
    fn end_remaining_scopes(&self) {
        io_thread::handle().block_on(Scope::end(
            &Vec::from_iter(&scope::remaining_scopes()),
            ScopeEndReason::RunEnded,
        ));
        let all = scope::remaining_scopes()
            .into_iter()
            .flat_map(|it| it.incidents().settle(VerdictContext::Test, |_| false));
        let IncidentSummary { problem, warnings } =
            IncidentSummary::from_incidents(all.collect(), BodyStatus::Passed);
        warnings.into_iter().for_each(|line| {
            self.hooks
                .sink
                .send_note(&self.init.path(), RunNote::Warning(line))
        });
        problem.map(|problem| self.hooks.report_init_problem(self.init, problem));
    }

    /// Adds the results and the notes that the hooks have produced since the last call.
    fn drain_events_into(&self, mut closed: CloseReply) -> CloseReply {
        while let Ok(Some(event)) = self.events.recv_timeout(Duration::ZERO) {
            match event {
                RunEvent::UnitFinished { mut finished, .. } => {
                    let remote = finished.report.attempts.pop().map(FixtureEvidence::from);
                    closed
                        .failures
                        .extend(remote.map(|remote| (finished.report.name, remote)));
                }
                RunEvent::Noted {
                    name,
                    note: RunNote::Warning(text),
                } => closed.warnings.push((name, text)),
                RunEvent::Noted { name, note } => {
                    closed.notes.push(report::render_note(&name, &note))
                }
                _ => {}
            }
        }
        closed
    }
}
