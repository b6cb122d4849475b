//! Kills a process subtree whose members may be starting new processes. The processes first get
//! SIGSTOP, until a search finds no new ones. Then they all get SIGKILL. A stopped process cannot
//! fork, so none escapes the kill.

use std::collections::{HashMap, HashSet};
use std::io;

use peer_base::util::sort;
use peer_base::util::timeouts::{
    CONDITION_POLL_INTERVAL, Deadline, SIGKILL_TIMEOUT, STOP_POLL_INTERVAL,
};
use rustix::event::{Timespec, poll};
use rustix::process::Signal;
use serde::{Deserialize, Serialize};

use super::process::{command_line, signal};
use super::search::FoundProcess;
use crate::os::ProcessHandle;
use crate::os::processes::{self, ProcessTableEntry, checked_pid};

/// The maximum number of searches per step. The limit is needed because processes may be started as
/// fast as they are stopped.
const MAX_SEARCHES_PER_STEP: usize = 200;
/// The maximum number of processes that are polled for their exit at once.
const MAX_POLLED_PROCESSES: usize = 16;
/// The maximum number of leaked processes that are reported.
const MAX_REPORTED_LEAKS: usize = 200;

/// The argument that makes a process a keeper.
pub const KEEPER_ARGUMENT: &str = "--peer-keeper=1";

type PidAndStartTime = (u32, u64);

/// A descendant of a peer that was still running after the peer exited, and that the keeper
/// therefore killed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeakedProcess {
    pub pid: u32,
    pub command: String,
    /// Whether the process was still in the peer's process group.
    pub in_group: bool,
    /// The pids and command lines of the process's ancestors that also outlived the peer, nearest
    /// first.
    pub ancestors: Vec<(u32, String)>,
    /// Whether the process survived SIGKILL.
    pub alive: bool,
}

/// Ends a subtree of processes in steps. Each step searches for the processes again.
#[derive(Debug)]
pub struct SubtreeKill {
    found: HashSet<PidAndStartTime>,
    /// The killed processes. The value is `None` for a process that does not count as leaked. If
    /// the peer started peers of its own, that applies to the peer's own keeper and to that
    /// keeper's descendants, because they would have exited anyway.
    killed: HashMap<PidAndStartTime, Option<LeakedProcess>>,
    /// The process group of the peer that leaked the processes. If it is `None`, the processes are
    /// not reported.
    group: Option<u32>,
    deadline: Deadline,
    /// Whether the last step found a new process.
    found_new_process: bool,
}

impl SubtreeKill {
    pub fn new(group: Option<u32>) -> Self {
        let deadline = Deadline::after(SIGKILL_TIMEOUT);
        Self {
            found: HashSet::new(),
            killed: HashMap::new(),
            group,
            deadline,
            found_new_process: false,
        }
    }

    /// Stops and kills the processes that `find` finds, and returns them.
    pub(crate) fn step(
        &mut self,
        mut find: impl FnMut() -> Vec<FoundProcess>,
    ) -> Vec<FoundProcess> {
        self.found_new_process = false;
        for round in 0.. {
            let mut found = find();
            self.add_missed_processes(&mut found);
            let before = self.found.len();
            if self.stop(&found) || round >= MAX_SEARCHES_PER_STEP {
                self.kill(&found);
                return found;
            }
            if round > 0 && self.found.len() == before {
                // Sleep briefly, because SIGSTOP takes effect only when the process is next
                // scheduled on a CPU.
                let _ = poll(
                    &mut [],
                    Timespec::try_from(STOP_POLL_INTERVAL).ok().as_ref(),
                );
            }
        }
        Vec::new()
    }

    /// Sends SIGSTOP to the processes. Returns whether all of them were already stopped.
    fn stop(&mut self, found: &[FoundProcess]) -> bool {
        let is_new = |process: &FoundProcess| !self.found.contains(&process.key());
        let running: Vec<_> = found
            .iter()
            .filter(|process| is_new(process) || !process.stat.are_all_threads_stopped())
            .collect();
        // Signal the process groups first. A signal to a group reaches all members at once, so none
        // can escape by forking.
        signal_groups(running.iter().copied(), Signal::STOP);
        let mut still = true;
        for process in running {
            // Another user's process cannot be stopped, so treat it as stopped. The deadline limits
            // the later wait for its exit.
            let refused = |error: &io::Error| error.kind() == io::ErrorKind::PermissionDenied;
            still &= signal(&process.stat, Signal::STOP)
                .as_ref()
                .is_err_and(refused);
            self.found_new_process |= self.found.insert(process.key());
        }
        still
    }

    fn kill(&mut self, found: &[FoundProcess]) {
        if self.group.is_some() {
            let mut commands = CommandLineCache::default();
            for process in found
                .iter()
                .take(MAX_REPORTED_LEAKS.saturating_sub(self.killed.len()))
            {
                // Describe the process before killing it, since a killed process has no command
                // line.
                self.killed
                    .entry(process.key())
                    .or_insert_with(|| describe_leak(process, self.group, &mut commands));
            }
        }
        signal_groups(found, Signal::KILL);
        for process in found {
            // Ignore errors: the process may have exited, or may belong to another user.
            let _ = signal(&process.stat, Signal::KILL);
        }
    }

