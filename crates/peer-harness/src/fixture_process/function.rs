//! The fixture process of one call of a shared function.
//!
//! Each test judges the incidents of the servers when it ends. A crash also fails every later user,
//! so no retry hides it. After the run, the servers stop by their `shutdown`. The run has its
//! verdict by then, so nothing judges that stop.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, mpsc};
use std::time::{Duration, Instant, SystemTime};

use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts::Deadline;
use peer_base::util::{io_thread, threads};
use peer_runtime::PeerState;
use peer_runtime::facade::hosts;
use peer_runtime::facade::os::local_connection::{LocalListener, LocalStream};
use peer_runtime::facade::os::{self, process_tree};
use peer_runtime::facade::scope::{self, CleanupVerdict, OutputCollection, Scope, ScopeEndReason};
use peer_runtime::facade::verdicts::{IncidentPolicy, JudgedIncident, VerdictContext};

use super::{evidence, live_output};
use crate::api::shared_call::FIRST_CALLER;
use crate::declare::{EncodedArguments, SharedFunction};
use crate::event::RunNote;
use crate::outcome::SharedEvidence;
use crate::report;
use crate::run::shared::wire::{self, CheckReply, ClientRequest, OpenReply, SharedResources};
use crate::run::shared::{stop_order, used_servers};
use crate::run::{self, CancelToken, GroupScope};

/// How many lines of output a test process gets for the tests that have no report.
const MAX_OUTPUT_LINES: usize = 1_000;

struct FunctionFixtureProcess {
    function: &'static SharedFunction,
    timetrap: Duration,
    scope: Scope,
    /// Its runtime goes on with the tasks that the function has spawned.
    worker: Mutex<GroupScope>,
    result: OnceLock<FunctionResult>,
    /// Some test has judged each incident before this time.
    checked_until: Mutex<Instant>,
    /// Whether a test that used the function has failed.
    has_failed_user: AtomicBool,
}

struct FunctionResult {
    /// The reply to the first caller.
    reply: OpenReply,
    resources: SharedResources,
}

/// Serves the callers of `function` until the run ends, stops its servers, and exits the process.
/// Returns only after an error.
pub(super) fn serve(
    function: &'static SharedFunction,
    timetrap_factor: f64,
    listener: LocalListener,
    wait_for_run: impl FnOnce(),
) -> io::Result<()> {
    stop_order::enter_as_fixture_process();
    let process = Arc::new(FunctionFixtureProcess::new(function, timetrap_factor));
    let address = listener.address()?;
    spawn_listener(listener, Arc::clone(&process))?;

    wait_for_run();
    stop_order::wait_for_turn();

    // Check this before the stop. Until then, a peer that is down has ended by itself.
    let have_peers_finished = process.have_peers_finished_as_planned();
    process.stop_peers();

    // The cleanup has a thread of its own, so that the wait for it has a limit. If it hangs, the
    // keeper still ends all peers.
    let (done_sender, done) = mpsc::channel::<()>();
    threads::spawn("peer-end", move || {
        process.kill_peers_and_clean_up(have_peers_finished);
        drop(done_sender);
    })?;
    let _ = done.recv_timeout(stop_order::CLEANUP_TIMEOUT);

    // If this fails, a later run removes the socket.
    let _ = std::fs::remove_file(address);

    // Bypass the exit handler of the harness, because it would judge the stop.
    hosts::disconnect_all();
    process_tree::end_all_trees();
    os::exit_now(0)
}

/// Starts the thread that accepts clients. Each client gets a thread for its only request.
fn spawn_listener(listener: LocalListener, process: Arc<FunctionFixtureProcess>) -> io::Result<()> {
    threads::spawn("peer-listener", move || {
        for stream in listener.incoming().flatten() {
            let process = Arc::clone(&process);
            // After either error, the client is gone, or sees its connection close.
            let _ = threads::spawn("peer-client", move || {
                let _ = process.handle_request(&stream);
            });
        }
    })
}

impl FunctionFixtureProcess {
    fn new(function: &'static SharedFunction, timetrap_factor: f64) -> Self {
        let name = format!("shared::{}", function.name);
        let live_output = live_output::callback(&name);
        let outer_scopes = [];
        let network = None;
        let worker = GroupScope::new(
            &name,
            live_output,
            &CancelToken::default(),
            &outer_scopes,
            network,
        );

        let timetrap = function.timetrap.unwrap_or(run::DEFAULT_TIMETRAP);
        Self {
            function,
            timetrap: run::scale_time_limit(timetrap, timetrap_factor),
            scope: worker.scope().clone(),
            checked_until: Mutex::new(worker.scope().started_at()),
            worker: Mutex::new(worker),
            result: OnceLock::new(),
            has_failed_user: AtomicBool::new(false),
        }
    }

