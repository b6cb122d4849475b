//! A connection to a fixture process. The first process that needs a fixture process starts it.
//!
//! The starter binds the socket under a file lock, connects to it, and hands the listener to the
//! new process. So only one fixture process starts, and clients can connect before it is ready.

use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::time::{Duration, Instant, SystemTime};

use peer_base::util::mutex::Mutex;
use peer_report::problem::Problem;
use peer_report::report::Attempt;
use peer_runtime::facade::os::local_connection::{
    HelperCommand, HelperProcess, LocalListener, LocalStream,
};
use peer_runtime::facade::os::lock::open_for_locking;
use peer_runtime::facade::os::{self, processes, standard_streams};
use peer_runtime::facade::scope::Scope;
use peer_runtime::facade::test_run::{self, RunIdentity};
use peer_runtime::facade::user_dir;
use serde::de::DeserializeOwned;

use super::wire::{
    self, CheckReply, ClientRequest, CloseReply, CloseRequest, FixtureProcessAddress, OpenReply,
    SharedResources,
};
use super::{output_follower, stale_files, stop_order};
use crate::outcome::SharedEvidence;
use crate::run::cancel::CancelToken;

/// How long a fixture process may take to inspect its peers.
const QUERY_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a failing test waits until a fixture process has read the output of its peers.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(crate) struct FixtureProcessClient {
    pub(super) address: FixtureProcessAddress,
    pub(super) resources: SharedResources,
    /// The lasting connection to the fixture process of a hook, which needs to know who is using
    /// it. The client of a function connects anew for each request.
    stream: Option<Mutex<LocalStream>>,
    /// The fixture process, if this process has started it.
    child: Mutex<Option<HelperProcess>>,
}

impl FixtureProcessClient {
    /// Waits until the fixture process has run its hook or function, for which it enforces the time
    /// limit. If there is no such process, this starts one for `subject`, which is the path of the
    /// hook or the id of the function.
    pub(crate) fn open(
        address: FixtureProcessAddress,
        subject: &str,
        request: &ClientRequest,
        cancel: &CancelToken,
    ) -> Result<(Self, OpenReply), Problem> {
        let not_started = |error| {
            let name = &address.name;
            Problem::NotRun(format!("the process for `{name}` did not start: {error}"))
        };

        loop {
            // This process may start no peer of its own, but must still end if its runner is
            // killed.
            test_run::end_with_runner().map_err(not_started)?;
            let mut client = Self::unconnected(address.clone());
            let (stream, child) =
                connect_or_spawn(&address, subject).map_err(|error| match error.kind() {
                    // A fixture process has died, and has left its socket behind.
                    io::ErrorKind::ConnectionRefused => client.process_lost_problem(),
                    _ => not_started(error),
                })?;
            let has_spawned = child.is_some();
            output_follower::follow(&address);

            // An interrupt ends the wait for the reply.
            let stream_copy = stream.try_clone().map_err(not_started)?;
            let _subscription = cancel.subscribe(move || {
                // This fails if the fixture process has exited.
                let _ = stream_copy.disconnect();
            });

            client.stream = Some(Mutex::new(stream));
            client.child = Mutex::new(child);
            match client.send_request(request, None) {
                Ok((reply, resources)) => {
                    client.resources = resources;
                    for called_function in &client.resources.functions {
                        output_follower::follow(called_function);
                    }
                    if !address.is_hook {
                        // The process of a function serves only one request on each connection.
                        client.stream = None;
                    }
                    return Ok((client, reply));
                }
                Err(_) if cancel.is_interrupted() => return Err(Problem::Interrupted),
                // A process must serve its starter, and that of a function must outlast the run.
                Err(_) if has_spawned || !address.is_hook => {
                    return Err(client.process_lost_problem());
                }
                // The hook's fixture process was just ending, so start another one.
                Err(_) => {}
            }
        }
    }

    /// Creates a client that connects anew for each request, and starts no fixture process.
    pub(super) fn unconnected(address: FixtureProcessAddress) -> Self {
        Self {
            address,
            resources: SharedResources::default(),
            stream: None,
            child: Mutex::new(None),
        }
    }

