//! The fixture process of a group with a `shared` init hook.
//!
//! Nextest's verdict is that of its tests, so a failure of the group must fail one of them. This
//! process therefore closes the group while its last selected test waits. If the selected tests
//! are unknown, any test may be the last one, so the group closes whenever no test is using it, and
//! the next test starts another fixture process.
//!
//! This file has the main thread. It opens the group, counts the clients by the events of
//! `group_clients`, and closes the group. It has no reporter, so it passes the results and notes of
//! the hooks to the clients that leave.
//!
//! A client is a test process, or the fixture process of a nested group. The selected tests are
//! those that nextest was asked to run.

use std::collections::HashSet;
use std::io;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, Sender};
use std::time::Duration;

use peer_base::util::{io_thread, threads};
use peer_report::facts::labels::Labels;
use peer_report::problem::Problem;
use peer_runtime::facade::os::local_connection::{LocalListener, LocalStream};
use peer_runtime::facade::scope::{self, Scope, ScopeEndReason};
use peer_runtime::facade::test_run::RunIdentity;
use peer_runtime::facade::verdicts::{IncidentPolicy, VerdictContext};

use super::group_clients::{self, ClientKind, GROUP_SCOPE, GroupProcessEvent};
use super::live_output;
use crate::context::selection::TestFilter;
use crate::declare::{self, Group, Hook};
use crate::event::{RunEvent, RunEventReceiver, RunNote, event_channel};
use crate::outcome::{AttemptOutcome, BodyStatus, IncidentSummary};
use crate::plan::GroupPlan;
use crate::report;
use crate::run::shared::wire::{
    self, CloseReply, CloseRequest, HookFailure, HookWarning, OpenReply, SharedResources,
};
use crate::run::shared::{files, used_servers};
use crate::run::{
    CancelToken, GroupUsage, HookRunner, InheritedContext, OpenGroup, ResultRecorder,
};

/// After the end of the run, how long to wait for the fixture processes of nested groups to close.
const NESTED_GROUPS_TIMEOUT: Duration = Duration::from_secs(120);

/// Opens the group of the hook `init`, serves its tests, and closes it. If the group does not open,
/// its tests get the reason instead.
pub(super) fn serve(
    init: &'static Hook,
    timetrap_factor: f64,
    listener: LocalListener,
    wait_for_run: impl FnOnce() + Send + 'static,
) -> io::Result<()> {
    let cancel = CancelToken::default();
    let (event_sender, event_receiver) = mpsc::channel();
    watch_run(wait_for_run, cancel.clone(), event_sender.clone())?;
    group_clients::spawn_listener(listener, event_sender)?;

    let suite = GroupPlan::suite(&declare::all_tests());
    let path = suite.path_to_hook(init);
    let Some(plan) = path.last() else {
        return Err(io::Error::other("no test needs this hook"));
    };

    let (sink, hook_events) = event_channel();
    let results = ResultRecorder::for_hooks(&sink);
    let mut process = GroupFixtureProcess {
        init,
        hooks: HookRunner {
            cancel: &cancel,
            sink: &sink,
            results: &results,
        },
        hook_events,
        groups: Vec::new(),
        remaining_tests: claim_expected_tests(init, plan.group),
        client_count: 0,
        nested_group_count: 0,
        has_failed: false,
    };

    let open_reply = process.open(&path, timetrap_factor);
    if !matches!(open_reply, OpenReply::Ready(..)) {
        // This process stays to repeat its refusal, and must not keep the groups around it open
        // meanwhile.
        process.close_groups();
        live_output::flush();
    }
    let last_client = process.serve_until_unused(open_reply, &event_receiver);
    process.finish(last_client)
}

/// Sends `RunEnded` when the run ends, and interrupts an init hook that is still running then.
fn watch_run(
    wait_for_run: impl FnOnce() + Send + 'static,
    cancel: CancelToken,
    events: Sender<GroupProcessEvent>,
) -> io::Result<()> {
    threads::spawn("peer-run", move || {
        wait_for_run();
        // The scope is published only after the init hook has passed.
        if GROUP_SCOPE.get().is_none() {
            cancel.interrupt();
        }
        // The send fails if this process is closing already.
        let _ = events.send(GroupProcessEvent::RunEnded);
    })
}

