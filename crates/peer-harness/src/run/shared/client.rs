//! A connection to a host. The first process that needs a host starts it.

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
use peer_runtime::process::run_identity::RunIdentity;
use peer_runtime::resources::user_dir;
use peer_runtime::scope::Scope;
use rustix::fs::{FlockOperation, flock};
use serde::de::DeserializeOwned;

use super::wire::{
    self, CheckReply, CloseReply, CloseRequest, FixtureAddress, FixtureRequest, FixtureResources,
    OpenReply,
};
use super::{files, roster};
use crate::outcome::FixtureEvidence;
use crate::run::cancel::CancelToken;

/// How long a host may take to inspect its peers.
const DIAGNOSIS_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a failing test waits until a host has read the output of its peers.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(crate) struct FixtureClient {
    pub(super) address: FixtureAddress,
    pub(super) resources: FixtureResources,
    /// Only the host of a hook needs to know who is connected.
    stream: Option<Mutex<UnixStream>>,
    /// The host, if this process has started it.
    child: Mutex<Option<Child>>,
}

impl FixtureClient {
    /// Waits until the host has run its hook or function, for which it enforces the time limit. If
    /// there is no host, this starts one for `subject`.
    pub(crate) fn open(
        address: FixtureAddress,
        subject: &str,
        request: &FixtureRequest,
        cancel: &CancelToken,
    ) -> Result<(Self, OpenReply), Problem> {
        loop {
            let not_run = |error| {
                Problem::NotRun(format!(
                    "the process for `{}` did not start: {error}",
                    address.name
                ))
            };
            client::end_with_runner().map_err(not_run)?;
            let unconnected = Self::unconnected(address.clone());
            let (stream, child) =
                connect_or_spawn(&address, subject).map_err(|error| match error.kind() {
                    io::ErrorKind::ConnectionRefused => unconnected.process_lost_problem(),
                    _ => not_run(error),
                })?;
            let (copy, is_new) = (stream.try_clone().map_err(not_run)?, child.is_some());
            // The shutdown fails if the host has exited.
            let _interrupts = cancel.subscribe(move || drop(copy.shutdown(Shutdown::Both)));
            let client = Self {
                stream: Some(Mutex::new(stream)),
                child: Mutex::new(child),
                ..unconnected
            };
            match client.send_request(request, None) {
                Ok((opened, reach)) => {
                    return Ok((
                        Self {
                            resources: reach,
                            stream: client.stream.filter(|_| address.is_hook),
                            ..client
                        },
                        opened,
                    ));
                }
                Err(_) if cancel.is_interrupted() => return Err(Problem::Interrupted),
                Err(_) if is_new || !address.is_hook => return Err(client.process_lost_problem()),
                // That host was just ending, so start another one.
                Err(_) => {}
            }
        }
    }

    pub(super) fn unconnected(address: FixtureAddress) -> Self {
        Self {
            address,
            resources: FixtureResources::default(),
            stream: None,
            child: Mutex::new(None),
        }
    }

    /// Waits until the host has read what its peers have printed so far.
    pub(super) fn drain_output(&self) {
        // The check of the test reports the loss of the host.
        let _ = UnixStream::connect(&self.address.socket).and_then(|it| {
            round_trip::<()>(&it, &FixtureRequest::DrainOutput, Some(DRAIN_TIMEOUT))
        });
    }

    /// Adds what the host's peers did to a test that has failed at `failed_at`.
    pub(super) fn add_evidence(&self, attempt: &mut Attempt, test: &Scope, failed_at: Instant) {
        let problem = match attempt
            .problem
            .as_ref()
            .filter(|problem| problem.may_have_cause())
            .map(Problem::innermost)
        {
            None => return,
            Some(Problem::Rank(failure)) => Problem::error(&failure.message),
            Some(problem) => problem.clone(),
        };
        let request = FixtureRequest::Diagnose {
            test: test.name().to_owned(),
            problem,
            began: SystemTime::now() - test.started_at().elapsed(),
            ago: failed_at.elapsed(),
        };
        match self.send_request::<FixtureEvidence>(&request, Some(DIAGNOSIS_TIMEOUT)) {
            Ok(remote) => remote.add_to(attempt),
            Err(_) => attempt
                .comments
                .push(self.process_lost_problem().to_string()),
        }
    }

    pub(crate) fn close(&self, closing: CloseRequest) -> Result<CloseReply, Problem> {
        let is_last = closing.is_last;
        let closed: CloseReply = self
            .send_request(&FixtureRequest::Close(closing), None)
            .map_err(|_| self.process_lost_problem())?;
        // The wait fails if a test has reaped the host.
        match self
            .child
            .lock()
            .as_mut()
            .filter(|_| is_last)
            .map(Child::wait)
        {
            Some(Ok(status)) if !status.success() && closed.failures.is_empty() => {
                Err(Problem::error(format!(
                    "the process of the shared fixture has failed ({status})"
                )))
            }
            _ => Ok(closed),
        }
    }

