//! The children of the keeper: those it spawned, each with its descendants, and the orphans it inherited.

use std::collections::{HashMap, HashSet};
use std::io;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use rustix::process::{Signal, WaitOptions};

mod pausing;

use super::origin_socket::{Descriptors, OriginSocket};
use super::spawn;
use crate::os::process_tag::ProcessTag;
use crate::os::tree::{self, Found, Roots, Search, SubtreeKill};
use crate::os::{self, NameLease, Orphans, SignalFd};
use crate::protocol::wire::keeper::{Exit, FromKeeper, LeakedProcess, ProcessEvent, Spawn, SpawnFailure, Step};
use crate::util::timeouts::{Deadline, LEAVE, LOOK_AGAIN, UNLIMITED};

/// How long the keeper waits at its end for the guards of containers, pods and jobs. A guard gives up earlier.
const GUARDS: Duration = Duration::from_secs(90);

/// The most children to reap, or searches to repeat, before the keeper handles other events.
const AT_ONCE: usize = 1000;

struct Child {
    pid: u32,
    is_guard: bool,
    /// Set when the child has ended: the kill of its descendants, and when it begins.
    ending: Option<(SubtreeKill, Deadline)>,
    /// Set while a pause is in progress: its deadline, and the number of the request.
    pausing: Option<(Deadline, u32)>,
    /// The processes that a pause has stopped, by pid and start time.
    paused: HashSet<(u32, u64)>,
    /// Holds its name, if it has one, until all its descendants are gone.
    _name: Option<NameLease>,
}

pub(super) struct Supervisor {
    pub(super) socket: OriginSocket,
    /// Readable when a child has ended.
    signals: SignalFd,
    /// The nice value of its children.
    nice: i32,
    search: Search,
    children: HashMap<ProcessTag, Child>,
    tags: HashMap<u32, ProcessTag>,
    /// The guards that clean up at the end of the keeper. Their processes do not count as orphans.
    spared: HashSet<ProcessTag>,
    inherited: Orphans,
}

impl Supervisor {
    pub(super) fn new(socket: OriginSocket, signals: SignalFd, inherited: Orphans, nice: i32) -> Self {
        Self {
            socket,
            signals,
            nice,
            search: Search::new(),
            children: HashMap::new(),
            tags: HashMap::new(),
            spared: HashSet::new(),
            inherited,
        }
    }

    /// The descriptors to poll: for requests of the origin, and for the end of a child.
    pub(super) fn awaited(&self) -> (PollFd<'_>, PollFd<'_>) {
        (self.socket.awaited(), PollFd::new(&self.signals, PollFlags::IN))
    }

    pub(super) fn spawn(&mut self, spawn: &Spawn, descriptors: Descriptors) -> io::Result<()> {
        let spawned = match descriptors {
            Some(descriptors) => spawn::hold_name(spawn)
                .and_then(|name| Ok((name, spawn::spawn(&self.signals, self.nice, spawn, &descriptors)?))),
            None => Err(SpawnFailure { step: Step::Fork, errno: Errno::MFILE.raw_os_error() }),
        };
        let outcome = spawned.map(|(name, pid)| {
            if spawn.is_held {
                signal(pid, Signal::STOP);
            }
            let child = Child {
                pid,
                is_guard: spawn.is_guard,
                ending: None,
                pausing: None,
                paused: HashSet::new(),
                _name: name,
            };
            self.children.insert(spawn.tag, child);
            self.tags.insert(pid, spawn.tag);
            self.inherited.track(pid, spawn.tag);
            pid
        });
        self.socket.send(&FromKeeper::Spawned { tag: spawn.tag, outcome })
    }

    /// The pid of a child that is not reaped yet.
    fn running(&self, tag: ProcessTag) -> Option<u32> {
        let child = self.children.get(&tag)?;
        // Another process may have its pid by now.
        (self.tags.get(&child.pid) == Some(&tag)).then_some(child.pid)
    }

    pub(super) fn kill(&self, tag: ProcessTag) {
        if let Some(pid) = self.running(tag) {
            kill_group(pid);
            signal(pid, Signal::KILL);
        }
    }

    pub(super) fn release(&self, tag: ProcessTag) {
        if let Some(pid) = self.running(tag) {
            signal(pid, Signal::CONT);
        }
    }

    /// Signals the process `pid` below a child, or the child itself if there is no such process.
    pub(super) fn signal(&mut self, tag: ProcessTag, pid: u32, which: Signal) {
        let Some(child) = self.running(tag) else { return };
        // A prefix such as `strace` may stay between the keeper and a node.
        let below = if pid == child { None } else { self.below(tag).into_iter().find(|found| found.seen.pid == pid) };
        match below {
            // Fails if it has ended.
            Some(found) => drop(found.seen.signal(which)),
            None => signal(child, which),
        }
    }

