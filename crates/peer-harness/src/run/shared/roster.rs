//! The order in which the hosts of shared functions end after a run.
//!
//! A function can depend on every function that has returned before it, through a call or through
//! its arguments. So the processes of a run end in this order:
//!
//! 1. The test processes and the hosts of hooks that have called a function.
//! 2. The hosts whose functions are still running.
//! 3. The other hosts, in the reverse order in which their functions have returned.
//!
//! No process is left to direct that. So each one appends its stages to a file of the run, the
//! *roster*, and each host waits for the exits of the processes that end before it.

use std::collections::HashSet;
use std::fs::{self, File};
use std::io::{Read, Seek, Write};
use std::os::unix::net::UnixStream;
use std::sync::Once;
use std::time::Duration;

use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts::Deadline;
use peer_runtime::os::ProcessHandle;
use peer_runtime::os::processes::ProcessTableEntry;

use super::files;
use crate::declare::SharedFunction;

/// How long all servers of a host may take to stop, whatever their `shutdown` allows.
pub(crate) const STOP_TIMEOUT: Duration = Duration::from_secs(60);

/// How long a host may take to clean up after that stop.
pub(crate) const CLEANUP_TIMEOUT: Duration = Duration::from_secs(60);

/// How long a host waits for each step that precedes its own.
const STEP_TIMEOUT: Duration = STOP_TIMEOUT.saturating_add(CLEANUP_TIMEOUT);

#[derive(Clone, Copy, PartialEq, Eq)]
enum RosterStage {
    Caller,
    Running,
    Returned,
}

struct RosterEntry {
    pid: u32,
    started: u64,
    stage: RosterStage,
}

/// A host keeps the roster open, because any process may remove it once the run has ended.
static ROSTER_FILE: Mutex<Option<File>> = Mutex::new(None);

/// A process enters the roster once. So a host does not become a caller by a nested call.
static ENTERED: Once = Once::new();

pub(super) fn enter_as_caller() {
    ENTERED.call_once(|| drop(enter(RosterStage::Caller)));
}

pub(crate) fn enter_as_fixture_process() {
    ENTERED.call_once(|| *ROSTER_FILE.lock() = enter(RosterStage::Running));
}

/// Waits until the hosts that ran `function` for ended runs have exited. Their servers may have a
/// port, a name or a directory that the new ones need.
pub(crate) fn wait_for_ended_runs(function: &SharedFunction) {
    let deadline = Deadline::after(STOP_TIMEOUT);
    for socket in files::sockets_of_ended_runs(function) {
        // Without a request, a host keeps the connection until its exit. After an error, that host
        // is gone or the time is up.
        let _ = UnixStream::connect(socket).and_then(|mut stream| {
            stream.set_read_timeout(Some(deadline.remaining()))?;
            stream.read_to_end(&mut Vec::new())
        });
    }
}

/// Call it before any caller gets the result.
pub(crate) fn record_function_returned() {
    if let Some(file) = &*ROSTER_FILE.lock() {
        append(file, RosterStage::Returned);
    }
}

/// Waits until no process is left that may need the servers of this host.
pub(crate) fn wait_for_turn() {
    wait_for_exits(&at_stage(&read_entries(), RosterStage::Caller));
    // Another host may have removed the file.
    let _ = fs::remove_file(files::roster_path());

    let entries = read_entries();
    let returned = at_stage(&entries, RosterStage::Returned);
    let Some(own) = returned.iter().position(|entry| entry.is_own()) else {
        return;
    };
    wait_for_exits(&at_stage(&entries, RosterStage::Running));
    for later in &returned[..own] {
        wait_for_exits(&[later]);
    }
}

/// Returns the open roster. Without it, all servers still stop, but in any order.
fn enter(stage: RosterStage) -> Option<File> {
    let file = File::options()
        .create(true)
        .read(true)
        .append(true)
        .open(files::roster_path())
        .ok()?;
    append(&file, stage);
    Some(file)
}

fn append(mut file: &File, stage: RosterStage) {
    let Some(own) = ProcessTableEntry::read(std::process::id()) else {
        return;
    };
    // A single write keeps the lines of different processes apart.
    let line = format!("{} {} {}\n", own.pid, own.start_time, stage as usize);
    // After an error, only the order of the stops is lost.
    let _ = file.write_all(line.as_bytes());
}

/// Returns the last entry of each process, newest first.
fn read_entries() -> Vec<RosterEntry> {
    let mut text = String::new();
    if let Some(file) = &mut *ROSTER_FILE.lock() {
        // After an error, this host waits for no process.
        let _ = file.rewind().and_then(|()| file.read_to_string(&mut text));
    }

    let mut known = HashSet::new();
    text.lines()
        .rev()
        .filter_map(RosterEntry::parse)
        .filter(|entry| known.insert((entry.pid, entry.started)))
        .collect()
}

fn at_stage(entries: &[RosterEntry], stage: RosterStage) -> Vec<&RosterEntry> {
    entries.iter().filter(|it| it.stage == stage).collect()
}

fn wait_for_exits(step: &[&RosterEntry]) {
    let deadline = Deadline::after(STEP_TIMEOUT);
    for process in step.iter().filter_map(|entry| entry.open_process()) {
        let is_running = || {
            ProcessHandle::poll(&[&process], Vec::new(), deadline.remaining())
                .is_ok_and(|ended| !ended[0])
        };
        while is_running() && !deadline.remaining().is_zero() {}
    }
}

impl RosterEntry {
    fn parse(line: &str) -> Option<Self> {
        let stages = [
            RosterStage::Caller,
            RosterStage::Running,
            RosterStage::Returned,
        ];
        let mut words = line.split(' ');
        Some(Self {
            pid: words.next()?.parse().ok()?,
            started: words.next()?.parse().ok()?,
            stage: *stages.get(words.next()?.parse::<usize>().ok()?)?,
        })
    }

    fn is_own(&self) -> bool {
        self.pid == std::process::id()
    }

    /// Returns `None` if the process has ended.
    fn open_process(&self) -> Option<ProcessHandle> {
        let handle = ProcessHandle::open(self.pid).ok()?;
        let now = ProcessTableEntry::read(self.pid)?;
        (now.start_time == self.started && !now.has_ended()).then_some(handle)
    }
}
