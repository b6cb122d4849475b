//! The host of one call of a shared function.
//!
//! Each test judges the incidents of the servers when it ends. A crash also fails every later user,
//! so no retry hides it. After the run, the servers stop by their `shutdown`. The run has its
//! verdict by then, so nothing judges that stop.

use std::io;
use std::os::unix::net::{UnixListener, UnixStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, mpsc};
use std::time::{Duration, Instant, SystemTime};

use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts::Deadline;
use peer_base::util::{io_thread, threads};
use peer_report::facts::line::Line;
use peer_runtime::process::client;
use peer_runtime::scope::{self, Scope, ScopeEndReason};
use peer_runtime::verdicts::verdict::VerdictContext;
use peer_runtime::verdicts::warning::IncidentPolicy;
use peer_runtime::{PeerState, hosts, os};

use super::evidence;
use crate::api::shared_call::FIRST_CALLER;
use crate::declare::{EncodedArguments, SharedFunction};
use crate::event::RunNote;
use crate::outcome::FixtureEvidence;
use crate::report;
use crate::run::shared::wire::{self, CheckReply, FixtureRequest, FixtureResources, OpenReply};
use crate::run::shared::{roster, used_fixtures};
use crate::run::{self, CancelToken, GroupScope};

/// How many lines of output a test process gets for the tests that have no report.
const MAX_OUTPUT_LINES: usize = 1_000;

struct FunctionFixtureProcess {
    function: &'static SharedFunction,
    timetrap: Duration,
    scope: Scope,
    /// Its runtime goes on with the tasks that the function has spawned.
    worker: Mutex<GroupScope>,
    result: OnceLock<(OpenReply, FixtureResources)>,
    /// Some test has judged each incident before this time.
    checked_until: Mutex<Instant>,
    has_failed_user: AtomicBool,
}

/// Returns only an error. Otherwise the process exits with the run.
pub(super) fn serve(
    function: &'static SharedFunction,
    factor: f64,
    listener: UnixListener,
    wait_for_run: impl FnOnce(),
) -> io::Result<()> {
    roster::enter_as_fixture_process();
    let worker = GroupScope::new(
        &format!("shared::{}", function.name),
        None,
        &CancelToken::default(),
        &[],
        false,
    );
    let host = Arc::new(FunctionFixtureProcess {
        function,
        timetrap: run::scale_time_limit(function.timetrap.unwrap_or(run::DEFAULT_TIMETRAP), factor),
        scope: worker.scope().clone(),
        checked_until: Mutex::new(worker.scope().started_at()),
        worker: Mutex::new(worker),
        result: OnceLock::new(),
        has_failed_user: AtomicBool::new(false),
    });
    let (socket, serving) = (listener.local_addr()?, Arc::clone(&host));
    threads::spawn("peer-listener", move || {
        for stream in listener.incoming().flatten() {
            let host = Arc::clone(&serving);
            // After either error, the client is gone, or sees its connection close.
            let _ = threads::spawn("peer-client", move || drop(host.handle_request(&stream)));
        }
    })?;
    wait_for_run();
    roster::wait_for_turn();
    // Until the stop, a peer that is down has ended by itself.
    let has_only_prepared = host.has_only_prepared();
    host.stop_peers();

    let (ending, ended) = mpsc::channel::<()>();
    threads::spawn("peer-end", move || {
        let _ending = ending;
        host.kill_peers_and_clean_up(has_only_prepared);
    })?;
    // The wait ends with that thread. If a cleanup hangs, the keeper still ends all peers.
    let _ = ended.recv_timeout(roster::CLEANUP_TIMEOUT);
    // Otherwise a later run removes the socket.
    let _ = socket.as_pathname().map(std::fs::remove_file);
    // The exit handler of the harness would judge the stop.
    hosts::disconnect_all();
    client::end_keeper();
    os::exit_now(0)
}

impl FunctionFixtureProcess {
    fn handle_request(&self, stream: &UnixStream) -> io::Result<()> {
        match wire::receive(stream)? {
            FixtureRequest::Open { test, arguments } => {
                wire::send(stream, &self.open(&test.unwrap_or_default(), arguments))
            }
            FixtureRequest::DrainOutput => {
                scope::sync_with_peers(&self.scope);
                wire::send(stream, &())
            }
            FixtureRequest::ClaimOutput { test, text } => {
                evidence::claim_output(test, text);
                wire::send(stream, &())
            }
            FixtureRequest::Diagnose { .. } if self.has_only_prepared() => {
                wire::send(stream, &FixtureEvidence::default())
            }
            FixtureRequest::Diagnose {
                test,
                problem,
                began,
                ago,
            } => wire::send(
                stream,
                &evidence::filter_for_test(
                    &test,
                    evidence::diagnose(&self.scope, problem, began, ago),
                ),
            ),
            FixtureRequest::Check { began, policy, .. } => {
                wire::send(stream, &self.check_incidents(Some(began), policy))
            }
            FixtureRequest::CheckRemaining { policy } => {
                wire::send(stream, &self.check_incidents(None, policy))
            }
            FixtureRequest::Output => wire::send(
                stream,
                &self
                    .scope
                    .collect_newest_output(&[], false, MAX_OUTPUT_LINES),
            ),
            FixtureRequest::KeepDirectory => {
                self.has_failed_user.store(true, Ordering::SeqCst);
                if !self.has_only_prepared() {
                    self.scope.keep_directory();
                }
                wire::send(stream, &())
            }
            FixtureRequest::Close(_) => Err(io::ErrorKind::InvalidInput.into()),
        }
    }

