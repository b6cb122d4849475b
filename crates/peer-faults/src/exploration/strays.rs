//! Finds a file that the workload writes in the test's directory, where no power loss reaches it.
//! The disk notices such a file only if the node syncs it, and a missing sync is what an
//! exploration should find.

use std::collections::{BTreeMap, HashSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use peer_runtime::scope::Scope;
use peer_runtime::state::handle::OwningScope;

/// The modification time and the length of each file in the test's directory that belongs to no
/// peer.
pub(super) struct Strays(BTreeMap<PathBuf, (Option<SystemTime>, u64)>);

impl Strays {
    /// Leaves out what cannot be read, because only a caveat depends on the result.
    pub(super) fn list(test: &Scope, log: &Path) -> Self {
        let peers = test
            .peer_snapshots()
            .into_iter()
            .filter_map(|peer| test.planned_dir(peer.name()));
        let known: HashSet<_> = peers.chain([log.to_owned()]).collect();
        let (mut files, mut directories) = (BTreeMap::new(), Vec::from_iter(test.directory()));
        while let Some(directory) = directories.pop() {
            for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
                match entry
                    .metadata()
                    .ok()
                    .filter(|_| !known.contains(&entry.path()))
                {
                    Some(it) if it.is_dir() => directories.push(entry.path()),
                    Some(it) if it.is_file() => {
                        _ = files.insert(entry.path(), (it.modified().ok(), it.len()))
                    }
                    _ => {}
                }
            }
        }
        Self(files)
    }

    pub(super) fn first_changed(self, before: &Self) -> Option<PathBuf> {
        self.0
            .into_iter()
            .find(|(path, stamp)| before.0.get(path) != Some(stamp))
            .map(|(path, _)| path)
    }
}
