//! The origin's end of a connection to a host.

use std::collections::HashMap;
use std::ffi::OsString;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::{fs, io};

use peer_base::diag::reason::Reason;
use peer_base::util::io_thread;
use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts::{
    self, DESCENDANT_GRACE, DESCENDANTS_EXIT_TIMEOUT, Deadline, SIGKILL_TIMEOUT,
    keeper_answer_timeout,
};
use peer_keeper::wire::{ProcessEvent, ProcessRequest};
use peer_node::api::ip;
use peer_node::protocol::link::reader::AsyncFdReader;
use peer_node::protocol::wire::frame::FrameStream;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;

use super::file_transfer::PendingFileWrites;
use super::handshake::{self, StartedRelay};
use super::launcher::LauncherProcess;
use super::multiplexer::{self, MultiplexerEnd, PipeMultiplexer};
use super::network;
use super::programs::CopiedPrograms;
use crate::hosts::command;
use crate::hosts::failure::{HostFailure, HostProblem};
use crate::hosts::placement::PLACEMENT_VARIABLE;
use crate::hosts::wire::{
    FromRelay, PipeId, RelayHello, RelaySpawnFailure, RelaySpawnRequest, RelayedPipe, ToRelay,
};
use crate::options::peer_ip::HostAddress;
use crate::options::{EnvValue, Host};
use crate::os::open_files;
use crate::os::process_tag::ProcessTag;
use crate::process::client::{
    OutputPipes, ProcessKeeper, SpawnRequest, SpawnedProcess, StdinMode, SupervisedProcess,
};
use crate::util::files::{self, CopiedFile, CopyOutcome, FetchedFile};

/// The origin's environment variables with these prefixes are passed on to processes on other
/// hosts.
const FORWARDED_VARIABLE_PREFIXES: [&str; 2] = ["RUST_", "PEER_"];

/// A process on the host that has been requested or is running.
#[derive(Debug)]
struct HostProcessEntry {
    state: HostProcessState,
    /// The tasks that write the process's output to local pipes.
    output_tasks: Vec<JoinHandle<()>>,
    /// Dropping this sender ends the task that forwards the process's input.
    _input: watch::Sender<bool>,
}

#[derive(Debug)]
enum HostProcessState {
    Requested(oneshot::Sender<io::Result<Arc<SupervisedProcess>>>),
    Running(Arc<SupervisedProcess>),
}

#[derive(Debug)]
pub(crate) struct HostConnection {
    host: Host,
    multiplexer: Arc<PipeMultiplexer>,
    launcher: LauncherProcess,
    address: HostAddress,
    hello: RelayHello,
    /// Whether `finish` is waiting for the launcher's final output.
    awaits_launcher_output: AtomicBool,
    programs: CopiedPrograms,
    files: PendingFileWrites,
    pending_fetches: Mutex<HashMap<u64, oneshot::Sender<Vec<FetchedFile>>>>,
    next_id: AtomicU64,
    /// The processes on the host, keyed by number. `None` once the connection is lost.
    processes: Mutex<Option<HashMap<u64, HostProcessEntry>>>,
}

impl HostConnection {
    pub(super) async fn start(host: &Host, peer: &str) -> Result<Arc<Self>, HostFailure> {
        let StartedRelay {
            launcher,
            hello,
            input,
            output,
            stream,
        } = handshake::start_relay(host, peer).await?;
        let trunk = Arc::new(PipeMultiplexer::new());
        let connection = Arc::new(Self {
            host: host.clone(),
            multiplexer: trunk,
            launcher,
            address: network::choose_host_address(host, &hello.network),
            hello,
            awaits_launcher_output: AtomicBool::new(false),
            programs: CopiedPrograms::default(),
            files: PendingFileWrites::default(),
            pending_fetches: Mutex::default(),
            next_id: AtomicU64::new(1),
            processes: Mutex::new(Some(HashMap::new())),
        });
        if connection.multiplexer.outbox.open(input).is_err() {
            connection.multiplexer.close(); // The relay exits when its input closes.
        }
        if !command::sets_directory(host)
            && let Ok(directory) = std::env::current_dir()
        {
            connection
                .multiplexer
                .send_control(ToRelay::SetCurrentDir(directory.into()));
        }
        io_thread::spawn(Arc::clone(&connection).serve(output, stream));
        Ok(connection)
    }

