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
use peer_base::util::timeouts::{self, Deadline, GONE, KILLED, LEAVE, keeper_answer};
use peer_keeper::wire::{ProcessEvent, ProcessRequest};
use peer_node::api::ip;
use peer_node::protocol::link::reader::Reader;
use peer_node::protocol::wire::frame::Stream;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;

use super::files::Files;
use super::greeting::{self, Greeted};
use super::launcher::LauncherProcess;
use super::network;
use super::programs::Programs;
use super::trunk::{self, Trunk, TrunkEnd};
use crate::hosts::command;
use crate::hosts::failure::{HostFailure, HostProblem};
use crate::hosts::placement::PLACEMENT;
use crate::hosts::wire::{FarSpawn, FarSpawnFailure, FromRelay, Pipe, PipeId, RelayHello, ToRelay};
use crate::options::peer_ip::HostAddress;
use crate::options::{EnvValue, Host};
use crate::os::open_files;
use crate::os::process_tag::ProcessTag;
use crate::process::client::{Output, Process, ProcessKeeper, SpawnRequest, Spawned, Stdin};
use crate::util::files::{self, CopiedFile, FetchedFile, Placed};

/// The origin's environment variables with these prefixes are passed on to processes on other
/// hosts.
const PASSED_ON: [&str; 2] = ["RUST_", "PEER_"];

/// A process on the host that has been requested or is running.
#[derive(Debug)]
struct HostProcessEntry {
    state: HostProcessState,
    /// The tasks that write the process's output to local pipes.
    outputs: Vec<JoinHandle<()>>,
    /// Dropping this sender ends the task that forwards the process's input.
    _input: watch::Sender<bool>,
}

#[derive(Debug)]
enum HostProcessState {
    Requested(oneshot::Sender<io::Result<Arc<Process>>>),
    Running(Arc<Process>),
}

#[derive(Debug)]
pub(crate) struct HostConnection {
    host: Host,
    trunk: Arc<Trunk>,
    launcher: LauncherProcess,
    address: HostAddress,
    hello: RelayHello,
    /// Whether `finish` is waiting for the launcher's final output.
    is_finishing: AtomicBool,
    programs: Programs,
    files: Files,
    fetches: Mutex<HashMap<u64, oneshot::Sender<Vec<FetchedFile>>>>,
    next: AtomicU64,
    /// The processes on the host, keyed by number. `None` once the connection is lost.
    entries: Mutex<Option<HashMap<u64, HostProcessEntry>>>,
}

impl HostConnection {
    pub(super) async fn start(host: &Host, peer: &str) -> Result<Arc<Self>, HostFailure> {
        let Greeted {
            launcher,
            hello,
            input,
            output,
            stream,
        } = greeting::greet(host, peer).await?;
        let trunk = Arc::new(Trunk::new());
        let connection = Arc::new(Self {
            host: host.clone(),
            trunk,
            launcher,
            address: network::address(host, &hello.network),
            hello,
            is_finishing: AtomicBool::new(false),
            programs: Programs::default(),
            files: Files::default(),
            fetches: Mutex::default(),
            next: AtomicU64::new(1),
            entries: Mutex::new(Some(HashMap::new())),
        });
        if connection.trunk.outbox.open(input).is_err() {
            connection.trunk.close(); // The relay exits when its input closes.
        }
        if !command::sets_directory(host)
            && let Ok(directory) = std::env::current_dir()
        {
            connection.trunk.control(ToRelay::Enter(directory.into()));
        }
        io_thread::spawn(Arc::clone(&connection).serve(output, stream));
        Ok(connection)
    }

