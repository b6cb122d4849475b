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
use peer_runtime::scope::{self, Occasion, Scope};
use peer_runtime::verdicts::verdict::Context;
use peer_runtime::verdicts::warning::Policy;
use peer_runtime::{PeerState, hosts, os};

use super::evidence;
use crate::api::shared_call::FIRST_CALLER;
use crate::declare::{Arguments, SharedFunction};
use crate::event::Note;
use crate::outcome::Remote;
use crate::report;
use crate::run::shared::wire::{self, Checked, Opened, Reach, Request};
use crate::run::shared::{roster, uses};
use crate::run::{self, Cancel, GroupScope};

/// How many lines of output a test process gets for the tests that have no report.
const LAST_LINES: usize = 1_000;

struct FunctionHost {
    function: &'static SharedFunction,
    limit: Duration,
    scope: Scope,
    /// Its runtime goes on with the tasks that the function has spawned.
    worker: Mutex<GroupScope>,
    result: OnceLock<(Opened, Reach)>,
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
    roster::enter_as_host();
    let worker = GroupScope::new(
        &format!("shared::{}", function.name),
        None,
        &Cancel::default(),
        &[],
        false,
    );
    let host = Arc::new(FunctionHost {
        function,
        limit: run::scaled(function.timetrap.unwrap_or(run::TIMETRAP), factor),
        scope: worker.scope().clone(),
        checked_until: Mutex::new(worker.scope().since()),
        worker: Mutex::new(worker),
        result: OnceLock::new(),
        has_failed_user: AtomicBool::new(false),
    });
    let (socket, serving) = (listener.local_addr()?, Arc::clone(&host));
    threads::spawn("peer-listener", move || {
        for stream in listener.incoming().flatten() {
            let host = Arc::clone(&serving);
            // After either error, the client is gone, or sees its connection close.
            let _ = threads::spawn("peer-client", move || drop(host.answer(&stream)));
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
        host.end(has_only_prepared);
    })?;
    // The wait ends with that thread. If a cleanup hangs, the keeper still ends all peers.
    let _ = ended.recv_timeout(roster::CLEANUP);
    // Otherwise a later run removes the socket.
    let _ = socket.as_pathname().map(std::fs::remove_file);
    // The exit handler of the harness would judge the stop.
    hosts::leave_all();
    client::end_keeper();
    os::exit_now(0)
}

impl FunctionHost {
    fn answer(&self, stream: &UnixStream) -> io::Result<()> {
        match wire::receive(stream)? {
            Request::Open { test, arguments } => {
                wire::send(stream, &self.open(&test.unwrap_or_default(), arguments))
            }
            Request::Drain => {
                scope::settle(&self.scope);
                wire::send(stream, &())
            }
            Request::Claim { test, text } => {
                evidence::claim(test, text);
                wire::send(stream, &())
            }
            Request::Diagnose { .. } if self.has_only_prepared() => {
                wire::send(stream, &Remote::default())
            }
            Request::Diagnose {
                test,
                problem,
                began,
                ago,
            } => wire::send(
                stream,
                &evidence::for_test(&test, evidence::diagnose(&self.scope, problem, began, ago)),
            ),
            Request::Check { began, policy, .. } => {
                wire::send(stream, &self.check(Some(began), policy))
            }
            Request::CheckRest { policy } => wire::send(stream, &self.check(None, policy)),
            Request::Output => {
                wire::send(stream, &self.scope.newest_output(&[], false, LAST_LINES))
            }
            Request::Keep => {
                self.has_failed_user.store(true, Ordering::SeqCst);
                if !self.has_only_prepared() {
                    self.scope.keep_directory();
                }
                wire::send(stream, &())
            }
            Request::Close(_) => Err(io::ErrorKind::InvalidInput.into()),
        }
    }

