//! The *host* of a shared fixture: a process of the test executable that runs the hooks of one group, and owns its peers.
//!
//! No test process of nextest lasts for the whole run, so the first one that needs the fixture starts the test
//! executable again as the host. The host is used under every runner, so that a suite behaves the same under all of
//! them. It watches the runner's process, and has its own keeper.
//!
//! Nextest's verdict is that of its tests, so a failure of the group must fail one of them. The host therefore closes
//! the group with the last test, and repeats a failure to the retry of the test that has reported it. If the host
//! cannot know which test is the last, it closes the group when the run ends.

use std::collections::HashSet;
use std::ffi::OsString;
use std::io;
use std::os::fd::AsFd;
use std::os::unix::net::{UnixListener, UnixStream};
use std::sync::mpsc::{self, Receiver, Sender};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant, SystemTime};

use peer_base::util::timeouts::UNLIMITED;
use peer_base::util::{io_thread, threads};
use peer_node::diag::failure;
use peer_node::diag::panic::{self, PanicOutput};
use peer_report::problem::Problem;
use peer_runtime::api::verdict::Judgement;
use peer_runtime::api::warning::Policy;
use peer_runtime::os::{self, ProcessHandle, processes};
use peer_runtime::process::run::Run;
use peer_runtime::scope::{self, Scope};

use super::declare::{self, Hook};
use super::event::{Event, Events, Note, events};
use super::outcome::{AttemptOutcome, Consequences, Ended, Peers, Remote};
use super::plan::{self, Branch};
use super::run::shared::wire::{self, Closed, Closing, Failures, Opened, Request};
use super::run::{Cancel, Hooks, Open, Results, Surroundings, shared};
use super::settings::Settings;
use super::{ending, report};

/// After the end of the run, how long a host waits for the hosts of its nested groups to close.
const NESTED: Duration = Duration::from_secs(120);

/// The scope of the group, once it is open.
static SCOPE: OnceLock<Scope> = OnceLock::new();

enum Input {
    Open(Option<String>, Arc<UnixStream>),
    /// A client leaves. Without a stream, it has been killed.
    Close {
        closing: Closing,
        is_host: bool,
        stream: Option<Arc<UnixStream>>,
    },
    RunEnded,
}

/// Never returns if the arguments make this process a host. Runs before `main`.
pub(crate) fn serve_if_asked(start: &os::Start, args: &[OsString]) {
    let [_, flag, hook, pid, id] = args else { return };
    let (Some(init), Ok(pid)) =
        (hook.to_str().filter(|_| flag == wire::HOST).and_then(Hook::find), pid.to_string_lossy().parse())
    else {
        return;
    };
    start.run_later_constructors();
    os::ignore_sigpipe();
    Run { pid, id: id.to_string_lossy().into_owned() }.join();
    panic::record_panics(PanicOutput::Capture(scope::take_panic::<false>));
    failure::observe(scope::settle_test);
    ending::arm();
    let served = serve(init).inspect_err(|error| report::problems(&[format!("`{}`: {error}", init.path())]));
    #[expect(clippy::disallowed_methods, reason = "`main` would run the tests")]
    std::process::exit(served.is_err().into());
}

fn serve(init: &'static Hook) -> io::Result<()> {
    let listener = UnixListener::from(io::stdin().as_fd().try_clone_to_owned()?);
    // The children of the hooks must not inherit the socket.
    rustix::stdio::dup2_stdin(std::fs::File::open("/dev/null")?)?;
    let (cancel, (inputs, inbox)) = (Cancel::default(), mpsc::channel());
    watch_run(cancel.clone(), inputs.clone())?;
    threads::spawn("peer-listener", move || {
        for stream in listener.incoming().flatten() {
            let inputs = inputs.clone();
            // Without the thread, the client sees its connection close.
            let _ = threads::spawn("peer-client", move || converse(&Arc::new(stream), &inputs));
        }
    })?;
    let (suite, (sink, events)) = (Branch::suite(&declare::tests()), events());
    let hooks = Hooks { cancel: &cancel, sink: &sink, results: &Results::new(&sink, 0, false) };
    let path = suite.down_to(init);
    let group = path.last().ok_or_else(|| io::Error::other("no test needs this hook"))?.group;
    let runs_ignored = processes::arguments(Run::own().pid).iter().any(|it| it.starts_with(b"--run-ignored"));
    let remaining = plan::members(group, runs_ignored).into_iter().collect();
    let mut host = Host { init, hooks, events, groups: Vec::new(), remaining, crash: None, has_failed: false };
    let opened = host.open(&path);
    if !matches!(opened, Opened::Ready(..)) {
        // This host stays to repeat its refusal, and must not keep the groups around it open meanwhile.
        host.close();
    }
    let last = host.attend(opened, &inbox);
    host.close();
    host.report_root();
    // A test that comes after this starts another host.
    let remove = || std::fs::remove_file(shared::socket(init));
    let Some(Last { stream, closed, is_certain }) = last else {
        report::after_run(&host.events);
        return remove();
    };
    // A send fails if the client has been killed.
    let closed = host.news(closed);
    let Some((_, failure)) = closed.failures.iter().find(|(_, failure)| !is_certain && !failure.is_skip()) else {
        return remove().inspect(|()| drop(wire::send(&stream, &closed)));
    };
    let _ = wire::send(&stream, &closed);
    // Nextest may retry the test that has reported the failure. With a new fixture, that test would pass.
    for input in &inbox {
        match input {
            Input::Open(_, stream) => drop(wire::send(&stream, &Opened::Refused(Box::new(failure.clone())))),
            Input::Close { stream, .. } => stream.iter().for_each(|it| drop(wire::send(it, &Closed::default()))),
            Input::RunEnded => break,
        }
    }
    remove()
}