    /// Reaps children that have ended, and continues unfinished kills and pauses. Returns how long the caller may wait
    /// before the next call.
    pub(super) fn poll_children(&mut self) -> io::Result<Duration> {
        self.socket.flush()?;
        // Empties the descriptor; `waitid` reports which child has ended. Fails if the descriptor is empty already.
        let _ = rustix::io::read(&self.signals, &mut [0; 128]);
        let mut more = true;
        for _ in 0..AT_ONCE {
            let Some((pid, exit)) = os::next_ended() else {
                more = false;
                break;
            };
            match self.tags.get(&pid) {
                Some(tag) => self.exited(*tag, pid, exit)?,
                None => drop(self.reap(pid)),
            }
        }
        let ending = self.children.iter().filter(|(_, child)| child.ending.is_some());
        for tag in ending.map(|(tag, _)| *tag).collect::<Vec<_>>() {
            self.continue_ending(tag)?;
        }
        let pausing = self.children.iter().filter(|(_, child)| child.pausing.is_some());
        for tag in pausing.map(|(tag, _)| *tag).collect::<Vec<_>>() {
            self.continue_pausing(tag)?;
        }
        let undone = self.children.values().any(|child| child.ending.is_some() || child.pausing.is_some());
        Ok(match (more, undone) {
            (true, _) => Duration::ZERO,
            (false, true) => LOOK_AGAIN,
            (false, false) => UNLIMITED,
        })
    }

    fn exited(&mut self, tag: ProcessTag, pid: u32, exit: Exit) -> io::Result<()> {
        // After an exit with a status, descendants get time to notice it and to exit, too.
        let grace = if matches!(exit, Exit::Status(_)) { LEAVE } else { Duration::ZERO };
        let alone = self.inherited_from(Some(tag)).is_empty();
        if alone {
            // Until the child is reaped, the number of its group is not reused.
            kill_group(pid);
            self.reap(pid);
            self.children.remove(&tag);
            self.socket.queue(&event(tag, ProcessEvent::Exited(exit)));
            return self.is_gone(tag, Vec::new());
        }
        if let Some(child) = self.children.get_mut(&tag) {
            child.pausing = None;
            child.ending = Some((SubtreeKill::new(Some(pid)), Deadline::after(grace)));
        }
        if grace.is_zero() {
            // First, since it reads the command lines: a killed process has none.
            self.step(tag);
            kill_group(pid);
        }
        self.reap(pid);
        self.socket.send(&event(tag, ProcessEvent::Exited(exit)))
    }

    /// Continues to end a child's descendants. Returns whether none is left.
    fn step(&mut self, tag: ProcessTag) -> bool {
        let Some(child) = self.children.get_mut(&tag) else { return true };
        let Some((mut ending, begins)) = child.ending.take() else { return true };
        let done = if begins.left().is_zero() {
            let find = || {
                self.stop_groups(Some(tag));
                self.below(tag)
            };
            ending.step(find).is_empty()
        } else {
            self.below(tag).is_empty()
        };
        if let Some(child) = self.children.get_mut(&tag) {
            child.ending = Some((ending, begins));
        }
        done
    }

    fn continue_ending(&mut self, tag: ProcessTag) -> io::Result<()> {
        let done = self.step(tag);
        let overdue = self.children[&tag].ending.as_ref().is_some_and(|(ending, _)| ending.is_overdue());
        if !done && !overdue {
            return Ok(());
        }
        let Some((ending, _)) = self.children.remove(&tag).and_then(|child| child.ending) else { return Ok(()) };
        for pid in ending.pids().filter(|pid| !self.tags.contains_key(pid)).collect::<Vec<_>>() {
            // Orphans are children of this process by now; others have a parent that reaps them.
            self.reap(pid);
        }
        self.is_gone(tag, ending.leaked())
    }

    fn is_gone(&mut self, tag: ProcessTag, leaked: Vec<LeakedProcess>) -> io::Result<()> {
        self.inherited.untrack(tag);
        self.socket.send(&event(tag, ProcessEvent::Gone { leaked }))?;
        if self.children.is_empty() {
            // Kills orphans without a known tag, which descend from some child. Takes only one step: a process that
            // cannot be killed must not block the keeper.
            SubtreeKill::new(None).step(|| {
                self.stop_groups(None);
                self.find(|supervisor| supervisor.inherited_from(None))
            });
        }
        Ok(())
    }

