//! A test process's connection to the *host* of a shared fixture: a process that runs the hooks of one group once for
//! the whole run. The first test that needs a host starts it.

pub(crate) mod files;
pub(crate) mod wire;

use std::fs::File;
use std::io;
use std::net::Shutdown;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::{UnixListener, UnixStream};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant, SystemTime};

use peer_base::util::mutex::Mutex;
use peer_base::util::name;
use peer_report::problem::Problem;
use peer_report::report::Attempt;
use peer_runtime::os::{self, loader, processes};
use peer_runtime::process::client;
use peer_runtime::process::run::Run;
use peer_runtime::resources::user_dir;
use peer_runtime::scope::Scope;
use rustix::fs::{FlockOperation, flock};
use serde::de::DeserializeOwned;

use self::wire::{Closed, Closing, Opened, Request};
use super::cancel::Cancel;
use crate::declare::Hook;
use crate::outcome::Remote;

/// How long a host may take to inspect its peers.
const DIAGNOSIS: Duration = Duration::from_secs(60);

const LOST: &str = "the process that runs the shared fixture has ended or does not answer";

#[derive(Debug)]
pub(crate) struct Client {
    stream: Mutex<UnixStream>,
    /// The host, if this process has started it.
    child: Mutex<Option<Child>>,
}

impl Client {
    /// Waits until the host has run `init`. The host enforces the time limits of the hooks.
    pub(super) fn open(init: &Hook, test: Option<String>, cancel: &Cancel) -> Result<(Self, Opened), Problem> {
        loop {
            let not_run = |error| Problem::NotRun(format!("the process of the shared fixture did not start: {error}"));
            client::end_with_runner().map_err(not_run)?;
            let (stream, child) = connect(init).map_err(|error| match error.kind() {
                io::ErrorKind::ConnectionRefused => Problem::error(LOST),
                _ => not_run(error),
            })?;
            let (copy, is_new) = (stream.try_clone().map_err(not_run)?, child.is_some());
            // The shutdown fails if the host has exited.
            let _interrupts = cancel.subscribe(move || drop(copy.shutdown(Shutdown::Both)));
            let client = Self { stream: Mutex::new(stream), child: Mutex::new(child) };
            match client.ask(&Request::Open { test: test.clone() }, None) {
                Ok(opened) => return Ok((client, opened)),
                Err(_) if cancel.is_interrupted() => return Err(Problem::Interrupted),
                Err(_) if is_new => return Err(client.lost()),
                // That host was just ending, so start another one.
                Err(_) => {}
            }
        }
    }

    /// Adds what the fixture's peers did to a test that began at `since` and failed at `failed_at`.
    pub(super) fn add_evidence(&self, attempt: &mut Attempt, since: Instant, failed_at: Instant) {
        let problem = match attempt.problem.as_ref().filter(|problem| problem.may_have_cause()).map(Problem::innermost)
        {
            None => return,
            Some(Problem::Rank(failure)) => Problem::error(&failure.message),
            Some(problem) => problem.clone(),
        };
        let request =
            Request::Diagnose { problem, began: SystemTime::now() - since.elapsed(), ago: failed_at.elapsed() };
        match self.ask::<Remote>(&request, Some(DIAGNOSIS)) {
            Ok(remote) => remote.add_to(attempt),
            Err(_) => attempt.comments.push(self.lost().to_string()),
        }
    }

    pub(super) fn close(&self, closing: Closing) -> Result<Closed, Problem> {
        let is_last = closing.is_last;
        let closed: Closed = self.ask(&Request::Close(closing), None).map_err(|_| self.lost())?;
        // The wait fails if a test has reaped the host.
        match self.child.lock().as_mut().filter(|_| is_last).map(Child::wait) {
            Some(Ok(status)) if !status.success() && closed.failures.is_empty() => {
                Err(Problem::error(format!("the process of the shared fixture has failed ({status})")))
            }
            _ => Ok(closed),
        }
    }

    /// Lets the fixture's peers come to rest after `test`. Returns their crashes during that test, if those fail it.
    pub(super) fn check(&self, test: &Scope) -> Option<Remote> {
        let (began, policy) = (SystemTime::now() - test.since().elapsed(), test.incidents().policy());
        // The loss of the host is reported when the client closes.
        self.ask(
            &Request::Check { test: test.name().to_owned(), began, ended: SystemTime::now(), policy },
            Some(DIAGNOSIS),
        )
        .ok()?
    }

    fn ask<T: DeserializeOwned>(&self, request: &Request, limit: Option<Duration>) -> io::Result<T> {
        let stream = self.stream.lock();
        let reply = stream.set_read_timeout(limit).and_then(|()| wire::send(&stream, request));
        // A late reply must not pass for that of the next request.
        reply.and_then(|()| wire::receive(&stream)).inspect_err(|_| drop(stream.shutdown(Shutdown::Both)))
    }

    fn lost(&self) -> Problem {
        let status = self.child.lock().as_mut().and_then(|child| child.try_wait().ok()?);
        let status = status.map(|status| format!(" ({status})")).unwrap_or_default();
        Problem::error(format!("{LOST}{status}"))
    }
}

/// Connects to the host, and starts it if there is none. The socket of a host that has died refuses the connection.
fn connect(init: &Hook) -> io::Result<(UnixStream, Option<Child>)> {
    let (directory, socket) = (user_dir::for_sockets(), files::socket(&init.path()));
    user_dir::open(&directory)?;
    if let Ok(stream) = UnixStream::connect(&socket) {
        return Ok((stream, None));
    }
    let lock = File::create(directory.join("fixtures"))?;
    rustix::io::retry_on_intr(|| flock(&lock, FlockOperation::LockExclusive))?;
    let connected = UnixStream::connect(&socket).map(|stream| (stream, None)).or_else(|error| {
        if error.kind() != io::ErrorKind::NotFound {
            return Err(error);
        }
        files::remove_stale(&directory);
        let listener = UnixListener::bind(&socket)?;
        Ok((UnixStream::connect(&socket)?, Some(start(init, listener)?)))
    });
    // Closing the file would not release the lock while a forked child has a copy of the descriptor.
    flock(&lock, FlockOperation::Unlock)?;
    connected
}

fn start(init: &Hook, listener: UnixListener) -> io::Result<Child> {
    let run = Run::own();
    // Nextest reports a test as leaky if its output stays open.
    let output = || match run.outlives_this_process() {
        true => Ok(os::stderr_of(run.pid).map_or_else(Stdio::null, Stdio::from)),
        false => io::stderr().as_fd().try_clone_to_owned().map(Stdio::from),
    };
    let mut command = Command::new(processes::own_executable());
    command.arg0(name::own_path()).args([wire::HOST, &init.path(), &run.pid.to_string(), &run.id]);
    // Nextest kills the process group of a test that times out.
    command.process_group(0).envs(loader::variable());
    command.stdin(OwnedFd::from(listener)).stdout(output()?).stderr(output()?).spawn()
}
