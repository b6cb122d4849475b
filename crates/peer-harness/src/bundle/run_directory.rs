//! The run directory, which holds the bundles of one `cargo test` run. All test executables of the
//! run share it. Whichever needs it first creates it.
//!
//! An absolute `PEER_DUMP_DIR` names the parent of the run directories for every build. Without it,
//! the parent is:
//!
//! | build | directory |
//! |---|---|
//! | default, a workspace member, `--target`, `build.build-dir` | `target/peer-dumps` of the workspace |
//! | `--target-dir`, `CARGO_TARGET_DIR`, `build.target-dir` | `peer-dumps` in that directory |
//! | a nextest archive | `target/peer-dumps` of the remapped workspace, or `peer-dumps` in `CARGO_TARGET_DIR` |
//! | a test executable that was copied elsewhere | none, and the report says so |

use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::time::SystemTime;
use std::{fs, io};

use peer_base::util::{name, setting, sort};
use peer_report::page;
use peer_runtime::os::processes::start_time;
use peer_runtime::os::secure_dir;
use peer_runtime::process::client;
use peer_runtime::resources::qualified_pid::QualifiedPid;
use peer_runtime::resources::retention;

use crate::context::target_paths;

/// The file in the run directory in which each attempt records how many bytes it has copied.
pub(super) const COPIED_BYTES_FILE: &str = "copied-bytes.txt";

/// The environment variable that selects a directory for bundles instead of `peer-dumps`. A
/// relative path is resolved in cargo's target directory. An empty value or `off` disables bundles.
pub(super) const DUMP_DIR_VARIABLE: &str = "PEER_DUMP_DIR";

/// The name of the directory of this run.
pub(super) static NAME: LazyLock<String> = LazyLock::new(|| {
    let runner = client::runner_pid().unwrap_or_else(std::process::id);
    let started = humantime::format_rfc3339_seconds(start_time(runner));
    // GitHub does not allow colons in the file names of an artifact.
    format!("{started}-{}", QualifiedPid::new(runner)).replace(':', ".")
});

/// Whether bundles are written, which is the default. [`DUMP_DIR_VARIABLE`] can turn them off.
pub(crate) fn is_enabled() -> bool {
    target_paths::is_enabled(DUMP_DIR_VARIABLE)
}

/// The directory that contains all run directories. `None` if cargo did not build this executable
/// and `PEER_DUMP_DIR` names no directory.
pub(super) fn parent() -> Option<PathBuf> {
    target_paths::resolve(DUMP_DIR_VARIABLE, "peer-dumps")
}

/// Removes a run directory that has no bundle, but only hidden files and [`COPIED_BYTES_FILE`].
pub(super) fn remove_if_empty(run: &Path) {
    let entries: Vec<_> = fs::read_dir(run).into_iter().flatten().flatten().collect();
    let is_bookkeeping = |entry: &fs::DirEntry| {
        let name = entry.file_name();
        let is_hidden = name.as_encoded_bytes().starts_with(b".");
        (is_hidden || name == COPIED_BYTES_FILE) && entry.path().is_file()
    };

    if entries.iter().all(is_bookkeeping) {
        // Ignore errors: if another test process is writing a bundle just now, the directory stays.
        for entry in &entries {
            let _ = fs::remove_file(entry.path());
        }
        let _ = fs::remove_dir(run);
    }
}

/// Returns the directory of this run. If it does not exist yet, creates it and removes the
/// directories of old runs.
pub(super) fn create() -> io::Result<PathBuf> {
    let parent = parent().ok_or(io::ErrorKind::NotFound)?;
    let run = parent.join(&*NAME);
    if !run.exists() {
        fs::create_dir_all(&parent)?;
        remove_old_runs(&parent)?;
    }

    // In CI, use default permissions: a job may run its tests in a container and upload the bundles
    // as another user.
    let created = if setting::is_on("CI") {
        fs::create_dir(&run)
    } else {
        secure_dir::create(&run)
    };
    match created {
        // Accept an existing directory if this user owns it. Do not check its permissions, because
        // some file systems do not report the permissions that were set.
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists && secure_dir::is_own(&run) => {
            Ok(run)
        }
        created => created.map(|()| run),
    }
}

