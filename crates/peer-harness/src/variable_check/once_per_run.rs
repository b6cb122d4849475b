//! Chooses the one process of a run that prints a line.
//!
//! The line about an unused variable describes only the first test process that ends.

use std::{fs, io};

use peer_runtime::process::run_identity::RunIdentity;
use peer_runtime::resources::user_dir;

/// The beginning of the names of the files that record a turn. The pid of the run follows it.
const MARKER_FILE_PREFIX: &str = "noted-";

/// Whether no process of this run has asked with this `key` before. In case of doubt, a line is
/// repeated.
pub(super) fn try_claim(key: &str) -> bool {
    let run = RunIdentity::whole_invocation();
    let directory = user_dir::path();
    let turn = directory.join(run.file_name(MARKER_FILE_PREFIX, key));
    // In a run of one executable, only the host of a shared function can have taken the turn.
    if !run.outlives_this_process() {
        return !turn.exists();
    }
    if user_dir::create_or_open(&directory).is_err() {
        return true;
    }
    if let Err(error) = fs::File::create_new(turn) {
        return error.kind() != io::ErrorKind::AlreadyExists;
    }
    // Ignore errors: another process may be removing the same files.
    RunIdentity::stale_files(&directory, MARKER_FILE_PREFIX)
        .for_each(|file| drop(fs::remove_file(file)));
    true
}
