//! A snapshot of several nodes. Their stacks are unwound on first use.
//!
//! A report uses the same moment for all nodes: the present, or the last snapshot of an unanswered
//! request if that shows more of the request.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::OnceLock;
use std::thread;
use std::time::{Duration, Instant};

use peer_base::diag::hang::{HangEvidence, MissingParties, PartyActivity};
use peer_base::diag::node_id::NodeId;
use peer_base::util::timeouts;

use super::code::names::Lines;
use super::hangs::findings::Findings;
use super::hangs::graph::NodeState;
use super::hangs::inspect::Inspection;
use super::hangs::requests::{self, Clients, Framing};
use super::hangs::{listing, missing};
use super::progress::Baseline;
use super::sample::Sample;
use super::thread::Thread;
use super::traffic::connections::Tracked;
use super::traffic::snapshots::Past;
use super::traffic::unanswered;
use super::{module, unwind};
use crate::view::{NodeStacks, ObservedConnection, RemoteFunctionPaths};

pub(super) struct Node {
    pub(super) id: NodeId,
    /// The node's process id, if it runs on this machine.
    pub(super) pid: Option<u32>,
    pub(super) sample: Sample,
    pub(super) baseline: Baseline,
}

/// The results of inspecting all nodes.
#[derive(Default)]
pub(super) struct Found {
    pub(super) hang: HangEvidence,
    pub(super) nodes: Vec<NodeStacks>,
    pub(super) connections: Vec<ObservedConnection>,
}

#[derive(Default)]
pub(super) struct Sampled {
    pub(super) nodes: Vec<Node>,
    threads: OnceLock<Vec<Vec<Thread>>>,
    pub(super) found: OnceLock<Found>,
}

impl Sampled {
    pub(super) fn new(nodes: Vec<Node>) -> Self {
        Self {
            nodes,
            ..Self::default()
        }
    }

    /// Each node with its threads.
    pub(super) fn threads(&self) -> impl Iterator<Item = (&Node, &[Thread])> {
        let unwound = || {
            self.nodes
                .iter()
                .map(|node| unwind::threads(&node.sample, Lines::OfUser))
                .collect()
        };
        self.nodes
            .iter()
            .zip(self.threads.get_or_init(unwound).iter().map(Vec::as_slice))
    }

    /// Inspects the nodes, which must still be running.
    pub(super) fn inspect(
        &self,
        period: &Range<Instant>,
        budget: Duration,
        functions: &RemoteFunctionPaths,
    ) {
        let failed_at = period.end;
        let pids: Vec<u32> = self.nodes.iter().filter_map(|node| node.pid).collect();
        let (connections, read_at) = if pids.is_empty() {
            (Vec::new(), failed_at)
        } else {
            unanswered::read_connections()
        };
        // Fetch the earlier snapshots before the slow inspection, because a later request may
        // replace them.
        let past = unanswered::past(&pids, &connections, period);
        let all = self.side_by_side(past.as_ref(), budget);
        let framings: Vec<_> = self.nodes.iter().zip(&all).map(framing).collect();
        let clients = Clients {
            connections: &connections,
            framings: &framings,
            period,
            read_at,
        };
        let state = |(node, it)| state(node, it, None);
        let now: Vec<NodeState<'_>> = self.nodes.iter().zip(&all).map(state).collect();
        let (mut findings, mut shown, mut age) =
            (Findings::of(&now, clients, functions), now.clone(), None);
        if let Some(past) = past
            .as_ref()
            .filter(|_| all.iter().any(|node| node.earlier.is_some()))
        {
            let then: Vec<_> = self
                .nodes
                .iter()
                .zip(&all)
                .map(|(node, it)| self::state(node, it, Some(past)))
                .collect();
            let mut earlier = Findings::of(&then, clients, functions);
            if says_more(&earlier.hang, &findings.hang) {
                age = Some(failed_at.saturating_duration_since(past.at));
                date(&mut earlier.hang, &findings.hang, age, past.answered);
                (findings, shown) = (earlier, then);
            }
        }
        let Findings { mut hang, marks } = findings;
        hang.stopped = self
            .nodes
            .iter()
            .filter(|node| node.sample.is_stopped())
            .map(|node| node.id.clone())
            .collect();
        hang.missing = self.missing(&now, &all);
        let view = |(at, (state, node)): (usize, (&NodeState<'_>, &Inspection))| {
            let copied = age.filter(|_| node.earlier.is_some()).map(|age| {
                format!(
                    "this node's async tasks are shown as they were {} before the failure",
                    timeouts::format_tenths(age)
                )
            });
            NodeStacks {
                node: state.id.name.to_string(),
                stacks: listing::stacks(node, state.actors, |actor| {
                    marks.get(&(at, actor)).map_or(&[], Vec::as_slice)
                }),
                is_rust: module::executable(&self.nodes[at].sample)
                    .is_some_and(|(module, _)| module.is_rust()),
                notes: node.notes.iter().cloned().collect(),
                unrecognised: node.unrecognised.clone(),
                copied,
            }
        };
        let nodes = shown.iter().zip(&all).enumerate().map(view).collect();
        self.found.get_or_init(|| Found {
            hang,
            nodes,
            connections: of_test(&now, clients),
        });
    }

    fn side_by_side(&self, past: Option<&Past>, budget: Duration) -> Vec<Inspection> {
        thread::scope(|scope| {
            let started = self.threads().map(|(node, threads)| {
                let process = node.pid.map(|pid| (pid, &node.baseline));
                let copies = past.and_then(|past| past.memories.get(&node.pid?));
                let inspect =
                    move || Inspection::of((&node.sample, process), threads, copies, budget);
                (
                    thread::Builder::new()
                        .name("peer-tasks".to_owned())
                        .spawn_scoped(scope, inspect),
                    inspect,
                )
            });
            let started: Vec<_> = started.collect();
            started
                .into_iter()
                .map(|(it, inspect)| {
                    it.map_or_else(
                        |_| inspect(),
                        |it| it.join().unwrap_or_else(|_| Inspection::failed()),
                    )
                })
                .collect()
        })
    }

    /// Finds missing threads and tasks by comparing nodes that run the same executable and were
    /// inspected completely. A node is not compared if it was sampled at a moment that hides some
    /// of its work.
    fn missing(&self, states: &[NodeState<'_>], all: &[Inspection]) -> Vec<MissingParties> {
        let mut executables = HashMap::<_, Vec<_>>::new();
        for (((node, threads), state), inspection) in self.threads().zip(states).zip(all) {
            let is_awake = |tid| node.sample.awake.contains(&tid);
            let is_unclear = threads
                .iter()
                .any(|thread| thread.tid.is_some_and(is_awake) && thread.hides_its_work());
            // Skip a node that runs no user code, because it has a different role.
            if inspection.is_complete() && !inspection.spawned.is_empty() && !is_unclear {
                executables
                    .entry(&node.sample.executable.0)
                    .or_default()
                    .push((*state, &inspection.spawned));
            }
        }
        missing::of(executables.values().map(Vec::as_slice))
    }
}

/// Returns a node's current state, or its state in the `past` snapshot. Parts that the snapshot
/// lacks are taken from the current state.
fn state<'a>(node: &'a Node, inspection: &'a Inspection, past: Option<&'a Past>) -> NodeState<'a> {
    let actors = inspection
        .earlier
        .as_ref()
        .filter(|_| past.is_some())
        .unwrap_or(&inspection.actors);
    let sockets = past
        .and_then(|past| past.sockets.get(&node.pid?))
        .unwrap_or(&inspection.sockets);
    NodeState {
        id: &node.id,
        actors,
        sockets,
    }
}

