//! Supervises the keeper's children: the processes that it spawned, their descendants, and the
//! orphans that it adopted.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::io;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use rustix::process::{Signal, WaitId, WaitIdOptions, WaitOptions};

mod grace;
mod leftovers;
mod pausing;

use self::grace::Grace;
use self::leftovers::{BETWEEN_LOOKS, Leftovers};
use super::origin_socket::{Descriptors, OriginSocket, Received};
use super::spawn;
use crate::os::process_tag::ProcessTag;
use crate::os::tree::{self, Found, Roots, Search, SubtreeKill};
use crate::os::{self, Interceptor, NameLease, Orphans, SignalFd};
use crate::wire::{
    CrashedChild, Exit, FromKeeper, LeakedProcess, ProcessEvent, Spawn, SpawnFailure, Step,
    ToKeeper,
};
use peer_base::diag::reason::Reason;
use peer_base::util::timeouts::{Deadline, LOOK_AGAIN, UNLIMITED};

/// How long an exiting keeper waits for its guards, the child processes that remove containers,
/// pods and jobs. A guard's own time-out is shorter.
const GUARDS: Duration = Duration::from_secs(90);

/// The maximum number of children to reap, or of searches to repeat, before the keeper handles
/// other events.
const AT_ONCE: usize = 1000;

struct Child {
    pid: u32,
    is_guard: bool,
    /// Set once the child has exited. Holds the progress of killing the child's descendants, and
    /// the grace before the killing starts.
    ending: Option<(SubtreeKill, Grace)>,
    /// Set while a pause is in progress: its deadline, and the number of the request.
    pausing: Option<(Deadline, u32)>,
    /// The processes that a pause has stopped, by pid and start time.
    paused: HashSet<(u32, u64)>,
    /// Reserves the child's peer name, if it has one, until all its descendants have exited.
    _name: Option<NameLease>,
}

pub(super) struct Supervisor {
    pub(super) socket: OriginSocket,
    /// Readable when a child has ended.
    signals: SignalFd,
    /// The nice value that the keeper gives to its children.
    nice: i32,
    interceptor: Interceptor,
    search: Search,
    children: HashMap<ProcessTag, Child>,
    tags: HashMap<u32, ProcessTag>,
    /// The tags of the guards that clean up while the keeper exits. Their descendants are not
    /// killed as orphans.
    spared: HashSet<ProcessTag>,
    inherited: Orphans,
    leftovers: Leftovers,
}

impl Supervisor {
    pub(super) fn new(
        socket: OriginSocket,
        signals: SignalFd,
        inherited: Orphans,
        nice: i32,
        interceptor: Interceptor,
    ) -> Self {
        Self {
            socket,
            signals,
            nice,
            interceptor,
            search: Search::default(),
            children: HashMap::new(),
            tags: HashMap::new(),
            spared: HashSet::new(),
            inherited,
            leftovers: Leftovers::default(),
        }
    }

    /// Returns the descriptors to poll: one for requests from the origin, and one for child exits.
    pub(super) fn awaited(&self) -> (PollFd<'_>, PollFd<'_>) {
        (
            self.socket.awaited(),
            PollFd::new(&self.signals, PollFlags::IN),
        )
    }

    /// Reads the requests that have arrived, and records the directories that they name.
    pub(super) fn receive(&mut self) -> io::Result<Received> {
        let received = self.socket.receive()?;
        if let Received::Some(requests) = &received {
            for request in requests {
                if let ToKeeper::RemoveAtExit(directory) = &request.message {
                    self.leftovers.directories.insert(directory.into());
                }
            }
        }
        Ok(received)
    }

    /// Tells the origin about the segments that descendants have created since the last call.
    fn look_for_segments(&mut self) {
        for (child, segment) in self.leftovers.new_segments(&mut self.inherited) {
            if let Some(tag) = self
                .tags
                .get(&child)
                .copied()
                .or_else(|| self.inherited.tag(child))
            {
                self.socket.queue(&FromKeeper::Created { tag, segment });
            }
        }
    }

    pub(super) fn spawn(&mut self, spawn: &Spawn, descriptors: Descriptors) -> io::Result<()> {
        // An older segment must be known before the new process can get the pid of its creator.
        self.look_for_segments();
        let spawned = match &descriptors {
            Some(descriptors) => spawn::hold_name(spawn).and_then(|name| {
                Ok((
                    name,
                    spawn::spawn(
                        &self.signals,
                        self.nice,
                        self.interceptor,
                        spawn,
                        descriptors,
                    )?,
                ))
            }),
            None => Err(SpawnFailure {
                step: Step::Fork,
                errno: Errno::MFILE.raw_os_error(),
            }),
        };
        let outcome = spawned.map(|(name, pid)| {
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
            let stderr = descriptors.map(|[.., stderr]| stderr);
            self.inherited
                .track(pid, spawn.tag, stderr.filter(|_| spawn.has_own_stderr));
            pid
        });
        self.socket.send(&FromKeeper::Spawned {
            tag: spawn.tag,
            outcome,
        })
    }

