//! Finds a short cycle of dependencies that an isolation level forbids.
//!
//! The graph has two nodes for each transaction, its start and its commit. A dependency leads from
//! a commit to a start. Under snapshot isolation, a read-write dependency says only that the reader
//! started before the writer committed. So it leads from a start to a commit, and no cycle of that
//! graph has two adjacent read-write dependencies.

use petgraph::algo::{astar, kosaraju_scc, toposort};
use petgraph::graph::{DiGraph, EdgeReference, NodeIndex};
use petgraph::visit::EdgeRef;

use super::dependencies::{Class, Dependencies, Edge, Reason, Vertex};
use super::transaction::Isolation;

/// How many shortest paths are searched at most, and how many edges those searches may have in
/// total.
const SEARCHES: usize = 64;
const SEARCHED_EDGES: usize = 500_000;
/// The cost of a read-write dependency; others cost 1. A cycle with fewer of them is the more
/// severe anomaly.
const READ_WRITE_COST: usize = 4;

/// A dependency of a cycle: its first transaction, and the reason why that one comes before the
/// next one.
pub(super) type Link = (usize, Reason);

/// The kinds of cycles, from the most severe one. Each includes the kinds before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Shape {
    OnlyWrites,
    NoReadWrite,
    NoAdjacentReadWrite,
    Any,
}

/// An edge has `None` if it leads from the start of a transaction to its commit.
type Graph<'a> = DiGraph<(), Option<&'a Edge>>;

pub(super) fn find(dependencies: &Dependencies, isolation: Isolation) -> Option<Vec<Link>> {
    let widest = match isolation {
        Isolation::ReadCommitted => Shape::NoReadWrite,
        Isolation::Snapshot | Isolation::StrongSnapshot => Shape::NoAdjacentReadWrite,
        Isolation::Serializable | Isolation::StrictSerializable => Shape::Any,
    };
    let whole = graph(dependencies, dependencies.edges.iter(), widest);
    if toposort(&whole, None).is_ok() {
        return None;
    }
    let cyclic: Vec<&Edge> = cyclic_part(&whole)
        .edge_weights()
        .flatten()
        .copied()
        .collect();
    drop(whole);
    let shapes = [
        Shape::OnlyWrites,
        Shape::NoReadWrite,
        Shape::NoAdjacentReadWrite,
        Shape::Any,
    ];
    let mut searches = [false, true]
        .into_iter()
        .flat_map(|with_time| shapes.map(|shape| (with_time, shape)));
    searches.find_map(|(with_time, shape)| {
        let is_included = |edge: &&Edge| match edge.reason.class() {
            Class::WriteWrite => true,
            Class::WriteRead => shape >= Shape::NoReadWrite,
            Class::ReadWrite => shape >= Shape::NoAdjacentReadWrite,
            Class::RealTime => with_time,
        };
        let part = cyclic_part(&graph(
            dependencies,
            cyclic.iter().copied().filter(is_included),
            shape.min(widest),
        ));
        shortest(dependencies, &part).map(simplified)
    })
}

fn graph<'a>(
    dependencies: &Dependencies,
    edges: impl Iterator<Item = &'a Edge>,
    shape: Shape,
) -> Graph<'a> {
    let count = dependencies.transactions;
    let node = |vertex, is_commit| match vertex {
        Vertex::Transaction(index) => NodeIndex::new(2 * index + usize::from(is_commit)),
        Vertex::Junction(index) => NodeIndex::new(2 * count + index),
    };
    let mut graph = Graph::new();
    (0..2 * count + dependencies.junctions.len()).for_each(|_| _ = graph.add_node(()));
    for transaction in (0..count).map(Vertex::Transaction) {
        graph.add_edge(node(transaction, false), node(transaction, true), None);
    }
    for edge in edges {
        let is_weak =
            shape == Shape::NoAdjacentReadWrite && edge.reason.class() == Class::ReadWrite;
        graph.add_edge(
            node(edge.from, !is_weak),
            node(edge.to, is_weak),
            Some(edge),
        );
    }
    graph
}

