//! Which threads and tasks of a node wait for which others.

use std::collections::{BTreeMap, BTreeSet};

use super::actor::{Actor, Progress, WaitKind};

pub(super) struct Graph<'a> {
    actors: &'a [Actor],
    /// The actors that may hold each awaited resource. A guard that was dropped can still be seen in memory.
    holders: BTreeMap<u64, Vec<usize>>,
}

impl<'a> Graph<'a> {
    pub(super) fn of(actors: &'a [Actor]) -> Self {
        let mut holders: BTreeMap<_, _> =
            actors.iter().filter_map(|it| Some((it.wait()?.resource?, Vec::new()))).collect();
        for (at, actor) in actors.iter().enumerate() {
            // A task that has sent a request may keep the bytes of its sender.
            let own = actor.wait().filter(|wait| wait.kind == WaitKind::Reply).and_then(|wait| wait.resource);
            for resource in actor.resources().filter(|resource| Some(*resource) != own) {
                holders.entry(resource).and_modify(|all| all.push(at));
            }
        }
        // The likely holder comes first: one that moves, then one that does not wait for the same resource.
        for (resource, all) in &mut holders {
            all.sort_by_key(|at| {
                let (actor, wait) = (&actors[*at], actors[*at].wait());
                (
                    actor.progress == Progress::None,
                    wait.is_some_and(|it| it.resource == Some(*resource)),
                    !actor.is_notable(),
                )
            });
        }
        Self { actors, holders }
    }

    /// The actor that holds what this one waits for.
    pub(super) fn holder(&self, of: usize) -> Option<usize> {
        self.holders.get(&self.actors[of].wait()?.resource?)?.first().copied()
    }

    /// Actors that each wait for the next one, and for nothing else.
    pub(super) fn cycle(&self) -> Option<Vec<usize>> {
        let awaited = |at: usize| match (&self.actors[at].waits[..], self.actors[at].progress) {
            // Another task of a set may end, and permits may lie anywhere.
            ([only], Progress::None) if !matches!(only.kind, WaitKind::JoinAny | WaitKind::Permit) => only.resource,
            _ => None,
        };
        // A resource may become free if one of its holders can go on. Then those that wait for it can go on, too.
        let (mut next, mut behind) = (Vec::new(), BTreeMap::<u64, Vec<u64>>::new());
        for (resource, holders) in &self.holders {
            next.extend(holders.is_empty().then_some(*resource));
            for holder in holders {
                awaited(*holder).map_or(&mut next, |other| behind.entry(other).or_default()).push(*resource);
            }
        }
        let mut free = BTreeSet::new();
        while let Some(resource) = next.pop() {
            free.insert(resource);
            next.extend(behind.remove(&resource).unwrap_or_default());
        }
        let stuck = (0..self.actors.len()).find(|at| awaited(*at).is_some_and(|it| !free.contains(&it)))?;
        let mut seen = BTreeSet::new();
        let chain = |from| std::iter::successors(self.holder(from), |at| self.holder(*at));
        let first = chain(stuck).find(|at| !seen.insert(*at))?;
        Some(std::iter::once(first).chain(chain(first).take_while(|at| *at != first)).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::super::actor::{Holding, Wait};
    use super::*;

    fn actor(waits: &[u64], holds: &[u64]) -> Actor {
        let waits = waits.iter().map(|lock| Wait { kind: WaitKind::Lock, resource: Some(*lock) }).collect();
        Actor { waits, holds: holds.iter().copied().map(Holding::Resource).collect(), ..Actor::default() }
    }

    #[test]
    fn a_cycle_of_locks_is_a_deadlock() {
        let cycle = |actors: &[Actor]| Graph::of(actors).cycle();
        assert_eq!(cycle(&[actor(&[1], &[]), actor(&[1], &[3, 2]), actor(&[2], &[1])]), Some(vec![2, 1]));
        assert_eq!(cycle(&[actor(&[1], &[1])]), Some(vec![0]));
        assert_eq!(cycle(&[actor(&[1], &[2]), actor(&[], &[1])]), None);
        assert_eq!(cycle(&[actor(&[1], &[2]), actor(&[2], &[1]), actor(&[], &[2])]), None, "another may hold it");
        assert_eq!(cycle(&[actor(&[1], &[2]), actor(&[2, 3], &[1])]), None, "a `select!` has a way out");
        assert_eq!(cycle(&[actor(&[1], &[2]), Actor { progress: Progress::Moves, ..actor(&[2], &[1]) }]), None);
    }
}
