//! Finds a moment at which the nodes can skip.
//!
//! A thread that has read the time, and is about to wait for a duration that it has computed from
//! it, would miss a skip. So a skip freezes the clocks, and goes ahead if each thread is then
//! asleep. In a node that never rests, the threads that run get a spurious wake-up from their next
//! wait.

use std::time::Duration;

use super::activity::NodeActivity;
use crate::formula::{Nanos, SECOND};
use crate::os::time;
use crate::state::SharedClock;

/// The processor time that the nodes may use while a skip waits for them to rest.
pub(crate) const FULL_PATIENCE: Nanos = SECOND / 10;
const MIN_PATIENCE: Nanos = FULL_PATIENCE / 100;
/// The real time of that wait is limited to this multiple, which leaves room for a busy machine.
const MAX_SLOWDOWN: i64 = 50;

/// Freezes the clocks when their nodes rest, or else when `patience` is used up. In that case, the
/// next wait is half as long.
pub(crate) fn freeze_at_rest<'a>(
    clocks: &[&'a SharedClock],
    patience: &mut Nanos,
) -> Vec<NodeActivity<'a>> {
    for clock in clocks {
        clock.tracer_requests.wait();
    }

    let began = time::monotonic();
    let mut nodes: Vec<_> = clocks
        .iter()
        .map(|clock| NodeActivity::new(clock))
        .collect();
    let mut first_cpu_time = None;
    let mut has_seen_uncertain_rest = false;
    loop {
        // Check that all threads sleep before freezing the clocks, because a running thread would
        // spin on a frozen clock.
        let seems_at_rest = look_at_all(&mut nodes);
        let cpu_time = total_cpu_time(&nodes);
        let used_cpu_time = cpu_time - *first_cpu_time.get_or_insert(cpu_time);
        let waited = time::monotonic() - began;
        let is_overdue = used_cpu_time > *patience || waited > MAX_SLOWDOWN * *patience;

        if seems_at_rest || is_overdue {
            freeze(clocks);
            let is_at_rest = look_at_all(&mut nodes);
            // The rest is certain only if no thread has run during the look. A fast timer may never
            // allow that, so the second uncertain rest is accepted.
            let is_certain = total_cpu_time(&nodes) == cpu_time;

            if is_overdue || (is_at_rest && (is_certain || has_seen_uncertain_rest)) {
                *patience = if is_at_rest {
                    FULL_PATIENCE
                } else {
                    (*patience / 2).max(MIN_PATIENCE)
                };
                for node in &nodes {
                    wait_until_served(node, *patience);
                }
                return nodes;
            }
            has_seen_uncertain_rest |= is_at_rest;
            thaw(clocks);
        }

        // No event tells that a thread of another process has gone to sleep.
        std::thread::park_timeout(Duration::from_nanos(waited as u64 / 16));
    }
}

fn freeze(clocks: &[&SharedClock]) {
    for clock in clocks {
        clock.reads.pages.freeze();
    }
}

pub(crate) fn thaw(clocks: &[&SharedClock]) {
    for clock in clocks {
        clock.reads.pages.thaw();
    }
}

/// Looks at each node, and returns whether all rest.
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