/// Returns the tests of `group` that are certain to come to this process. Only the hook's first
/// fixture process in a run can know them, so this also claims that role, through a marker file.
fn claim_expected_tests(init: &Hook, group: &Group) -> HashSet<String> {
    let Some(selection) = TestFilter::of_nextest(RunIdentity::current().leader_pid) else {
        return HashSet::new();
    };

    let is_first_process = files::try_mark_first_process(&init.path());
    if !is_first_process {
        // An earlier process has served some of the selected tests, which will not come again.
        return HashSet::new();
    }
    selection.selected_tests_in(group)
}

struct GroupFixtureProcess<'a> {
    init: &'static Hook,
    hooks: HookRunner<'a>,
    /// Receives the results and the notes of `hooks`.
    hook_events: RunEventReceiver,
    /// The shared groups around this one, and then this one.
    groups: Vec<OpenGroup>,
    /// The tests that are certain to come. It is empty if the selection is unknown.
    remaining_tests: HashSet<String>,
    client_count: usize,
    /// How many of the clients are fixture processes of nested groups.
    nested_group_count: usize,
    /// Whether a test or a hook of the group has failed, which keeps the group's directory.
    has_failed: bool,
}

/// The client that waits while the group closes, in order to report the result.
struct LastClient {
    stream: Arc<LocalStream>,
    request: CloseRequest,
    /// The reply so far.
    reply: CloseReply,
}