    /// Waits until the fixture process has read what its peers have printed so far.
    pub(super) fn drain_output(&self) {
        // Errors are ignored, because the check after the test reports a lost fixture process. The
        // request has its own connection, so that it waits for no other request.
        if let Ok(stream) = LocalStream::connect(&self.address.socket) {
            let _ = round_trip::<()>(&stream, &ClientRequest::DrainOutput, Some(DRAIN_TIMEOUT));
        }
    }

    /// Adds what the peers of the fixture process did to a test that has failed at `failed_at`.
    pub(super) fn add_evidence(&self, attempt: &mut Attempt, test: &Scope, failed_at: Instant) {
        let Some(problem) = &attempt.problem else {
            return;
        };
        if !problem.may_have_cause() {
            return;
        }

        // The fixture process cannot deserialize a `Problem::Rank`, so send only its message.
        let problem = match problem.innermost() {
            Problem::Rank(failure) => Problem::error(&failure.message),
            problem => problem.clone(),
        };
        let request = ClientRequest::Diagnose {
            test: test.name().to_owned(),
            problem,
            began: SystemTime::now() - test.started_at().elapsed(),
            ago: failed_at.elapsed(),
        };

        match self.query::<SharedEvidence>(&request) {
            Some(evidence) => evidence.add_to(attempt),
            None => attempt
                .comments
                .push(self.process_lost_problem().to_string()),
        }
    }

    /// Leaves the fixture process of a hook. If this is its last client and has started it, this
    /// also waits for its exit. An unsuccessful exit is an error only if the reply lists no
    /// failure.
    pub(crate) fn close(&self, request: CloseRequest) -> Result<CloseReply, Problem> {
        let is_last_client = request.is_last_client;
        let reply: CloseReply = self
            .send_request(&ClientRequest::Close(request), None)
            .map_err(|_| self.process_lost_problem())?;

        if is_last_client && let Some(child) = self.child.lock().as_mut() {
            // The wait fails if a test has reaped the fixture process.
            let exit_status = child.wait();
            if let Ok(status) = exit_status
                && !status.success()
                && reply.failures.is_empty()
            {
                return Err(Problem::error(format!(
                    "the process of the shared fixture has failed ({status})"
                )));
            }
        }
        Ok(reply)
    }

    /// Asks the fixture process for the incidents of its peers. The loss of that process may itself
    /// be a failure.
    pub(super) fn check(&self, request: &ClientRequest) -> CheckReply {
        if let Some(reply) = self.query(request) {
            return reply;
        }

        // The loss of a hook's process is reported when the client closes. The servers of a killed
        // run end before its tests do, which is no failure.
        let mut reply = CheckReply::default();
        if !self.address.is_hook && !self.has_ended_with_run() {
            reply.failures.push(self.process_lost_problem().into());
        }
        reply
    }

    /// Whether both the socket of the fixture process and the leader of the run are gone.
    fn has_ended_with_run(&self) -> bool {
        if self.address.socket.exists() {
            return false;
        }
        let leader_pid = RunIdentity::whole_invocation().leader_pid;
        processes::ProcessTableEntry::read(leader_pid).is_none()
    }

    /// Sends `request`, and returns the reply. Returns `None` if the fixture process is lost.
    pub(super) fn query<T: DeserializeOwned>(&self, request: &ClientRequest) -> Option<T> {
        self.send_request(request, Some(QUERY_TIMEOUT)).ok()
    }

    fn send_request<T: DeserializeOwned>(
        &self,
        request: &ClientRequest,
        limit: Option<Duration>,
    ) -> io::Result<T> {
        match &self.stream {
            Some(stream) => round_trip(&stream.lock(), request, limit),
            None => round_trip(&LocalStream::connect(&self.address.socket)?, request, limit),
        }
    }

    fn process_lost_problem(&self) -> Problem {
        let exit_status = self.child.lock().as_mut().map(HelperProcess::try_wait);
        let status = match exit_status {
            Some(Ok(Some(status))) => format!(" ({status})"),
            _ => String::new(),
        };

        let name = &self.address.name;
        Problem::error(format!(
            "the process that runs the shared servers of `{name}` has ended or does not \
             answer{status}"
        ))
    }
}

