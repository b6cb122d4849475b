//! Lets time pass on several clocks at once.

mod activity;
mod node_step;
mod pace;
mod rest;

use std::time::Duration;

use peer_base::util::timeouts::STOP_POLL_INTERVAL;
use peer_report::facts::clock_fault::ClockFault;

use self::node_step::FrozenNode;
use self::pace::{Pace, PendingTimer};
use self::rest::FULL_PATIENCE;
use crate::deadlines::unskipped;
use crate::formula::nanos;
use crate::interface::{ClockError, InjectedFault, ReadWitness};
use crate::os::time;
use crate::state::SharedClock;

/// See `Clock::skip`. The clocks are distinct, and sorted by address.
pub(crate) fn skip(
    clocks: &[&SharedClock],
    total: Duration,
    goes_on: Option<&dyn Fn() -> bool>,
) -> Result<Vec<ReadWitness>, ClockError> {
    let total = nanos(total);
    let is_stepped = goes_on.is_some();
    let began = time::monotonic();

    let mut patience = FULL_PATIENCE;
    let mut pace = Pace::new(total);
    let mut skipped = 0;
    let mut last_step_at = began;
    let mut witnesses = Vec::new();
    loop {
        let _turns: Vec<_> = clocks.iter().map(|clock| clock.take_turn()).collect();
        for clock in clocks {
            clock.check_skip(total - skipped)?;
        }
        let activities = rest::freeze_at_rest(clocks, &mut patience);
        let now = time::monotonic();

        // The real time of a run is a part of it.
        let real_time = if is_stepped { now - began } else { 0 };
        let mut step = total - skipped - real_time;
        if step <= 0 || goes_on.is_some_and(|goes_on| !goes_on()) {
            rest::thaw(clocks);
            return Ok(witnesses);
        }

        let nodes: Vec<_> = activities.into_iter().map(FrozenNode::new).collect();
        let mut timers: Vec<_> = nodes.iter().flat_map(FrozenNode::timers).collect();
        let has_timers = !timers.is_empty();
        if is_stepped {
            if patience < FULL_PATIENCE {
                // The next timer of a thread that runs is not known.
                timers.push(PendingTimer::IMMINENT);
            }
            step = step.min(pace.next_step(&timers));

            let may_wait = now - last_step_at < pace.reply_allowance(step);
            if may_wait && nodes.iter().any(FrozenNode::may_await_reply) {
                rest::thaw(clocks);
                std::thread::park_timeout(STOP_POLL_INTERVAL);
                continue;
            }

            // A timer or a reply may have woken a thread meanwhile, so this check comes last.
            let has_rested = |node: &FrozenNode| node.activity.has_rested_since_last_look();
            if step > pace.grain && !nodes.iter().all(has_rested) {
                step = pace.next_step(&[PendingTimer::IMMINENT]);
            }
        }

        let is_first_step = skipped == 0;
        for node in &nodes {
            let clock = node.activity.clock;
            if is_first_step || step > total / 2 {
                unskipped::report_waits(&node.activity.processes, &clock.escapes);
            }
            node.skip(step, has_timers);
            if is_first_step {
                witnesses.push(watch_skip(clock));
            }
        }
        pace.record_step(step);
        skipped += step;
        last_step_at = now;
    }
}

/// Returns a witness for the skip that has just been published.
fn watch_skip(clock: &SharedClock) -> ReadWitness {
    // Only the kind of the fault matters to a witness.
    clock.reads.watch(InjectedFault {
        fault: ClockFault::Skip(Duration::ZERO),
        at: Duration::ZERO,
    })
}
