//! Chooses the directory in which a test keeps the files of its failing crash state.

use std::collections::BTreeSet;
use std::path::PathBuf;

use peer_base::util::mutex::Mutex;
use peer_node::diag::error::Error;
use peer_runtime::resources;

use super::failure::io_error;

const DIRECTORY_NAME: &str = "crash-state";

/// The directories that this process has chosen for crash states.
static CHOSEN: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());

/// Returns an empty directory `crash-state`. If the test has its own files under that name, tries
/// `crash-state-2` and so on. `make_dir` creates a missing directory in that of the test.
///
/// Proof of ownership: a directory is emptied only if this process has written the state of an
/// earlier exploration into it.
pub(super) fn prepare_directory(
    make_dir: impl Fn(&str) -> Result<PathBuf, Error>,
) -> Result<PathBuf, Error> {
    let mut chosen = CHOSEN.lock();
    let mut name = DIRECTORY_NAME.to_owned();
    let mut number = 1_u32;
    loop {
        let directory = make_dir(&name)?;
        if chosen.contains(&directory) {
            resources::remove(&directory).map_err(io_error("remove an earlier crash state"))?;
            return make_dir(&name);
        }

        let mut entries = directory
            .read_dir()
            .map_err(io_error("keep the crash state"))?;
        if entries.next().is_none() && !directory.is_symlink() {
            chosen.insert(directory.clone());
            return Ok(directory);
        }

        number += 1;
        name = format!("{DIRECTORY_NAME}-{number}");
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use peer_base::text::unique_name::random_name;

    use super::*;

    #[test]
    fn a_state_replaces_an_earlier_state_but_no_files_of_the_test() {
        let parent = std::env::temp_dir().join(random_name("peer-states"));
        let make_dir = |name: &str| {
            fs::create_dir_all(parent.join(name)).unwrap();
            Ok(parent.join(name))
        };
        let of_test = make_dir(DIRECTORY_NAME).unwrap().join("rows");
        fs::write(&of_test, "mine").unwrap();

        let first = prepare_directory(make_dir).unwrap();
        fs::write(first.join("rows"), "state").unwrap();
        assert_eq!(prepare_directory(make_dir).unwrap(), first);

        assert!(of_test.exists() && !first.join("rows").exists());
        fs::remove_dir_all(parent).unwrap();
    }
}