    /// Handles incoming messages until the connection is lost, and then reports all processes on
    /// the host as lost.
    async fn serve(self: Arc<Self>, output: AsyncFdReader, mut stream: FrameStream) {
        let upkeep = self.multiplexer.spawn_sender();
        let end = self
            .multiplexer
            .receive(&output, &mut stream, |message| self.handle_message(message))
            .await;
        let entries = self.processes.lock().take().unwrap_or_default();
        self.multiplexer.close();
        self.files.fail_all();
        self.pending_fetches.lock().clear();
        io_thread::abort(&upkeep.abort_handle());
        let ended = match end {
            MultiplexerEnd::HeartbeatTimeout => None,
            // Give the launcher time to exit. If the host was created for a single peer, the
            // launcher is a guard process, which exits only after it has removed the host.
            MultiplexerEnd::Closed => {
                self.launcher
                    .ended_within(if self.host.is_per_peer() {
                        DESCENDANT_GRACE
                    } else {
                        SIGKILL_TIMEOUT
                    })
                    .await
            }
        };
        self.launcher.terminate();
        if !self.awaits_launcher_output.load(Ordering::Acquire) {
            self.launcher.stop_reading_stderr();
        }
        let why = match (
            end,
            self.launcher.recent_output.text().lines().last(),
            ended,
        ) {
            (MultiplexerEnd::HeartbeatTimeout, ..) => {
                format!(
                    "no heartbeat for {}",
                    timeouts::format_duration(multiplexer::heartbeat_timeout())
                )
            }
            (MultiplexerEnd::Closed, Some(said), _) => said.to_owned(),
            (MultiplexerEnd::Closed, None, ended) => {
                ended.unwrap_or(Reason::ConnectionClosed).to_string()
            }
        };
        for entry in entries.into_values() {
            match entry.state {
                // The send fails if the caller has stopped waiting.
                HostProcessState::Requested(answer) => {
                    drop(answer.send(Err(self.connection_lost_error())))
                }
                HostProcessState::Running(process) => {
                    process.record_keeper_loss(Reason::HostLost(format!("{}: {why}", self.host)));
                    report_gone_after_output(
                        process,
                        entry.output_tasks,
                        ProcessEvent::Gone { leaked: Vec::new() },
                    );
                }
            }
        }
    }

    pub(crate) fn host_address(&self) -> HostAddress {
        self.address
    }

    pub(crate) fn host_name(&self) -> &str {
        &self.hello.network.host_name
    }

    pub(super) fn is_lost(&self) -> bool {
        self.processes.lock().is_none()
    }

    /// Builds the error for a peer whose process could not be spawned on this host.
    pub(crate) fn spawn_failure(&self, program: String, error: &io::Error) -> HostFailure {
        self.host_failure(HostProblem::Spawn {
            program,
            kind: error.kind(),
            error: error.to_string(),
        })
    }

    fn host_failure(&self, problem: HostProblem) -> HostFailure {
        let launcher = self.host.launcher_program().to_string_lossy().into_owned();
        HostFailure {
            host: format!("`{}`", self.host),
            launcher,
            problem,
            launcher_output: String::new(),
        }
    }

    fn connection_lost_error(&self) -> io::Error {
        io::Error::new(
            io::ErrorKind::NotConnected,
            format!("the connection to host `{}` was lost", self.host),
        )
    }

    /// Returns a node's directory on the host. `here` is the directory that the node would have on
    /// this machine.
    pub(crate) fn directory_for(&self, here: &Path) -> PathBuf {
        let of_scope = here.parent().and_then(Path::file_name).unwrap_or_default();
        Path::new(&self.hello.directory)
            .join(of_scope)
            .join(here.file_name().unwrap_or_default())
    }

    /// Copies files into a node's directory on the host. Existing files are never overwritten.
    pub(crate) async fn copy_files(
        &self,
        files: &[CopiedFile],
        directory: &Path,
    ) -> Result<Vec<CopyOutcome>, HostFailure> {
        let copied = self.try_copy_files(files, directory).await;
        copied.map_err(|error| {
            self.host_failure(HostProblem::Copy {
                kind: error.kind(),
                error: error.to_string(),
            })
        })
    }

