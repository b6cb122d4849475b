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
use peer_keeper::wire::{
    FromKeeper, KEEPER_ARGUMENT, KEEPER_FRAME_LIMIT, ProcessEvent, SPAWN_DESCRIPTOR_COUNT,
    SpawnMessage, ToKeeper,
};
use peer_node::protocol::wire::frame::FrameStream;
use rand::RngExt;
use rand::rand_core::UnwrapErr;
use rand::rngs::SysRng;
use rustix::io::Errno;
use tokio::sync::{oneshot, watch};

use super::handle::SupervisedProcess;
use super::keeper_socket::{KeeperSocket, OutgoingKeeperFrame};
use super::request::spawn_error;
use crate::os::process_tag::{self, ProcessTag};
use crate::os::processes::ProcessTableEntry;
use crate::os::tree::{SearchRoots, SubtreeKill, SubtreeSearch};
use crate::os::{self, loader, processes, segments};
use crate::process::spawn_problem::shortage_hint;

/// The pid of the test runner. This process must not outlive that runner.
static RUNNER_PID: OnceLock<u32> = OnceLock::new();

/// Records `parent`, the parent process of this test executable, if it is a test runner. The keeper
/// kills this process when that runner ends. This function runs before `main`.
pub fn record_runner(parent: u32) {
    if crate::process::run_identity::is_runner(parent) {
        RUNNER_PID.get_or_init(|| parent);
    }
}

/// The test runner that started this test executable, if it is known.
pub fn runner_pid() -> Option<u32> {
    RUNNER_PID.get().copied()
}

/// The process whose exit ends the run: nextest, cargo, or else the test executable.
pub(crate) fn run_leader_pid() -> u32 {
    runner_pid().unwrap_or_else(|| crate::process::run_identity::RunIdentity::current().leader_pid)
}

/// Makes this process end with its test runner, even if it starts no peer.
pub fn end_with_runner() -> io::Result<()> {
    let start = |_| threads::block_on(io_thread::run(async { KeeperClient::current().map(drop) }));
    runner_pid().and_then(start).unwrap_or(Ok(()))
}

/// Tells the keeper that this process is shutting down cleanly after an interrupt. The same
/// interrupt may already have ended the parent test runner.
pub fn report_interrupt() {
    interrupt::record();
    let current = CURRENT_KEEPER.lock().clone();
    if let Some(keeper) = current {
        keeper.socket.request(&ToKeeper::Interrupted);
    }
}

/// Makes the keeper remove `directory` when this process is gone.
pub(crate) async fn remove_at_exit(directory: PathBuf) {
    let request = ToKeeper::RemoveAtExit(directory.into());
    // If no keeper can start, the next spawn reports that.
    let _ = io_thread::run(async move {
        KeeperClient::current().map(|keeper| keeper.socket.request(&request))
    })
    .await;
}

type SpawnResultSender = oneshot::Sender<io::Result<Arc<SupervisedProcess>>>;

#[derive(Debug)]
enum ProcessEntry {
    Requested(SpawnResultSender),
    Running(Arc<SupervisedProcess>),
}

#[derive(Debug)]
pub(super) struct KeeperClient {
    pub(super) socket: Arc<KeeperSocket>,
    /// The keeper's process, or `None` once it has been taken for reaping.
    process: Mutex<Option<Child>>,
    /// The requested and running processes, keyed by tag. `None` once the keeper is lost.
    entries: Mutex<Option<HashMap<ProcessTag, ProcessEntry>>>,
    lost: watch::Sender<bool>,
    /// The message in which the keeper says why it cannot work.
    failure_message: OnceLock<String>,
}

/// The current keeper; a new one replaces a lost one.
static CURRENT_KEEPER: Mutex<Option<Arc<KeeperClient>>> = Mutex::new(None);