    /// Stops the process groups of the orphans with `tag`, or of all orphans.
    ///
    /// Processes may fork and exit faster than the keeper can list them. The keeper inherits each of them. Until it
    /// reaps an ended one, the number of its group is not reused, so SIGSTOP for the group stops the process that still
    /// runs.
    fn stop_groups(&mut self, tag: Option<ProcessTag>) {
        let own = rustix::process::getpgrp();
        let mut known = HashSet::from([own]);
        let inherited = self.orphans();
        // The newest orphans are the most likely to have running processes in their groups.
        for pid in inherited.into_iter().rev() {
            let group = tree::pid(pid).ok().and_then(|pid| rustix::process::getpgid(Some(pid)).ok());
            // Each peer has a session of its own, so all processes of a group descend from the same peer.
            let Some(group) = group.filter(|group| !known.contains(group)) else { continue };
            if tag.is_none() || self.inherited.tag(pid) == tag {
                known.insert(group);
                // The group may be empty, or belong to another user.
                let _ = rustix::process::kill_process_group(group, Signal::STOP);
            }
        }
    }

    fn orphans(&mut self) -> Vec<u32> {
        let mut orphans = self.inherited.list();
        orphans.retain(|pid| !self.tags.contains_key(pid));
        if !self.spared.is_empty() {
            orphans.retain(|pid| self.inherited.tag(*pid).is_none_or(|tag| !self.spared.contains(&tag)));
        }
        orphans
    }

    /// The orphans with `tag`, or all orphans.
    fn inherited_from(&mut self, tag: Option<ProcessTag>) -> Vec<u32> {
        for _ in 0..AT_ONCE {
            let mut from = self.orphans();
            let all = from.len();
            // Reaps first, since it is cheap: a process that keeps forking leaves many ended ones here.
            from.retain(|pid| !self.reap(*pid));
            let ended = from.len() < all;
            from.retain(|pid| tag.is_none() || self.inherited.tag(*pid) == tag);
            // An orphan that ended since it was listed may have left new ones.
            if !from.is_empty() || !ended {
                return from;
            }
        }
        Vec::new()
    }

    /// A child and all its descendants.
    fn below(&mut self, tag: ProcessTag) -> Vec<Found> {
        let itself = self.running(tag);
        self.find(|supervisor| supervisor.inherited_from(Some(tag)).into_iter().chain(itself).collect())
    }

    /// The descendants of `roots`, which are children of this process.
    fn find(&mut self, roots: impl Fn(&mut Self) -> Vec<u32>) -> Vec<Found> {
        for _ in 0..AT_ONCE {
            let roots = roots(self);
            let found = self.search.below(&Roots::Pids(roots.clone()));
            // An orphan that ended since it was listed may have left new ones.
            let mut ended = false;
            for pid in roots {
                ended |= !self.tags.contains_key(&pid) && self.reap(pid);
            }
            if !found.is_empty() || !ended {
                return found;
            }
        }
        Vec::new()
    }

    /// Kills everything below the keeper. Guards first get SIGTERM, and time to clean up.
    pub(super) fn end_all(&mut self) {
        // Without its tag, a child counts as an orphan.
        self.tags.retain(|_, tag| self.children.get(tag).is_some_and(|child| child.is_guard));
        if !self.tags.is_empty() {
            self.spared = self.tags.values().copied().collect();
            self.tags.keys().for_each(|guard| signal(*guard, Signal::TERM));
            self.kill_orphans();
            self.wait_for_guards();
            self.tags.clear();
            self.spared.clear();
        }
        self.kill_orphans();
    }

    fn kill_orphans(&mut self) {
        SubtreeKill::new(None).finish(|| {
            self.stop_groups(None);
            self.find(|supervisor| supervisor.inherited_from(None))
        });
    }

    fn wait_for_guards(&mut self) {
        let deadline = Deadline::after(GUARDS);
        while !self.tags.is_empty() && !deadline.left().is_zero() {
            match os::next_ended() {
                Some((pid, _)) => drop(self.reap(pid)),
                // An error only shortens the pause.
                None => drop(poll(&mut [], Timespec::try_from(LOOK_AGAIN).ok().as_ref())),
            }
        }
    }

    /// Reaps a child if it has ended. Returns whether it had.
    fn reap(&mut self, pid: u32) -> bool {
        let Ok(id) = tree::pid(pid) else { return false };
        // Fails for a process that is not a child of this one.
        let reaped = matches!(rustix::process::waitpid(Some(id), WaitOptions::NOHANG), Ok(Some(_)));
        if reaped {
            self.inherited.reaped(pid);
            self.tags.remove(&pid);
        }
        reaped
    }
}

fn event(tag: ProcessTag, event: ProcessEvent) -> FromKeeper {
    FromKeeper::Process { tag, event }
}

fn kill_group(leader: u32) {
    if let Ok(group) = tree::pid(leader) {
        // The group may be empty.
        let _ = rustix::process::kill_process_group(group, Signal::KILL);
    }
}

/// Signals a child that is not reaped, so its pid is not reused.
fn signal(pid: u32, signal: Signal) {
    if let Ok(pid) = tree::pid(pid) {
        // Fails for another user's process; the wait for its end then times out.
        let _ = rustix::process::kill_process(pid, signal);
    }
}
