//! Lets time pass on several clocks at once.

use std::time::Duration;

use peer_base::os::procfs::ProcDir;
use peer_base::util::timeouts::STOP_POLL_INTERVAL;
use peer_inspect::copy_descriptor;
use peer_report::facts::clock_fault::ClockFault;

use crate::deadlines::open_timers::{self, Kind, OpenTimer};
use crate::deadlines::unskipped;
use crate::formula::{SECOND, nanos};
use crate::interface::{Injected, Refusal, Witness};
use crate::os::time;
use crate::pace::Pace;
use crate::rest::{Node, PATIENCE, freeze_at_rest};
use crate::state::Shared;

/// After this time, data that a node has sent is taken to need no reply.
const REPLY: i64 = SECOND / 10;

/// Stands for the timer of a thread that has yet to begin its next wait.
const IMMINENT: (i64, i64) = (0, 0);

/// See `Clock::skip`. The clocks are distinct, and sorted by address.
pub(crate) fn skip(
    clocks: &[&Shared],
    total: Duration,
    goes_on: Option<&dyn Fn() -> bool>,
) -> Result<Vec<Witness>, Refusal> {
    let (total, begun, mut patience) = (nanos(total), time::monotonic(), PATIENCE);
    let (mut pace, mut skipped, mut last_step, mut witnesses) =
        (Pace::new(total), 0, begun, Vec::new());
    loop {
        let _turns: Vec<_> = clocks.iter().map(|clock| clock.turn()).collect();
        clocks.iter().try_for_each(|it| {
            it.state
                .lock()
                .formula
                .after(total - skipped)
                .check(time::monotonic())
        })?;
        let (nodes, now) = (freeze_at_rest(clocks, &mut patience), time::monotonic());
        let thaw = || clocks.iter().for_each(|clock| clock.readers.pages.thaw());
        // The real time of a run is a part of it.
        let mut by = total - skipped - goes_on.map_or(0, |_| now - begun);
        if by <= 0 || goes_on.is_some_and(|goes_on| !goes_on()) {
            thaw();
            return Ok(witnesses);
        }
        let files: Vec<_> = nodes.iter().map(Node::files).collect();
        let mut timers: Vec<_> = nodes
            .iter()
            .zip(&files)
            .flat_map(|(node, files)| node.timers(files))
            .collect();
        let has_timers = !timers.is_empty();
        if goes_on.is_some() {
            // The next timer of a thread that runs is not known.
            timers.extend((patience < PATIENCE).then_some(IMMINENT));
            by = by.min(pace.step(&timers));
            if now - last_step < pace.grace(by) && nodes.iter().any(Node::may_await_reply) {
                thaw();
                std::thread::park_timeout(STOP_POLL_INTERVAL);
                continue;
            }
            // A timer or a reply may have woken a thread meanwhile, so this check comes last.
            if by > pace.grain && !nodes.iter().all(Node::has_rested_since_last_look) {
                by = pace.step(&[IMMINENT]);
            }
        }
        for (node, files) in nodes.iter().zip(&files) {
            if skipped == 0 || by > total / 2 {
                unskipped::report_waits(&node.processes, &node.clock.errands);
            }
            node.skip(by, files, has_timers);
            let fault = Injected {
                fault: ClockFault::Skip(Duration::ZERO),
                at: Duration::ZERO,
            };
            witnesses.extend((skipped == 0).then(|| node.clock.readers.watch(fault)));
        }
        pace.record(by);
        (skipped, last_step) = (skipped + by, now);
    }
}

impl Node<'_> {
    fn files(&self) -> Vec<OpenTimer> {
        open_timers::find(&self.processes, Kind::Monotonic, &self.clock.errands)
    }

    /// Returns the remaining time and the whole length of each wait and timerfd.
    fn timers(&self, files: &[OpenTimer]) -> Vec<(i64, i64)> {
        let (state, now) = (&mut *self.clock.state.lock(), time::monotonic());
        let waits = state
            .members
            .waits(|_| true)
            .map(|(_, wait)| match wait.due - now {
                ..=0 => IMMINENT,
                left => (left, wait.length),
            });
        let others = files
            .iter()
            .map(|it| time::timer_left(&it.file))
            .chain(state.timers.dues().map(|due| due - now));
        waits
            .chain(others.filter(|left| *left > 0).map(|left| (left, left)))
            .collect()
    }

    /// A reply takes real time if it crosses a test network, or comes from a process with another
    /// clock.
    fn may_await_reply(&self) -> bool {
        let sockets = |pid| {
            ProcDir::Id(pid)
                .sockets()
                .into_iter()
                .flat_map(move |(fd, _)| copy_descriptor(pid, fd))
        };
        self.processes
            .keys()
            .copied()
            .flat_map(sockets)
            .filter_map(time::unanswered_for)
            .any(|time| time < REPLY)
    }

    fn skip(&self, by: i64, files: &[OpenTimer], has_timers: bool) {
        let (clock, state) = (self.clock, &mut *self.clock.state.lock());
        self.awake
            .iter()
            .for_each(|(tid, _)| state.members.note(*tid).is_outdated = true);
        state.alarms.report(&self.processes, &clock.errands);
        open_timers::shorten(files, by);
        clock.change(state, |old| old.after(by), |_| true);
        if has_timers {
            clock.readers.pages.mark_read(false);
        }
    }
}
