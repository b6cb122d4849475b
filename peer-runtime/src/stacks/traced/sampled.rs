//! Several nodes at one moment. Their stacks are unwound when they are first read.

use std::fmt::Write;
use std::sync::OnceLock;

use super::sample::Sample;
use super::thread::Thread;
use super::unwind;
use crate::stack_frame::StackFrame;
use crate::stacks::view::{NodeStacks, Stack};

#[derive(Default)]
pub(super) struct Sampled {
    /// The name and the sample of each node.
    pub(super) nodes: Vec<(String, Sample)>,
    threads: OnceLock<Vec<Vec<Thread>>>,
}

impl Sampled {
    pub(super) fn new(nodes: Vec<(String, Sample)>) -> Self {
        Self { nodes, threads: OnceLock::new() }
    }

    /// Each node with its threads.
    pub(super) fn threads(&self) -> impl Iterator<Item = (&str, &[Thread])> {
        let samples = || self.nodes.iter().map(|(_, sample)| sample).collect::<Vec<_>>();
        let threads = self.threads.get_or_init(|| unwind::threads(&samples()));
        self.nodes.iter().map(|(node, _)| node.as_str()).zip(threads.iter().map(Vec::as_slice))
    }

    /// Each thread's frames in the user's code, innermost first, after the function that the innermost one called.
    pub(super) fn text(&self) -> String {
        self.threads().map(|(node, threads)| of_node(node, threads)).collect::<Vec<_>>().join("\n")
    }
}

/// A frame as text.
pub(super) fn line(StackFrame { function, location }: &StackFrame) -> String {
    format!("    {function}\n      at {}\n", location.as_deref().unwrap_or("an unknown line"))
}

fn of_node(node: &str, threads: &[Thread]) -> String {
    let (mut text, mut idle) = (format!("{node}\n"), 0);
    // How many threads have the same frames.
    let mut stacks: Vec<(String, usize)> = Vec::new();
    for thread in threads {
        let Some(first) = thread.frames.iter().position(StackFrame::is_of_user) else {
            idle += 1;
            continue;
        };
        let (before, inner) = thread.frames.split_at(first);
        let frames = before.last().into_iter().chain(inner.iter().filter(|frame| frame.is_of_user()));
        let stack: String = frames.map(line).collect();
        match stacks.iter_mut().find(|(other, _)| *other == stack) {
            Some((_, count)) => *count += 1,
            None => stacks.push((stack, 1)),
        }
    }
    for (stack, count) in stacks {
        let which = if count == 1 { "a thread".to_owned() } else { format!("{count} threads") };
        let _ = write!(text, "  {which}:\n{stack}");
    }
    if idle > 0 {
        let _ = writeln!(text, "  threads that run none of your code: {idle}");
    }
    text
}

pub(super) fn view(node: &str, threads: &[Thread]) -> NodeStacks {
    let stack = |thread: &Thread| {
        let frames = thread.frames.iter().filter(|frame| frame.is_of_user()).cloned().collect();
        Stack { kind: "thread", count: 1, evidence: Vec::new(), frames }
    };
    NodeStacks { node: node.to_owned(), stacks: threads.iter().map(stack).collect(), notes: Vec::new() }
}