    /// Sends a request to check the host's peers.
    pub(super) fn check(&self, request: &FixtureRequest) -> CheckReply {
        // The loss of a hook's host is reported when the client closes. The servers of a killed run
        // end before its tests.
        let has_run = || {
            self.address.socket.exists()
                || processes::ProcessTableEntry::read(RunIdentity::whole_invocation().leader_pid)
                    .is_some()
        };
        let lost =
            || (!self.address.is_hook && has_run()).then(|| self.process_lost_problem().into());
        self.query(request).unwrap_or_else(|| CheckReply {
            failures: Vec::from_iter(lost()),
            ..CheckReply::default()
        })
    }

    /// Returns `None` if the host is lost.
    pub(super) fn query<T: DeserializeOwned>(&self, request: &FixtureRequest) -> Option<T> {
        self.send_request(request, Some(DIAGNOSIS_TIMEOUT)).ok()
    }

    fn send_request<T: DeserializeOwned>(
        &self,
        request: &FixtureRequest,
        limit: Option<Duration>,
    ) -> io::Result<T> {
        match &self.stream {
            Some(stream) => round_trip(&stream.lock(), request, limit),
            None => round_trip(&UnixStream::connect(&self.address.socket)?, request, limit),
        }
    }

    fn process_lost_problem(&self) -> Problem {
        let status = self
            .child
            .lock()
            .as_mut()
            .and_then(|child| child.try_wait().ok()?);
        let (name, status) = (
            &self.address.name,
            status
                .map(|status| format!(" ({status})"))
                .unwrap_or_default(),
        );
        Problem::error(format!(
            "the process that runs the shared servers of `{name}` has ended or does not \
             answer{status}"
        ))
    }
}

fn round_trip<T: DeserializeOwned>(
    stream: &UnixStream,
    request: &FixtureRequest,
    limit: Option<Duration>,
) -> io::Result<T> {
    let sent = stream
        .set_read_timeout(limit)
        .and_then(|()| wire::send(stream, request));
    // A late reply must not pass for that of the next request.
    sent.and_then(|()| wire::receive(stream))
        .inspect_err(|_| drop(stream.shutdown(Shutdown::Both)))
}

/// Connects to the host, and starts it if there is none. The socket of a host that has died refuses
/// the connection.
fn connect_or_spawn(
    FixtureAddress {
        socket, is_hook, ..
    }: &FixtureAddress,
    subject: &str,
) -> io::Result<(UnixStream, Option<Child>)> {
    let directory = user_dir::path_for_sockets();
    user_dir::create_or_open(&directory)?;
    if !is_hook {
        roster::enter_as_caller();
    }
    if let Ok(stream) = UnixStream::connect(socket) {
        return Ok((stream, None));
    }
    // The hooks of a test file end with its executable, if that runs all its tests.
    let run = if *is_hook {
        RunIdentity::current()
    } else {
        RunIdentity::whole_invocation()
    };
    let lock = File::create(directory.join("fixtures"))?;
    rustix::io::retry_on_intr(|| flock(&lock, FlockOperation::LockExclusive))?;
    let connected = UnixStream::connect(socket)
        .map(|stream| (stream, None))
        .or_else(|error| {
            if error.kind() != io::ErrorKind::NotFound {
                return Err(error);
            }
            files::remove_stale(&directory);
            let listener = UnixListener::bind(socket)?;
            Ok((
                UnixStream::connect(socket)?,
                Some(spawn_fixture_process(subject, run, listener)?),
            ))
        });
    // Closing the file would not release the lock while a forked child has a copy of the
    // descriptor.
    flock(&lock, FlockOperation::Unlock)?;
    connected
}

fn spawn_fixture_process(
    subject: &str,
    run: &RunIdentity,
    listener: UnixListener,
) -> io::Result<Child> {
    // Nextest reports a test as leaky if its output stays open.
    let output = || match run.outlives_this_process() {
        true => Ok(os::open_stderr_of(run.leader_pid).map_or_else(Stdio::null, Stdio::from)),
        false => io::stderr().as_fd().try_clone_to_owned().map(Stdio::from),
    };
    let mut command = Command::new(processes::own_executable());
    command
        .arg0(name::own_executable_path())
        .args([wire::FIXTURE_PROCESS_FLAG, subject]);
    command.args(
        [run, RunIdentity::whole_invocation()]
            .into_iter()
            .flat_map(|run| [run.leader_pid.to_string(), run.id.clone()]),
    );
    // Nextest kills the process group of a test that times out.
    command
        .process_group(0)
        .envs(loader::library_path_variable());
    command
        .stdin(OwnedFd::from(listener))
        .stdout(output()?)
        .stderr(output()?)
        .spawn()
}
