//! The origin's handle to its keeper. It sends requests, dispatches events, and handles the loss of
//! the keeper. The keeper is started together with the first peer.

use std::collections::HashMap;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, OnceLock};

use peer_base::diag::reason::Reason;
use peer_base::util::mutex::Mutex;
use peer_base::util::{interrupt, io_thread, name, threads};
use peer_keeper::wire::{DESCRIPTORS, FromKeeper, KEEPER, LIMIT, ProcessEvent, Spawn, ToKeeper};
use peer_node::protocol::wire::frame::Stream;
use rand::RngExt;
use rand::rand_core::UnwrapErr;
use rand::rngs::SysRng;
use rustix::io::Errno;
use tokio::sync::{oneshot, watch};

use super::handle::Process;
use super::keeper_socket::{KeeperSocket, Outgoing};
use super::request::spawn_error;
use crate::os::process_tag::{self, ProcessTag};
use crate::os::processes::Seen;
use crate::os::tree::{Roots, Search, SubtreeKill};
use crate::os::{self, loader, processes, segments};
use crate::process::spawn_problem::shortage;

/// The pid of the test runner. This process must not outlive that runner.
static RUNNER: OnceLock<u32> = OnceLock::new();

/// Records `parent`, the parent process of this test executable, if it is a test runner. The keeper
/// kills this process when that runner ends. This function runs before `main`.
pub fn run_by(parent: u32) {
    if crate::process::run::is_runner(parent) {
        RUNNER.get_or_init(|| parent);
    }
}

/// The test runner that started this test executable, if it is known.
pub fn runner() -> Option<u32> {
    RUNNER.get().copied()
}

/// The process whose exit ends the run: nextest, cargo, or else the test executable.
pub(crate) fn leader_of_run() -> u32 {
    runner().unwrap_or_else(|| crate::process::run::Run::own().pid)
}

/// Makes this process end with its test runner, even if it starts no peer.
pub fn end_with_runner() -> io::Result<()> {
    let start = |_| threads::block_on(io_thread::run(async { Keeper::current().map(drop) }));
    runner().and_then(start).unwrap_or(Ok(()))
}

/// Tells the keeper that this process is shutting down cleanly after an interrupt. The same
/// interrupt may already have ended the parent test runner.
pub fn interrupted() {
    interrupt::record();
    let current = CURRENT.lock().clone();
    if let Some(keeper) = current {
        keeper.socket.request(&ToKeeper::Interrupted);
    }
}

/// Makes the keeper remove `directory` when this process is gone.
pub(crate) async fn remove_at_exit(directory: PathBuf) {
    let request = ToKeeper::RemoveAtExit(directory.into());
    // If no keeper can start, the next spawn reports that.
    let _ =
        io_thread::run(
            async move { Keeper::current().map(|keeper| keeper.socket.request(&request)) },
        )
        .await;
}

type KeeperAnswer = oneshot::Sender<io::Result<Arc<Process>>>;

#[derive(Debug)]
enum ProcessEntry {
    Requested(KeeperAnswer),
    Running(Arc<Process>),
}

#[derive(Debug)]
pub(super) struct Keeper {
    pub(super) socket: Arc<KeeperSocket>,
    /// The keeper's process, or `None` once it has been taken for reaping.
    process: Mutex<Option<Child>>,
    /// The requested and running processes, keyed by tag. `None` once the keeper is lost.
    entries: Mutex<Option<HashMap<ProcessTag, ProcessEntry>>>,
    lost: watch::Sender<bool>,
    /// The message in which the keeper says why it cannot work.
    unable: OnceLock<String>,
}

/// The current keeper; a new one replaces a lost one.
static CURRENT: Mutex<Option<Arc<Keeper>>> = Mutex::new(None);

impl Keeper {
    pub(super) fn current() -> io::Result<Arc<Self>> {
        let mut current = CURRENT.lock();
        if let Some(keeper) = current
            .as_ref()
            .filter(|keeper| keeper.entries.lock().is_some())
        {
            return Ok(Arc::clone(keeper));
        }
        let keeper = Self::start()?;
        *current = Some(Arc::clone(&keeper));
        Ok(keeper)
    }