    /// The pid of a child that is not reaped yet.
    fn running(&self, tag: ProcessTag) -> Option<u32> {
        let child = self.children.get(&tag)?;
        // Check that the pid still maps to this tag, because a reaped child's pid may have been
        // reused.
        (self.tags.get(&child.pid) == Some(&tag)).then_some(child.pid)
    }

    pub(super) fn kill(&mut self, tag: ProcessTag) {
        if let Some(pid) = self.running(tag) {
            self.inherited.record_before_kill(pid);
            self.look_for_segments();
            kill_group(pid);
            signal(pid, Signal::KILL);
        }
    }

    pub(super) fn release(&self, tag: ProcessTag) {
        if let Some(pid) = self.running(tag) {
            signal(pid, Signal::CONT);
        }
    }

    /// Signals the child's descendant `pid`, or the child itself if it has no such descendant.
    pub(super) fn signal(&mut self, tag: ProcessTag, pid: u32, number: i32) {
        let Some((child, which)) = self.running(tag).zip(Signal::from_named_raw(number)) else {
            return;
        };
        self.inherited.record();
        self.look_for_segments();
        // The node may be a descendant of the child, if a wrapper command such as `strace` started
        // it.
        let below = if pid == child {
            None
        } else {
            self.below(tag)
                .into_iter()
                .find(|found| found.seen.pid == pid)
        };
        match below {
            // Signalling fails if the process has already exited.
            Some(found) => drop(tree::signal(&found.seen, which)),
            None => signal(child, which),
        }
    }

    /// Reaps children that have ended, and continues unfinished kills and pauses. Returns how long
    /// the caller may wait before the next call.
    pub(super) fn poll_children(&mut self) -> io::Result<Duration> {
        self.inherited.record_every(BETWEEN_LOOKS);
        self.look_for_segments();
        self.socket.flush()?;
        // Drain the signal descriptor and ignore its content, since `waitid` reports which child
        // has exited. The read fails if no signal is pending.
        let _ = rustix::io::read(&self.signals, &mut [0; 128]);
        let (mut more, mut handled) = (true, 0);
        while handled < AT_ONCE {
            let Some((pid, exit)) = os::next_ended() else {
                more = false;
                break;
            };
            match self.tags.get(&pid) {
                Some(tag) => self.exited(*tag, pid, exit)?,
                None => {
                    let orphans = self.orphans();
                    handled += self.reap(orphans.into_iter().chain([pid])).len();
                }
            }
            handled += 1;
        }
        let ending = self
            .children
            .iter()
            .filter(|(_, child)| child.ending.is_some());
        for tag in ending.map(|(tag, _)| *tag).collect::<Vec<_>>() {
            self.continue_ending(tag)?;
        }
        let pausing = self
            .children
            .iter()
            .filter(|(_, child)| child.pausing.is_some());
        for tag in pausing.map(|(tag, _)| *tag).collect::<Vec<_>>() {
            self.continue_pausing(tag)?;
        }
        let undone = self
            .children
            .values()
            .any(|child| child.ending.is_some() || child.pausing.is_some());
        Ok(match (more, undone) {
            (true, _) => Duration::ZERO,
            (false, true) => LOOK_AGAIN,
            (false, false) if self.children.is_empty() => UNLIMITED,
            (false, false) => BETWEEN_LOOKS,
        })
    }

    fn exited(&mut self, tag: ProcessTag, pid: u32, exit: Exit) -> io::Result<()> {
        let orphans = self.inherited_from(Some(tag));
        if orphans.is_empty() {
            // Kill the process group before reaping the child, because until then the group id
            // cannot be reused.
            kill_group(pid);
            self.reap([pid]);
            self.children.remove(&tag);
            self.socket.queue(&event(tag, ProcessEvent::Exited(exit)));
            return self.is_gone(tag, Vec::new());
        }
        // If the child exited by itself rather than by a signal, give its descendants time to
        // notice and exit too.
        let is_orderly = matches!(exit, Exit::Status(_));
        let grace = Grace::new(if is_orderly { orphans } else { Vec::new() });
        if let Some(child) = self.children.get_mut(&tag) {
            child.pausing = None;
            child.ending = Some((SubtreeKill::new(Some(pid)), grace));
        }
        if !is_orderly {
            // Run one kill step before killing the process group. The step records the command
            // lines of leaked processes, which cannot be read after the kill.
            self.step(tag);
            kill_group(pid);
        }
        self.reap([pid]);
        self.socket.send(&event(tag, ProcessEvent::Exited(exit)))
    }

