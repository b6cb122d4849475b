//! Chooses the one process of a run that prints a line.
//!
//! The line about an unused variable describes only the first test process that ends.

use std::{fs, io};

use peer_runtime::process::run_identity::RunIdentity;
use peer_runtime::resources::user_dir;

/// The beginning of the names of the files that record a claim. The pid of the run follows it.
const MARKER_FILE_PREFIX: &str = "noted-";

/// Claims the line with this `key`. Returns false if a process of this run has claimed it before.
/// After an error, it returns true, so that the line is repeated rather than lost.
pub(super) fn try_claim(key: &str) -> bool {
    let run = RunIdentity::whole_invocation();
    let directory = user_dir::path();
    let marker = directory.join(run.file_name(MARKER_FILE_PREFIX, key));

    // Without later test processes, no marker is needed. But a fixture process may have left one.
    let is_only_test_process = !run.outlives_this_process();
    if is_only_test_process {
        return !marker.exists();
    }

    if user_dir::create_or_open(&directory).is_err() {
        return true;
    }
    if let Err(error) = fs::File::create_new(marker) {
        return error.kind() != io::ErrorKind::AlreadyExists;
    }

    // The claim has succeeded. Also remove the markers of the runs that have ended.
    for file in RunIdentity::stale_files(&directory, MARKER_FILE_PREFIX) {
        // Ignore errors: another process may be removing the same files.
        let _ = fs::remove_file(file);
    }
    true
}