/// Tells the host when the run ends, and interrupts an init hook that is still running then.
fn watch_run(cancel: Cancel, inputs: Sender<Input>) -> io::Result<()> {
    let run = ProcessHandle::open(Run::own().pid)?;
    threads::spawn("peer-run", move || {
        while ProcessHandle::poll(&[&run], Vec::new(), UNLIMITED).is_ok_and(|ended| !ended[0]) {}
        if SCOPE.get().is_none() {
            cancel.interrupt();
        }
        // The send fails if the host is closing already.
        let _ = inputs.send(Input::RunEnded);
    })
}

/// Reads the requests of one client. A send fails only if the host is closing, or if the client has been killed.
fn converse(stream: &Arc<UnixStream>, inputs: &Sender<Input>) {
    let Ok(Request::Open { test }) = wire::receive(stream) else { return };
    let is_host = test.is_none();
    let _ = inputs.send(Input::Open(test, Arc::clone(stream)));
    let (closing, stream) = loop {
        match (wire::receive(stream), SCOPE.get()) {
            (Ok(Request::Diagnose { problem, began, ago }), Some(scope)) => {
                let _ = wire::send(stream, &diagnose(scope, problem, began, ago));
            }
            (Ok(Request::Share { test, began, policy }), Some(scope)) => {
                let since = Instant::now().checked_sub(began.elapsed().unwrap_or_default()).unwrap_or(scope.since());
                scope::settle_fully(scope);
                io_thread::handle().block_on(scope.finish_crashes());
                scope.adopt_policy(&test, since, policy);
                let _ = wire::send(stream, &());
            }
            (Ok(Request::Close(closing)), _) => break (closing, Some(Arc::clone(stream))),
            _ => break (Closing { tests: Vec::new(), has_failed: true, is_last: false }, None),
        }
    };
    let _ = inputs.send(Input::Close { closing, is_host, stream });
}

/// Collects the evidence for a test that `began` at this time, and failed `ago`.
fn diagnose(scope: &Scope, problem: Problem, began: SystemTime, ago: Duration) -> Remote {
    let (now, age) = (Instant::now(), scope.since().elapsed());
    let took = began.elapsed().unwrap_or_default();
    scope::settle_fully(scope);
    io_thread::handle().block_on(scope.finish_crashes());
    // This process learns of an exit by itself, and may do so after the test has seen its connection close.
    let exits = scope.incidents().exits().into_iter().map(|exit| exit.at);
    let failed_at = exits.chain(now.checked_sub(ago)).max().unwrap_or(now);
    let peers = Peers::after(scope, Some(&problem));
    let mut outcome = AttemptOutcome::new(Some(problem), took, peers);
    (outcome.attempt.output, outcome.attempt.directory) = (scope.output(&[], false), scope.directory());
    outcome.diagnose(scope, failed_at);
    Remote::from(outcome.into_attempt()).during(took, age)
}

/// The client after which the group closes, and its reply so far.
struct Last {
    stream: Arc<UnixStream>,
    closed: Closed,
    /// Whether it is known that no other test will come.
    is_certain: bool,
}

struct Host<'a> {
    init: &'static Hook,
    hooks: Hooks<'a>,
    events: Events,
    /// The shared groups around this one, and then this one.
    groups: Vec<Open>,
    /// The tests of the group that have not passed yet. Nextest may retry one that has failed.
    remaining: HashSet<String>,
    /// The failures of the group's peers, and the tests that have reported them.
    crash: Option<(Failures, Vec<String>)>,
    has_failed: bool,
}

