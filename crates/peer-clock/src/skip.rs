//! Lets time pass on several clocks at once.
//!
//! A thread that has read the time, and is about to wait for a duration that it has computed from it, would miss a skip.
//! So a skip freezes the clocks, and goes ahead if each thread is then asleep. In a node that never rests, the threads
//! that run get a spurious wake-up from their next wait.

use std::time::Duration;

use peer_base::os::procfs::{Proc, RunState};
use peer_base::util::timeouts::STOP_POLL;
use peer_report::facts::clock_fault::ClockFault;

use crate::formula::{SECOND, nanos};
use crate::interface::{Injected, Witness};
use crate::members::{Processes, blocked_call};
use crate::open_timers::{self, Kind, OpenTimer};
use crate::os::time;
use crate::pace::Pace;
use crate::state::Shared;
use crate::{timers, unskipped};

/// The processor time that the nodes may use while a skip waits for them to rest.
const PATIENCE: i64 = SECOND / 10;
/// The real time of that wait is limited to this multiple, which leaves room for a busy machine.
const SLOWDOWN: i64 = 50;
/// After this time, data that a node has sent is taken to need no reply.
const REPLY: i64 = SECOND / 10;

/// Stands for the timer of a thread that has yet to begin its next wait.
const IMMINENT: (i64, i64) = (0, 0);

/// See `Clock::skip`. The clocks are distinct, and sorted by address.
pub(crate) fn skip(
    clocks: &[&Shared],
    total: Duration,
    goes_on: Option<&dyn Fn() -> bool>,
) -> Result<Vec<Witness>, String> {
    let (total, begun, mut patience) = (nanos(total), time::monotonic(), PATIENCE);
    let (mut pace, mut skipped, mut last_step, mut witnesses) = (Pace::new(total), 0, begun, Vec::new());
    loop {
        let _turns: Vec<_> = clocks.iter().map(|clock| clock.turn()).collect();
        clocks.iter().try_for_each(|it| it.state.lock().formula.after(total - skipped).check(time::monotonic()))?;
        let (nodes, now) = (freeze_at_rest(clocks, &mut patience), time::monotonic());
        let thaw = || clocks.iter().for_each(|clock| clock.readers.pages.thaw());
        // The real time of a run is a part of it.
        let mut by = total - skipped - goes_on.map_or(0, |_| now - begun);
        if by <= 0 || goes_on.is_some_and(|goes_on| !goes_on()) {
            thaw();
            return Ok(witnesses);
        }
        let files: Vec<_> = nodes.iter().map(Node::files).collect();
        let mut timers: Vec<_> = nodes.iter().zip(&files).flat_map(|(node, files)| node.timers(files)).collect();
        let has_timers = !timers.is_empty();
        if goes_on.is_some() {
            // The next timer of a thread that runs is not known. One may also have woken while the timers were listed.
            if patience < PATIENCE || pace.step(&timers) > pace.grain && !nodes.clone().iter_mut().all(Node::rests) {
                timers.push(IMMINENT);
            }
            by = by.min(pace.step(&timers));
            if now - last_step < pace.grace(by) && nodes.iter().any(Node::may_await_reply) {
                thaw();
                std::thread::park_timeout(STOP_POLL);
                continue;
            }
        }
        for (node, files) in nodes.iter().zip(&files) {
            if skipped == 0 || by > total / 2 {
                unskipped::report_waits(&node.processes, &node.clock.errands);
            }
            node.skip(by, files, has_timers);
            let fault = Injected { fault: ClockFault::Skip(Duration::ZERO), at: Duration::ZERO };
            witnesses.extend((skipped == 0).then(|| node.clock.readers.watch(fault)));
        }
        pace.record(by);
        (skipped, last_step) = (skipped + by, now);
    }
}

