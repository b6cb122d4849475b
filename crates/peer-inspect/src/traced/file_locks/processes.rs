//! Says how a process is related to a test.

use std::collections::BTreeMap;

use peer_base::diag::file_lock::{LockProcess, TestProcesses};
use peer_base::diag::node_id::NodeId;

use crate::os::{ProcDir, processes};

/// The processes of a test's peers, their descendants, and this process.
pub(super) struct KnownProcesses(BTreeMap<u32, Role>);

enum Role {
    Peer(NodeId),
    Descendant(NodeId),
    Test,
    /// This process, if it runs no test but only owns shared peers.
    Owner,
}

impl KnownProcesses {
    pub(super) fn read(test: &TestProcesses) -> Self {
        let mut roles = BTreeMap::new();
        let mut parents = Vec::new();
        for (node, pid) in &test.peers {
            roles.insert(*pid, Role::Peer(node.clone()));
            parents.push((node, *pid));
        }
        for (node, pid) in &test.orphans {
            roles.insert(*pid, Role::Descendant(node.clone()));
        }
        if roles.is_empty() {
            return Self(roles);
        }

        while let Some((node, parent)) = parents.pop() {
            for child in children(parent) {
                roles.entry(child).or_insert_with(|| {
                    parents.push((node, child));
                    Role::Descendant(node.clone())
                });
            }
        }

        let own_role = if test.runs_test {
            Role::Test
        } else {
            Role::Owner
        };
        roles.insert(std::process::id(), own_role);
        Self(roles)
    }

    pub(super) fn pids(&self) -> impl Iterator<Item = u32> {
        self.0.keys().copied()
    }

    pub(super) fn contains(&self, pid: u32) -> bool {
        self.0.contains_key(&pid)
    }

    /// Describes any process. Its command line is left out, because that may have a secret.
    pub(super) fn identify(&self, pid: u32) -> LockProcess {
        match self.0.get(&pid) {
            Some(Role::Peer(node)) => LockProcess::Peer(node.clone()),
            Some(Role::Descendant(node)) => LockProcess::Child {
                node: node.clone(),
                pid,
                name: processes::name(pid),
            },
            Some(Role::Test) => LockProcess::Test,
            Some(Role::Owner) | None => LockProcess::Other {
                pid,
                name: processes::name(pid),
            },
        }
    }
}

fn children(pid: u32) -> impl Iterator<Item = u32> {
    let process = ProcDir::for_pid(pid);
    process
        .threads()
        .flat_map(move |tid| process.thread(tid).children().unwrap_or_default())
}