    /// Adds to `found` the running processes that an earlier search found but this search missed. A
    /// search misses a process once the ancestors that led to it have exited.
    fn add_missed_processes(&mut self, found: &mut Vec<FoundProcess>) {
        let found_again: HashSet<_> = found.iter().map(FoundProcess::key).collect();
        self.found.retain(|key| {
            if found_again.contains(key) {
                return true;
            }
            let Some(seen) = ProcessTableEntry::read(key.0).filter(|seen| seen.start_time == key.1)
            else {
                return false;
            };
            if !seen.has_ended() {
                found.push(FoundProcess {
                    stat: seen,
                    ancestors: Vec::new(),
                });
            }
            true
        });
    }

    /// The pids of all processes that were found and not reaped yet.
    pub(crate) fn pids(&self) -> impl Iterator<Item = u32> {
        self.found.iter().map(|(pid, _)| *pid)
    }

    /// Repeats `step` until no process is found, or only processes that cannot be killed.
    pub fn finish(&mut self, mut find: impl FnMut() -> Vec<FoundProcess>) {
        loop {
            let found = self.step(&mut find);
            if found.is_empty() || self.is_overdue() {
                return;
            }
            wait_for_any_exit(&found);
        }
    }

    /// Whether to give up on the remaining processes: the deadline has passed, and the last step
    /// found no new process.
    pub(crate) fn is_overdue(&self) -> bool {
        self.deadline.remaining().is_zero() && !self.found_new_process
    }

    /// The killed processes, oldest first.
    pub(crate) fn into_leaked(self) -> Vec<LeakedProcess> {
        let alive = |(pid, started)| {
            ProcessTableEntry::read(pid)
                .is_some_and(|seen| seen.start_time == started && !seen.has_ended())
        };
        let leaked = |(key, leaked): (PidAndStartTime, Option<_>)| {
            Some((
                key.1,
                LeakedProcess {
                    alive: alive(key),
                    ..leaked?
                },
            ))
        };
        let mut all: Vec<_> = self.killed.into_iter().filter_map(leaked).collect();
        sort::by_key(&mut all, |(started, leaked)| (*started, leaked.pid));
        all.into_iter().map(|(_, leaked)| leaked).collect()
    }
}

impl FoundProcess {
    fn key(&self) -> PidAndStartTime {
        (self.stat.pid, self.stat.start_time)
    }
}

/// A cache that holds, for each stopped process, its command line and whether it is a keeper.
#[derive(Default)]
struct CommandLineCache(HashMap<u32, (String, bool)>);

impl CommandLineCache {
    fn get_or_read(&mut self, pid: u32) -> &(String, bool) {
        self.0
            .entry(pid)
            .or_insert_with(|| (command_line(pid), is_keeper(pid)))
    }
}

/// Describes a leaked process. `group` is the process group of the peer that leaked it. Returns
/// `None` for a keeper and its descendants, which do not count as leaked.
fn describe_leak(
    found: &FoundProcess,
    group: Option<u32>,
    commands: &mut CommandLineCache,
) -> Option<LeakedProcess> {
    let ProcessTableEntry {
        pid,
        group: own_group,
        ..
    } = found.stat;
    let (command, mut below_keeper) = commands.get_or_read(pid).clone();
    let mut ancestors = Vec::new();
    for pid in &found.ancestors {
        let (command, is_keeper) = commands.get_or_read(*pid);
        below_keeper |= is_keeper;
        ancestors.push((*pid, command.clone()));
    }
    (!below_keeper).then(|| LeakedProcess {
        pid,
        command,
        in_group: Some(own_group) == group,
        ancestors,
        alive: false,
    })
}

/// Signals the process groups of the given processes, except this process's own group. This is safe
/// because all members of a group descend from the same peer.
fn signal_groups<'a>(of: impl IntoIterator<Item = &'a FoundProcess>, signal: Signal) {
    let own = rustix::process::getpgrp();
    let members: HashMap<u32, ProcessTableEntry> = of
        .into_iter()
        .map(|found| (found.stat.group, found.stat))
        .collect();
    for (group, member) in members {
        let Ok(id) = checked_pid(group) else { continue };
        // Check that the process is still in the group. While a group has a member, its id cannot
        // be reused.
        let is_its = ProcessTableEntry::read(member.pid)
            .is_some_and(|now| (now.start_time, now.group) == (member.start_time, group));
        if id != own && is_its {
            // The group may be empty, or belong to another user.
            let _ = rustix::process::kill_process_group(id, signal);
        }
    }
}

fn is_keeper(pid: u32) -> bool {
    processes::arguments(pid)
        .get(1)
        .is_some_and(|argument| argument == KEEPER_ARGUMENT.as_bytes())
}

fn wait_for_any_exit(found: &[FoundProcess]) {
    let held: Vec<_> = found
        .iter()
        .take(MAX_POLLED_PROCESSES)
        .filter_map(|found| ProcessHandle::open(found.stat.pid).ok())
        .collect();
    // On an error, the caller searches again at once.
    let _ = ProcessHandle::poll(
        &held.iter().collect::<Vec<_>>(),
        Vec::new(),
        CONDITION_POLL_INTERVAL,
    );
}
