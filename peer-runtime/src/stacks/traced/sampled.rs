//! Several nodes at one moment. Their stacks are unwound when they are first read.

use std::fmt::Write;
use std::sync::OnceLock;
use std::thread;
use std::time::{Duration, Instant};

use super::evidence::{self, Ranked};
use super::inspect::Inspection;
use super::names::Lines;
use super::sample::Sample;
use super::thread::Thread;
use super::{unanswered, unwind};
use crate::diag::stack_frame::StackFrame;
use crate::stacks::view::{NodeStacks, Stack};

pub(super) struct Node {
    pub(super) name: String,
    /// Its process, if it runs on this machine.
    pub(super) pid: Option<u32>,
    pub(super) sample: Sample,
}

#[derive(Default)]
pub(super) struct Sampled {
    pub(super) nodes: Vec<Node>,
    threads: OnceLock<Vec<Vec<Thread>>>,
    ranked: OnceLock<Vec<Ranked>>,
}

impl Sampled {
    pub(super) fn new(nodes: Vec<Node>) -> Self {
        Self { nodes, ..Self::default() }
    }

    fn names(&self) -> impl Iterator<Item = &str> {
        self.nodes.iter().map(|node| node.name.as_str())
    }

    /// Each node with its threads.
    pub(super) fn threads(&self) -> impl Iterator<Item = (&str, &[Thread])> {
        let unwound = || self.nodes.iter().map(|node| unwind::threads(&node.sample, Lines::OfUser)).collect();
        self.names().zip(self.threads.get_or_init(unwound).iter().map(Vec::as_slice))
    }

    /// Inspects the nodes side by side. They must still run.
    pub(super) fn inspect(&self, failed_at: Instant, budget: Duration) {
        // These expire soon.
        let copies: Vec<_> = self.nodes.iter().map(|node| unanswered::copy_of(node.pid?, failed_at)).collect();
        let all: Vec<Inspection> = thread::scope(|scope| {
            let started = self.nodes.iter().zip(self.threads()).zip(&copies).map(|((node, (_, threads)), copy)| {
                let inspect = move || Inspection::of((&node.sample, node.pid), threads, copy.as_ref(), budget);
                (thread::Builder::new().name("peer-tasks".to_owned()).spawn_scoped(scope, inspect), inspect)
            });
            let started: Vec<_> = started.collect();
            started
                .into_iter()
                .map(|(it, inspect)| {
                    it.map_or_else(|_| inspect(), |it| it.join().unwrap_or_else(|_| Inspection::failed()))
                })
                .collect()
        });
        let locations: Vec<_> = all.iter().map(evidence::locations).collect();
        let executable = |at: usize| &self.nodes[at].sample.executable.0;
        let rank = |(at, node)| {
            let siblings = (0..all.len()).filter(|other| *other != at && executable(*other) == executable(at));
            Ranked::of(node, &siblings.map(|other| &locations[other]).collect::<Vec<_>>())
        };
        self.ranked.get_or_init(|| all.iter().enumerate().map(rank).collect());
    }

    /// Each node with its evidence, after [`inspect`](Self::inspect).
    pub(super) fn ranked(&self) -> impl Iterator<Item = (&str, &Ranked)> {
        self.names().zip(self.ranked.get().into_iter().flatten())
    }

    pub(super) fn views(&self) -> Vec<NodeStacks> {
        let view = |(node, ranked): (&str, &Ranked)| {
            let groups = ranked.groups.iter().map(|it| Stack {
                kind: it.actor.kind(),
                count: it.count,
                evidence: it.evidence.clone(),
                frames: it.actor.frames.to_vec(),
            });
            let others = ["thread", "task"].into_iter().zip(ranked.others).filter(|(_, count)| *count > 0);
            let others = others.map(|(kind, count)| Stack { kind, count, evidence: Vec::new(), frames: Vec::new() });
            NodeStacks {
                node: node.to_owned(),
                stacks: groups.chain(others).collect(),
                notes: ranked.notes.iter().cloned().collect(),
            }
        };
        self.ranked().map(view).collect()
    }

    pub(super) fn text(&self) -> String {
        self.views().iter().map(of_node).collect::<Vec<_>>().join("\n")
    }
}

/// A frame as text.
pub(super) fn line(StackFrame { function, location, .. }: &StackFrame) -> String {
    format!("    {function}\n")
        + &location.as_ref().map(|location| format!("      at {location}\n")).unwrap_or_default()
}

fn of_node(NodeStacks { node, stacks, notes }: &NodeStacks) -> String {
    let mut text = format!("{node}\n");
    for Stack { kind, count, evidence, frames } in stacks {
        let which = if *count == 1 { format!("a {kind}") } else { format!("{count} {kind}s") };
        let why = if evidence.is_empty() { String::new() } else { format!(" ({})", evidence.join("; ")) };
        let _ = match frames[..] {
            [] => writeln!(text, "  {kind}s that run none of your code: {count}"),
            _ => write!(text, "  {which}{why}:\n{}", frames.iter().map(line).collect::<String>()),
        };
    }
    text.extend(notes.iter().map(|note| format!("  note: {note}\n")));
    text
}
