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
use std::io::Write;
use std::sync::Once;
use std::time::Duration;

use peer_base::util::timeouts::Deadline;
use peer_runtime::os::ProcessHandle;
use peer_runtime::os::processes::Seen;

use super::files;

/// How long a host waits for each step that precedes its own.
const STEP: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Caller,
    Running,
    Returned,
}

struct Entry {
    pid: u32,
    started: u64,
    stage: Stage,
}

/// A process enters the roster once. So a host does not become a caller by a nested call.
static ENTERED: Once = Once::new();

pub(super) fn enter_as_caller() {
    ENTERED.call_once(|| append(Stage::Caller));
}

pub(crate) fn enter_as_host() {
    ENTERED.call_once(|| append(Stage::Running));
}

/// Call it before any caller gets the result.
pub(crate) fn function_returned() {
    append(Stage::Returned);
}

/// Waits until no process is left that may need the servers of this host.
pub(crate) fn wait_for_turn() {
    wait_for(&at_stage(&read(), Stage::Caller));

    let entries = read();
    let returned = at_stage(&entries, Stage::Returned);
    let Some(own) = returned.iter().position(|entry| entry.is_own()) else {
        return;
    };
    wait_for(&at_stage(&entries, Stage::Running));
    for later in &returned[..own] {
        wait_for(&[later]);
    }
}

/// Removes the roster, unless another host may still read it.
pub(crate) fn leave() {
    let is_reader = |entry: &Entry| !entry.is_own() && entry.open().is_some();
    if !at_stage(&read(), Stage::Returned)
        .into_iter()
        .any(is_reader)
    {
        // Otherwise a later run removes the file.
        let _ = fs::remove_file(files::roster());
    }
}

fn append(stage: Stage) {
    let Some(own) = Seen::read(std::process::id()) else {
        return;
    };
    // A single write keeps the lines of different processes apart.
    let line = format!("{} {} {}\n", own.pid, own.started, stage as usize);
    let file = File::options()
        .create(true)
        .append(true)
        .open(files::roster());
    // Without the entry, all servers still stop, but in any order.
    let _ = file.and_then(|mut file| file.write_all(line.as_bytes()));
}

/// Returns the last entry of each process, newest first.
fn read() -> Vec<Entry> {
    let text = fs::read_to_string(files::roster()).unwrap_or_default();
    let mut known = HashSet::new();
    text.lines()
        .rev()
        .filter_map(Entry::parse)
        .filter(|entry| known.insert((entry.pid, entry.started)))
        .collect()
}

fn at_stage(entries: &[Entry], stage: Stage) -> Vec<&Entry> {
    entries.iter().filter(|it| it.stage == stage).collect()
}

fn wait_for(step: &[&Entry]) {
    let deadline = Deadline::after(STEP);
    for process in step.iter().filter_map(|entry| entry.open()) {
        let is_running = || {
            ProcessHandle::poll(&[&process], Vec::new(), deadline.left())
                .is_ok_and(|ended| !ended[0])
        };
        while is_running() && !deadline.left().is_zero() {}
    }
}

impl Entry {
    fn parse(line: &str) -> Option<Self> {
        let stages = [Stage::Caller, Stage::Running, Stage::Returned];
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
    fn open(&self) -> Option<ProcessHandle> {
        let handle = ProcessHandle::open(self.pid).ok()?;
        let now = Seen::read(self.pid)?;
        (now.started == self.started && !now.has_ended()).then_some(handle)
    }
}