impl KeeperClient {
    pub(super) fn current() -> io::Result<Arc<Self>> {
        let mut current = CURRENT_KEEPER.lock();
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
            .arg0(name::own_executable_path())
            .arg(KEEPER_ARGUMENT)
            .envs(loader::library_path_variable())
            .stdin(OwnedFd::from(theirs))
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .map_err(
                |error| match Errno::from_io_error(&error).and_then(shortage_hint) {
                    Some(_) => error,
                    None => keeper_unavailable_error(format!("cannot start the keeper: {error}")),
                },
            )?;
        let keeper = Arc::new(Self {
            socket: Arc::new(KeeperSocket::new(ours.into(), child.id())?),
            process: Mutex::new(Some(child)),
            entries: Mutex::new(Some(HashMap::new())),
            lost: watch::channel(false).0,
            failure_message: OnceLock::new(),
        });
        keeper.socket.request(&ToKeeper::Hello {
            origin: std::process::id(),
            runner: RUNNER_PID.get().copied(),
        });
        if interrupt::has_happened() {
            keeper.socket.request(&ToKeeper::Interrupted);
        }
        io_thread::spawn({
            let keeper = Arc::clone(&keeper);
            async move {
                let refused = |tag, error| keeper.fail_spawn(tag, error);
                let (inbound, outbound) = (keeper.receive(), keeper.socket.send_queued(refused));
                tokio::select! {
                    () = inbound => {}
                    () = outbound => {}
                }
                keeper.handle_loss();
            }
        });
        Ok(keeper)
    }

    pub(super) async fn until_lost(&self) {
        io_thread::wait_until_set(&mut self.lost.subscribe()).await;
    }

    pub(super) fn is_lost(&self) -> bool {
        self.entries.lock().is_none()
    }

    fn lost_error(&self) -> io::Error {
        keeper_unavailable_error(match self.failure_message.get() {
            Some(why) => format!("the keeper cannot work here: {why}"),
            None => "the keeper was killed".to_owned(),
        })
    }

    /// Returns a random tag that none of this keeper's processes uses.
    pub(super) fn unused_tag(&self) -> ProcessTag {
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
        spawn: SpawnMessage,
        descriptors: [OwnedFd; SPAWN_DESCRIPTOR_COUNT],
    ) -> io::Result<Arc<SupervisedProcess>> {
        let (answer, spawned) = oneshot::channel();
        let tag = spawn.tag;
        let outgoing =
            OutgoingKeeperFrame::new(Some(tag), &ToKeeper::Spawn(spawn), descriptors.into())?;
        match &mut *self.entries.lock() {
            Some(entries) => entries.insert(tag, ProcessEntry::Requested(answer)),
            None => return Err(self.lost_error()),
        };
        if let Err(error) = self.socket.send(outgoing) {
            self.remove_process(tag);
            return Err(error);
        }
        spawned.await.map_err(|_| self.lost_error())?
    }

    async fn receive(self: &Arc<Self>) {
        let mut stream = FrameStream::frames(KEEPER_FRAME_LIMIT);
        while let Some(message) = self.socket.next_message(&mut stream).await {
            match message {
                FromKeeper::Spawned {
                    tag,
                    outcome: Ok(pid),
                } => self.complete_spawn(tag, pid),
                FromKeeper::Spawned {
                    tag,
                    outcome: Err(why),
                } => self.fail_spawn(tag, spawn_error(why)),
                FromKeeper::SegmentCreated { tag, segment } => self
                    .running_process(tag)
                    .iter()
                    .for_each(|it| it.record_segment(segment)),
                FromKeeper::Failed { why } => self.handle_failure(why),
                FromKeeper::Process { tag, event } => {
                    let process = self.running_process(tag);
                    if matches!(event, ProcessEvent::Gone { .. }) {
                        self.remove_process(tag);
                    }
                    if let Some(process) = process {
                        process.record_event(event);
                    }
                }
            }
        }
    }

    fn handle_failure(&self, why: String) {
        let why = self.failure_message.get_or_init(|| why);
        for entry in self.entries.lock().iter().flat_map(HashMap::values) {
            if let ProcessEntry::Running(process) = entry
                && !process.has_ended()
            {
                process.record_event(ProcessEvent::KeeperFailed(why.clone()));
            }
        }
    }