    /// Handles incoming messages until the connection is lost, and then reports all processes on
    /// the host as lost.
    async fn serve(self: Arc<Self>, output: Reader, mut stream: Stream) {
        let upkeep = self.trunk.begin_upkeep();
        let end = self
            .trunk
            .receive(&output, &mut stream, |message| self.handle(message))
            .await;
        let entries = self.entries.lock().take().unwrap_or_default();
        self.trunk.close();
        self.files.close();
        self.fetches.lock().clear();
        io_thread::abort(&upkeep.abort_handle());
        let ended = match end {
            TrunkEnd::Silent => None,
            // Give the launcher time to exit. If the host was created for a single peer, the
            // launcher is a guard process, which exits only after it has removed the host.
            TrunkEnd::Closed => {
                self.launcher
                    .ended_within(if self.host.is_per_peer() {
                        LEAVE
                    } else {
                        KILLED
                    })
                    .await
            }
        };
        self.launcher.end();
        if !self.is_finishing.load(Ordering::Acquire) {
            self.launcher.stop_listening();
        }
        let why = match (end, self.launcher.said.text().lines().last(), ended) {
            (TrunkEnd::Silent, ..) => {
                format!("no heartbeat for {}", timeouts::display(trunk::silence()))
            }
            (TrunkEnd::Closed, Some(said), _) => said.to_owned(),
            (TrunkEnd::Closed, None, ended) => {
                ended.unwrap_or(Reason::ConnectionClosed).to_string()
            }
        };
        for entry in entries.into_values() {
            match entry.state {
                // The send fails if the caller has stopped waiting.
                HostProcessState::Requested(answer) => drop(answer.send(Err(self.lost()))),
                HostProcessState::Running(process) => {
                    process.lost(Reason::HostLost(format!("{}: {why}", self.host)));
                    is_gone(
                        process,
                        entry.outputs,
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
        &self.hello.network.host
    }

    pub(super) fn is_lost(&self) -> bool {
        self.entries.lock().is_none()
    }

    /// Builds the error for a peer whose process could not be spawned on this host.
    pub(crate) fn failure(&self, program: String, error: &io::Error) -> HostFailure {
        self.failed(HostProblem::Spawn {
            program,
            kind: error.kind(),
            error: error.to_string(),
        })
    }

    fn failed(&self, problem: HostProblem) -> HostFailure {
        let launcher = self.host.program().to_string_lossy().into_owned();
        HostFailure {
            host: format!("`{}`", self.host),
            launcher,
            problem,
            said: String::new(),
        }
    }

    fn lost(&self) -> io::Error {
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
    ) -> Result<Vec<Placed>, HostFailure> {
        let copied = self.try_copy_files(files, directory).await;
        copied.map_err(|error| {
            self.failed(HostProblem::Copy {
                kind: error.kind(),
                error: error.to_string(),
            })
        })
    }

    async fn try_copy_files(
        &self,
        files: &[CopiedFile],
        directory: &Path,
    ) -> io::Result<Vec<Placed>> {
        let mut transfer = self.files.begin(&self.trunk);
        for CopiedFile {
            from,
            to,
            adds,
            link,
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
            let (mode, content) = read.map_err(|error| files::with_path(from, &error))?;
            let number = self.next.fetch_add(1, Ordering::Relaxed);
            transfer
                .add(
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
    pub(super) fn fetch(&self, directory: &Path) -> oneshot::Receiver<Vec<FetchedFile>> {
        let (number, (answer, files)) = (
            self.next.fetch_add(1, Ordering::Relaxed),
            oneshot::channel(),
        );
        self.fetches.lock().insert(number, answer);
        self.trunk.control(ToRelay::Fetch {
            number,
            directory: directory.into(),
        });
        files
    }

    /// Removes a test's directory on the host, or marks it to be kept if `keeps` is true. `here` is
    /// the test's directory on this machine. Returns the path on the host.
    pub(super) fn clear(&self, here: &Path, keeps: bool) -> PathBuf {
        let directory = here.file_name().unwrap_or_default().to_owned();
        let path = Path::new(&self.hello.directory).join(&directory);
        self.trunk.control(ToRelay::Clear { directory, keeps });
        path
    }

    /// Tells the relay to exit and to end all its descendants. Returns the pid of the local
    /// launcher, which exits with the relay.
    pub(super) fn begin_to_finish(&self) -> u32 {
        self.trunk.control(ToRelay::End);
        self.trunk.outbox.finish();
        self.launcher.pid()
    }

    /// Shuts down the relay and all its descendants. Fails with the reason if the host's container,
    /// pod or job could not be removed.
    pub(super) async fn finish(&self) -> Result<(), String> {
        self.is_finishing.store(true, Ordering::Release);
        self.begin_to_finish();
        self.launcher.ended_within(KILLED).await;
        self.launcher.finish(GONE).await;
        self.launcher.failed_removal().map_or(Ok(()), Err)
    }

    /// Shuts down the relay like [`finish`](Self::finish), but a failure to remove the host is
    /// printed on standard error instead of being returned.
    pub(super) async fn abandon(&self) {
        self.begin_to_finish();
        self.launcher.ended_within(KILLED).await;
        self.launcher.stop_listening();
        self.launcher.end();
        self.launcher.ended_within(GONE).await;
    }

    /// Spawns a process on the host, with pipes to this process. If cargo built the program on this
    /// machine, copies it to the host first. `name` is the peer's name, if the process is a peer.
    /// `makes_dir` asks the relay to create the working directory.
    pub(crate) async fn spawn(
        self: &Arc<Self>,
        mut request: SpawnRequest,
        name: Option<&str>,
        makes_dir: bool,
    ) -> io::Result<Spawned> {
        let number = self.next.fetch_add(2, Ordering::Relaxed);
        let transfer = self.files.begin(&self.trunk);
        self.programs
            .copy(&mut request, transfer, number + 1, &self.hello)
            .await?;
        let id = |pipe| PipeId {
            process: number,
            pipe,
        };
        open_files::make_room();
        let (input, stdin) = trunk::pipe()?;
        let (console, console_end) = trunk::pipe()?;
        let frames = if request.output == Output::Separate {
            Some(trunk::pipe()?)
        } else {
            None
        };
        let (answer, spawned) = oneshot::channel();
        let (open, ending) = watch::channel(false);
        let frames = {
            let mut entries = self.entries.lock();
            let entries = entries.as_mut().ok_or_else(|| self.lost())?;
            // Set up the output pipes before sending the request, because output may arrive
            // together with the answer.
            let mut outputs = vec![self.trunk.fill(id(Pipe::Console), console_end)];
            let frames = frames.map(|(frames, end)| {
                outputs.push(self.trunk.fill(id(Pipe::Frames), end));
                frames
            });
            entries.insert(
                number,
                HostProcessEntry {
                    state: HostProcessState::Requested(answer),
                    outputs,
                    _input: open,
                },
            );
            frames
        };
        let spawn = far(self, request, name, makes_dir, frames.is_some());
        self.trunk.control(ToRelay::Spawn {
            process: number,
            spawn,
        });
        let process = tokio::select! {
            spawned = spawned => spawned.map_err(|_| self.lost())??,
            // If the relay spawns the process after this time-out, the process is killed.
            () = Deadline::after(keeper_answer()).passed() => return Err(self.silent()),
        };
        // Start forwarding input only now that the relay is ready to accept it.
        drop(self.trunk.drain(id(Pipe::Input), input, ending));
        Ok(Spawned {
            process,
            stdin,
            frames,
            console: Some(console),
        })
    }

    fn handle(self: &Arc<Self>, message: FromRelay) {
        match message {
            // The relay sends its hello only once, and `greeting` has already read it.
            FromRelay::Hello(_) => {}
            FromRelay::Spawned {
                process: number,
                outcome: Ok(pid),
            } => {
                let process = Arc::new(Process::new(number, pid, Arc::<Self>::clone(self)));
                let mut entries = self.entries.lock();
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
                self.trunk.forget(process);
                if let Some(HostProcessEntry {
                    state: HostProcessState::Requested(answer),
                    ..
                }) = self.forget(process)
                {
                    let _ = answer.send(Err(error(failure))); // The caller may have given up.
                }
            }
            FromRelay::Process {
                process,
                event: event @ ProcessEvent::Gone { .. },
            } => {
                let Some(HostProcessEntry {
                    state: HostProcessState::Running(process),
                    outputs,
                    ..
                }) = self.forget(process)
                else {
                    return;
                };
                is_gone(process, outputs, event);
            }
            FromRelay::Process { process, event } => {
                if let Some(process) = self.running(process) {
                    process.happened(event);
                }
            }
            FromRelay::Written { number, outcome } => {
                self.trunk.close_window(PipeId {
                    process: number,
                    pipe: Pipe::Input,
                });
                self.files.is_written(number, outcome);
            }
            // The caller may have stopped waiting for the files, in which case they are dropped.
            FromRelay::Fetched { number, files } => drop(
                self.fetches
                    .lock()
                    .remove(&number)
                    .map(|answer| answer.send(files)),
            ),
            FromRelay::Crashed { process, report } => {
                if let Some(process) = self.running(process) {
                    process.crashed_on_host(report);
                }
            }
            FromRelay::OutOfMemory { process } => {
                if let Some(process) = self.running(process) {
                    process.host_ran_out_of_memory();
                }
            }
        }
    }

    fn running(&self, process: u64) -> Option<Arc<Process>> {
        match &self.entries.lock().as_ref()?.get(&process)?.state {
            HostProcessState::Running(process) => Some(Arc::clone(process)),
            HostProcessState::Requested(_) => None,
        }
    }

    fn forget(&self, process: u64) -> Option<HostProcessEntry> {
        self.entries.lock().as_mut()?.remove(&process)
    }
}

impl ProcessKeeper for HostConnection {
    fn request(&self, tag: ProcessTag, request: ProcessRequest) {
        self.trunk.control(ToRelay::Process {
            process: tag,
            request,
        });
    }

    fn silent(&self) -> io::Error {
        let limit = timeouts::display(keeper_answer());
        io::Error::new(
            io::ErrorKind::TimedOut,
            format!("host `{}` has not answered for {limit}", self.host),
        )
    }

    fn address(&self) -> Option<HostAddress> {
        Some(self.address)
    }

    fn is_here(&self) -> bool {
        false
    }
}

/// Reports the final event of a process, after all its output has been written to the local pipes.
fn is_gone(process: Arc<Process>, outputs: Vec<JoinHandle<()>>, event: ProcessEvent) {
    io_thread::spawn(async move {
        for output in outputs {
            let _ = output.await; // A task that panicked writes nothing more.
        }
        process.happened(event);
    });
}

fn far(
    to: &HostConnection,
    request: SpawnRequest,
    name: Option<&str>,
    makes_dir: bool,
    has_frames: bool,
) -> FarSpawn {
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
        PASSED_ON
            .iter()
            .any(|prefix| name.as_encoded_bytes().starts_with(prefix.as_bytes()))
    };
    let own = std::env::vars_os()
        .filter(|(name, _)| is_passed_on(name))
        .map(|(name, value)| (name, Some(value)));
    let own = own.filter(|(name, _)| !command::sets_variable(&to.host, &name.to_string_lossy()));
    // Remove `PEER_PLACEMENT`, so that nodes on the host start their own peers on that same host.
    let own = own.chain([
        (PLACEMENT.into(), None),
        (ip::VARIABLE.into(), Some(to.address.ip.to_string().into())),
    ]);
    let asked = env.into_iter().map(|(name, value)| match value {
        EnvValue::Set(value) => (name, Some(value)),
        EnvValue::Remove => (name, None),
    });
    FarSpawn {
        name: name.map(str::to_owned),
        program: program.into(),
        arg0,
        args,
        // If a variable appears twice, the last value wins.
        env: own.chain(asked).collect(),
        current_dir: current_dir.map(Into::into),
        makes_dir,
        has_input: stdin == Stdin::Pipe,
        has_frames,
    }
}

fn error(failure: FarSpawnFailure) -> io::Error {
    match failure {
        FarSpawnFailure::Os(errno) => io::Error::from_raw_os_error(errno),
        FarSpawnFailure::NotEntered(text) => io::Error::new(io::ErrorKind::NotADirectory, text),
        FarSpawnFailure::Other(text) => io::Error::new(io::ErrorKind::NotConnected, text),
    }
}
