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
use peer_runtime::process::run::Run;
use peer_runtime::scope::{self, Occasion, Scope};
use peer_runtime::verdicts::verdict::Context;
use peer_runtime::verdicts::warning::Policy;

use super::evidence::{self, diagnose};
use crate::context::selection::TestFilter;
use crate::declare::{self, Hook};
use crate::event::{Event, Events, Note, events};
use crate::outcome::{AttemptOutcome, Consequences, Ended, Remote};
use crate::plan::Branch;
use crate::report;
use crate::run::shared::wire::{self, Checked, Closed, Closing, Opened, Request};
use crate::run::shared::{files, uses};
use crate::run::{Cancel, Hooks, Open, Results, Surroundings};

/// After the end of the run, how long a host waits for the hosts of its nested groups to close.
const NESTED: Duration = Duration::from_secs(120);

/// The scope of the group, once it is open.
static SCOPE: OnceLock<Scope> = OnceLock::new();

enum Input {
    /// A `Close` follows each of these.
    Connected,
    Open(Option<String>, Arc<UnixStream>),
    /// A client leaves. Without a stream, it has been killed.
    Close {
        closing: Closing,
        is_host: bool,
        stream: Option<Arc<UnixStream>>,
    },
    RunEnded,
}

impl Input {
    fn lost(is_host: bool) -> Self {
        let closing = Closing {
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
    let (cancel, (inputs, inbox)) = (Cancel::default(), mpsc::channel());
    watch_run(wait_for_run, cancel.clone(), inputs.clone())?;
    threads::spawn("peer-listener", move || {
        // The client that has started this host counts from the beginning, so that it is never
        // overtaken. A send fails only if the host is closing.
        let _ = inputs.send(Input::Connected);
        for (number, stream) in listener.incoming().flatten().enumerate() {
            let (own, is_first) = (inputs.clone(), number == 0);
            if threads::spawn("peer-client", move || {
                converse(&Arc::new(stream), is_first, &own)
            })
            .is_err()
                && is_first
            {
                let _ = inputs.send(Input::lost(false));
            }
        }
    })?;
    let (suite, (sink, events)) = (Branch::suite(&declare::tests()), events());
    let hooks = Hooks {
        cancel: &cancel,
        sink: &sink,
        results: &Results::new(&sink, 0, false),
    };
    let path = suite.down_to(init);
    let group = path
        .last()
        .ok_or_else(|| io::Error::other("no test needs this hook"))?
        .group;
    // An earlier host has served some of the selected tests, which will not come again.
    let selection =
        TestFilter::of_nextest(Run::own().pid).filter(|_| files::is_first_host(&init.path()));
    let remaining = selection.map(|it| it.members(group)).unwrap_or_default();
    let mut host = GroupHost {
        init,
        hooks,
        events,
        groups: Vec::new(),
        remaining,
        has_failed: false,
    };
    let opened = host.open(&path, factor);
    if !matches!(opened, Opened::Ready(..)) {
        // This host stays to repeat its refusal, and must not keep the groups around it open
        // meanwhile.
        host.close();
    }
    let last = host.attend(opened, &inbox);
    host.close();
    host.end_root();
    let last =
        last.map(|(stream, closing, closed)| (stream, host.kept(&closing, host.news(closed))));
    // A test that comes after this starts another host.
    let removed = std::fs::remove_file(files::socket(&init.path()));
    match last {
        // The send fails if the client has been killed, which fails its test.
        Some((stream, closed)) => drop(wire::send(&stream, &closed)),
        None => report::after_run(&host.events),
    }
    removed
}

/// Tells the host when the run ends, and interrupts an init hook that is still running then.
fn watch_run(
    wait: impl FnOnce() + Send + 'static,
    cancel: Cancel,
    inputs: Sender<Input>,
) -> io::Result<()> {
    threads::spawn("peer-run", move || {
        wait();
        if SCOPE.get().is_none() {
            cancel.interrupt();
        }
        // The send fails if the host is closing already.
        let _ = inputs.send(Input::RunEnded);
    })
}

/// Reads the requests of one client. A send fails only if the host is closing, or if the client has
/// been killed.
fn converse(stream: &Arc<UnixStream>, is_first: bool, inputs: &Sender<Input>) {
    let test = match (wire::receive(stream), SCOPE.get()) {
        (Ok(Request::Open { test, .. }), _) => test,
        (Ok(Request::Drain), Some(scope)) => {
            scope::settle(scope);
            return drop(wire::send(stream, &()));
        }
        _ if is_first => return drop(inputs.send(Input::lost(false))),
        _ => return,
    };
    if !is_first {
        let _ = inputs.send(Input::Connected);
    }
    let is_host = test.is_none();
    let _ = inputs.send(Input::Open(test, Arc::clone(stream)));
    let mut rested = SystemTime::UNIX_EPOCH;
    let last = loop {
        match (wire::receive(stream), SCOPE.get()) {
            (Ok(Request::Claim { test, text }), _) => {
                evidence::claim(test, text);
                let _ = wire::send(stream, &());
            }
            (
                Ok(Request::Diagnose {
                    test,
                    problem,
                    began,
                    ago,
                }),
                Some(scope),
            ) => {
                let _ = wire::send(
                    stream,
                    &evidence::for_test(&test, diagnose(scope, problem, began, ago)),
                );
            }
            (
                Ok(Request::Check {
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
                    io_thread::handle().block_on(scope.come_to_rest());
                }
                let _ = wire::send(stream, &check(scope, &test, began, policy));
            }
            (Ok(Request::Close(closing)), _) => {
                break Input::Close {
                    closing,
                    is_host,
                    stream: Some(Arc::clone(stream)),
                };
            }
            _ => break Input::lost(is_host),
        }
    };
    let _ = inputs.send(last);
}

/// Checks the peers after a test that `began` at this time. Returns the crashes that fail the test.
fn check(scope: &Scope, test: &str, began: SystemTime, policy: Policy) -> Checked {
    let since = evidence::instant(scope, began);
    io_thread::handle().block_on(scope.finish_crashes());
    scope.add_user(test, since, policy);
    let mut crashes = scope.incidents().judged(since, Context::Test, policy);
    crashes.retain(evidence::is_crash);
    evidence::checked(scope, crashes, began)
}

struct GroupHost<'a> {
    init: &'static Hook,
    hooks: Hooks<'a>,
    events: Events,
    /// The shared groups around this one, and then this one.
    groups: Vec<Open>,
    /// The tests that are certain to come. It is empty if the selection is unknown.
    remaining: HashSet<String>,
    has_failed: bool,
}

impl GroupHost<'_> {
    /// Opens the last group of `path`.
    fn open(&mut self, path: &[&Branch], factor: f64) -> Opened {
        let init = self.init;
        let mut around = Surroundings::of_run(factor);
        for (at, branch) in path.iter().enumerate() {
            around.enter(branch.group, factor);
            let opened = match branch.is_shared() {
                false => continue,
                true if at + 1 < path.len() => self.hooks.open(branch, &around, None, None),
                true => self.hooks.open_here(branch, &around, None),
            };
            let Ok(open) = opened else {
                return self.refused();
            };
            open.provide(&mut around);
            self.groups.push(open);
        }
        let encoded = self.groups.last().zip(init.shared).map(|(open, codec)| {
            open.scope()
                .inspect(|scope| drop(SCOPE.set((*scope).clone())));
            (codec().encode)(&open.fixtures)
        });
        let policy = SCOPE.get().map_or_else(Policy::default, |scope| {
            scope.incidents().policy().inherited()
        });
        encoded
            .unwrap_or_else(|| Ok(Vec::new()))
            .map(|bytes| Opened::Ready(bytes, policy))
            .unwrap_or_else(|why| {
                self.hooks.refuse(
                    init,
                    Problem::error(format!("its fixture cannot be encoded: {why}")),
                );
                self.refused()
            })
    }

    fn close(&mut self) {
        while let Some(open) = self.groups.pop() {
            self.hooks
                .close(open, (Vec::new(), self.has_failed), &|_| None);
        }
    }

    fn refused(&mut self) -> Opened {
        let failure = self.news(Closed::default()).failures.pop();
        Opened::Refused(Box::new(failure.map_or_else(
            || AttemptOutcome::default().into_attempt().into(),
            |it| it.1,
        )))
    }

    /// Serves the clients until the group must close. Returns the last client and its reply so far,
    /// or `None` if the run has ended.
    fn attend(
        &mut self,
        mut opened: Opened,
        inbox: &Receiver<Input>,
    ) -> Option<(Arc<UnixStream>, Closing, Closed)> {
        let reach = SCOPE.get().map(uses::pass_on).unwrap_or_default();
        let (mut clients, mut hosts, mut has_run_ended) = (0_usize, 0_usize, false);
        while !has_run_ended || hosts > 0 {
            // A send fails if the client has been killed, which its own thread reports.
            match inbox
                .recv_timeout(if has_run_ended { NESTED } else { Duration::MAX })
                .ok()?
            {
                Input::Connected => clients += 1,
                Input::Open(test, stream) => {
                    hosts += usize::from(test.is_none());
                    if test
                        .as_ref()
                        .is_some_and(|test| !self.remaining.contains(test))
                    {
                        self.remaining.clear();
                    }
                    if wire::send(&stream, &(&opened, &reach)).is_ok() {
                        opened = opened.after(&test.unwrap_or_default()).unwrap_or(opened);
                    }
                }
                Input::Close {
                    closing,
                    is_host,
                    stream,
                } => {
                    (clients, hosts) = (clients - 1, hosts - usize::from(is_host));
                    let closed = self.leave(&closing, clients == hosts);
                    let closed = self.kept(&closing, closed);
                    // After a failed init hook, the host stays to refuse the other tests and the
                    // retries.
                    let is_needed = clients > 0
                        || !self.remaining.is_empty()
                        || matches!(opened, Opened::FailedBefore { .. });
                    match stream {
                        Some(stream) if closing.is_last || !is_needed => {
                            return Some((stream, closing, closed));
                        }
                        stream => stream
                            .into_iter()
                            .for_each(|stream| drop(wire::send(&stream, &closed))),
                    }
                }
                Input::RunEnded => has_run_ended = true,
            }
        }
        None
    }

    /// Returns what a client that leaves must report. Nextest's verdict is that of its tests, so a
    /// crash must fail one of them. Unless the test `is_alone`, a running test may still allow a
    /// warning.
    fn leave(
        &mut self,
        Closing {
            tests,
            has_failed,
            may_retry,
            is_last,
        }: &Closing,
        is_alone: bool,
    ) -> Closed {
        self.has_failed |= has_failed;
        if tests.is_empty() || *is_last {
            return Closed::default();
        }
        if is_alone {
            self.groups
                .last_mut()
                .into_iter()
                .for_each(|open| self.hooks.report_incidents(open));
        }
        let closed = self.news(Closed::default());
        self.has_failed |= !closed.failures.is_empty();
        // The retry of a test that reports a failure of the fixture does not come here.
        if !(*has_failed && *may_retry && closed.failures.is_empty()) {
            self.remaining.retain(|test| !tests.contains(test));
        }
        closed
    }

    /// Keeps the failures in `closed` for the retry of the test that is to report them.
    fn kept(&self, closing: &Closing, mut closed: Closed) -> Closed {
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
    fn end_root(&self) {
        io_thread::handle().block_on(Scope::end(
            &Vec::from_iter(&scope::remaining_scopes()),
            Occasion::RunEnded,
        ));
        let all = scope::remaining_scopes()
            .into_iter()
            .flat_map(|it| it.incidents().settle(Context::Test, |_| false));
        let Consequences { problem, warnings } = Consequences::of(all.collect(), Ended::Passed);
        warnings
            .into_iter()
            .for_each(|line| self.hooks.sink.note(&self.init.path(), Note::Caveat(line)));
        problem.map(|problem| self.hooks.refuse(self.init, problem));
    }

    /// Adds the results and the notes that the hooks have produced since the last call.
    fn news(&self, mut closed: Closed) -> Closed {
        while let Ok(Some(event)) = self.events.next(Duration::ZERO) {
            match event {
                Event::UnitFinished { mut finished, .. } => {
                    let remote = finished.report.attempts.pop().map(Remote::from);
                    closed
                        .failures
                        .extend(remote.map(|remote| (finished.report.name, remote)));
                }
                Event::Noted {
                    name,
                    note: Note::Caveat(text),
                } => closed.warnings.push((name, text)),
                Event::Noted { name, note } => closed.notes.push(report::note(&name, &note)),
                _ => {}
            }
        }
        closed
    }
}
