//! Finds all descendants of processes.

use std::collections::{HashMap, HashSet};

use crate::os;
use crate::os::process_tag::ProcessTag;
use crate::os::processes::{ProcessTableEntry, all_pids};

/// The maximum number of ancestors that are reported per process.
const MAX_ANCESTORS: usize = 16;
/// The maximum number of scans for tagged processes. One scan is not enough, since a process that
/// exits during a scan may have started others.
const MAX_TAG_SCANS: usize = 50;

/// Where a search starts.
#[derive(Clone, Debug)]
pub enum SearchRoots {
    /// Start at the processes with these pids.
    Pids(Vec<u32>),
    /// Start at all processes of this machine that have one of these tags.
    Tags(HashSet<ProcessTag>),
}

/// A process that a search has found, with the pids of its ancestors from its parent up to the
/// search root.
#[derive(Clone, Debug)]
pub struct FoundProcess {
    pub(crate) stat: ProcessTableEntry,
    pub ancestors: Vec<u32>,
}

#[derive(Debug)]
pub struct SubtreeSearch {
    /// Whether the kernel lists the children of a process. Not every kernel does.
    kernel_lists_children: bool,
}

impl Default for SubtreeSearch {
    fn default() -> Self {
        Self {
            kernel_lists_children: os::listed_children(std::process::id()).is_some(),
        }
    }
}

impl SubtreeSearch {
    /// A search that reads every process of the machine.
    #[cfg(test)]
    pub(crate) fn scanning() -> Self {
        Self {
            kernel_lists_children: false,
        }
    }

    /// The roots and all their descendants that have not ended.
    pub fn find_subtrees(&self, roots: &SearchRoots) -> Vec<FoundProcess> {
        if matches!(roots, SearchRoots::Pids(pids) if pids.is_empty()) {
            return Vec::new();
        }
        let table = (!self.kernel_lists_children).then(ChildrenByParent::read);
        let children = |parent| match &table {
            Some(table) => table.children(parent),
            None => os::listed_children(parent).unwrap_or_default(),
        };
        let roots = match roots {
            SearchRoots::Pids(pids) => pids
                .iter()
                .filter_map(|pid| ProcessTableEntry::read(*pid))
                .collect(),
            SearchRoots::Tags(tags) => find_tagged_processes(tags),
        };
        let mut waiting: Vec<FoundProcess> = roots
            .into_iter()
            .map(|seen| FoundProcess {
                stat: seen,
                ancestors: Vec::new(),
            })
            .collect();
        let (mut found, mut known) = (Vec::new(), HashSet::new());
        while let Some(next) = waiting.pop() {
            let FoundProcess {
                stat: seen,
                ancestors,
            } = &next;
            if !known.insert(seen.pid) {
                continue;
            }
            let listed = children(seen.pid)
                .into_iter()
                .filter_map(ProcessTableEntry::read);
            let below: Vec<_> = listed.filter(|child| child.parent == seen.pid).collect();
            // Accept the children only if the parent's pid was not reused while they were being
            // listed.
            if ProcessTableEntry::read(seen.pid)
                .is_some_and(|now| now.start_time == seen.start_time)
            {
                let path = std::iter::once(seen.pid).chain(ancestors.iter().copied());
                let ancestors: Vec<u32> = path.take(MAX_ANCESTORS).collect();
                waiting.extend(below.into_iter().map(|seen| FoundProcess {
                    stat: seen,
                    ancestors: ancestors.clone(),
                }));
            }
            if !seen.has_ended() {
                found.push(next);
            }
        }
        found
    }
}

/// Finds all processes that have one of these tags, except the current process.
fn find_tagged_processes(tags: &HashSet<ProcessTag>) -> Vec<ProcessTableEntry> {
    let own = std::process::id();
    for _ in 0..MAX_TAG_SCANS {
        let mut pids: Vec<u32> = all_pids().filter(|pid| *pid != own).collect();
        // Check the newest pids first: in a chain of processes that each fork and exit, the live
        // process is among the newest.
        pids.reverse();
        let mut vanished = false;
        let mut bear = |pid| {
            let seen = ProcessTableEntry::read(pid);
            let is_tagged = os::has_tag(pid, tags);
            // Check that the pid was not reused meanwhile, since the tag would then belong to
            // another process.
            let now = ProcessTableEntry::read(pid)
                .filter(|now| seen.is_some_and(|seen| seen.start_time == now.start_time));
            vanished |= now.is_none();
            now.filter(|_| is_tagged)
        };
        let found: Vec<ProcessTableEntry> = pids.into_iter().filter_map(&mut bear).collect();
        if !vanished || !found.is_empty() {
            return found;
        }
    }
    Vec::new()
}

/// The children of all processes, for kernels that do not list them.
struct ChildrenByParent(HashMap<u32, Vec<u32>>);

impl ChildrenByParent {
    fn read() -> Self {
        let mut children: HashMap<u32, Vec<u32>> = HashMap::new();
        for seen in all_pids().filter_map(ProcessTableEntry::read) {
            children.entry(seen.parent).or_default().push(seen.pid);
        }
        Self(children)
    }

    fn children(&self, parent: u32) -> Vec<u32> {
        self.0.get(&parent).cloned().unwrap_or_default()
    }
}
