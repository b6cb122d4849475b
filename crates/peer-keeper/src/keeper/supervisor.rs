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

use self::grace::GracePeriod;
use self::leftovers::{IDLE_SCAN_INTERVAL, LeftoverResources};
use super::origin_socket::{OriginSocket, ReceiveOutcome, SpawnDescriptors};
use super::spawn;
use crate::os::process_tag::ProcessTag;
use crate::os::tree::{self, FoundProcess, SearchRoots, SubtreeKill, SubtreeSearch};
use crate::os::{self, NameLease, OrphanTracker, PreExecHookFactory, SignalFd};
use crate::wire::{
    ChildExit, CrashedChild, FromKeeper, LeakedProcess, ProcessEvent, SpawnFailure, SpawnMessage,
    SpawnStep, ToKeeper,
};
use peer_base::diag::reason::Reason;
use peer_base::util::timeouts::{CONDITION_POLL_INTERVAL, Deadline, UNLIMITED};

/// How long an exiting keeper waits for its guards, the child processes that remove containers,
/// pods and jobs. A guard's own time-out is shorter.
const GUARD_EXIT_TIMEOUT: Duration = Duration::from_secs(90);

/// The maximum number of children to reap, or of searches to repeat, before the keeper handles
/// other events.
const MAX_BATCH_SIZE: usize = 1000;

struct SupervisedChild {
    pid: u32,
    is_guard: bool,
    /// Set once the child has exited. Holds the progress of killing the child's descendants, and
    /// the grace before the killing starts.
    ending: Option<(SubtreeKill, GracePeriod)>,
    /// Set while a pause is in progress: its deadline, and the number of the request.
    pausing: Option<(Deadline, u32)>,
    /// The processes that a pause has stopped, by pid and start time.
    paused: HashSet<(u32, u64)>,
    /// Reserves the child's peer name, if it has one, until all its descendants have exited.
    _name_lease: Option<NameLease>,
}

pub(super) struct Supervisor {
    pub(super) socket: OriginSocket,
    /// Readable when a child has ended.
    signals: SignalFd,
    /// The nice value that the keeper gives to its children.
    nice: i32,
    interceptor: PreExecHookFactory,
    search: SubtreeSearch,
    children: HashMap<ProcessTag, SupervisedChild>,
    tags_by_pid: HashMap<u32, ProcessTag>,
    /// The tags of the guards that clean up while the keeper exits. Their descendants are not
    /// killed as orphans.
    spared_guards: HashSet<ProcessTag>,
    orphan_tracker: OrphanTracker,
    leftovers: LeftoverResources,
}

impl Supervisor {
    pub(super) fn new(
        socket: OriginSocket,
        signals: SignalFd,
        inherited: OrphanTracker,
        nice: i32,
        interceptor: PreExecHookFactory,
    ) -> Self {
        Self {
            socket,
            signals,
            nice,
            interceptor,
            search: SubtreeSearch::default(),
            children: HashMap::new(),
            tags_by_pid: HashMap::new(),
            spared_guards: HashSet::new(),
            orphan_tracker: inherited,
            leftovers: LeftoverResources::default(),
        }
    }

    /// Returns the descriptors to poll: one for requests from the origin, and one for child exits.
    pub(super) fn poll_fds(&self) -> (PollFd<'_>, PollFd<'_>) {
        (
            self.socket.poll_fd(),
            PollFd::new(&self.signals, PollFlags::IN),
        )
    }

    /// Reads the requests that have arrived, and records the directories that they name.
    pub(super) fn receive(&mut self) -> io::Result<ReceiveOutcome> {
        let received = self.socket.receive()?;
        if let ReceiveOutcome::Requests(requests) = &received {
            for request in requests {
                if let ToKeeper::RemoveAtExit(directory) = &request.message {
                    self.leftovers.directories.insert(directory.into());
                }
            }
        }
        Ok(received)
    }

    /// Tells the origin about the segments that descendants have created since the last call.
    fn report_new_segments(&mut self) {
        for (child, segment) in self.leftovers.new_segments(&mut self.orphan_tracker) {
            if let Some(tag) = self
                .tags_by_pid
                .get(&child)
                .copied()
                .or_else(|| self.orphan_tracker.tag(child))
            {
                self.socket
                    .queue(&FromKeeper::SegmentCreated { tag, segment });
            }
        }
    }