    /// Performs one step of killing a child's descendants. Returns true if no descendants remain.
    fn step(&mut self, tag: ProcessTag) -> bool {
        let Some(child) = self.children.get_mut(&tag) else {
            return true;
        };
        let Some((mut ending, mut grace)) = child.ending.take() else {
            return true;
        };
        let done = if grace.is_over() {
            let find = || {
                self.stop_groups(Some(tag));
                self.below(tag)
            };
            ending.step(find).is_empty()
        } else {
            self.below(tag).is_empty()
        };
        if let Some(child) = self.children.get_mut(&tag) {
            child.ending = Some((ending, grace));
        }
        done
    }

    fn continue_ending(&mut self, tag: ProcessTag) -> io::Result<()> {
        let done = self.step(tag);
        let overdue = self.children[&tag]
            .ending
            .as_ref()
            .is_some_and(|(ending, _)| ending.is_overdue());
        if !done && !overdue {
            return Ok(());
        }
        let Some((ending, _)) = self.children.remove(&tag).and_then(|child| child.ending) else {
            return Ok(());
        };
        // Reap the descendants that were orphaned and are now the keeper's children. Other
        // descendants are reaped by their own parents.
        self.reap(
            ending
                .pids()
                .filter(|pid| !self.tags.contains_key(pid))
                .collect::<Vec<_>>(),
        );
        self.is_gone(tag, ending.leaked())
    }

    fn is_gone(&mut self, tag: ProcessTag, leaked: Vec<LeakedProcess>) -> io::Result<()> {
        self.inherited.untrack(tag);
        self.socket
            .send(&event(tag, ProcessEvent::Gone { leaked }))?;
        if self.children.is_empty() {
            // All spawned children are gone, so any remaining orphan is left over from one of them,
            // even if its tag is unknown. Kill these orphans. Run only one step, so that an
            // unkillable process cannot block the keeper.
            SubtreeKill::new(None).step(|| {
                self.stop_groups(None);
                self.find(|supervisor| supervisor.inherited_from(None))
            });
        }
        Ok(())
    }

    /// Sends SIGSTOP to the process groups of the orphans with `tag`, or of all orphans if `tag` is
    /// `None`.
    ///
    /// This catches a chain of processes in which each process forks and then exits, faster than
    /// the keeper can list them. The keeper adopts the exited processes of such a chain, and can
    /// read their process group id until it reaps them. Stopping that group also stops the process
    /// of the chain that is currently running.
    fn stop_groups(&mut self, tag: Option<ProcessTag>) {
        let own = rustix::process::getpgrp();
        let mut known = HashSet::from([own]);
        let inherited = self.orphans();
        // The newest orphans are the most likely to have running processes in their groups.
        for pid in inherited.into_iter().rev() {
            let group = tree::pid(pid)
                .ok()
                .and_then(|pid| rustix::process::getpgid(Some(pid)).ok());
            // Signalling a whole group cannot affect another peer: each peer has a session of its
            // own, so all processes of a group descend from the same peer.
            let Some(group) = group.filter(|group| !known.contains(group)) else {
                continue;
            };
            if tag.is_none() || self.inherited.tag(pid) == tag {
                known.insert(group);
                // Ignore errors: the group may be empty, or belong to another user.
                let _ = rustix::process::kill_process_group(group, Signal::STOP);
            }
        }
    }

    fn orphans(&mut self) -> Vec<u32> {
        let mut orphans = self.inherited.list();
        orphans.retain(|pid| !self.tags.contains_key(pid));
        if !self.spared.is_empty() {
            orphans.retain(|pid| {
                self.inherited
                    .tag(*pid)
                    .is_none_or(|tag| !self.spared.contains(&tag))
            });
        }
        orphans
    }

    /// Returns the running orphans with `tag`, or all running orphans if `tag` is `None`.
    fn inherited_from(&mut self, tag: Option<ProcessTag>) -> Vec<u32> {
        for _ in 0..AT_ONCE {
            let mut from = self.orphans();
            // Reap exited orphans first, which is cheap. A process that keeps forking leaves many
            // of them.
            let ended = self.reap(from.iter().copied());
            from.retain(|pid| !ended.contains(pid));
            from.retain(|pid| tag.is_none() || self.inherited.tag(*pid) == tag);
            // If nothing was found but an orphan has just exited, search again. That orphan may
            // have left new orphans.
            if !from.is_empty() || ended.is_empty() {
                return from;
            }
        }
        Vec::new()
    }