/// Sends `request`, and waits at most `limit` for the reply.
fn round_trip<T: DeserializeOwned>(
    stream: &LocalStream,
    request: &ClientRequest,
    limit: Option<Duration>,
) -> io::Result<T> {
    let reply = stream
        .set_read_timeout(limit)
        .and_then(|()| wire::send(stream, request))
        .and_then(|()| wire::receive(stream));
    if reply.is_err() {
        // A late reply must not be taken for the reply to the next request.
        let _ = stream.disconnect();
    }
    reply
}

/// Connects to the fixture process. If there is none, starts it and also returns the child. The
/// socket of a fixture process that has died refuses the connection.
fn connect_or_spawn(
    address: &FixtureProcessAddress,
    subject: &str,
) -> io::Result<(LocalStream, Option<HelperProcess>)> {
    let directory = user_dir::path_for_sockets();
    user_dir::create_or_open(&directory)?;
    if !address.is_hook {
        // This makes the function's servers wait for the exit of this process before they stop.
        stop_order::enter_as_caller();
    }
    if let Ok(stream) = LocalStream::connect(&address.socket) {
        return Ok((stream, None));
    }

    // The hooks of a test file end with its executable, if that runs all its tests. A function
    // serves all executables of the invocation.
    let run = if address.is_hook {
        RunIdentity::current()
    } else {
        RunIdentity::whole_invocation()
    };

    let lock = open_for_locking(&directory.join("fixtures"))?;
    os::lock::lock_exclusive(&lock)?;
    // Another process may have started the fixture process before this one got the lock.
    let connected = match LocalStream::connect(&address.socket) {
        Ok(stream) => Ok((stream, None)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            stale_files::remove(&directory);
            bind_and_spawn(address, subject, run).map(|(stream, child)| (stream, Some(child)))
        }
        Err(error) => Err(error),
    };

    // Closing the file would not release the lock while a forked child has a copy of the
    // descriptor.
    os::lock::unlock(&lock)?;
    connected
}

/// Creates the socket, connects to it, and starts the fixture process that listens on it.
fn bind_and_spawn(
    address: &FixtureProcessAddress,
    subject: &str,
    run: &RunIdentity,
) -> io::Result<(LocalStream, HelperProcess)> {
    let (listener, stream) = LocalListener::bind_and_connect(&address.socket)?;
    let child = spawn_fixture_process(subject, run, listener)?;
    Ok((stream, child))
}

/// Starts this executable as the fixture process of the hook or function `subject`. It ends after
/// `run`. It is also told the whole invocation, whose shared functions it may call.
fn spawn_fixture_process(
    subject: &str,
    run: &RunIdentity,
    listener: LocalListener,
) -> io::Result<HelperProcess> {
    let mut args: Vec<OsString> = vec![wire::FIXTURE_PROCESS_FLAG.into(), subject.into()];
    for identity in [run, RunIdentity::whole_invocation()] {
        args.push(identity.leader_pid.to_string().into());
        args.push(identity.id.clone().into());
    }
    if output_follower::is_enabled() {
        args.push(wire::LIVE_OUTPUT_FLAG.into());
    }
    // It stores the core files of its peers in the directory of this run.
    #[cfg(feature = "harness")]
    {
        use crate::bundle::run_directory;
        args.push(run_directory::runner_pid().to_string().into());
        args.push(run_directory::NAME.clone().into());
    }

    listener.spawn_helper(HelperCommand {
        args,
        stdout: stderr_of_run(run)?,
        stderr: stderr_of_run(run)?,
    })
}

/// Opens the standard error of the process that leads `run`. A fixture process must not inherit the
/// output of a test that it outlives, because nextest would report that test as leaky.
fn stderr_of_run(run: &RunIdentity) -> io::Result<Option<File>> {
    if run.outlives_this_process() {
        Ok(os::open_stderr_of(run.leader_pid))
    } else {
        standard_streams::duplicate_stderr().map(Some)
    }
}
