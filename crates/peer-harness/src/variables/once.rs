//! Chooses the one process of a run that prints a line.
//!
//! The line about an unused variable describes only the first test process that ends.

use std::{fs, io};

use peer_runtime::process::run::Run;
use peer_runtime::resources::user_dir;

/// The beginning of the names of the files that record a turn. The pid of the run follows it.
const PREFIX: &str = "noted-";

/// Whether no process of this run has asked with this `key` before. In case of doubt, a line is
/// repeated.
pub(super) fn is_first(key: &str) -> bool {
    let run = Run::whole();
    let directory = user_dir::path();
    let turn = directory.join(run.file_name(PREFIX, key));
    // In a run of one executable, only the host of a shared function can have taken the turn.
    if !run.outlives_this_process() {
        return !turn.exists();
    }
    if user_dir::open(&directory).is_err() {
        return true;
    }
    if let Err(error) = fs::File::create_new(turn) {
        return error.kind() != io::ErrorKind::AlreadyExists;
    }
    // Ignore errors: another process may be removing the same files.
    Run::stale_files(&directory, PREFIX).for_each(|file| drop(fs::remove_file(file)));
    true
}