fn framing((node, inspection): (&Node, &Inspection)) -> Framing {
    match module::executable(&node.sample).filter(|_| !inspection.sockets.open.is_empty()) {
        Some((module, _)) if module.has_hyper() => Framing::Http2,
        Some((module, _)) if module.is_rust() && inspection.is_complete() => Framing::Plain,
        _ => Framing::Unknown,
    }
}

/// Returns whether the earlier heap copies reveal more about the unanswered requests than the
/// current state does. Always returns false if the current state has more cycles or stalls, because
/// a report that is based on the earlier copies would omit them.
fn says_more(earlier: &HangEvidence, now: &HangEvidence) -> bool {
    let shown = |hang: &HangEvidence| -> usize {
        let first = hang
            .requests
            .iter()
            .filter_map(|request| request.chain.parties.first());
        let is_held_up = hang.cycles.iter().any(|cycle| cycle.holds_up_request);
        first
            .map(|party| {
                if party.state == PartyActivity::Moves {
                    1
                } else {
                    2
                }
            })
            .sum::<usize>()
            + usize::from(is_held_up)
    };
    let hides = now.cycles.len() > earlier.cycles.len() || now.stalls.len() > earlier.stalls.len();
    !hides && shown(earlier) > shown(now)
}

/// Sets `age` on the requests and cycles that appear in the earlier heap copies but not in the
/// current state. Such a request may have been `answered`, on a port and after a time.
fn date(
    earlier: &mut HangEvidence,
    now: &HangEvidence,
    age: Option<Duration>,
    answered: Option<(u16, Duration)>,
) {
    for request in &mut earlier.requests {
        request.age = age.filter(|_| !now.requests.iter().any(|it| it.chain == request.chain));
        if let Some((port, waited)) = answered
            && port == request.port
            && request.age.is_some()
            && request.waited.is_none()
        {
            (request.waited, request.is_answered) = (Some(waited), true);
        }
    }
    for cycle in &mut earlier.cycles {
        cycle.age = age.filter(|_| {
            !now.cycles.iter().any(|it| {
                cycle
                    .members
                    .iter()
                    .all(|member| it.members.contains(member))
            })
        });
    }
}

/// The connections of this process that lead to these nodes.
fn of_test(nodes: &[NodeState<'_>], clients: Clients<'_>) -> Vec<ObservedConnection> {
    let connection = |tracked @ Tracked { endpoint, seen, .. }| {
        let node = requests::server(nodes.iter().map(|node| node.sockets), endpoint)?;
        let unanswered_since = clients
            .last_request(&tracked, node, None)
            .and_then(|last| last.unanswered_since());
        Some(ObservedConnection {
            node: nodes[node].id.clone(),
            port: endpoint.remote.port(),
            seen,
            unanswered_since,
        })
    };
    clients
        .connections
        .iter()
        .copied()
        .filter_map(connection)
        .collect()
}
