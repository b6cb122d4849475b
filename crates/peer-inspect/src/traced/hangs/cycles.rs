//! Finds the cycles of the wait-for graph that may be deadlocks.
//!
//! The search first assumes that every waiting actor without progress is stuck. It then withdraws
//! that assumption wherever a wait may still end: a target may become free if it has no known
//! holder, or if one of its holders is not stuck. The actors that wait for such a target are not
//! stuck either, which may free further targets.
//!
//! ```text
//! actor    holds    waits for    result
//! A        1        2            stuck
//! B        2, 5     1            stuck
//! C                 5            stuck, but only behind the cycle of A and B
//! D        3                     not stuck, so 3 may become free
//! E        4        3            not stuck because of D, so 4 may become free
//! F                 4            not stuck because of E
//! ```
//!
//! From each stuck actor, the search then goes to the most likely holder of its target, until an
//! actor repeats. Here that finds the cycle of A and B.
//!
//! Two rules prevent false deadlocks:
//!
//! - Memory still contains guards that have been dropped, so a target may appear to have several
//!   holders. A cycle counts only if all of them are stuck.
//! - An actor that is reading from a connection does not owe a reply on it. Otherwise every idle
//!   connection would be a cycle.
//!
//! A file lock has processes as its holders, so the module `lock_holders` decides for it.

use std::collections::{HashMap, HashSet};

use peer_base::diag::hang::CycleEscape;

use super::graph::{ActorId, Target, WaitGraph, Waiter, find_waiter};
use super::lock_holders::{HolderEvidence, find_stuck_holder};
use crate::traced::actor::{Actor, Holding, Resource, WaitKind};
use crate::traced::sockets::Endpoint;

pub(super) struct Cycle {
    /// Each member waits for the next one, and the last member waits for the first.
    pub(super) members: Vec<Waiter>,
    /// The event that could break the cycle, if there is one.
    pub(super) escape: Option<CycleEscape>,
}

/// Returns all cycles. Those that nothing can break come first.
pub(super) fn find_cycles(graph: &WaitGraph<'_>) -> Vec<Cycle> {
    let mut cycles = Vec::new();
    let mut visited = HashSet::new();

    // Each pass counts more actors as stuck. The passes share `visited`, so a cycle is found only
    // in the first pass in which all its members are stuck.
    for escape in [
        None,
        Some(CycleEscape::Timer),
        Some(CycleEscape::Other),
        Some(CycleEscape::FileLockRelease),
    ] {
        let stuck = find_stuck_waiters(graph, escape);
        for start in &stuck {
            if let Some(members) = walk_to_cycle(graph, &stuck, escape, *start, &mut visited)
                && !has_idle_connection(graph, &members)
            {
                cycles.push(Cycle { members, escape });
            }
        }
    }
    cycles
}

/// Goes from `start` through the `stuck` actors, each time to the most likely holder of the awaited
/// target. Returns the members of the cycle that this walk closes. Returns `None` if the walk ends,
/// or joins an earlier walk.
fn walk_to_cycle(
    graph: &WaitGraph<'_>,
    stuck: &[Waiter],
    ignored_escape: Option<CycleEscape>,
    start: Waiter,
    visited: &mut HashSet<ActorId>,
) -> Option<Vec<Waiter>> {
    let mut path = Vec::new();
    let mut current = start;
    while !visited.contains(&current.id) {
        visited.insert(current.id);
        path.push(current);

        current = match &graph.actor(current.id).file_lock {
            Some(locker) => {
                find_stuck_holder(graph, locker, stuck, required_evidence(ignored_escape))?
            }
            None => find_waiter(stuck, graph.holders(current.edge.target).first()?.id)?,
        };
    }

    // The actor that was visited before is on this path, unless an earlier walk has visited it.
    let cycle_start = path.iter().position(|waiter| waiter.id == current.id)?;
    Some(path.split_off(cycle_start))
}

/// Returns whether both ends of one connection in the cycle wait for data, as in a proxy or a
/// duplex link. Such a cycle is not a deadlock, because a pending request would show up as unread
/// data.
fn has_idle_connection(graph: &WaitGraph<'_>, members: &[Waiter]) -> bool {
    let waits_for_data = |end: &Endpoint| {
        graph
            .socket(*end)
            .is_some_and(|socket| !socket.has_unread_data)
    };
    let reading_ends: HashSet<Endpoint> = members
        .iter()
        .filter_map(|member| member.edge.own_end)
        .filter(waits_for_data)
        .collect();

    reading_ends
        .iter()
        .any(|end| reading_ends.contains(&end.other_end()))
}

