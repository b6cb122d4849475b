//! What a test knows of the shared servers that other processes have started for it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Instant;

/// The servers of shared functions and shared hooks.
#[derive(Clone, Debug, Default)]
pub struct SharedServers {
    /// The directories of those functions and hooks.
    pub directories: BTreeSet<PathBuf>,
    /// By name, the process id of each server on this machine, and when the test got the server.
    pub processes: BTreeMap<String, (u32, Instant)>,
    /// The texts that mark the test's own lines in the output of the servers.
    pub claims: Vec<String>,
}

impl SharedServers {
    pub(crate) fn extend(&mut self, other: Self) {
        self.directories.extend(other.directories);
        for (name, process) in other.processes {
            self.processes.entry(name).or_insert(process);
        }
        self.claims.extend(other.claims);
    }
}
