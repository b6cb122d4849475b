//! Finds servers in the `sbin` directories, which the `PATH` of an ordinary user often lacks.

use std::env;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use super::request::SpawnRequest;

const SBIN_DIRECTORIES: [&str; 4] = [
    "/usr/local/sbin",
    "/usr/sbin",
    "/sbin",
    "/opt/homebrew/sbin",
];

/// Returns the path of the program if it is a name that only an `sbin` directory has. The process
/// needs the whole path as its first argument, because a server may look for its own executable.
pub(super) fn find_program(request: &SpawnRequest) -> Option<PathBuf> {
    let name = Some(&request.program)
        .filter(|name| !name.as_os_str().as_encoded_bytes().contains(&b'/'))?;
    let path = env::var_os("PATH");
    // A test that chooses the `PATH` of a peer may be hiding the program from it.
    if request.effective_variable("PATH", path.clone()) != path {
        return None;
    }
    // Where `sbin` is a link to `bin`, it would bring back all programs that a `PATH` leaves out on
    // purpose.
    let directories = SBIN_DIRECTORIES
        .into_iter()
        .map(Path::new)
        .filter(|directory| !directory.is_symlink());
    let found = directories
        .map(|directory| directory.join(name))
        .find(|file| is_executable(file))?;
    let path = path.unwrap_or_else(|| "/bin:/usr/bin".into());
    let current = request.current_dir.as_deref().unwrap_or(Path::new("."));
    env::split_paths(&path)
        .all(|directory| !is_executable(&current.join(directory).join(name)))
        .then_some(found)
}

fn is_executable(file: &Path) -> bool {
    file.metadata()
        .is_ok_and(|it| it.is_file() && it.permissions().mode() & 0o111 != 0)
}
