//! Chooses the one process of a run that prints a line.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::{fs, io};

use peer_runtime::os::processes::Seen;
use peer_runtime::process::run::Run;
use peer_runtime::resources::user_dir;

/// The beginning of the names of the files that record a turn. The pid of the run follows it.
const PREFIX: &str = "noted-";

/// Whether no process of this run has asked with this `key` before. In case of doubt, a line is repeated.
pub(super) fn is_first(key: &str) -> bool {
    let run = Run::whole();
    let directory = user_dir::path();
    let mut hasher = DefaultHasher::new();
    (&run.id, key).hash(&mut hasher);
    let turn = directory.join(format!("{PREFIX}{}-{:016x}", run.pid, hasher.finish()));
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
    let run_of = |name: &str| name.strip_prefix(PREFIX)?.split_once('-')?.0.parse().ok();
    for file in fs::read_dir(directory).into_iter().flatten().flatten() {
        if file.file_name().to_str().and_then(run_of).is_some_and(|pid| Seen::read(pid).is_none()) {
            // Another process may be removing the files of that run, too.
            let _ = fs::remove_file(file.path());
        }
    }
    true
}
