//! Finds a moment at which the nodes can skip.
//!
//! A thread that has read the time, and is about to wait for a duration that it has computed from
//! it, would miss a skip. So a skip freezes the clocks, and goes ahead if each thread is then
//! asleep. In a node that never rests, the threads that run get a spurious wake-up from their next
//! wait.

use std::time::Duration;

use super::activity::NodeActivity;
use super::patience::{Patience, WaitCost};
use crate::formula::{Nanos, duration};
use crate::os::time;
use crate::state::SharedClock;

const MAX_PAUSE_BETWEEN_LOOKS: Duration = Duration::from_millis(20);

pub(super) struct FrozenClocks<'a> {
    pub(super) nodes: Vec<NodeActivity<'a>>,
    pub(super) outcome: RestOutcome,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum RestOutcome {
    AtRest,
    /// The patience was used up, mostly by threads that ran.
    Computing,
    /// The patience was used up, mostly while no thread could run.
    HeldUp,
    /// The skip no longer needed the wait.
    Abandoned,
}

/// Freezes the clocks when their nodes rest, when `patience` is used up, or when the wait
/// `is_needless` at its cost so far.
pub(super) fn freeze_at_rest<'a>(
    clocks: &[&'a SharedClock],
    patience: &mut Patience,
    is_needless: impl Fn(&WaitCost) -> bool,
) -> FrozenClocks<'a> {
    for clock in clocks {
        clock.tracer_requests.wait();
    }

    let mut nodes: Vec<_> = clocks
        .iter()
        .map(|clock| NodeActivity::new(clock))
        .collect();
    let mut meter = CostMeter::new();
    let mut has_seen_uncertain_rest = false;
    let is_at_rest = loop {
        // Check that all threads sleep before freezing the clocks, because a running thread would
        // spin on a frozen clock.
        let seems_at_rest = look_at_all(&mut nodes);
        let cpu_time = total_cpu_time(&nodes);
        meter.record_look(&nodes);
        let is_overdue = patience.is_used_up(&meter.cost) || is_needless(&meter.cost);

        if seems_at_rest || is_overdue {
            freeze(clocks);
            let is_at_rest = look_at_all(&mut nodes);
            // The rest is certain only if no thread has run during the look. A fast timer may never
            // allow that, so the second uncertain rest is accepted.
            let is_certain = total_cpu_time(&nodes) == cpu_time;

            if is_overdue || (is_at_rest && (is_certain || has_seen_uncertain_rest)) {
                break is_at_rest;
            }
            has_seen_uncertain_rest |= is_at_rest;
            thaw(clocks);
        }

        // No event tells that a thread of another process has gone to sleep. The pauses
        // grow with the wait, and lengthen it by at most a sixteenth.
        let pause = duration(meter.cost.real_time / 16).min(MAX_PAUSE_BETWEEN_LOOKS);
        std::thread::park_timeout(pause);
    };

    let outcome = if is_at_rest {
        RestOutcome::AtRest
    } else if !patience.is_used_up(&meter.cost) {
        RestOutcome::Abandoned
    } else if meter.cost.blocked_time < meter.cost.real_time / 2 {
        RestOutcome::Computing
    } else {
        RestOutcome::HeldUp
    };

    patience.record_wait(is_at_rest);
    for node in &nodes {
        remember_outcome(node.clock, outcome, patience);
        wait_until_served(node, patience.catch_up_time());
    }
    FrozenClocks { nodes, outcome }
}

/// Saves the next skips from waiting as long for a node that never rests.
fn remember_outcome(clock: &SharedClock, outcome: RestOutcome, patience: &Patience) {
    let tried_in_vain = &mut clock.state.lock().patience_tried_in_vain;
    match outcome {
        RestOutcome::AtRest => *tried_in_vain = 0,
        RestOutcome::Computing => *tried_in_vain = patience.full.max(*tried_in_vain),
        RestOutcome::HeldUp | RestOutcome::Abandoned => {}
    }
}

/// Adds up the cost of one wait for rest.
struct CostMeter {
    cost: WaitCost,
    began: Nanos,
    /// The processor time of the nodes at the previous look.
    last_cpu_time: Option<Nanos>,
}

impl CostMeter {
    fn new() -> Self {
        Self {
            cost: WaitCost::default(),
            began: time::monotonic(),
            last_cpu_time: None,
        }
    }

    fn record_look(&mut self, nodes: &[NodeActivity]) {
        let real_time = time::monotonic() - self.began;
        if nodes.iter().all(|node| node.running_thread().is_none()) {
            self.cost.blocked_time += real_time - self.cost.real_time;
        }
        self.cost.real_time = real_time;

        // The sum falls when a process ends.
        let cpu_time = total_cpu_time(nodes);
        self.cost.cpu_time += (cpu_time - self.last_cpu_time.unwrap_or(cpu_time)).max(0);
        self.last_cpu_time = Some(cpu_time);
    }
}

fn freeze(clocks: &[&SharedClock]) {
    for clock in clocks {
        clock.reads.pages.freeze();
    }
}

pub(super) fn thaw(clocks: &[&SharedClock]) {
    for clock in clocks {
        clock.reads.pages.thaw();
    }
}

/// Looks at each node, even after one that does not rest. Returns whether all rest.
fn look_at_all(nodes: &mut [NodeActivity]) -> bool {
    let mut all_rest = true;
    for node in nodes {
        all_rest &= node.look();
    }
    all_rest
}

fn total_cpu_time(nodes: &[NodeActivity]) -> Nanos {
    nodes.iter().map(|node| node.cpu_time).sum()
}

/// Lets the clock learn of the waits that the node has already begun.
fn wait_until_served(node: &NodeActivity, limit: Nanos) {
    let deadline = time::monotonic() + limit;
    while !node.are_calls_served() && time::monotonic() < deadline {
        std::thread::yield_now();
    }
}