/// Returns the nodes and edges that are part of a cycle.
fn cyclic_part<'a>(graph: &Graph<'a>) -> Graph<'a> {
    let mut components = vec![None; graph.node_count()];
    // Unlike `tarjan_scc`, this function does not recurse, so a long history cannot overflow the
    // stack.
    for (number, nodes) in kosaraju_scc(graph)
        .into_iter()
        .filter(|nodes| nodes.len() > 1)
        .enumerate()
    {
        nodes
            .into_iter()
            .for_each(|node| components[node.index()] = Some(number));
    }
    let is_inside =
        |(from, to): (NodeIndex, NodeIndex)| components[from.index()] == components[to.index()];
    graph.filter_map(
        |node, ()| components[node.index()].map(drop),
        |edge, weight| {
            graph
                .edge_endpoints(edge)
                .is_some_and(is_inside)
                .then_some(*weight)
        },
    )
}

/// Returns the cheapest of some cycles, or `None` if the graph is empty. Every edge of `graph` is
/// part of a cycle.
fn shortest(dependencies: &Dependencies, graph: &Graph<'_>) -> Option<Vec<Link>> {
    let time = |vertex| match vertex {
        Vertex::Transaction(index) => index as isize,
        Vertex::Junction(index) => dependencies.junctions[index] as isize,
    };
    // Most dependencies point forward in time. So those that point furthest back are the likely
    // cause of a cycle.
    let mut suspects: Vec<_> = graph
        .edge_references()
        .filter_map(|edge| Some((edge, (*edge.weight())?)))
        .collect();
    suspects.sort_by_key(|(_, edge)| time(edge.to) - time(edge.from));
    let count = (SEARCHED_EDGES / suspects.len().max(1)).clamp(1, SEARCHES);
    let cycles = suspects.into_iter().take(count).filter_map(|(first, _)| {
        let (rest, path) = astar(
            graph,
            first.target(),
            |node| node == first.source(),
            cost,
            |_| 0,
        )?;
        let cheapest = |pair: &[NodeIndex]| {
            graph
                .edges_connecting(pair[0], pair[1])
                .min_by_key(|edge| cost(*edge))
        };
        let edges = [first]
            .into_iter()
            .chain(path.windows(2).filter_map(cheapest));
        Some((
            cost(first) + rest,
            links(edges.filter_map(|edge| *edge.weight()).collect()),
        ))
    });
    cycles
        .min_by_key(|(cost, links)| (*cost, links.iter().map(|link| link.0).max()))
        .map(|(_, links)| links)
}

fn cost(edge: EdgeReference<'_, Option<&Edge>>) -> usize {
    match edge.weight() {
        None
        | Some(Edge {
            from: Vertex::Junction(_),
            ..
        }) => 0,
        Some(edge) if edge.reason.class() == Class::ReadWrite => READ_WRITE_COST,
        Some(_) => 1,
    }
}

/// Merges each path through junctions into one link.
fn links(mut edges: Vec<&Edge>) -> Vec<Link> {
    let first = edges
        .iter()
        .position(|edge| matches!(edge.from, Vertex::Transaction(_)))
        .unwrap_or_default();
    edges.rotate_left(first);
    let paths = edges.split_inclusive(|edge| matches!(edge.to, Vertex::Transaction(_)));
    let link = |path: &[&Edge]| match path[0].from {
        Vertex::Transaction(from) => Some((from, path.last()?.reason)),
        Vertex::Junction(_) => None,
    };
    paths.filter_map(link).collect()
}

/// Returns a cycle that has each transaction once, beginning with the earliest one. A cycle of the
/// graph may pass the start and the commit of a transaction separately. It then consists of two
/// cycles, and one of them does not join two read-write dependencies.
fn simplified(mut cycle: Vec<Link>) -> Vec<Link> {
    let repeated = |cycle: &[Link]| {
        let mut places = std::collections::HashMap::new();
        cycle
            .iter()
            .enumerate()
            .find_map(|(second, link)| Some((places.insert(link.0, second)?, second)))
    };
    while let Some((first, second)) = repeated(&cycle) {
        let inner: Vec<Link> = cycle.drain(first..second).collect();
        if [inner[0], inner[inner.len() - 1]]
            .iter()
            .any(|(_, reason)| reason.class() != Class::ReadWrite)
        {
            cycle = inner;
        }
    }
    let earliest = (0..cycle.len())
        .min_by_key(|at| cycle[*at].0)
        .unwrap_or_default();
    cycle.rotate_left(earliest);
    cycle
}