    /// Runs the function for the first caller. Only that test and its retries get the whole error.
    fn open(&self, test: &str, arguments: Arguments) -> (Opened, &Reach) {
        let first = FIRST_CALLER.get_or_init(|| test.to_owned());
        let (opened, reach) = self.result.get_or_init(|| {
            roster::wait_for_ended_runs(self.function);
            let opened = match self
                .worker
                .lock()
                .run_function(self.function, arguments, self.limit)
            {
                Ok(value) => Opened::Ready(value, Policy::default()),
                Err(problem) => Opened::Refused(Box::new(problem.into())),
            };
            roster::function_returned();
            self.scope.make_directory_disposable();
            // The panic of a task belongs to no test, so it is printed, as are all later ones.
            let printed =
                |line: Line| report::print_note(self.scope.name(), &Note::Problem(line.text));
            self.scope.panics().take(true).into_iter().for_each(printed);
            (opened, uses::pass_on(&self.scope))
        });
        (
            opened
                .after(first)
                .filter(|_| test != first)
                .unwrap_or_else(|| opened.clone()),
            reach,
        )
    }

    /// Returns the incidents that no test has judged. A test that `began` at some time also gets
    /// those since then, and all crashes. Its `policy` applies only to what has happened during
    /// that test.
    fn check(&self, began: Option<SystemTime>, policy: Policy) -> Checked {
        // The error of the function stands for its incidents.
        if self
            .result
            .get()
            .is_none_or(|(opened, _)| opened.after("").is_some())
        {
            return Checked::default();
        }
        let scope = &self.scope;
        io_thread::handle().block_on(async {
            scope.come_to_rest().await;
            scope.finish_crashes().await;
        });
        let unchecked = std::mem::replace(&mut *self.checked_until.lock(), Instant::now());
        let judged = |since, policy| scope.incidents().judged(since, Context::Test, policy);
        let own = began.map_or(unchecked, |began| evidence::instant(scope, began));
        let earlier = |since| {
            let (later, mut all) = (
                judged(own, Policy::default()).len(),
                judged(since, Policy::default()),
            );
            all.truncate(all.len().saturating_sub(later));
            all.into_iter()
        };
        let crashes = earlier(scope.since()).filter(|it| began.is_some() && evidence::is_crash(it));
        let all = crashes
            .chain(earlier(unchecked).filter(|it| !evidence::is_crash(it)))
            .chain(judged(own, policy));
        evidence::checked(scope, all.collect(), began.unwrap_or_else(SystemTime::now))
    }

    /// Whether the function has passed, and all its peers have ended as planned. They explain no
    /// failure of a test.
    fn has_only_prepared(&self) -> bool {
        let (peers, is_ready) = (
            self.scope.peers(),
            matches!(self.result.get(), Some((Opened::Ready(..), _))),
        );
        is_ready
            && !peers.is_empty()
            && peers
                .iter()
                .all(|peer| matches!(peer.footprint().state, PeerState::Down(_)))
            && self
                .scope
                .incidents()
                .judged(self.scope.since(), Context::Test, Policy::default())
                .is_empty()
    }

    /// Stops all peers by their `shutdown`, in the reverse order of their starts.
    fn stop_peers(&self) {
        let scopes = [&self.scope, scope::root()];
        let stop = Scope::end(&scopes, Occasion::RunEnded);
        io_thread::handle().block_on(io_thread::within(Deadline::after(roster::STOP), stop));
    }

    /// Kills the peers that are left, also if the function is still running. The directories stay
    /// only for a user that has failed.
    fn end(&self, has_only_prepared: bool) {
        let has_passed = !self.has_failed_user.load(Ordering::SeqCst);
        let removes = has_passed || has_only_prepared;
        let scopes = [&self.scope, scope::root()];
        io_thread::handle().block_on(async {
            for peer in scopes.into_iter().flat_map(Scope::handles) {
                // The kill fails if the peer is down.
                let _ = peer.kill().await;
            }
            let too_late = Box::pin(std::future::ready(()));
            Scope::end(
                &scopes,
                Occasion::OwnerEnded {
                    why: "the run ended",
                    too_late,
                },
            )
            .await;
        });
        for scope in scopes {
            let cleared = scope.run_cleanups(has_passed).and(scope.clear_now(removes));
            // The report of a failed user has named the directory.
            report::print_cleared(scope.name(), cleared.map(|kept| kept.filter(|_| removes)));
        }
    }
}
