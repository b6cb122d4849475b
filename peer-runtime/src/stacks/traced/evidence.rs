//! Ranks the threads and tasks of a node by the evidence against them.

use std::collections::{BTreeMap, BTreeSet};

use super::actor::{Actor, Progress, WaitKind};
use super::graph::Graph;
use super::inspect::Inspection;
use crate::diag::stack_frame::StackFrame;

/// The score from which a suspect is a cause, and not only a candidate.
pub(super) const STRONG: u32 = 4;
/// How many holders are followed from a suspect.
const CHAIN: usize = 4;

/// Actors with the same frames and the same evidence.
pub(super) struct Group {
    pub(super) actor: Actor,
    pub(super) count: usize,
    /// Each continues "a task that ..". The most telling one comes first.
    pub(super) evidence: Vec<&'static str>,
    pub(super) score: u32,
    /// The actor that it waits for, the one that this one waits for, and so on.
    pub(super) holders: Vec<Actor>,
}

/// A node, with the evidence against its threads and tasks.
pub(super) struct Ranked {
    /// Highest score first.
    pub(super) groups: Vec<Group>,
    pub(super) deadlock: Vec<Actor>,
    pub(super) others: [usize; 2],
    pub(super) ignores_client: bool,
    pub(super) notes: BTreeSet<String>,
}

/// Where the actors of a node are.
pub(super) fn locations(node: &Inspection) -> BTreeSet<&StackFrame> {
    let mut seen = BTreeSet::new();
    node.actors.iter().filter(|actor| seen.insert(actor.frames.as_ptr())).filter_map(Actor::innermost).collect()
}

impl Ranked {
    /// `siblings` has the [`locations`] of the other nodes with the same executable.
    pub(super) fn of(node: &Inspection, siblings: &[&BTreeSet<&StackFrame>]) -> Self {
        let (actors, graph) = (&node.actors, Graph::of(&node.actors));
        let cycle = graph.cycle().unwrap_or_default();
        // Equal tasks share their frames, so thousands of them are folded without a comparison of texts.
        let mut alike = BTreeMap::new();
        for (at, actor) in actors.iter().enumerate() {
            let mut evidence = of_actor(actor, graph.holder(at).map(|holder| &actors[holder]), actors);
            evidence.extend(cycle.contains(&at).then_some((10, "is in a deadlock")));
            alike.entry((actor.frames.as_ptr(), evidence, actor.progress == Progress::None)).or_insert((at, 0)).1 += 1;
        }
        let mut groups = BTreeMap::new();
        for ((_, evidence, _), (at, count)) in alike {
            let actor = &actors[at];
            let (score, evidence) = weigh(actor, evidence, node, siblings);
            let mut seen = BTreeSet::from([at]);
            let chain =
                std::iter::successors(graph.holder(at), |at| graph.holder(*at)).take_while(|at| seen.insert(*at));
            let holders = chain.take(CHAIN).map(|at| actors[at].clone()).collect();
            let key = (std::cmp::Reverse(score), !actor.is_thread, &actor.frames, evidence.clone());
            groups.entry(key).or_insert(Group { actor: actor.clone(), count: 0, evidence, score, holders }).count +=
                count;
        }
        Self {
            groups: groups.into_values().collect(),
            deadlock: cycle.iter().map(|at| actors[*at].clone()).collect(),
            others: node.others,
            ignores_client: node.ignores_client,
            notes: node.notes.clone(),
        }
    }
}

/// The evidence that a node has against one of its actors, each with its weight.
fn of_actor(actor: &Actor, holder: Option<&Actor>, all: &[Actor]) -> Vec<(u32, &'static str)> {
    let mut evidence = Vec::new();
    match actor.progress {
        Progress::Spins if actor.is_in_runtime || !actor.is_thread => return vec![(12, "spins")],
        Progress::Spins => return vec![(5, "spins")],
        Progress::None if actor.is_notable() => {}
        Progress::Moves if actor.is_handler || actor.neglects_client => {
            return vec![(2, "is still working on a request")];
        }
        _ => return evidence,
    }
    let serves = actor.is_handler || actor.neglects_client;
    if serves || !holder.is_some_and(|it| it.progress == Progress::Moves) && !is_in_idle_pool(actor, holder, all) {
        evidence.extend(match actor.wait().map(|wait| wait.kind) {
            Some(WaitKind::Lock) => Some((4, "waits for a lock")),
            Some(WaitKind::FullChannel) => Some((4, "waits to send on a full channel")),
            Some(WaitKind::Permit) => Some((2, "waits for a semaphore")),
            _ => None,
        });
    }
    if actor.is_in_runtime {
        evidence.push((6, "blocks its async runtime"));
    }
    // A subscription looks the same, and so does a proxy for the node that really hangs.
    let weight = if actor.waits_for(WaitKind::Message) || actor.waits_for(WaitKind::Io) { 3 } else { 4 };
    if actor.is_handler {
        evidence.push((weight, "has not answered a request"));
    } else if actor.neglects_client {
        evidence.push((weight, "does not read its client's connection"));
    }
    if actor.has_unread_messages() && !actor.waits_for(WaitKind::Message) {
        // A task may take its messages in batches.
        evidence.push((if actor.waits_for(WaitKind::Timer) { 2 } else { 3 }, "leaves messages in its channel"));
    }
    evidence
}

/// Whether it waits for its turn at a shared receiver or listener: the holder runs the same function, and waits for work.
fn is_in_idle_pool(actor: &Actor, holder: Option<&Actor>, all: &[Actor]) -> bool {
    let is_idle_colleague = |other: &Actor| {
        let waits_for_work = other.waits_for(WaitKind::Message) || other.frames[0].function.contains("accept");
        let [own, others] = [actor, other].map(|it| it.innermost().map(|frame| &frame.function));
        waits_for_work && own == others
    };
    // The holder of a thread's lock is only a guess. Threads come first.
    let mut threads = all.iter().take_while(|other| actor.is_thread && other.is_thread);
    actor.waits_for(WaitKind::Lock) && (holder.is_some_and(is_idle_colleague) || threads.any(is_idle_colleague))
}

/// Adds what the other nodes show, and returns the score.
fn weigh(
    actor: &Actor,
    mut evidence: Vec<(u32, &'static str)>,
    node: &Inspection,
    siblings: &[&BTreeSet<&StackFrame>],
) -> (u32, Vec<&'static str>) {
    let alike = siblings.iter().filter(|sibling| actor.innermost().is_some_and(|it| sibling.contains(it))).count();
    // Contention without evidence is that of an idle pool, or of a lock that changes hands.
    let is_unexplained =
        actor.progress == Progress::None && !actor.waits.iter().any(|it| it.kind.is_idle() || it.kind.is_contention());
    // A node that runs none of this code has another role.
    let has_peers = siblings.iter().any(|sibling| !sibling.is_empty());
    if alike == 0 && has_peers && actor.progress == Progress::None && (is_unexplained || !evidence.is_empty()) {
        evidence.push((1, "waits where no other node does"));
    }
    if alike == 0 && node.ignores_client && is_unexplained && actor.is_thread && !actor.is_in_runtime {
        evidence.push((3, "waits while a client gets no answer"));
    }
    let score: u32 = evidence.iter().map(|(weight, _)| weight).sum();
    let is_usual = alike > 0 && alike == siblings.len() && !actor.is_handler && !actor.neglects_client;
    (score - u32::from(is_usual && score == STRONG), evidence.into_iter().map(|(_, text)| text).collect())
}