    fn handle_request(&self, stream: &LocalStream) -> io::Result<()> {
        match wire::receive(stream)? {
            ClientRequest::Open { test, arguments } => {
                let reply = self.open(&test.unwrap_or_default(), arguments);
                live_output::flush();
                wire::send(stream, &reply)
            }
            ClientRequest::DrainOutput => {
                scope::sync_with_peers(&self.scope);
                live_output::flush();
                wire::send(stream, &())
            }
            ClientRequest::ClaimOutput { test, text } => {
                evidence::claim_output(test, text);
                wire::send(stream, &())
            }
            ClientRequest::Diagnose { .. } if self.have_peers_finished_as_planned() => {
                wire::send(stream, &SharedEvidence::default())
            }
            ClientRequest::Diagnose {
                test,
                problem,
                began,
                ago,
            } => {
                let diagnosis = evidence::diagnose(&self.scope, problem, began, ago);
                wire::send(stream, &evidence::filter_for_test(&test, diagnosis))
            }
            ClientRequest::Check { began, policy, .. } => {
                let reply = self.check_incidents(Some(began), policy);
                live_output::flush();
                wire::send(stream, &reply)
            }
            ClientRequest::CheckRemaining { policy } => {
                let reply = self.check_incidents(None, policy);
                live_output::flush();
                wire::send(stream, &reply)
            }
            ClientRequest::Output => {
                let lines = self.scope.collect_newest_output(
                    &[],
                    OutputCollection::Interim,
                    MAX_OUTPUT_LINES,
                );
                wire::send(stream, &lines)
            }
            ClientRequest::KeepDirectory => {
                self.has_failed_user.store(true, Ordering::SeqCst);
                if !self.have_peers_finished_as_planned() {
                    self.scope.keep_directory();
                }
                wire::send(stream, &())
            }
            ClientRequest::FollowOutput => {
                live_output::serve_follower(stream);
                Ok(())
            }
            // Only the fixture process of a group's hook accepts this request.
            ClientRequest::Close(_) => Err(io::ErrorKind::InvalidInput.into()),
        }
    }

    /// Returns the result of the function, which runs for the first caller. Only that test and its
    /// retries get the whole error.
    fn open(&self, test: &str, arguments: EncodedArguments) -> (OpenReply, &SharedResources) {
        let first_caller = FIRST_CALLER.get_or_init(|| test.to_owned());
        let result = self.result.get_or_init(|| self.run_function(arguments));

        let reply = match result.reply.failure_for_later_tests(first_caller) {
            Some(short_failure) if test != first_caller => short_failure,
            _ => result.reply.clone(),
        };
        (reply, &result.resources)
    }

    fn run_function(&self, arguments: EncodedArguments) -> FunctionResult {
        // The servers of an earlier run may still hold a port, a name or a directory that this
        // function needs.
        stop_order::wait_for_ended_runs(self.function);
        let result = self
            .worker
            .lock()
            .run_function(self.function, arguments, self.timetrap);
        let reply = match result {
            Ok(value) => OpenReply::Ready(value, IncidentPolicy::default()),
            Err(problem) => OpenReply::Refused(Box::new(problem.into())),
        };
        // Record this before any caller gets the result, so that this function is listed before
        // those that depend on it.
        stop_order::record_function_returned();
        self.scope.make_directory_disposable();

        // The panic of a task belongs to no test, so it is printed, as are all later ones.
        for line in self.scope.panics().take_lines(OutputCollection::Final) {
            report::print_note(self.scope.name(), &RunNote::Problem(line.text));
        }

        let resources = used_servers::hand_over_resources(&self.scope);
        FunctionResult { reply, resources }
    }