    fn start() -> io::Result<Arc<Self>> {
        let (ours, theirs) = UnixStream::pair()?;
        ours.set_nonblocking(true)?;
        let child = Command::new(processes::own_executable())
            .arg0(name::own_path())
            .arg(KEEPER)
            .envs(loader::variable())
            .stdin(OwnedFd::from(theirs))
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .map_err(
                |error| match Errno::from_io_error(&error).and_then(shortage) {
                    Some(_) => error,
                    None => no_keeper(format!("cannot start the keeper: {error}")),
                },
            )?;
        let keeper = Arc::new(Self {
            socket: Arc::new(KeeperSocket::new(ours.into(), child.id())?),
            process: Mutex::new(Some(child)),
            entries: Mutex::new(Some(HashMap::new())),
            lost: watch::channel(false).0,
            unable: OnceLock::new(),
        });
        keeper.socket.request(&ToKeeper::Keep {
            origin: std::process::id(),
            runner: RUNNER.get().copied(),
        });
        if interrupt::has_happened() {
            keeper.socket.request(&ToKeeper::Interrupted);
        }
        io_thread::spawn({
            let keeper = Arc::clone(&keeper);
            async move {
                let refused = |tag, error| keeper.refused(tag, error);
                let (inbound, outbound) = (keeper.receive(), keeper.socket.drive(refused));
                tokio::select! {
                    () = inbound => {}
                    () = outbound => {}
                }
                keeper.lost();
            }
        });
        Ok(keeper)
    }

    pub(super) async fn until_lost(&self) {
        io_thread::is_set(&mut self.lost.subscribe()).await;
    }

    pub(super) fn is_lost(&self) -> bool {
        self.entries.lock().is_none()
    }

    fn lost_error(&self) -> io::Error {
        no_keeper(match self.unable.get() {
            Some(why) => format!("the keeper cannot work here: {why}"),
            None => "the keeper was killed".to_owned(),
        })
    }

    /// Returns a random tag that none of this keeper's processes uses.
    pub(super) fn free_tag(&self) -> ProcessTag {
        let entries = self.entries.lock();
        loop {
            let tag = os::new_tag(UnwrapErr(SysRng).random());
            if entries
                .as_ref()
                .is_none_or(|entries| !entries.contains_key(&tag))
            {
                return tag;
            }
        }
    }

    /// Spawns a process, and returns its handle once the process has executed its program.
    pub(super) async fn spawn(
        &self,
        spawn: Spawn,
        descriptors: [OwnedFd; DESCRIPTORS],
    ) -> io::Result<Arc<Process>> {
        let (answer, spawned) = oneshot::channel();
        let tag = spawn.tag;
        let outgoing = Outgoing::new(Some(tag), &ToKeeper::Spawn(spawn), descriptors.into())?;
        match &mut *self.entries.lock() {
            Some(entries) => entries.insert(tag, ProcessEntry::Requested(answer)),
            None => return Err(self.lost_error()),
        };
        if let Err(error) = self.socket.send(outgoing) {
            self.forget(tag);
            return Err(error);
        }
        spawned.await.map_err(|_| self.lost_error())?
    }

    async fn receive(self: &Arc<Self>) {
        let mut stream = Stream::frames(LIMIT);
        while let Some(message) = self.socket.next(&mut stream).await {
            match message {
                FromKeeper::Spawned {
                    tag,
                    outcome: Ok(pid),
                } => self.spawned(tag, pid),
                FromKeeper::Spawned {
                    tag,
                    outcome: Err(why),
                } => self.refused(tag, spawn_error(why)),
                FromKeeper::Created { tag, segment } => {
                    self.running(tag).iter().for_each(|it| it.created(segment))
                }
                FromKeeper::Unable { why } => self.failed(why),
                FromKeeper::Process { tag, event } => {
                    let process = self.running(tag);
                    if matches!(event, ProcessEvent::Gone { .. }) {
                        self.forget(tag);
                    }
                    if let Some(process) = process {
                        process.happened(event);
                    }
                }
            }
        }
    }

    fn failed(&self, why: String) {
        let why = self.unable.get_or_init(|| why);
        for entry in self.entries.lock().iter().flat_map(HashMap::values) {
            if let ProcessEntry::Running(process) = entry
                && !process.has_ended()
            {
                process.happened(ProcessEvent::KeeperFailed(why.clone()));
            }
        }
    }

    fn spawned(self: &Arc<Self>, tag: ProcessTag, pid: u32) {
        let process = Arc::new(Process::new(
            tag,
            pid,
            Arc::<KeeperSocket>::clone(&self.socket),
        ));
        let asked =
            self.entries.lock().as_mut().and_then(|entries| {
                entries.insert(tag, ProcessEntry::Running(Arc::clone(&process)))
            });
        if let Some(ProcessEntry::Requested(answer)) = asked
            && let Err(Ok(process)) = answer.send(Ok(process))
        {
            // The caller has stopped waiting for the spawn, so nothing owns the new process.
            process.kill();
        }
    }

    fn refused(&self, tag: ProcessTag, why: io::Error) {
        if let Some(ProcessEntry::Requested(answer)) = self.forget(tag) {
            // The send fails if the caller has stopped waiting.
            let _ = answer.send(Err(why));
        }
    }

