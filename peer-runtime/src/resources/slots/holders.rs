//! Records which processes hold slots, so that no process waits for the slots of its ancestor.
//!
//! A test may run another test executable, and wait for it. That executable would wait forever if it
//! needed the slots of that test. No system names the holder of a lock in a portable way, so each
//! holder writes its identity into a file beside its first slot, for as long as it holds that.

use std::collections::HashSet;
use std::fs;
use std::path::{Path, PathBuf};

use crate::os::processes::ProcessTableEntry;
use crate::resources::qualified_pid::QualifiedPid;
use crate::util::process_ancestry::ancestors;

/// Says that this process holds a slot. Drop it before the lock of that slot.
///
/// Proof of ownership: only the holder of a slot's lock writes or removes the record of that slot.
/// An existing record is therefore that of a process which has ended without releasing its slots.
#[derive(Debug)]
pub(super) struct HolderRecord(PathBuf);

impl HolderRecord {
    /// This process must hold the slot at `slot_file`.
    pub(super) fn write(slot_file: &Path) -> Self {
        let path = record_file(slot_file);
        if let Some(identity) = identity_of(std::process::id()) {
            // Without the record, a descendant waits for slots as any other run does, and says so.
            let _ = fs::write(&path, identity);
        }
        Self(path)
    }
}

impl Drop for HolderRecord {
    fn drop(&mut self) {
        // If this fails, the next holder overwrites the record.
        let _ = fs::remove_file(&self.0);
    }
}

/// Returns the pid of the nearest ancestor of this process that holds one of these slots.
pub(super) fn nearest_ancestor(slot_files: &[PathBuf]) -> Option<u32> {
    let holders: HashSet<String> = slot_files
        .iter()
        .filter_map(|slot_file| fs::read_to_string(record_file(slot_file)).ok())
        .collect();
    if holders.is_empty() {
        return None;
    }
    ancestors().find(|pid| identity_of(*pid).is_some_and(|identity| holders.contains(&identity)))
}

fn record_file(slot_file: &Path) -> PathBuf {
    slot_file.with_extension("holder")
}

/// The start time tells the process from an earlier one with the same pid.
fn identity_of(pid: u32) -> Option<String> {
    let start_time = ProcessTableEntry::read(pid)?.start_time;
    Some(format!("{} {start_time}", QualifiedPid::new(pid)))
}