    /// Returns the incidents for a test that `began` at some time, or else for an exiting process.
    ///
    /// Both get the incidents that no test has judged. A test also gets all incidents since it
    /// began, and all earlier crashes. Its `policy` applies only to what has happened during it.
    fn check_incidents(&self, began: Option<SystemTime>, policy: IncidentPolicy) -> CheckReply {
        let Some(result) = self.result.get() else {
            return CheckReply::default();
        };
        if result.reply.failure().is_some() {
            // The callers report the error of the function instead of its incidents.
            return CheckReply::default();
        }

        let scope = &self.scope;
        io_thread::handle().block_on(async {
            scope.wait_until_peers_idle().await;
            scope.wait_for_pending_crashes().await;
        });

        let unchecked_since = std::mem::replace(&mut *self.checked_until.lock(), Instant::now());
        let policy_start = match began {
            Some(began) => evidence::to_instant(scope, began),
            None => unchecked_since,
        };

        let mut incidents = Vec::new();
        if began.is_some() {
            // An earlier crash fails this test even if another test has judged it already.
            let earlier = self.judge_between(scope.started_at(), policy_start);
            incidents.extend(earlier.into_iter().filter(evidence::is_crash));
        }
        // Add the unjudged warnings from before the test. The crashes of that time are listed
        // above. For an exiting process, this period is empty.
        for unchecked in self.judge_between(unchecked_since, policy_start) {
            if !evidence::is_crash(&unchecked) {
                incidents.push(unchecked);
            }
        }
        incidents.extend(self.judge_since(policy_start, policy));

        evidence::build_check_reply(scope, incidents, began.unwrap_or_else(SystemTime::now))
    }

    /// Returns the failures and warnings since `start`, oldest first.
    fn judge_since(&self, start: Instant, policy: IncidentPolicy) -> Vec<JudgedIncident> {
        self.scope
            .incidents()
            .judge_since(start, VerdictContext::Test, policy)
    }

    /// Returns the failures and warnings from `start` to `end`, under the default policy.
    fn judge_between(&self, start: Instant, end: Instant) -> Vec<JudgedIncident> {
        self.scope.incidents().judge_between(
            start..end,
            VerdictContext::Test,
            IncidentPolicy::default(),
        )
    }

    /// Whether the function has passed, and has started peers that have all ended as planned. Such
    /// peers, for example a migration tool, cannot explain the failure of a test.
    fn have_peers_finished_as_planned(&self) -> bool {
        let has_passed = self
            .result
            .get()
            .is_some_and(|result| matches!(result.reply, OpenReply::Ready(..)));
        // List the peers only now, because a running function could still start its server.
        let peers = self.scope.peer_snapshots();
        if !has_passed || peers.is_empty() {
            return false;
        }

        let are_all_down = peers
            .iter()
            .all(|peer| matches!(peer.state(), PeerState::Down(_)));
        if !are_all_down {
            return false;
        }

        let incidents = self.judge_since(self.scope.started_at(), IncidentPolicy::default());
        incidents.is_empty()
    }

    /// Stops all peers by their `shutdown`, in the reverse order of their starts.
    fn stop_peers(&self) {
        let scopes = [&self.scope, scope::root()];
        let stop = Scope::end(&scopes, ScopeEndReason::RunEnded);
        io_thread::handle().block_on(io_thread::within(
            Deadline::after(stop_order::STOP_TIMEOUT),
            stop,
        ));
    }

    /// Kills the peers that are left, also if the function is still running. The directories stay
    /// only for a user that has failed.
    fn kill_peers_and_clean_up(&self, have_peers_finished: bool) {
        let have_users_passed = !self.has_failed_user.load(Ordering::SeqCst);
        let removes_directories = have_users_passed || have_peers_finished;
        let scopes = [&self.scope, scope::root()];
        io_thread::handle().block_on(async {
            for peer in scopes.into_iter().flat_map(Scope::peer_handles) {
                // The kill fails if the peer is down.
                let _ = peer.kill().await;
            }

            // `too_late` is ready at once, so no peer gets time to stop.
            let reason = ScopeEndReason::OwnerEnded {
                why: "the run ended",
                too_late: Box::pin(std::future::ready(())),
            };
            Scope::end(&scopes, reason).await;
        });

        for scope in scopes {
            let cleanups_result = scope.run_cleanups(CleanupVerdict::passed_if(have_users_passed));
            let directory_result = scope.clean_up(CleanupVerdict::passed_if(removes_directories));
            match cleanups_result.and(directory_result) {
                // The report of the failed user has already named the kept directory.
                Ok(_) if !removes_directories => {}
                result => report::print_cleanup_result(scope.name(), result),
            }
        }
    }
}