    fn complete_spawn(self: &Arc<Self>, tag: ProcessTag, pid: u32) {
        let process = Arc::new(SupervisedProcess::new(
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

    fn fail_spawn(&self, tag: ProcessTag, why: io::Error) {
        if let Some(ProcessEntry::Requested(answer)) = self.remove_process(tag) {
            // The send fails if the caller has stopped waiting.
            let _ = answer.send(Err(why));
        }
    }

    fn running_process(&self, tag: ProcessTag) -> Option<Arc<SupervisedProcess>> {
        match self.entries.lock().as_ref()?.get(&tag)? {
            ProcessEntry::Running(process) => Some(Arc::clone(process)),
            ProcessEntry::Requested(_) => None,
        }
    }

    fn remove_process(&self, tag: ProcessTag) -> Option<ProcessEntry> {
        self.entries.lock().as_mut()?.remove(&tag)
    }

    /// Handles the loss of the keeper, and kills any of its children and their descendants that are
    /// still running.
    fn handle_loss(&self) {
        // There is nothing to do if `end_keeper` has already shut the keeper down.
        let Some(mut keeper) = self.process.lock().take() else {
            return;
        };
        let entries = self.entries.lock().take().unwrap_or_default();
        self.lost.send_replace(true);
        // Search by tag, because the keeper may have spawned processes that it never reported.
        let roots = SearchRoots::Tags(
            entries
                .keys()
                .copied()
                .filter(|tag| *tag > process_tag::UNIQUE_TAG_THRESHOLD)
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
        let alive: Vec<ProcessTableEntry> = unkept
            .iter()
            .filter(|_| !os::IS_LINUX_BACKEND)
            .filter_map(|pid| ProcessTableEntry::read(*pid))
            .collect();
        for process in &running {
            process.record_keeper_loss(Reason::KeeperLost);
        }
        let sweep = move || {
            // Errors are ignored, since they only mean that the keeper has already exited.
            let _ = keeper.kill();
            let _ = keeper.wait();
            let search = SubtreeSearch::default();
            SubtreeKill::new(None).finish(|| {
                let mut found = search.find_subtrees(&roots);
                found.extend(search.find_subtrees(&SearchRoots::Pids(current_pids(&alive))));
                claim_segments(&running, &unkept);
                found
            });
            unkept.into_iter().for_each(os::kill_after_keeper_loss);
            for process in running {
                process.record_event(ProcessEvent::Gone { leaked: Vec::new() });
            }
        };
        // Kill the remaining processes on a separate thread, because scanning all processes is
        // slow. If the thread cannot be started, the waiting callers time out.
        drop(threads::spawn("peer-sweeper", sweep));
    }
}

/// Returns the pids that still belong to these processes.
fn current_pids(processes: &[ProcessTableEntry]) -> Vec<u32> {
    processes
        .iter()
        .filter(|seen| {
            ProcessTableEntry::read(seen.pid).is_some_and(|now| now.start_time == seen.start_time)
        })
        .map(|seen| seen.pid)
        .collect()
}

/// Finds the segments that a lost keeper has not reported. `unkept` has the pids of the processes
/// that died with it.
fn claim_segments(running: &[Arc<SupervisedProcess>], unkept: &[u32]) {
    for row in segments::list() {
        let pid = row.segment.creator_pid;
        let is_creator = |process: &&Arc<SupervisedProcess>| {
            unkept.contains(&pid) && row.was_created_by(process.pid, process.spawned_at)
                || process.shares_tag_with(pid)
                    && row.was_created_by(pid, processes::start_time(pid))
        };
        running
            .iter()
            .filter(is_creator)
            .for_each(|process| process.record_segment(row.segment));
    }
}

/// Makes the keeper kill all its descendants and exit, and then reaps the keeper. Reaping is
/// necessary because, in many containers, process 1 does not reap orphans.
///
/// This is the last step of a clean exit of this process. Peer events that happen afterwards are
/// not reported.
pub extern "C" fn end_keeper() {
    // Use `try_lock`, because in a forked child these mutexes may stay locked forever.
    let current = CURRENT_KEEPER
        .try_lock()
        .and_then(|current| current.clone());
    let Some(keeper) = current else { return };
    let Some(mut process) = keeper
        .process
        .try_lock()
        .and_then(|mut process| process.take())
    else {
        return;
    };
    // In a forked child, `try_wait` fails: the keeper is not its child.
    if matches!(process.try_wait(), Ok(None)) && keeper.socket.shut_down().is_ok_and(|ended| ended)
    {
        // The keeper has exited, so this wait neither blocks nor fails.
        let _ = process.wait();
    }
}

/// Creates an error about the keeper. `execve` never returns this error kind, so it cannot be
/// mistaken for a failure to execute the program.
fn keeper_unavailable_error(what: String) -> io::Error {
    io::Error::new(io::ErrorKind::NotConnected, what)
}
