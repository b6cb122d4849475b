//! Decides whether a wait for a file lock can end.
//!
//! A file lock belongs to a process, so any of its threads and tasks may release the lock. The wait
//! is endless only if all of them are stuck, in each process that shares the lock. One such lock is
//! enough, because a request needs all conflicting locks to be released.
//!
//! A process that the graph lacks is never stuck. That is so for the test, and for a child process.

use peer_base::diag::file_lock::LockProcess;

use super::graph::{WaitGraph, Waiter, find_waiter};
use crate::traced::actor::Actor;
use crate::traced::file_locks::BlockedLocker;

/// How much must be known of the processes that hold a file lock, for that lock to count as stuck.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum HolderEvidence {
    /// All of their actors are stuck.
    Complete,
    /// One of their threads is stuck in a wait for another file lock. That proves nothing.
    Partial,
}

/// Returns the one of the `stuck` actors that most likely keeps `locker` waiting, or `None` if the
/// wait may end.
pub(super) fn find_stuck_holder(
    graph: &WaitGraph<'_>,
    locker: &BlockedLocker,
    stuck: &[Waiter],
    required: HolderEvidence,
) -> Option<Waiter> {
    let is_stuck_process = |process: &LockProcess| is_stuck(graph, process, stuck);
    let holders: Vec<&LockProcess> = locker
        .holders_by_lock
        .iter()
        .filter(|holders| {
            required == HolderEvidence::Partial || holders.iter().all(is_stuck_process)
        })
        .flatten()
        .collect();

    let in_holder = stuck.iter().copied().filter(|waiter| {
        let node = graph.nodes[waiter.id.node].id;
        holders.iter().any(|holder| holder.is_peer(node))
    });
    let awaited_lock = |waiter: &Waiter| {
        let other = graph.actor(waiter.id).file_lock.as_ref()?;
        Some(&other.wait.lock)
    };
    let waits_for_other_lock =
        |waiter: &Waiter| awaited_lock(waiter).is_some_and(|lock| *lock != locker.wait.lock);

    let most_likely = in_holder.clone().find(waits_for_other_lock);
    match required {
        HolderEvidence::Partial => most_likely,
        HolderEvidence::Complete => {
            most_likely.or_else(|| in_holder.min_by_key(|waiter| awaited_lock(waiter).is_none()))
        }
    }
}

/// Whether the process is a node of which all actors that could release a lock are `stuck`.
fn is_stuck(graph: &WaitGraph<'_>, process: &LockProcess, stuck: &[Waiter]) -> bool {
    let Some(node) = graph.nodes.iter().position(|node| process.is_peer(node.id)) else {
        return false;
    };

    !graph.nodes[node].has_hidden_work
        && graph
            .actors()
            .filter(|(id, actor)| id.node == node && can_release_lock(actor))
            .all(|(id, _)| find_waiter(stuck, id).is_some())
}

/// The future of a connection releases no lock, and that of `block_on` is an actor of its own.
fn can_release_lock(actor: &Actor) -> bool {
    let is_library_future = !actor.is_thread && actor.frames.is_empty();
    !is_library_future && !actor.only_awaits_future()
}