    fn running(&self, tag: ProcessTag) -> Option<Arc<Process>> {
        match self.entries.lock().as_ref()?.get(&tag)? {
            ProcessEntry::Running(process) => Some(Arc::clone(process)),
            ProcessEntry::Requested(_) => None,
        }
    }

    fn forget(&self, tag: ProcessTag) -> Option<ProcessEntry> {
        self.entries.lock().as_mut()?.remove(&tag)
    }

    /// Handles the loss of the keeper, and kills any of its children and their descendants that are
    /// still running.
    fn lost(&self) {
        // There is nothing to do if `end_keeper` has already shut the keeper down.
        let Some(mut keeper) = self.process.lock().take() else {
            return;
        };
        let entries = self.entries.lock().take().unwrap_or_default();
        self.lost.send_replace(true);
        // Search by tag, because the keeper may have spawned processes that it never reported.
        let roots = Roots::Tags(
            entries
                .keys()
                .copied()
                .filter(|tag| *tag > process_tag::UNIQUE)
                .collect(),
        );
        let mut running = Vec::new();
        for entry in entries.into_values() {
            match entry {
                // The caller may be gone.
                ProcessEntry::Requested(answer) => drop(answer.send(Err(self.lost_error()))),
                ProcessEntry::Running(process) => running.push(process),
            }
        }
        let unkept: Vec<u32> = running
            .iter()
            .filter(|it| !it.has_ended())
            .map(|it| it.pid)
            .collect();
        // Only Linux ends the peers with their keeper. Elsewhere, they may have lost their tags.
        let alive: Vec<Seen> = unkept
            .iter()
            .filter(|_| !os::IS_LINUX_BACKEND)
            .filter_map(|pid| Seen::read(*pid))
            .collect();
        for process in &running {
            process.lost(Reason::KeeperLost);
        }
        let sweep = move || {
            // Errors are ignored, since they only mean that the keeper has already exited.
            let _ = keeper.kill();
            let _ = keeper.wait();
            let search = Search::default();
            SubtreeKill::new(None).finish(|| {
                let mut found = search.below(&roots);
                found.extend(search.below(&Roots::Pids(current_pids(&alive))));
                claim_segments(&running, &unkept);
                found
            });
            unkept.into_iter().for_each(os::kill_unkept);
            for process in running {
                process.happened(ProcessEvent::Gone { leaked: Vec::new() });
            }
        };
        // Kill the remaining processes on a separate thread, because scanning all processes is
        // slow. If the thread cannot be started, the waiting callers time out.
        drop(threads::spawn("peer-sweeper", sweep));
    }
}

/// Returns the pids that still belong to these processes.
fn current_pids(processes: &[Seen]) -> Vec<u32> {
    processes
        .iter()
        .filter(|seen| Seen::read(seen.pid).is_some_and(|now| now.started == seen.started))
        .map(|seen| seen.pid)
        .collect()
}

/// Finds the segments that a lost keeper has not reported. `unkept` has the pids of the processes
/// that died with it.
fn claim_segments(running: &[Arc<Process>], unkept: &[u32]) {
    for row in segments::list() {
        let pid = row.segment.pid;
        let is_creator = |process: &&Arc<Process>| {
            unkept.contains(&pid) && row.is_of(process.pid, process.spawned)
                || process.has_tagged(pid) && row.is_of(pid, processes::start_time(pid))
        };
        running
            .iter()
            .filter(is_creator)
            .for_each(|process| process.created(row.segment));
    }
}

/// Makes the keeper kill all its descendants and exit, and then reaps the keeper. Reaping is
/// necessary because, in many containers, process 1 does not reap orphans.
///
/// This is the last step of a clean exit of this process. Peer events that happen afterwards are
/// not reported.
pub extern "C" fn end_keeper() {
    // Use `try_lock`, because in a forked child these mutexes may stay locked forever.
    let current = CURRENT.try_lock().and_then(|current| current.clone());
    let Some(keeper) = current else { return };
    let Some(mut process) = keeper
        .process
        .try_lock()
        .and_then(|mut process| process.take())
    else {
        return;
    };
    // In a forked child, `try_wait` fails: the keeper is not its child.
    if matches!(process.try_wait(), Ok(None)) && keeper.socket.finish().is_ok_and(|ended| ended) {
        // The keeper has exited, so this wait neither blocks nor fails.
        let _ = process.wait();
    }
}

/// Creates an error about the keeper. `execve` never returns this error kind, so it cannot be
/// mistaken for a failure to execute the program.
fn no_keeper(what: String) -> io::Error {
    io::Error::new(io::ErrorKind::NotConnected, what)
}
