//! Records which processes hold slots, so that no process waits for the slots of its ancestor.
//!
//! A test may run another test executable, and wait for it. That executable would wait forever if it
//! needed the slots of that test. No system names the holder of a lock in a portable way, so each
//! holder writes its identity into a file beside its first slot. The next holder overwrites it.

use std::collections::HashSet;
use std::fs;
use std::path::{Path, PathBuf};

use crate::os::processes::ProcessTableEntry;
use crate::resources::qualified_pid::QualifiedPid;
use crate::util::process_ancestry::ancestors;

/// Records that this process holds the slot at `slot_file`.
pub(super) fn record(slot_file: &Path) {
    if let Some(identity) = identity_of(std::process::id()) {
        // Without the record, a descendant waits for slots as any other run does, and says so.
        let _ = fs::write(record_file(slot_file), identity);
    }
}

/// Whether an ancestor of this process holds one of these slots, or was its last holder.
pub(super) fn include_ancestor(slot_files: &[PathBuf]) -> bool {
    let holders: HashSet<String> = slot_files
        .iter()
        .filter_map(|slot_file| fs::read_to_string(record_file(slot_file)).ok())
        .collect();
    ancestors()
        .filter_map(identity_of)
        .any(|ancestor| holders.contains(&ancestor))
}

fn record_file(slot_file: &Path) -> PathBuf {
    slot_file.with_extension("holder")
}

/// The start time tells the process from an earlier one with the same pid.
fn identity_of(pid: u32) -> Option<String> {
    let start_time = ProcessTableEntry::read(pid)?.start_time;
    Some(format!("{} {start_time}", QualifiedPid::new(pid)))
}
