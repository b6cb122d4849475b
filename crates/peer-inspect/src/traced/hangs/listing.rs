//! Lists all threads and tasks of a node, for the files that are saved when a test fails.
//!
//! Equal threads and tasks are folded. Each branch of a `select!` or a `join!` that runs user code
//! counts as a task.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};

use super::inspect::Inspection;
use crate::traced::actor::Actor;
use crate::view::StackGroup;

/// Actors that have the same marks, and share one allocation of frames.
struct IdenticalActors<'a> {
    example: &'a Actor,
    marks: &'a [&'static str],
    count: usize,
}

/// Groups identical actors. `marks_of` returns the reasons why the actor with a given index is of
/// interest. Groups with more such reasons come first, and threads come before tasks.
pub(crate) fn group_stacks<'a>(
    node: &Inspection,
    actors: &[Actor],
    marks_of: impl Fn(usize) -> &'a [&'static str],
) -> Vec<StackGroup> {
    let mut groups = merge_equal_frames(group_by_shared_frames(actors, marks_of));

    // The actors without user code are only counted.
    for (kind, count) in [
        ("thread", node.threads_without_user_code),
        ("task", node.tasks_without_user_code),
    ] {
        if count > 0 {
            groups.push(StackGroup {
                kind,
                count,
                evidence: Vec::new(),
                frames: Vec::new(),
            });
        }
    }
    groups
}

/// Groups the actors that have the same marks, and share one allocation of frames. Identical tasks
/// share their frames, so thousands of them are grouped by pointer, without comparing strings.
fn group_by_shared_frames<'a, 'm: 'a>(
    actors: &'a [Actor],
    marks_of: impl Fn(usize) -> &'m [&'static str],
) -> impl Iterator<Item = IdenticalActors<'a>> {
    let mut by_pointer = HashMap::new();
    for (index, actor) in actors.iter().enumerate() {
        if actor.frames.is_empty() {
            continue;
        }
        let marks = marks_of(index);
        let identical =
            by_pointer
                .entry((actor.frames.as_ptr(), marks))
                .or_insert(IdenticalActors {
                    example: actor,
                    marks,
                    count: 0,
                });
        identical.count += 1;
    }
    by_pointer.into_values()
}

/// Merges the groups whose frames are equal but not shared, such as those of threads.
fn merge_equal_frames<'a>(groups: impl Iterator<Item = IdenticalActors<'a>>) -> Vec<StackGroup> {
    // The key also determines the order of the listing.
    let mut by_frames = BTreeMap::new();
    for identical in groups {
        let IdenticalActors { example, marks, .. } = identical;
        let is_task = !example.is_thread;
        let group = by_frames
            .entry((Reverse(marks.len()), is_task, &example.frames, marks))
            .or_insert_with(|| StackGroup {
                kind: example.kind(),
                count: 0,
                evidence: marks.to_vec(),
                frames: example.frames.to_vec(),
            });
        group.count += identical.count;
    }
    by_frames.into_values().collect()
}