impl Host<'_> {
    /// Opens the last group of `path`.
    fn open(&mut self, path: &[&Branch]) -> Opened {
        let init = self.init;
        let factor = Settings::default().or_environment().ok().and_then(|settings| settings.factor).unwrap_or(1.0);
        let mut around = Surroundings::of_run(factor);
        for (at, branch) in path.iter().enumerate() {
            around.enter(branch.group, factor);
            let opened = match branch.is_shared() {
                false => continue,
                true if at + 1 < path.len() => self.hooks.open(branch, &around, None, None),
                true => self.hooks.open_here(branch, &around, None),
            };
            let Ok(open) = opened else { return self.refused() };
            open.provide(&mut around);
            self.groups.push(open);
        }
        let encoded = self.groups.last().zip(init.shared).map(|(open, codec)| {
            open.scope().inspect(|scope| drop(SCOPE.set((*scope).clone())));
            (codec().encode)(&open.fixtures)
        });
        let policy = SCOPE.get().map_or_else(Policy::default, |scope| scope.incidents().policy().inherited());
        encoded.unwrap_or_else(|| Ok(Vec::new())).map(|bytes| Opened::Ready(bytes, policy)).unwrap_or_else(|why| {
            self.hooks.refuse(init, Problem::error(format!("its fixture cannot be encoded: {why}")));
            self.refused()
        })
    }

    fn close(&mut self) {
        while let Some(open) = self.groups.pop() {
            self.hooks.close(open, (Vec::new(), self.has_failed), &|_| None);
        }
    }

    fn refused(&mut self) -> Opened {
        let failure = self.news(Closed::default()).failures.pop();
        Opened::Refused(Box::new(failure.map_or_else(|| AttemptOutcome::default().into_attempt().into(), |it| it.1)))
    }

    /// Serves the clients until the group must close. Returns `None` if the run has ended.
    fn attend(&mut self, mut opened: Opened, inbox: &Receiver<Input>) -> Option<Last> {
        let (mut clients, mut hosts, mut has_run_ended) = (0_usize, 0_usize, false);
        while !has_run_ended || hosts > 0 {
            // A send fails if the client has been killed, which its own thread reports.
            match inbox.recv_timeout(if has_run_ended { NESTED } else { Duration::MAX }).ok()? {
                Input::Open(test, stream) => {
                    (clients, hosts) = (clients + 1, hosts + usize::from(test.is_none()));
                    let is_sent = wire::send(&stream, &opened).is_ok();
                    if is_sent && matches!(&opened, Opened::Refused(remote) if !remote.is_skip()) {
                        opened = Opened::FailedBefore(test.unwrap_or_default());
                    }
                }
                Input::Close { closing, is_host, stream } => {
                    (clients, hosts) = (clients - 1, hosts - usize::from(is_host));
                    let closed = self.leave(&closing, clients == hosts);
                    match stream {
                        Some(stream) if closing.is_last || clients == 0 && self.remaining.is_empty() => {
                            return Some(Last { stream, closed, is_certain: closing.is_last || has_run_ended });
                        }
                        stream => stream.into_iter().for_each(|stream| drop(wire::send(&stream, &closed))),
                    }
                }
                Input::RunEnded => has_run_ended = true,
            }
        }
        None
    }

    /// Returns what a client that leaves must report. Nextest's verdict is that of its tests, so a crash must fail one of
    /// them, and again if that test is retried. Unless the test `is_alone`, a running test may still allow the crash.
    fn leave(&mut self, Closing { tests, has_failed, is_last }: &Closing, is_alone: bool) -> Closed {
        self.has_failed |= has_failed;
        if tests.is_empty() || *is_last {
            return Closed::default();
        }
        if is_alone {
            self.groups.last_mut().into_iter().for_each(|open| self.hooks.report_incidents(open));
            self.report_root();
        }
        let mut closed = self.news(Closed::default());
        match &self.crash {
            _ if !closed.failures.is_empty() => self.crash = Some((closed.failures.clone(), tests.clone())),
            Some((failures, reporters)) if reporters == tests => closed.failures.clone_from(failures),
            _ => {}
        }
        self.has_failed |= !closed.failures.is_empty();
        if !has_failed && closed.failures.is_empty() {
            self.remaining.retain(|test| !tests.contains(test));
        }
        closed
    }

    /// Reports the crashes of the peers that belong to this process, and not to the group.
    fn report_root(&self) {
        io_thread::handle().block_on(scope::root().finish_crashes());
        let failures = scope::root().incidents().settle(|it| !matches!(it.verdict, Judgement::Fails(_)));
        if let Some(problem) = Consequences::of(failures, Ended::Passed).problem {
            self.hooks.refuse(self.init, problem);
        }
    }

    /// Adds the results and the notes that the hooks have produced since the last call.
    fn news(&self, mut closed: Closed) -> Closed {
        while let Ok(Some(event)) = self.events.next(Duration::ZERO) {
            match event {
                Event::UnitFinished { mut finished, .. } => {
                    let remote = finished.report.attempts.pop().map(Remote::from);
                    closed.failures.extend(remote.map(|remote| (finished.report.name, remote)));
                }
                Event::Noted { name, note: Note::Caveat(text) } => closed.warnings.push((name, text)),
                Event::Noted { name, note } => closed.notes.push(report::note(&name, &note)),
                _ => {}
            }
        }
        closed
    }
}