    /// A child and all its descendants.
    fn below(&mut self, tag: ProcessTag) -> Vec<Found> {
        let itself = self.running(tag);
        self.find(|supervisor| {
            supervisor
                .inherited_from(Some(tag))
                .into_iter()
                .chain(itself)
                .collect()
        })
    }

    /// The descendants of `roots`, which are children of this process.
    fn find(&mut self, roots: impl Fn(&mut Self) -> Vec<u32>) -> Vec<Found> {
        for _ in 0..AT_ONCE {
            let mut roots = roots(self);
            let found = self.search.below(&Roots::Pids(roots.clone()));
            // If nothing was found but an orphan has just exited, search again. That orphan may
            // have left new orphans.
            roots.retain(|pid| !self.tags.contains_key(pid));
            let ended = !self.reap(roots).is_empty();
            if !found.is_empty() || !ended {
                self.look_for_segments();
                return found;
            }
        }
        Vec::new()
    }

    /// Kills everything below the keeper. Guards first get SIGTERM, and time to clean up.
    pub(super) fn end_all(&mut self, origin_goes_on: bool) {
        // Forget the tags of all children except guards, so that those children are killed as
        // orphans.
        self.tags
            .retain(|_, tag| self.children.get(tag).is_some_and(|child| child.is_guard));
        if !self.tags.is_empty() {
            self.spared = self.tags.values().copied().collect();
            self.tags
                .keys()
                .for_each(|guard| signal(*guard, Signal::TERM));
            self.kill_orphans();
            self.wait_for_guards();
            self.tags.clear();
            self.spared.clear();
        }
        self.kill_orphans();
        // The origin may have named a directory just before it was killed.
        while matches!(self.receive(), Ok(Received::Some(_))) {}
        if origin_goes_on {
            // Its scopes still use their directories.
            self.leftovers.directories.clear();
        }
        self.leftovers.remove();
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
                Some((pid, _)) => drop(self.reap([pid])),
                // Sleep before the next check. An error only shortens the sleep.
                None => drop(poll(&mut [], Timespec::try_from(LOOK_AGAIN).ok().as_ref())),
            }
        }
    }

    /// Call it before reaping the orphan, while its tag and its name can still be read.
    fn report_crash_of_orphan(&mut self, pid: u32, signal: Option<i32>) {
        if let Some(signal) = signal
            && Reason::Killed(signal).is_crash_signal()
            && let Some(tag) = self
                .inherited
                .tag(pid)
                .filter(|tag| self.children.contains_key(tag))
        {
            let child = CrashedChild {
                name: os::processes::name(pid),
                signal,
            };
            self.socket
                .queue(&event(tag, ProcessEvent::ChildCrashed(child)));
        }
    }

    /// Reaps those of `pids` that are children and have exited, and returns them.
    fn reap(&mut self, pids: impl IntoIterator<Item = u32>) -> HashSet<u32> {
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        let end_of = |pid| {
            let id = tree::pid(pid).ok()?;
            // Fails for a process that is not a child of this one.
            Some((
                pid,
                (
                    id,
                    rustix::process::waitid(WaitId::Pid(id), options)
                        .ok()??
                        .terminating_signal(),
                ),
            ))
        };
        let ended: BTreeMap<_, _> = pids.into_iter().filter_map(end_of).collect();
        if !ended.is_empty() {
            // One look is enough, because none of them can create another segment.
            self.look_for_segments();
        }
        let mut reaped = HashSet::new();
        for (pid, (id, signal)) in ended {
            if !self.tags.contains_key(&pid) {
                self.report_crash_of_orphan(pid, signal);
            }
            if matches!(
                rustix::process::waitpid(Some(id), WaitOptions::NOHANG),
                Ok(Some(_))
            ) {
                self.inherited.reaped(pid);
                self.tags.remove(&pid);
                reaped.insert(pid);
            }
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

/// Signals a child. The child must not have been reaped yet, which guarantees that its pid has not
/// been reused.
fn signal(pid: u32, signal: Signal) {
    if let Ok(pid) = tree::pid(pid) {
        // This fails for another user's process. The wait for that process to exit then times out.
        let _ = rustix::process::kill_process(pid, signal);
    }
}