    pub(super) fn spawn(
        &mut self,
        spawn: &SpawnMessage,
        descriptors: SpawnDescriptors,
    ) -> io::Result<()> {
        // An older segment must be known before the new process can get the pid of its creator.
        self.report_new_segments();
        let spawned = match &descriptors {
            Some(descriptors) => spawn::reserve_name(spawn).and_then(|name| {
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
                step: SpawnStep::Fork,
                errno: Errno::MFILE.raw_os_error(),
            }),
        };
        let outcome = spawned.map(|(name, pid)| {
            let child = SupervisedChild {
                pid,
                is_guard: spawn.is_guard,
                ending: None,
                pausing: None,
                paused: HashSet::new(),
                _name_lease: name,
            };
            self.children.insert(spawn.tag, child);
            self.tags_by_pid.insert(pid, spawn.tag);
            let stderr = descriptors.map(|[.., stderr]| stderr);
            self.orphan_tracker
                .track(pid, spawn.tag, stderr.filter(|_| spawn.has_own_stderr));
            pid
        });
        self.socket.send(&FromKeeper::Spawned {
            tag: spawn.tag,
            outcome,
        })
    }

    /// The pid of a child that is not reaped yet.
    fn unreaped_pid(&self, tag: ProcessTag) -> Option<u32> {
        let child = self.children.get(&tag)?;
        // Check that the pid still maps to this tag, because a reaped child's pid may have been
        // reused.
        (self.tags_by_pid.get(&child.pid) == Some(&tag)).then_some(child.pid)
    }

    pub(super) fn kill(&mut self, tag: ProcessTag) {
        if let Some(pid) = self.unreaped_pid(tag) {
            self.orphan_tracker.record_before_kill(pid);
            self.report_new_segments();
            kill_group(pid);
            signal_child(pid, Signal::KILL);
        }
    }

    pub(super) fn release(&self, tag: ProcessTag) {
        if let Some(pid) = self.unreaped_pid(tag) {
            signal_child(pid, Signal::CONT);
        }
    }

    /// Signals the child's descendant `pid`, or the child itself if it has no such descendant.
    pub(super) fn signal(&mut self, tag: ProcessTag, pid: u32, number: i32) {
        let Some((child, which)) = self.unreaped_pid(tag).zip(Signal::from_named_raw(number))
        else {
            return;
        };
        self.orphan_tracker.record_descendants();
        self.report_new_segments();
        // The node may be a descendant of the child, if a wrapper command such as `strace` started
        // it.
        let below = if pid == child {
            None
        } else {
            self.find_subtree(tag)
                .into_iter()
                .find(|found| found.stat.pid == pid)
        };
        match below {
            // Signalling fails if the process has already exited.
            Some(found) => drop(tree::signal(&found.stat, which)),
            None => signal_child(child, which),
        }
    }

    /// Reaps children that have ended, and continues unfinished kills and pauses. Returns how long
    /// the caller may wait before the next call.
    pub(super) fn poll_children(&mut self) -> io::Result<Duration> {
        self.orphan_tracker.record_if_older_than(IDLE_SCAN_INTERVAL);
        self.report_new_segments();
        self.socket.flush()?;
        // Drain the signal descriptor and ignore its content, since `waitid` reports which child
        // has exited. The read fails if no signal is pending.
        let _ = rustix::io::read(&self.signals, &mut [0; 128]);
        let (mut more, mut handled) = (true, 0);
        while handled < MAX_BATCH_SIZE {
            let Some((pid, exit)) = os::peek_exited_child() else {
                more = false;
                break;
            };
            match self.tags_by_pid.get(&pid) {
                Some(tag) => self.handle_child_exit(*tag, pid, exit)?,
                None => {
                    let orphans = self.list_orphans();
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
            (false, true) => CONDITION_POLL_INTERVAL,
            (false, false) if self.children.is_empty() => UNLIMITED,
            (false, false) => IDLE_SCAN_INTERVAL,
        })
    }

    fn handle_child_exit(&mut self, tag: ProcessTag, pid: u32, exit: ChildExit) -> io::Result<()> {
        let orphans = self.running_orphans(Some(tag));
        if orphans.is_empty() {
            // Kill the process group before reaping the child, because until then the group id
            // cannot be reused.
            kill_group(pid);
            self.reap([pid]);
            self.children.remove(&tag);
            self.socket
                .queue(&event_message(tag, ProcessEvent::Exited(exit)));
            return self.handle_subtree_gone(tag, Vec::new());
        }
        // If the child exited by itself rather than by a signal, give its descendants time to
        // notice and exit too.
        let is_orderly = matches!(exit, ChildExit::Status(_));
        let grace = GracePeriod::new(if is_orderly { orphans } else { Vec::new() });
        if let Some(child) = self.children.get_mut(&tag) {
            child.pausing = None;
            child.ending = Some((SubtreeKill::new(Some(pid)), grace));
        }
        if !is_orderly {
            // Run one kill step before killing the process group. The step records the command
            // lines of leaked processes, which cannot be read after the kill.
            self.step_subtree_kill(tag);
            kill_group(pid);
        }
        self.reap([pid]);
        self.socket
            .send(&event_message(tag, ProcessEvent::Exited(exit)))
    }

    /// Performs one step of killing a child's descendants. Returns true if no descendants remain.
    fn step_subtree_kill(&mut self, tag: ProcessTag) -> bool {
        let Some(child) = self.children.get_mut(&tag) else {
            return true;
        };
        let Some((mut ending, mut grace)) = child.ending.take() else {
            return true;
        };
        let done = if grace.is_over() {
            let find = || {
                self.stop_groups(Some(tag));
                self.find_subtree(tag)
            };
            ending.step(find).is_empty()
        } else {
            self.find_subtree(tag).is_empty()
        };
        if let Some(child) = self.children.get_mut(&tag) {
            child.ending = Some((ending, grace));
        }
        done
    }

    fn continue_ending(&mut self, tag: ProcessTag) -> io::Result<()> {
        let done = self.step_subtree_kill(tag);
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
                .filter(|pid| !self.tags_by_pid.contains_key(pid))
                .collect::<Vec<_>>(),
        );
        self.handle_subtree_gone(tag, ending.into_leaked())
    }