/// Writes a file of this process that belongs to no bundle into the directory of the run.
pub(crate) fn save_run_file(suffix: &str, content: &[u8]) -> io::Result<PathBuf> {
    let executable = name::from_program_path(&name::own_executable_path());
    let pid = std::process::id();
    let file = create()?.join(format!("{executable}-{pid}-{suffix}"));
    fs::write(&file, content)?;
    Ok(file)
}

/// The name of this executable, prefixed with its package name as in nextest. The prefix is needed
/// because test targets in different packages often have the same name, such as `tests/it.rs`.
pub(crate) fn executable_name() -> String {
    let name = name::from_program_path(&name::own_executable_path());
    match std::env::var("CARGO_PKG_NAME") {
        Ok(package) if package.replace('-', "_") != name => format!("{package}::{name}"),
        _ => name,
    }
}

/// Creates the directory `name`. If it exists, as for a later round of the same test, tries
/// `name-2`, `name-3` and so on.
pub(super) fn create_unique_dir(parent: &Path, name: &str) -> io::Result<PathBuf> {
    let mut path = parent.join(name);
    let mut number = 1_u32;
    loop {
        match fs::create_dir(&path) {
            Ok(()) => return Ok(path),
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            Err(error) => return Err(error),
        }

        number += 1;
        path = parent.join(format!("{name}-{number}"));
    }
}

fn remove_old_runs(parent: &Path) -> io::Result<()> {
    let mut runs = Vec::new();
    for entry in fs::read_dir(parent)? {
        let name = entry?.file_name();
        if let Some(name) = name.to_str()
            && let Some(started) = parse_start_time(name)
        {
            runs.push((started, name.to_owned()));
        }
    }
    // `expired_runs` needs the oldest run first.
    sort::by_key(&mut runs, Clone::clone);

    // Keep a run whose index has changed recently: a long run may still be adding bundles.
    let last_changed = |(started, name): &(SystemTime, String)| {
        fs::metadata(parent.join(name).join(page::FILE_NAME))
            .and_then(|index| index.modified())
            .unwrap_or(*started)
    };
    for (_started, name) in retention::expired_runs(&runs, last_changed) {
        // Ignore errors: another run may be removing the same directory.
        let _ = fs::remove_dir_all(parent.join(name));
    }
    Ok(())
}

/// Parses the start time from the name of a run directory, such as `2026-03-31T09.30.00Z-4711`.
/// Returns `None` for any other name.
pub(super) fn parse_start_time(name: &str) -> Option<SystemTime> {
    let (time, pid) = name.rsplit_once('-')?;
    // The time would also parse with colons, but `NAME` never has any.
    if name.contains(':') || QualifiedPid::parse(pid).is_none() {
        return None;
    }
    humantime::parse_rfc3339(&time.replace('.', ":")).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_directories_of_runs_are_removed() {
        assert!(parse_start_time("2026-03-31T09.30.00Z-4711").is_some());
        assert!(parse_start_time("2026-03-31T09.30.00Z-4711_f000014e").is_some());
        for other in [
            "important",
            "2026-03-31",
            "2026-03-31T09.30.00Z",
            "2026-03-31T09:30:00Z-4711",
            "2026-03-31T09.30.00Z-4711_saved",
            "2026-03-31T09.30.00Z-4711_2",
            "2026-03-31T09.30.00Z-4711_bad",
            "backup-4711",
            "",
        ] {
            assert_eq!(parse_start_time(other), None, "{other}");
        }
    }

    #[test]
    fn the_start_of_a_process_is_known() {
        let age = start_time(std::process::id()).elapsed().unwrap_or_default();
        assert!(age.as_secs() < 24 * 60 * 60, "{age:?}");
    }
}