/// Returns the actors whose waits can never end, ordered by id. A wait with an escape, such as a
/// timeout, still counts as endless if that escape is less than or equal to `ignored_escape`. The
/// order is: no escape, `Timer`, `Other`, `FileLockRelease`.
fn find_stuck_waiters(graph: &WaitGraph<'_>, ignored_escape: Option<CycleEscape>) -> Vec<Waiter> {
    let mut stuck = graph.waiters().to_vec();
    stuck.retain(|waiter| {
        let actor = graph.actor(waiter.id);
        actor.makes_no_progress() && escape_of(actor) <= ignored_escape
    });

    // An actor that turns out not to be stuck may release the file locks of its process.
    loop {
        let releasable = find_releasable_targets(graph, &stuck, required_evidence(ignored_escape));
        let count_before = stuck.len();
        stuck.retain(|waiter| !releasable.contains(&waiter.edge.target));
        if stuck.len() == count_before {
            return stuck;
        }
    }
}

fn required_evidence(ignored_escape: Option<CycleEscape>) -> HolderEvidence {
    if ignored_escape == Some(CycleEscape::FileLockRelease) {
        HolderEvidence::Partial
    } else {
        HolderEvidence::Complete
    }
}

/// Returns the targets that may become free, given that only the `candidates` can be stuck.
fn find_releasable_targets(
    graph: &WaitGraph<'_>,
    candidates: &[Waiter],
    required: HolderEvidence,
) -> HashSet<Target> {
    let mut search = ReleaseSearch {
        candidates,
        pending: Vec::new(),
        dependents: HashMap::new(),
    };

    let mut awaited = HashSet::new();
    for waiter in candidates {
        let Some(locker) = &graph.actor(waiter.id).file_lock else {
            awaited.insert(waiter.edge.target);
            continue;
        };
        if find_stuck_holder(graph, locker, candidates, required).is_none() {
            search.pending.push(waiter.edge.target);
        }
    }

    for target in awaited {
        let holders = graph.holders(target);
        if holders.iter().all(|holder| holder.is_reader) {
            // No known actor is expected to end this wait, so the wait proves nothing.
            search.pending.push(target);
        }
        for holder in holders {
            if !holder.is_reader {
                search.add_holder(holder.id, target);
            }
        }
    }

    // Also count the holders that only their source code rules out. That is a guess, and a deadlock
    // must not be proved from a guess.
    for (id, actor) in graph.actors() {
        for holding in &actor.holds {
            if let Holding::Doubtful(address) = *holding {
                let target = Target::Local {
                    node: id.node,
                    resource: Resource::Memory(address),
                };
                search.add_holder(id, target);
            }
        }
    }

    search.propagate()
}

/// The state of the search for targets that may become free.
struct ReleaseSearch<'a> {
    /// The actors that may be stuck, ordered by id.
    candidates: &'a [Waiter],
    /// The targets that may become free, and whose dependents have not been visited yet.
    pending: Vec<Target>,
    /// For each target, the targets that its waiters hold. They may become free if it does.
    dependents: HashMap<Target, Vec<Target>>,
}

impl ReleaseSearch<'_> {
    /// Records that `held` may become free as soon as `holder` can continue.
    fn add_holder(&mut self, holder: ActorId, held: Target) {
        match find_waiter(self.candidates, holder) {
            Some(waiter) => {
                let awaited = waiter.edge.target;
                self.dependents.entry(awaited).or_default().push(held);
            }
            None => self.pending.push(held),
        }
    }

    /// Returns the pending targets, and all that depend on them directly or indirectly.
    fn propagate(mut self) -> HashSet<Target> {
        let mut releasable = HashSet::new();
        while let Some(target) = self.pending.pop() {
            releasable.insert(target);
            if let Some(dependents) = self.dependents.remove(&target) {
                self.pending.extend(dependents);
            }
        }
        releasable
    }
}

/// Returns what else could end an actor's wait if the resource that it mainly waits for never
/// becomes available.
fn escape_of(actor: &Actor) -> Option<CycleEscape> {
    let has_different_waits = actor.waits.iter().any(|wait| *wait != actor.waits[0]);
    // These waits can end without the known holder. Another task in a `JoinSet` may finish, and a
    // semaphore permit may be stored in a place that the inspection does not see.
    let may_have_other_holder =
        actor.waits_for(WaitKind::JoinAny) || actor.waits_for(WaitKind::Permit);

    if has_different_waits || may_have_other_holder {
        Some(CycleEscape::Other)
    } else if actor.has_timeout {
        Some(CycleEscape::Timer)
    } else {
        None
    }
}