    fn handle_subtree_gone(
        &mut self,
        tag: ProcessTag,
        leaked: Vec<LeakedProcess>,
    ) -> io::Result<()> {
        self.orphan_tracker.untrack(tag);
        self.socket
            .send(&event_message(tag, ProcessEvent::Gone { leaked }))?;
        if self.children.is_empty() {
            // All spawned children are gone, so any remaining orphan is left over from one of them,
            // even if its tag is unknown. Kill these orphans. Run only one step, so that an
            // unkillable process cannot block the keeper.
            SubtreeKill::new(None).step(|| {
                self.stop_groups(None);
                self.find_from_roots(|supervisor| supervisor.running_orphans(None))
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
        let inherited = self.list_orphans();
        // The newest orphans are the most likely to have running processes in their groups.
        for pid in inherited.into_iter().rev() {
            let group = tree::checked_pid(pid)
                .ok()
                .and_then(|pid| rustix::process::getpgid(Some(pid)).ok());
            // Signalling a whole group cannot affect another peer: each peer has a session of its
            // own, so all processes of a group descend from the same peer.
            let Some(group) = group.filter(|group| !known.contains(group)) else {
                continue;
            };
            if tag.is_none() || self.orphan_tracker.tag(pid) == tag {
                known.insert(group);
                // Ignore errors: the group may be empty, or belong to another user.
                let _ = rustix::process::kill_process_group(group, Signal::STOP);
            }
        }
    }

    fn list_orphans(&mut self) -> Vec<u32> {
        let mut orphans = self.orphan_tracker.list();
        orphans.retain(|pid| !self.tags_by_pid.contains_key(pid));
        if !self.spared_guards.is_empty() {
            orphans.retain(|pid| {
                self.orphan_tracker
                    .tag(*pid)
                    .is_none_or(|tag| !self.spared_guards.contains(&tag))
            });
        }
        orphans
    }

    /// Returns the running orphans with `tag`, or all running orphans if `tag` is `None`.
    fn running_orphans(&mut self, tag: Option<ProcessTag>) -> Vec<u32> {
        for _ in 0..MAX_BATCH_SIZE {
            let mut from = self.list_orphans();
            // Reap exited orphans first, which is cheap. A process that keeps forking leaves many
            // of them.
            let ended = self.reap(from.iter().copied());
            from.retain(|pid| !ended.contains(pid));
            from.retain(|pid| tag.is_none() || self.orphan_tracker.tag(*pid) == tag);
            // If nothing was found but an orphan has just exited, search again. That orphan may
            // have left new orphans.
            if !from.is_empty() || ended.is_empty() {
                return from;
            }
        }
        Vec::new()
    }

    /// A child and all its descendants.
    fn find_subtree(&mut self, tag: ProcessTag) -> Vec<FoundProcess> {
        let itself = self.unreaped_pid(tag);
        self.find_from_roots(|supervisor| {
            supervisor
                .running_orphans(Some(tag))
                .into_iter()
                .chain(itself)
                .collect()
        })
    }

    /// The descendants of `roots`, which are children of this process.
    fn find_from_roots(&mut self, roots: impl Fn(&mut Self) -> Vec<u32>) -> Vec<FoundProcess> {
        for _ in 0..MAX_BATCH_SIZE {
            let mut roots = roots(self);
            let found = self.search.find_subtrees(&SearchRoots::Pids(roots.clone()));
            // If nothing was found but an orphan has just exited, search again. That orphan may
            // have left new orphans.
            roots.retain(|pid| !self.tags_by_pid.contains_key(pid));
            let ended = !self.reap(roots).is_empty();
            if !found.is_empty() || !ended {
                self.report_new_segments();
                return found;
            }
        }
        Vec::new()
    }

    /// Kills everything below the keeper. Guards first get SIGTERM, and time to clean up.
    pub(super) fn end_all(&mut self, origin_goes_on: bool) {
        // Forget the tags of all children except guards, so that those children are killed as
        // orphans.
        self.tags_by_pid
            .retain(|_, tag| self.children.get(tag).is_some_and(|child| child.is_guard));
        if !self.tags_by_pid.is_empty() {
            self.spared_guards = self.tags_by_pid.values().copied().collect();
            self.tags_by_pid
                .keys()
                .for_each(|guard| signal_child(*guard, Signal::TERM));
            self.kill_orphans();
            self.wait_for_guards();
            self.tags_by_pid.clear();
            self.spared_guards.clear();
        }
        self.kill_orphans();
        // The origin may have named a directory just before it was killed.
        while matches!(self.receive(), Ok(ReceiveOutcome::Requests(_))) {}
        if origin_goes_on {
            // Its scopes still use their directories.
            self.leftovers.directories.clear();
        }
        self.leftovers.remove();
    }

    fn kill_orphans(&mut self) {
        SubtreeKill::new(None).finish(|| {
            self.stop_groups(None);
            self.find_from_roots(|supervisor| supervisor.running_orphans(None))
        });
    }

    fn wait_for_guards(&mut self) {
        let deadline = Deadline::after(GUARD_EXIT_TIMEOUT);
        while !self.tags_by_pid.is_empty() && !deadline.remaining().is_zero() {
            match os::peek_exited_child() {
                Some((pid, _)) => drop(self.reap([pid])),
                // Sleep before the next check. An error only shortens the sleep.
                None => drop(poll(
                    &mut [],
                    Timespec::try_from(CONDITION_POLL_INTERVAL).ok().as_ref(),
                )),
            }
        }
    }

    /// Call it before reaping the orphan, while its tag and its name can still be read.
    fn report_crash_of_orphan(&mut self, pid: u32, signal: Option<i32>) {
        if let Some(signal) = signal
            && Reason::Killed(signal).is_crash_signal()
            && let Some(tag) = self
                .orphan_tracker
                .tag(pid)
                .filter(|tag| self.children.contains_key(tag))
        {
            let child = CrashedChild {
                name: os::processes::name(pid),
                signal,
            };
            self.socket
                .queue(&event_message(tag, ProcessEvent::ChildCrashed(child)));
        }
    }

    /// Reaps those of `pids` that are children and have exited, and returns them.
    fn reap(&mut self, pids: impl IntoIterator<Item = u32>) -> HashSet<u32> {
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        let end_of = |pid| {
            let id = tree::checked_pid(pid).ok()?;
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
            self.report_new_segments();
        }
        let mut reaped = HashSet::new();
        for (pid, (id, signal)) in ended {
            if !self.tags_by_pid.contains_key(&pid) {
                self.report_crash_of_orphan(pid, signal);
            }
            if matches!(
                rustix::process::waitpid(Some(id), WaitOptions::NOHANG),
                Ok(Some(_))
            ) {
                self.orphan_tracker.forget_reaped(pid);
                self.tags_by_pid.remove(&pid);
                reaped.insert(pid);
            }
        }
        reaped
    }
}

fn event_message(tag: ProcessTag, event: ProcessEvent) -> FromKeeper {
    FromKeeper::Process { tag, event }
}

fn kill_group(leader: u32) {
    if let Ok(group) = tree::checked_pid(leader) {
        // The group may be empty.
        let _ = rustix::process::kill_process_group(group, Signal::KILL);
    }
}

/// Signals a child. The child must not have been reaped yet, which guarantees that its pid has not
/// been reused.
fn signal_child(pid: u32, signal: Signal) {
    if let Ok(pid) = tree::checked_pid(pid) {
        // This fails for another user's process. The wait for that process to exit then times out.
        let _ = rustix::process::kill_process(pid, signal);
    }
}