    async fn try_copy_files(
        &self,
        files: &[CopiedFile],
        directory: &Path,
    ) -> io::Result<Vec<CopyOutcome>> {
        let mut transfer = self.files.begin_transfer(&self.multiplexer);
        for CopiedFile {
            from,
            to,
            creates_if_missing: adds,
            link_target: link,
        } in files
        {
            let (path, target) = (from.clone(), link.clone());
            // Read the file off the I/O thread, because it may be large.
            let read = tokio::task::spawn_blocking(move || match target {
                Some(target) => Ok((0o777, target.into_os_string().into_encoded_bytes())),
                None => Ok((fs::metadata(&path)?.mode(), fs::read(&path)?)),
            });
            let read = read
                .await
                .map_err(io::Error::other)
                .and_then(|read: io::Result<_>| read);
            let (mode, content) = read.map_err(|error| files::error_with_path(from, &error))?;
            let number = self.next_id.fetch_add(1, Ordering::Relaxed);
            transfer
                .send_file(
                    number,
                    directory.join(to),
                    adds.then_some(mode),
                    link.is_some(),
                    &content,
                )
                .await?;
        }
        transfer.finish().await
    }

    /// Requests the files in a directory on the host.
    pub(super) fn fetch_files(&self, directory: &Path) -> oneshot::Receiver<Vec<FetchedFile>> {
        let (number, (answer, files)) = (
            self.next_id.fetch_add(1, Ordering::Relaxed),
            oneshot::channel(),
        );
        self.pending_fetches.lock().insert(number, answer);
        self.multiplexer.send_control(ToRelay::Fetch {
            number,
            directory: directory.into(),
        });
        files
    }

    /// Removes a test's directory on the host, or marks it to be kept if `keeps` is true. `here` is
    /// the test's directory on this machine. Returns the path on the host.
    pub(super) fn clean_up_directory(&self, here: &Path, keeps: bool) -> PathBuf {
        let directory = here.file_name().unwrap_or_default().to_owned();
        let path = Path::new(&self.hello.directory).join(&directory);
        self.multiplexer
            .send_control(ToRelay::CleanUpDirectory { directory, keeps });
        path
    }

    /// Tells the relay to exit and to end all its descendants. Returns the pid of the local
    /// launcher, which exits with the relay.
    pub(super) fn begin_shutdown(&self) -> u32 {
        self.multiplexer.send_control(ToRelay::Shutdown);
        self.multiplexer.outbox.finish();
        self.launcher.pid()
    }

    /// Shuts down the relay and all its descendants. Fails with the reason if the host's container,
    /// pod or job could not be removed.
    pub(super) async fn try_shut_down(&self) -> Result<(), String> {
        self.awaits_launcher_output.store(true, Ordering::Release);
        self.begin_shutdown();
        self.launcher.ended_within(SIGKILL_TIMEOUT).await;
        self.launcher
            .terminate_and_wait(DESCENDANTS_EXIT_TIMEOUT)
            .await;
        self.launcher.removal_error().map_or(Ok(()), Err)
    }

    /// Shuts down the relay like [`finish`](Self::finish), but a failure to remove the host is
    /// printed on standard error instead of being returned.
    pub(super) async fn shut_down(&self) {
        self.begin_shutdown();
        self.launcher.ended_within(SIGKILL_TIMEOUT).await;
        self.launcher.stop_reading_stderr();
        self.launcher.terminate();
        self.launcher.ended_within(DESCENDANTS_EXIT_TIMEOUT).await;
    }