    /// Runs the function for the first caller. Only that test and its retries get the whole error.
    fn open(&self, test: &str, arguments: EncodedArguments) -> (OpenReply, &FixtureResources) {
        let first = FIRST_CALLER.get_or_init(|| test.to_owned());
        let (opened, reach) = self.result.get_or_init(|| {
            roster::wait_for_ended_runs(self.function);
            let opened =
                match self
                    .worker
                    .lock()
                    .run_function(self.function, arguments, self.timetrap)
                {
                    Ok(value) => OpenReply::Ready(value, IncidentPolicy::default()),
                    Err(problem) => OpenReply::Refused(Box::new(problem.into())),
                };
            roster::record_function_returned();
            self.scope.make_directory_disposable();
            // The panic of a task belongs to no test, so it is printed, as are all later ones.
            let printed =
                |line: Line| report::print_note(self.scope.name(), &RunNote::Problem(line.text));
            self.scope
                .panics()
                .take_lines(true)
                .into_iter()
                .for_each(printed);
            (opened, used_fixtures::hand_over_resources(&self.scope))
        });
        (
            opened
                .failure_for_later_tests(first)
                .filter(|_| test != first)
                .unwrap_or_else(|| opened.clone()),
            reach,
        )
    }

    /// Returns the incidents that no test has judged. A test that `began` at some time also gets
    /// those since then, and all crashes. Its `policy` applies only to what has happened during
    /// that test.
    fn check_incidents(&self, began: Option<SystemTime>, policy: IncidentPolicy) -> CheckReply {
        // The error of the function stands for its incidents.
        if self
            .result
            .get()
            .is_none_or(|(opened, _)| opened.failure_for_later_tests("").is_some())
        {
            return CheckReply::default();
        }
        let scope = &self.scope;
        io_thread::handle().block_on(async {
            scope.wait_until_peers_idle().await;
            scope.wait_for_pending_crashes().await;
        });
        let unchecked = std::mem::replace(&mut *self.checked_until.lock(), Instant::now());
        let judged = |since, policy| {
            scope
                .incidents()
                .judge_since(since, VerdictContext::Test, policy)
        };
        let own = began.map_or(unchecked, |began| evidence::to_instant(scope, began));
        let earlier = |since| {
            let (later, mut all) = (
                judged(own, IncidentPolicy::default()).len(),
                judged(since, IncidentPolicy::default()),
            );
            all.truncate(all.len().saturating_sub(later));
            all.into_iter()
        };
        let crashes =
            earlier(scope.started_at()).filter(|it| began.is_some() && evidence::is_crash(it));
        let all = crashes
            .chain(earlier(unchecked).filter(|it| !evidence::is_crash(it)))
            .chain(judged(own, policy));
        evidence::build_check_reply(scope, all.collect(), began.unwrap_or_else(SystemTime::now))
    }

    /// Whether the function has passed, and all its peers have ended as planned. They explain no
    /// failure of a test.
    fn has_only_prepared(&self) -> bool {
        let (peers, is_ready) = (
            self.scope.peer_snapshots(),
            matches!(self.result.get(), Some((OpenReply::Ready(..), _))),
        );
        is_ready
            && !peers.is_empty()
            && peers
                .iter()
                .all(|peer| matches!(peer.file_search_info().state, PeerState::Down(_)))
            && self
                .scope
                .incidents()
                .judge_since(
                    self.scope.started_at(),
                    VerdictContext::Test,
                    IncidentPolicy::default(),
                )
                .is_empty()
    }

    /// Stops all peers by their `shutdown`, in the reverse order of their starts.
    fn stop_peers(&self) {
        let scopes = [&self.scope, scope::root()];
        let stop = Scope::end(&scopes, ScopeEndReason::RunEnded);
        io_thread::handle().block_on(io_thread::within(
            Deadline::after(roster::STOP_TIMEOUT),
            stop,
        ));
    }

    /// Kills the peers that are left, also if the function is still running. The directories stay
    /// only for a user that has failed.
    fn kill_peers_and_clean_up(&self, has_only_prepared: bool) {
        let has_passed = !self.has_failed_user.load(Ordering::SeqCst);
        let removes = has_passed || has_only_prepared;
        let scopes = [&self.scope, scope::root()];
        io_thread::handle().block_on(async {
            for peer in scopes.into_iter().flat_map(Scope::peer_handles) {
                // The kill fails if the peer is down.
                let _ = peer.kill().await;
            }
            let too_late = Box::pin(std::future::ready(()));
            Scope::end(
                &scopes,
                ScopeEndReason::OwnerEnded {
                    why: "the run ended",
                    too_late,
                },
            )
            .await;
        });
        for scope in scopes {
            let cleared = scope.run_cleanups(has_passed).and(scope.clean_up(removes));
            // The report of a failed user has named the directory.
            report::print_cleanup_result(
                scope.name(),
                cleared.map(|kept| kept.filter(|_| removes)),
            );
        }
    }
}
