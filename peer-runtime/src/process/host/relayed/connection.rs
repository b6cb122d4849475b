//! The origin's end of a connection to a host.

use std::collections::HashMap;
use std::ffi::OsString;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;

use super::files::Files;
use super::greeting::{self, Greeted};
use super::launcher::LauncherProcess;
use super::network;
use super::programs::Programs;
use super::trunk::{self, Trunk, TrunkEnd};
use crate::api::ip::{self, HostAddress};
use crate::api::options::{EnvValue, Host};
use crate::diag::error::{HostFailure, HostProblem};
use crate::diag::reason::Reason;
use crate::os::process_tag::ProcessTag;
use crate::process::client::{Output, Process, ProcessKeeper, SpawnRequest, Spawned};
use crate::process::launch::{self, PLACEMENT};
use crate::protocol::link::reader::Reader;
use crate::protocol::wire::frame::Stream;
use crate::protocol::wire::keeper::{ProcessEvent, ProcessRequest};
use crate::protocol::wire::relay::{FarSpawn, FarSpawnFailure, FromRelay, Pipe, PipeId, RelayHello, ToRelay};
use crate::util::files::{self, CopiedFile, FetchedFile, Placed};
use crate::util::io_thread;
use crate::util::mutex::Mutex;
use crate::util::timeouts::{self, Deadline, GONE, KEEPER_ANSWER, KILLED, LEAVE};

/// Variables of the origin that processes on other hosts get, too: their names begin with one of these.
const PASSED_ON: [&str; 2] = ["RUST_", "PEER_"];

/// A process that was requested, or that runs.
#[derive(Debug)]
struct Entry {
    state: State,
    /// The tasks that write its output to local pipes.
    outputs: Vec<JoinHandle<()>>,
    /// Ends the task that reads its input, when it is dropped.
    _input: watch::Sender<bool>,
}

#[derive(Debug)]
enum State {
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
    /// Whether `finish` waits for the last words of the launcher.
    is_finishing: AtomicBool,
    programs: Programs,
    files: Files,
    fetches: Mutex<HashMap<u64, oneshot::Sender<Vec<FetchedFile>>>>,
    next: AtomicU64,
    /// `None` once the connection is lost.
    entries: Mutex<Option<HashMap<u64, Entry>>>,
}

