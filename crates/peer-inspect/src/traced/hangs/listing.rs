//! Lists all threads and tasks of a node, for the files that are saved when a test fails.
//!
//! Equal threads and tasks are folded. Each branch of a `select!` or a `join!` that runs user code
//! counts as a task.

use std::collections::{BTreeMap, HashMap};

use super::inspect::Inspection;
use crate::traced::actor::Actor;
use crate::view::StackGroup;

/// Groups identical actors. `marks` returns the reasons why the actor with a given index is of
/// interest. Groups with such reasons come first.
pub(crate) fn stacks<'a>(
    node: &Inspection,
    actors: &[Actor],
    marks: impl Fn(usize) -> &'a [&'static str],
) -> Vec<StackGroup> {
    // Identical tasks share one allocation of frames, so thousands of them can be grouped by
    // pointer, without comparing strings.
    let mut alike = HashMap::new();
    for (at, actor) in actors
        .iter()
        .enumerate()
        .filter(|(_, actor)| !actor.frames.is_empty())
    {
        alike
            .entry((actor.frames.as_ptr(), marks(at)))
            .or_insert((actor, 0))
            .1 += 1;
    }
    let mut groups = BTreeMap::new();
    for ((_, marks), (actor, count)) in alike {
        let stack = || StackGroup {
            kind: actor.kind(),
            count: 0,
            evidence: marks.to_vec(),
            frames: actor.frames.to_vec(),
        };
        let key = (
            std::cmp::Reverse(marks.len()),
            !actor.is_thread,
            &actor.frames,
            marks,
        );
        groups.entry(key).or_insert_with(stack).count += count;
    }
    let others = ["thread", "task"]
        .into_iter()
        .zip(node.others)
        .filter(|(_, count)| *count > 0);
    let others = others.map(|(kind, count)| StackGroup {
        kind,
        count,
        evidence: Vec::new(),
        frames: Vec::new(),
    });
    groups.into_values().chain(others).collect()
}