    /// Spawns a process on the host, with pipes to this process. If cargo built the program on this
    /// machine, copies it to the host first. `name` is the peer's name, if the process is a peer.
    /// `makes_dir` asks the relay to create the working directory.
    pub(crate) async fn spawn(
        self: &Arc<Self>,
        mut request: SpawnRequest,
        name: Option<&str>,
        makes_dir: bool,
    ) -> io::Result<SpawnedProcess> {
        let number = self.next_id.fetch_add(2, Ordering::Relaxed);
        let transfer = self.files.begin_transfer(&self.multiplexer);
        self.programs
            .copy_to_host(&mut request, transfer, number + 1, &self.hello)
            .await?;
        let id = |pipe| PipeId {
            process: number,
            pipe,
        };
        open_files::raise_if_needed();
        let (input, stdin) = multiplexer::nonblocking_pipe()?;
        let (console, console_end) = multiplexer::nonblocking_pipe()?;
        let frames = if request.output == OutputPipes::Separate {
            Some(multiplexer::nonblocking_pipe()?)
        } else {
            None
        };
        let (answer, spawned) = oneshot::channel();
        let (open, ending) = watch::channel(false);
        let frames = {
            let mut entries = self.processes.lock();
            let entries = entries
                .as_mut()
                .ok_or_else(|| self.connection_lost_error())?;
            // Set up the output pipes before sending the request, because output may arrive
            // together with the answer.
            let mut outputs = vec![
                self.multiplexer
                    .forward_to_fd(id(RelayedPipe::Console), console_end),
            ];
            let frames = frames.map(|(frames, end)| {
                outputs.push(self.multiplexer.forward_to_fd(id(RelayedPipe::Frames), end));
                frames
            });
            entries.insert(
                number,
                HostProcessEntry {
                    state: HostProcessState::Requested(answer),
                    output_tasks: outputs,
                    _input: open,
                },
            );
            frames
        };
        let spawn = to_relay_spawn(self, request, name, makes_dir, frames.is_some());
        self.multiplexer.send_control(ToRelay::Spawn {
            process: number,
            spawn,
        });
        let process = tokio::select! {
            spawned = spawned => spawned.map_err(|_| self.connection_lost_error())??,
            // If the relay spawns the process after this time-out, the process is killed.
            () = Deadline::after(keeper_answer_timeout()).wait() => return Err(self.timeout_error()),
        };
        // Start forwarding input only now that the relay is ready to accept it.
        drop(
            self.multiplexer
                .forward_from_fd(id(RelayedPipe::Input), input, ending),
        );
        Ok(SpawnedProcess {
            process,
            stdin,
            frames,
            console: Some(console),
        })
    }

    fn handle_message(self: &Arc<Self>, message: FromRelay) {
        match message {
            // The relay sends its hello only once, and `greeting` has already read it.
            FromRelay::Hello(_) => {}
            FromRelay::Spawned {
                process: number,
                outcome: Ok(pid),
            } => {
                let process = Arc::new(SupervisedProcess::new(
                    number,
                    pid,
                    Arc::<Self>::clone(self),
                ));
                let mut entries = self.processes.lock();
                let Some(entry) = entries
                    .as_mut()
                    .and_then(|entries| entries.get_mut(&number))
                else {
                    return;
                };
                let requested = std::mem::replace(
                    &mut entry.state,
                    HostProcessState::Running(Arc::clone(&process)),
                );
                drop(entries);
                if let HostProcessState::Requested(answer) = requested
                    && let Err(Ok(process)) = answer.send(Ok(process))
                {
                    // The caller has stopped waiting for the spawn, so nothing owns the new
                    // process.
                    process.kill();
                }
            }
            FromRelay::Spawned {
                process,
                outcome: Err(failure),
            } => {
                self.multiplexer.discard_pipes_of(process);
                if let Some(HostProcessEntry {
                    state: HostProcessState::Requested(answer),
                    ..
                }) = self.remove_process(process)
                {
                    let _ = answer.send(Err(to_io_error(failure))); // The caller may have given up.
                }
            }
            FromRelay::Process {
                process,
                event: event @ ProcessEvent::Gone { .. },
            } => {
                let Some(HostProcessEntry {
                    state: HostProcessState::Running(process),
                    output_tasks: outputs,
                    ..
                }) = self.remove_process(process)
                else {
                    return;
                };
                report_gone_after_output(process, outputs, event);
            }
            FromRelay::Process { process, event } => {
                if let Some(process) = self.running_process(process) {
                    process.record_event(event);
                }
            }
            FromRelay::Written { number, outcome } => {
                self.multiplexer.close_window(PipeId {
                    process: number,
                    pipe: RelayedPipe::Input,
                });
                self.files.complete(number, outcome);
            }
            // The caller may have stopped waiting for the files, in which case they are dropped.
            FromRelay::Fetched { number, files } => drop(
                self.pending_fetches
                    .lock()
                    .remove(&number)
                    .map(|answer| answer.send(files)),
            ),
            FromRelay::Crashed { process, report } => {
                if let Some(process) = self.running_process(process) {
                    process.record_relayed_crash(report);
                }
            }
            FromRelay::OutOfMemory { process } => {
                if let Some(process) = self.running_process(process) {
                    process.record_relayed_oom_kill();
                }
            }
        }
    }