impl HostConnection {
    pub(super) async fn start(host: &Host, peer: &str) -> Result<Arc<Self>, HostFailure> {
        let Greeted { launcher, hello, input, output, stream } = greeting::greet(host, peer).await?;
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
            connection.trunk.close(); // The relay ends with its input.
        }
        if !launch::sets_directory(host)
            && let Ok(directory) = std::env::current_dir()
        {
            connection.trunk.control(ToRelay::Enter(directory.into()));
        }
        io_thread::spawn(Arc::clone(&connection).serve(output, stream));
        Ok(connection)
    }

    /// Handles what arrives until the connection is lost, and then ends everything there for this side.
    async fn serve(self: Arc<Self>, output: Reader, mut stream: Stream) {
        let upkeep = self.trunk.begin_upkeep();
        let end = self.trunk.receive(&output, &mut stream, |message| self.handle(message)).await;
        let entries = self.entries.lock().take().unwrap_or_default();
        self.trunk.close();
        self.files.close();
        self.fetches.lock().clear();
        upkeep.abort();
        let ended = match end {
            TrunkEnd::Silent => None,
            // A guard ends only after the removal of its host.
            TrunkEnd::Closed => self.launcher.ended_within(if self.host.is_per_peer() { LEAVE } else { KILLED }).await,
        };
        self.launcher.end();
        if !self.is_finishing.load(Ordering::Acquire) {
            self.launcher.stop_listening();
        }
        let why = match (end, self.launcher.said.text().lines().last(), ended) {
            (TrunkEnd::Silent, ..) => format!("no heartbeat for {}", timeouts::display(trunk::silence())),
            (TrunkEnd::Closed, Some(said), _) => said.to_owned(),
            (TrunkEnd::Closed, None, ended) => ended.unwrap_or(Reason::ConnectionClosed).to_string(),
        };
        for entry in entries.into_values() {
            match entry.state {
                State::Requested(answer) => drop(answer.send(Err(self.lost()))), // The caller may have given up.
                State::Running(process) => {
                    process.lost(Reason::HostLost(format!("{}: {why}", self.host)));
                    is_gone(process, entry.outputs, ProcessEvent::Gone { leaked: Vec::new() });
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

    /// The failure of a peer whose process could not be spawned there.
    pub(crate) fn failure(&self, program: String, error: &io::Error) -> HostFailure {
        self.failed(HostProblem::Spawn { program, kind: error.kind(), error: error.to_string() })
    }

    fn failed(&self, problem: HostProblem) -> HostFailure {
        let launcher = self.host.program().to_string_lossy().into_owned();
        HostFailure { host: format!("`{}`", self.host), launcher, problem, said: String::new() }
    }

    fn lost(&self) -> io::Error {
        io::Error::new(io::ErrorKind::NotConnected, format!("the connection to host `{}` was lost", self.host))
    }

    /// The directory of a node there, whose directory on this machine would be `here`.
    pub(crate) fn directory_for(&self, here: &Path) -> PathBuf {
        let of_scope = here.parent().and_then(Path::file_name).unwrap_or_default();
        Path::new(&self.hello.directory).join(of_scope).join(here.file_name().unwrap_or_default())
    }

    /// Copies files into the directory of a node there, and overwrites none.
    pub(crate) async fn copy_files(&self, files: &[CopiedFile], directory: &Path) -> Result<Vec<Placed>, HostFailure> {
        let copied = self.try_copy_files(files, directory).await;
        copied.map_err(|error| self.failed(HostProblem::Copy { kind: error.kind(), error: error.to_string() }))
    }

    async fn try_copy_files(&self, files: &[CopiedFile], directory: &Path) -> io::Result<Vec<Placed>> {
        let mut transfer = self.files.begin(&self.trunk);
        for CopiedFile { from, to, adds } in files {
            let path = from.clone();
            // Not on the I/O thread: it may be large.
            let read = tokio::task::spawn_blocking(move || Ok((fs::metadata(&path)?.mode(), fs::read(&path)?)));
            let read = read.await.map_err(io::Error::other).and_then(|read: io::Result<_>| read);
            let (mode, content) = read.map_err(|error| files::with_path(from, &error))?;
            let number = self.next.fetch_add(1, Ordering::Relaxed);
            transfer.add(number, directory.join(to), adds.then_some(mode), &content).await?;
        }
        transfer.finish().await
    }

    /// Asks for the files in a directory there.
    pub(super) fn fetch(&self, directory: &Path) -> oneshot::Receiver<Vec<FetchedFile>> {
        let (number, (answer, files)) = (self.next.fetch_add(1, Ordering::Relaxed), oneshot::channel());
        self.fetches.lock().insert(number, answer);
        self.trunk.control(ToRelay::Fetch { number, directory: directory.into() });
        files
    }

    /// Removes the directory there of the test whose directory on this machine would be `here`, or keeps it. Returns its
    /// path.
    pub(super) fn clear(&self, here: &Path, keeps: bool) -> PathBuf {
        let directory = here.file_name().unwrap_or_default().to_owned();
        let path = Path::new(&self.hello.directory).join(&directory);
        self.trunk.control(ToRelay::Clear { directory, keeps });
        path
    }

    /// Begins to end the relay, and everything below it. Returns the process that ends then.
    pub(super) fn begin_to_finish(&self) -> u32 {
        self.trunk.control(ToRelay::End);
        self.trunk.outbox.finish();
        self.launcher.pid()
    }

    /// Ends the relay, and everything below it. The error says why its container, pod or job is still there.
    pub(super) async fn finish(&self) -> Result<(), String> {
        self.is_finishing.store(true, Ordering::Release);
        self.begin_to_finish();
        self.launcher.ended_within(KILLED).await;
        self.launcher.finish(GONE).await;
        self.launcher.failed_removal().map_or(Ok(()), Err)
    }

    /// Ends the relay as [`finish`](Self::finish) does. A failed removal is reported on standard error.
    pub(super) async fn abandon(&self) {
        self.begin_to_finish();
        self.launcher.ended_within(KILLED).await;
        self.launcher.stop_listening();
        self.launcher.end();
        self.launcher.ended_within(GONE).await;
    }

    /// Spawns a process there, with pipes to this process. Copies its program first, if cargo has built it here. `name` is
    /// the name of a peer. `makes_dir` says that the directory of the process does not exist yet.
    pub(crate) async fn spawn(
        self: &Arc<Self>,
        mut request: SpawnRequest,
        name: Option<&str>,
        makes_dir: bool,
    ) -> io::Result<Spawned> {
        let number = self.next.fetch_add(2, Ordering::Relaxed);
        let transfer = self.files.begin(&self.trunk);
        self.programs.copy(&mut request, transfer, number + 1, &self.hello).await?;
        let id = |pipe| PipeId { process: number, pipe };
        let (input, stdin) = trunk::pipe()?;
        let (console, console_end) = trunk::pipe()?;
        let frames = if request.output == Output::Separate { Some(trunk::pipe()?) } else { None };
        let (answer, spawned) = oneshot::channel();
        let (open, ending) = watch::channel(false);
        let frames = {
            let mut entries = self.entries.lock();
            let entries = entries.as_mut().ok_or_else(|| self.lost())?;
            // Before the request, since the answer and output may arrive at once.
            let mut outputs = vec![self.trunk.fill(id(Pipe::Console), console_end)];
            let frames = frames.map(|(frames, end)| {
                outputs.push(self.trunk.fill(id(Pipe::Frames), end));
                frames
            });
            entries.insert(number, Entry { state: State::Requested(answer), outputs, _input: open });
            frames
        };
        let spawn = far(self, request, name, makes_dir, frames.is_some());
        self.trunk.control(ToRelay::Spawn { process: number, spawn });
        let process = tokio::select! {
            spawned = spawned => spawned.map_err(|_| self.lost())??,
            // If the relay spawns the process later, it is killed.
            () = Deadline::after(KEEPER_ANSWER).passed() => return Err(self.silent()),
        };
        // The relay takes input from now on.
        drop(self.trunk.drain(id(Pipe::Input), input, ending));
        Ok(Spawned { process, stdin, frames, console: Some(console) })
    }

    fn handle(self: &Arc<Self>, message: FromRelay) {
        match message {
            // Sent once, and read by `greeting`.
            FromRelay::Hello(_) => {}
            FromRelay::Spawned { process: number, outcome: Ok(pid) } => {
                let process = Arc::new(Process::new(number, pid, Arc::<Self>::clone(self)));
                let mut entries = self.entries.lock();
                let Some(entry) = entries.as_mut().and_then(|entries| entries.get_mut(&number)) else { return };
                let requested = std::mem::replace(&mut entry.state, State::Running(Arc::clone(&process)));
                drop(entries);
                if let State::Requested(answer) = requested
                    && let Err(Ok(process)) = answer.send(Ok(process))
                {
                    // The caller has given up.
                    process.kill();
                }
            }
            FromRelay::Spawned { process, outcome: Err(failure) } => {
                self.trunk.forget(process);
                if let Some(Entry { state: State::Requested(answer), .. }) = self.forget(process) {
                    let _ = answer.send(Err(error(failure))); // The caller may have given up.
                }
            }
            FromRelay::Process { process, event: event @ ProcessEvent::Gone { .. } } => {
                let Some(Entry { state: State::Running(process), outputs, .. }) = self.forget(process) else { return };
                is_gone(process, outputs, event);
            }
            FromRelay::Process { process, event } => {
                if let Some(process) = self.running(process) {
                    process.happened(event);
                }
            }
            FromRelay::Written { number, outcome } => {
                self.trunk.close_window(PipeId { process: number, pipe: Pipe::Input });
                self.files.is_written(number, outcome);
            }
            // The caller may have given up.
            FromRelay::Fetched { number, files } => {
                drop(self.fetches.lock().remove(&number).map(|answer| answer.send(files)))
            }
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
            State::Running(process) => Some(Arc::clone(process)),
            State::Requested(_) => None,
        }
    }

    fn forget(&self, process: u64) -> Option<Entry> {
        self.entries.lock().as_mut()?.remove(&process)
    }
}

impl ProcessKeeper for HostConnection {
    fn request(&self, tag: ProcessTag, request: ProcessRequest) {
        self.trunk.control(ToRelay::Process { process: tag, request });
    }

    fn silent(&self) -> io::Error {
        let limit = timeouts::display(KEEPER_ANSWER);
        io::Error::new(io::ErrorKind::TimedOut, format!("host `{}` has not answered for {limit}", self.host))
    }

    fn address(&self) -> Option<HostAddress> {
        Some(self.address)
    }

    fn is_here(&self) -> bool {
        false
    }
}

/// Reports the end of a process when its last output is written.
fn is_gone(process: Arc<Process>, outputs: Vec<JoinHandle<()>>, event: ProcessEvent) {
    io_thread::spawn(async move {
        for output in outputs {
            let _ = output.await; // A task that panicked writes nothing more.
        }
        process.happened(event);
    });
}

fn far(to: &HostConnection, request: SpawnRequest, name: Option<&str>, makes_dir: bool, has_frames: bool) -> FarSpawn {
    let SpawnRequest { program, arg0, args, env, current_dir, .. } = request;
    let is_passed_on =
        |name: &OsString| PASSED_ON.iter().any(|prefix| name.as_encoded_bytes().starts_with(prefix.as_bytes()));
    let own = std::env::vars_os().filter(|(name, _)| is_passed_on(name)).map(|(name, value)| (name, Some(value)));
    let own = own.filter(|(name, _)| !launch::sets_variable(&to.host, &name.to_string_lossy()));
    // The nodes there start their own peers beside them.
    let own = own.chain([(PLACEMENT.into(), None), (ip::VARIABLE.into(), Some(to.address.ip.to_string().into()))]);
    let asked = env.into_iter().map(|(name, value)| match value {
        EnvValue::Set(value) => (name, Some(value)),
        EnvValue::Remove => (name, None),
    });
    FarSpawn {
        name: name.map(str::to_owned),
        program: program.into(),
        arg0,
        args,
        // The last value of a variable counts.
        env: own.chain(asked).collect(),
        current_dir: current_dir.map(Into::into),
        makes_dir,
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