/// Freezes the clocks when their nodes rest, or else when `patience` is used up. In that case, the next wait is half as long.
fn freeze_at_rest<'a>(clocks: &[&'a Shared], patience: &mut i64) -> Vec<Node<'a>> {
    clocks.iter().for_each(|clock| clock.errands.wait());
    let (begun, mut used_before) = (time::monotonic(), None);
    loop {
        let mut nodes: Vec<_> = clocks.iter().map(|clock| Node::list(clock)).collect();
        let used: i64 = nodes.iter().flat_map(|node| node.processes.keys().copied()).map(time::processor_time).sum();
        let waited = time::monotonic() - begun;
        let is_overdue = used - *used_before.get_or_insert(used) > *patience || waited > SLOWDOWN * *patience;
        // The first look keeps threads from spinning on a frozen clock. It is also a second chance to see a thread that
        // another one wakes between the reads of their states.
        if is_overdue || nodes.iter_mut().all(Node::rests) {
            clocks.iter().for_each(|clock| clock.readers.pages.freeze());
            let restless = nodes.iter_mut().map(Node::rests).filter(|rests| !rests).count();
            if restless == 0 || is_overdue {
                *patience = if restless == 0 { PATIENCE } else { (*patience / 2).max(PATIENCE / 100) };
                nodes.iter().for_each(|node| node.catch_up(*patience));
                return nodes;
            }
            clocks.iter().for_each(|clock| clock.readers.pages.thaw());
        }
        // No event tells that a thread of another process has gone to sleep.
        std::thread::park_timeout(Duration::from_nanos(waited as u64 / 16));
    }
}

#[derive(Clone)]
struct Node<'a> {
    clock: &'a Shared,
    processes: Processes,
    /// The threads that were in no wait at the last look, and whether each was paused.
    awake: Vec<(u32, bool)>,
}

impl<'a> Node<'a> {
    fn list(clock: &'a Shared) -> Self {
        Self { clock, processes: clock.state.lock().members.processes(), awake: Vec::new() }
    }

    fn rests(&mut self) -> bool {
        let (was_served, mut has_changed) = (self.is_served() && self.clock.errands.are_done(), false);
        self.awake.clear();
        for (&pid, tids) in &mut self.processes {
            has_changed |= std::mem::replace(tids, Proc::Id(pid).threads().collect()) != *tids;
            for &tid in &*tids {
                let is_paused = match Proc::Task(pid, tid).stat().ok().and_then(|stat| stat.state()) {
                    None | Some(RunState::Sleeping | RunState::Ended) => continue,
                    Some(RunState::Traced) => peer_inspect::is_stopped(pid),
                    state => state == Some(RunState::Stopped),
                };
                self.awake.extend((!is_paused || blocked_call(tid).is_none()).then_some((tid, is_paused)));
            }
        }
        was_served && !has_changed && self.is_served() && self.awake.iter().all(|(_, is_paused)| *is_paused)
    }

    /// A thread whose call is suspended seems to be asleep, although it waits only for its clock or its disk.
    fn is_served(&self) -> bool {
        self.clock.state.lock().listener.upgrade().is_none_or(|listener| listener.is_idle())
    }

    fn catch_up(&self, patience: i64) {
        let limit = time::monotonic() + patience;
        while !self.is_served() && time::monotonic() < limit {
            std::thread::yield_now();
        }
    }

    fn files(&self) -> Vec<OpenTimer> {
        open_timers::find(&self.processes, Kind::Monotonic, &self.clock.errands)
    }

    /// Returns the remaining time and the whole length of each wait and timerfd.
    fn timers(&self, files: &[OpenTimer]) -> Vec<(i64, i64)> {
        let (state, now) = (&mut *self.clock.state.lock(), time::monotonic());
        let waits = state.members.waits(|_| true).map(|(_, wait)| match wait.due - now {
            ..=0 => IMMINENT,
            left => (left, wait.length),
        });
        let others = files.iter().map(|it| time::timer_left(&it.file)).chain(state.timers.dues().map(|due| due - now));
        waits.chain(others.filter(|left| *left > 0).map(|left| (left, left))).collect()
    }

    /// A reply takes real time if it crosses a test network, or comes from a process with another clock.
    fn may_await_reply(&self) -> bool {
        let sockets = |pid| Proc::Id(pid).sockets().into_iter().flat_map(move |(fd, _)| timers::copy(pid, fd));
        self.processes.keys().copied().flat_map(sockets).filter_map(time::unanswered_for).any(|time| time < REPLY)
    }

    fn skip(&self, by: i64, files: &[OpenTimer], has_timers: bool) {
        let (clock, state) = (self.clock, &mut *self.clock.state.lock());
        self.awake.iter().for_each(|(tid, _)| state.members.note(*tid).is_outdated = true);
        state.alarms.report(&self.processes, &clock.errands);
        open_timers::shorten(files, by);
        clock.change(state, |old| old.after(by), |_| true);
        if has_timers {
            clock.readers.pages.mark_read(false);
        }
    }
}