    fn running_process(&self, process: u64) -> Option<Arc<SupervisedProcess>> {
        match &self.processes.lock().as_ref()?.get(&process)?.state {
            HostProcessState::Running(process) => Some(Arc::clone(process)),
            HostProcessState::Requested(_) => None,
        }
    }

    fn remove_process(&self, process: u64) -> Option<HostProcessEntry> {
        self.processes.lock().as_mut()?.remove(&process)
    }
}

impl ProcessKeeper for HostConnection {
    fn send_process_request(&self, tag: ProcessTag, request: ProcessRequest) {
        self.multiplexer.send_control(ToRelay::Process {
            process: tag,
            request,
        });
    }

    fn timeout_error(&self) -> io::Error {
        let limit = timeouts::format_duration(keeper_answer_timeout());
        io::Error::new(
            io::ErrorKind::TimedOut,
            format!("host `{}` has not answered for {limit}", self.host),
        )
    }

    fn remote_address(&self) -> Option<HostAddress> {
        Some(self.address)
    }

    fn is_local(&self) -> bool {
        false
    }
}

/// Reports the final event of a process, after all its output has been written to the local pipes.
fn report_gone_after_output(
    process: Arc<SupervisedProcess>,
    outputs: Vec<JoinHandle<()>>,
    event: ProcessEvent,
) {
    io_thread::spawn(async move {
        for output in outputs {
            let _ = output.await; // A task that panicked writes nothing more.
        }
        process.record_event(event);
    });
}

fn to_relay_spawn(
    to: &HostConnection,
    request: SpawnRequest,
    name: Option<&str>,
    makes_dir: bool,
    has_frames: bool,
) -> RelaySpawnRequest {
    let SpawnRequest {
        program,
        arg0,
        args,
        env,
        current_dir,
        stdin,
        ..
    } = request;
    let is_passed_on = |name: &OsString| {
        FORWARDED_VARIABLE_PREFIXES
            .iter()
            .any(|prefix| name.as_encoded_bytes().starts_with(prefix.as_bytes()))
    };
    let own = std::env::vars_os()
        .filter(|(name, _)| is_passed_on(name))
        .map(|(name, value)| (name, Some(value)));
    let own = own.filter(|(name, _)| !command::sets_variable(&to.host, &name.to_string_lossy()));
    // Remove `PEER_PLACEMENT`, so that nodes on the host start their own peers on that same host.
    let own = own.chain([
        (PLACEMENT_VARIABLE.into(), None),
        (ip::VARIABLE.into(), Some(to.address.ip.to_string().into())),
    ]);
    let asked = env.into_iter().map(|(name, value)| match value {
        EnvValue::Set(value) => (name, Some(value)),
        EnvValue::Remove => (name, None),
    });
    RelaySpawnRequest {
        name: name.map(str::to_owned),
        program: program.into(),
        arg0,
        args,
        // If a variable appears twice, the last value wins.
        env: own.chain(asked).collect(),
        current_dir: current_dir.map(Into::into),
        makes_dir,
        has_input: stdin == StdinMode::Pipe,
        has_frames,
    }
}

fn to_io_error(failure: RelaySpawnFailure) -> io::Error {
    match failure {
        RelaySpawnFailure::Os(errno) => io::Error::from_raw_os_error(errno),
        RelaySpawnFailure::WorkingDirectory(text) => {
            io::Error::new(io::ErrorKind::NotADirectory, text)
        }
        RelaySpawnFailure::Other(text) => io::Error::new(io::ErrorKind::NotConnected, text),
    }
}
