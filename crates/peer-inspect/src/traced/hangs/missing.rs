//! Finds the threads and tasks that have disappeared from a node, by comparing nodes that run the
//! same executable.
//!
//! A task that only the leader had, or that has ended on all nodes, leaves no trace. A node is left
//! out of the comparison if it is sampled while it starts a thread or polls its async `main`.

use std::collections::HashMap;

use peer_base::diag::hang::MissingParties;
use peer_base::util::sort;

use super::graph::NodeState;
use crate::traced::actor::{Actor, Resource, Spawned};

/// A node, and how many threads and tasks of each kind it has.
type Sibling<'a> = (NodeState<'a>, &'a Spawned);

/// Returns what is missing in each of these groups of nodes, in an order that is the same in every
/// run.
pub(crate) fn of<'a>(groups: impl Iterator<Item = &'a [Sibling<'a>]>) -> Vec<MissingParties> {
    let mut all: Vec<_> = groups.flat_map(among).collect();
    sort::by_key(&mut all, |it| (it.node.clone(), it.example.clone()));
    all
}

/// Returns the kinds of threads and tasks that are missing from a node. A kind is missing if all
/// other nodes have the same count of it, and this node has fewer. At least three nodes are needed
/// to tell which node is unusual.
fn among(siblings: &[Sibling<'_>]) -> Vec<MissingParties> {
    let mut all = Vec::new();
    for (at, (node, own)) in siblings.iter().enumerate().filter(|_| siblings.len() > 2) {
        let others: Vec<_> = siblings
            .iter()
            .enumerate()
            .filter(|(other, _)| *other != at)
            .map(|(_, it)| it)
            .collect();
        // Skip a node with a kind of thread or task that no other node has. Such a node has a
        // different role: it may be the leader, for example.
        if background(node)
            .keys()
            .any(|spawned| others.iter().all(|(_, all)| !all.contains_key(spawned)))
        {
            continue;
        }
        let (other, usual) = others[0];
        for (spawned, actor) in background(other) {
            let counts = [own, usual].map(|all| all.get(&spawned).copied().unwrap_or(0));
            if counts[0] < counts[1]
                && others
                    .iter()
                    .all(|(_, all)| all.get(&spawned) == Some(&counts[1]))
            {
                all.extend(actor.party(other.id, None).map(|example| MissingParties {
                    node: node.id.clone(),
                    counts,
                    example,
                }));
            }
        }
    }
    all
}

/// Returns one actor of each kind that the node has spawned. Actors that serve clients are
/// excluded, because they come and go. So are actors whose socket was opened after the node's
/// sockets were read.
fn background<'a>(node: &NodeState<'a>) -> HashMap<u64, &'a Actor> {
    let is_passing = |resource| match resource {
        Resource::Socket(descriptor) => (node.sockets.open.get(&descriptor))
            .is_none_or(|it| !it.is_listener && node.sockets.listener(it.endpoint.local).is_some()),
        _ => false,
    };
    let mut kinds: HashMap<_, _> = node
        .actors
        .iter()
        .map(|actor| (actor.spawned, actor))
        .collect();
    kinds.retain(|spawned, actor| {
        *spawned != 0 && !actor.is_handler && !actor.resources().any(is_passing)
    });
    kinds
}

#[cfg(test)]
mod tests {
    use peer_base::diag::location::Location;
    use peer_base::diag::node_id::NodeId;
    use peer_base::diag::stack_frame::StackFrame;

    use super::*;
    use crate::traced::actor::Holding;
    use crate::traced::sockets::Sockets;

    /// Returns the counts of each missing kind of task, given the kinds that each node has spawned.
    fn missing(nodes: &[&[u64]]) -> Vec<[usize; 2]> {
        let (id, sockets) = (NodeId::named("a"), Sockets::default());
        let place = |kind: u64| Location::parse(&format!("src/kv.rs:{kind}")).unwrap();
        let frames = |kind| {
            [StackFrame::with_location(
                "kv::flush".into(),
                place(kind),
                "",
            )]
            .into()
        };
        let node = |all: &&[u64]| {
            let actors: Vec<_> = all
                .iter()
                .map(|it| Actor {
                    spawned: *it,
                    frames: frames(*it),
                    ..Actor::default()
                })
                .collect();
            let counts: Spawned = all
                .iter()
                .map(|it| (*it, all.iter().filter(|other| *other == it).count()))
                .collect();
            (actors, counts)
        };
        let nodes: Vec<_> = nodes.iter().map(node).collect();
        let states: Vec<_> = nodes
            .iter()
            .map(|(actors, counts)| {
                (
                    NodeState {
                        id: &id,
                        actors,
                        sockets: &sockets,
                    },
                    counts,
                )
            })
            .collect();
        of([&states[..]].into_iter())
            .iter()
            .map(|missing| missing.counts)
            .collect()
    }

    #[test]
    fn a_task_with_a_new_socket_is_no_background_work() {
        let holder = Actor {
            spawned: 8,
            holds: vec![Holding::Sure(Resource::Socket(3))],
            ..Actor::default()
        };
        let actors = [
            Actor {
                spawned: 7,
                ..Actor::default()
            },
            holder,
        ];
        let node = NodeState {
            id: &NodeId::named("a"),
            actors: &actors,
            sockets: &Sockets::default(),
        };
        assert_eq!(background(&node).into_keys().collect::<Vec<_>>(), [7]);
    }

    #[test]
    fn missing_tasks_are_listed_in_the_order_of_their_lines() {
        let all: Vec<u64> = (1..=9).flat_map(|kind| vec![kind; kind as usize]).collect();
        assert_eq!(
            missing(&[&all, &[], &all]),
            (1..=9).map(|count| [0, count]).collect::<Vec<_>>()
        );
    }

    #[test]
    fn a_task_is_missing_only_if_all_other_nodes_agree() {
        assert_eq!(missing(&[&[7], &[], &[7]]), [[0, 1]]);
        assert_eq!(missing(&[&[7, 7], &[7, 7], &[7]]), [[1, 2]]);
        for nodes in [
            &[&[7][..], &[], &[]][..],
            &[&[7], &[]],
            &[&[7], &[7], &[7]],
            &[&[7], &[], &[7, 7]],
            &[&[7], &[8], &[7]],
        ] {
            assert!(missing(nodes).is_empty(), "{nodes:?}");
        }
    }
}