impl GroupFixtureProcess<'_> {
    /// Opens the group of this process, and returns the reply for the clients.
    ///
    /// `path` leads from the outermost group down to this one. Each enclosing shared group has its
    /// own fixture process, to which this one connects. Only the last group's init hook runs here.
    fn open(&mut self, path: &[&GroupPlan], timetrap_factor: f64) -> OpenReply {
        let mut inherited = InheritedContext::for_suite(timetrap_factor);
        for (depth, plan) in path.iter().enumerate() {
            inherited.enter_group(plan.group, timetrap_factor);
            // A shared hook cannot use the fixture of an unshared group, so that stays closed.
            if !plan.is_shared() {
                continue;
            }

            let live_output = live_output::callback(&self.init.path());
            let is_enclosing = depth + 1 < path.len();
            let opened = if is_enclosing {
                // This process is a client on behalf of its group, and not of a test.
                let test = None;
                self.hooks.open_group(plan, &inherited, live_output, test)
            } else {
                self.hooks
                    .open_in_this_process(plan, &inherited, live_output)
            };
            let Ok(group) = opened else {
                // `self.hooks` has reported the cause as an event, from which the refusal is made.
                return self.take_refusal();
            };
            group.provide_to(&mut inherited);
            self.groups.push(group);
        }
        self.publish_group()
    }

    /// Sets `GROUP_SCOPE` for the threads of the clients. Returns the reply with the fixture.
    fn publish_group(&mut self) -> OpenReply {
        let mut encoded = Ok(Vec::new());
        // Both patterns always match: the last group is that of `init`, which is a shared hook.
        if let Some(group) = self.groups.last()
            && let Some(make_codec) = self.init.shared
        {
            if let Some(scope) = group.scope() {
                GROUP_SCOPE.get_or_init(|| scope.clone());
            }
            encoded = (make_codec().encode)(&group.fixtures);
        }
        let policy = match GROUP_SCOPE.get() {
            Some(scope) => scope.incidents().policy().inherited(),
            None => IncidentPolicy::default(),
        };

        match encoded {
            Ok(bytes) => OpenReply::Ready(bytes, policy),
            Err(error) => {
                let problem = Problem::error(format!("its fixture cannot be encoded: {error}"));
                self.hooks.report_init_problem(self.init, problem);
                self.take_refusal()
            }
        }
    }

    /// Returns a refusal with the latest failure or skip that the hooks have reported.
    fn take_refusal(&mut self) -> OpenReply {
        let mut reported = CloseReply::default();
        self.drain_events_into(&mut reported);

        let evidence = match reported.failures.pop() {
            Some(failure) => failure.evidence,
            None => AttemptOutcome::default().into_attempt().into(),
        };
        OpenReply::Refused(Box::new(evidence))
    }

    /// Serves the clients until the group must close. Returns `None` if the run has ended.
    fn serve_until_unused(
        &mut self,
        mut open_reply: OpenReply,
        event_receiver: &Receiver<GroupProcessEvent>,
    ) -> Option<LastClient> {
        let resources = match GROUP_SCOPE.get() {
            Some(scope) => used_servers::hand_over_resources(scope),
            None => SharedResources::default(),
        };

        // Even after the run, this group must outlast the groups inside it, whose end hooks may use
        // it.
        let mut has_run_ended = false;
        while !has_run_ended || self.nested_group_count > 0 {
            let timeout = if has_run_ended {
                NESTED_GROUPS_TIMEOUT
            } else {
                Duration::MAX
            };

            let Ok(event) = event_receiver.recv_timeout(timeout) else {
                // The nested groups have not closed in time.
                return None;
            };

            // Sending a reply fails if the client has been killed, which its thread reports.
            match event {
                GroupProcessEvent::Connected => self.client_count += 1,
                GroupProcessEvent::Open { test, stream } => {
                    match &test {
                        Some(test) => self.forget_selection_if_unexpected(test),
                        // Only the fixture process of a nested group names no test.
                        None => self.nested_group_count += 1,
                    }
                    let sent = wire::send(&stream, &(&open_reply, &resources));

                    // Only one client reports a failure in full.
                    let test = test.unwrap_or_default();
                    if sent.is_ok()
                        && let Some(short_failure) = open_reply.failure_for_later_tests(&test)
                    {
                        open_reply = short_failure;
                    }
                }
                GroupProcessEvent::Close {
                    request,
                    client,
                    stream,
                } => {
                    let mut reply = self.handle_leaving_client(&request, client);
                    self.keep_failures_for_retry(&request, &mut reply);

                    // A killed client has no stream. It can report nothing, so the group stays
                    // open.
                    let Some(stream) = stream else { continue };
                    if request.is_last_client || !self.is_needed(&open_reply) {
                        return Some(LastClient {
                            stream,
                            request,
                            reply,
                        });
                    }
                    let _ = wire::send(&stream, &reply);
                }
                GroupProcessEvent::RunEnded => has_run_ended = true,
            }
        }
        None
    }

    /// If `test` has come although it was not expected, the selection is unknown after all.
    fn forget_selection_if_unexpected(&mut self, test: &str) {
        if !self.remaining_tests.contains(test) {
            self.remaining_tests.clear();
        }
    }

    /// Whether this process must stay for present or future clients.
    fn is_needed(&self, open_reply: &OpenReply) -> bool {
        // After a failed init hook, the process stays to refuse the other tests and the retries.
        let has_init_failed = matches!(open_reply, OpenReply::FailedBefore { .. });
        self.client_count > 0 || !self.remaining_tests.is_empty() || has_init_failed
    }

    /// Records that a client leaves, and returns what it must report. Nextest's verdict is that of
    /// its tests, so a crash must fail one of them.
    fn handle_leaving_client(&mut self, request: &CloseRequest, client: ClientKind) -> CloseReply {
        self.client_count -= 1;
        if client == ClientKind::NestedGroup {
            self.nested_group_count -= 1;
        }
        self.has_failed |= request.has_failed;

        // A client without tests has no test to fail. The last client gets all results after the
        // group has closed.
        let mut reply = CloseReply::default();
        if request.tests.is_empty() || request.is_last_client {
            return reply;
        }

        // The incidents wait while another test is running, because it may still allow a warning.
        let has_running_test = self.client_count != self.nested_group_count;
        if !has_running_test && let Some(group) = self.groups.last_mut() {
            self.hooks.report_incidents(group);
        }
        self.drain_events_into(&mut reply);
        self.has_failed |= !reply.failures.is_empty();

        // The retry of a test that reports a failure of this group repeats that failure from a
        // file, and does not come to this process.
        let will_come_again = request.has_failed && request.may_retry && reply.failures.is_empty();
        if !will_come_again {
            for test in &request.tests {
                self.remaining_tests.remove(test);
            }
        }
        reply
    }

    /// Saves the failures in `reply` in a file, so that nextest's retry of the leaving test reports
    /// them again. Otherwise the retry would pass, and hide them. A write error becomes a warning.
    fn keep_failures_for_retry(&self, request: &CloseRequest, reply: &mut CloseReply) {
        let has_failure = reply
            .failures
            .iter()
            .any(|failure| !failure.evidence.is_skip());
        // With `is_last_client`, the run ends with the client, so no retry would find the file.
        if !has_failure || !request.may_retry || request.is_last_client {
            return;
        }
        let Some(test) = request.tests.first() else {
            return;
        };

        let hook_path = self.init.path();
        if let Err(error) = files::keep_for_retry(&hook_path, test, &reply.failures) {
            let text = format!("it has failed, but a retry may hide that: {error}");
            reply.warnings.push(HookWarning { hook_path, text });
        }
    }

    /// Closes the group, and removes its socket. Sends the results to `last_client`, or prints them
    /// if there is none.
    fn finish(&mut self, mut last_client: Option<LastClient>) -> io::Result<()> {
        self.close_groups();
        self.end_remaining_scopes();
        live_output::flush();
        if let Some(client) = &mut last_client {
            self.drain_events_into(&mut client.reply);
            self.keep_failures_for_retry(&client.request, &mut client.reply);
        }

        // A test that comes after this starts another fixture process.
        let removed = std::fs::remove_file(files::hook_socket(&self.init.path()));

        match last_client {
            Some(client) => {
                // The send fails if the client has been killed, which fails its test.
                let _ = wire::send(&client.stream, &client.reply);
            }
            None => report::print_events_after_run(&self.hook_events),
        }
        removed
    }

    /// Closes all open groups, innermost first.
    fn close_groups(&mut self) {
        while let Some(group) = self.groups.pop() {
            let usage = GroupUsage {
                tests: Vec::new(),
                has_failed: self.has_failed,
            };
            self.hooks.close_group_without_slot(group, usage);
        }
    }

    /// Stops the peers that belong to this process and not to the group, and reports their
    /// incidents.
    fn end_remaining_scopes(&self) {
        io_thread::handle().block_on(Scope::end(
            &Vec::from_iter(&scope::remaining_scopes()),
            ScopeEndReason::RunEnded,
        ));

        // This is the last check, so no incident can be left for later.
        let must_wait = |_: &_| false;
        let mut incidents = Vec::new();
        let mut labels = Labels::default();
        for scope in scope::remaining_scopes() {
            labels.extend(&scope.labels());
            incidents.extend(scope.incidents().settle(VerdictContext::Test, must_wait));
        }

        let summary = IncidentSummary::from_incidents(incidents, BodyStatus::Passed);
        for warning in summary.warnings {
            self.hooks
                .sink
                .send_note(&self.init.path(), RunNote::warning(&warning, &labels));
        }
        if let Some(problem) = summary.problem {
            self.hooks.report_init_problem(self.init, problem);
        }
    }

    /// Adds the results and the notes that the hooks have produced since the last call.
    fn drain_events_into(&self, reply: &mut CloseReply) {
        while let Ok(Some(event)) = self.hook_events.recv_timeout(Duration::ZERO) {
            match event {
                // A hook sends this event only if it has failed or skipped.
                RunEvent::UnitFinished { mut finished, .. } => {
                    if let Some(mut attempt) = finished.report.attempts.pop() {
                        finished.bundle_contents.store_crashes(&mut attempt);
                        reply.failures.push(HookFailure {
                            hook_path: finished.report.name,
                            evidence: attempt.into(),
                        });
                    }
                }
                RunEvent::Noted {
                    name: hook_path,
                    note: RunNote::Warning(text),
                } => reply.warnings.push(HookWarning { hook_path, text }),
                RunEvent::Noted { name, note } => {
                    reply.notes.push(report::render_note(&name, &note));
                }
                _ => {}
            }
        }
    }
}
