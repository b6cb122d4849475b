//! Lists the ancestors of a process.

use crate::os::processes::{self, ProcessTableEntry};

/// Returns the ancestors of this process, beginning with its parent.
pub(crate) fn ancestors() -> impl Iterator<Item = u32> {
    pid_and_ancestors(processes::parent_pid())
}

/// Returns `pid` and its ancestors.
pub(crate) fn pid_and_ancestors(pid: u32) -> impl Iterator<Item = u32> {
    std::iter::successors(Some(pid), |pid| {
        let parent = ProcessTableEntry::read(*pid)?.parent;
        (parent > 0).then_some(parent)
    })
}
