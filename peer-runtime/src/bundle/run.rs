//! The directory of a run. All test executables that one `cargo test` starts share it, and make it when it is missing.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use super::page;
use crate::process;
use crate::secure_dir;
use crate::timeouts::BUNDLES_KEPT;
use crate::tree::Seen;

/// How many runs keep their bundles.
const KEPT: usize = 10;

/// Finds or makes the directory of this run in `parent`. Making it removes old runs.
pub(super) fn directory(parent: &Path) -> io::Result<PathBuf> {
    let runner = process::runner().unwrap_or_else(std::process::id);
    // Artifacts of GitHub cannot have colons in their names.
    let time = humantime::format_rfc3339_seconds(started(runner)).to_string().replace(':', ".");
    let run = parent.join(format!("{time}-{runner}"));
    if !run.exists() {
        fs::create_dir_all(parent)?;
        remove_old(parent)?;
    }
    match secure_dir::create(&run) {
        // Some file systems show other permissions than those that were set.
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists && secure_dir::is_own(&run) => Ok(run),
        created => created.map(|()| run),
    }
}

/// Adds an entry to a list. A new list begins with `head`.
pub(super) fn append(list: &Path, head: &str, entry: &str) -> io::Result<()> {
    // One write each, because other tests write the same file.
    match OpenOptions::new().append(true).create_new(true).open(list) {
        Ok(mut new) => new.write_all((head.to_owned() + entry).as_bytes()),
        Err(_) => OpenOptions::new().append(true).open(list)?.write_all(entry.as_bytes()),
    }
}

/// When a process started, in whole seconds. Each process of a run gets the same result.
fn started(pid: u32) -> SystemTime {
    let kernel = fs::read_to_string("/proc/stat").unwrap_or_default();
    let boot = kernel.lines().find_map(|line| line.strip_prefix("btime ")?.parse().ok()).unwrap_or_default();
    // The kernel counts hundredths of a second on every machine that `peer` supports.
    let since = Seen::read(pid).map_or(0, |seen| seen.started / 100);
    SystemTime::UNIX_EPOCH + Duration::from_secs(boot) + Duration::from_secs(since)
}

fn remove_old(parent: &Path) -> io::Result<()> {
    let mut runs = Vec::new();
    for entry in fs::read_dir(parent)? {
        runs.extend(entry?.file_name().to_str().and_then(|name| Some((time_of(name)?, name.to_owned()))));
    }
    runs.sort();
    for (started, old) in runs.iter().rev().skip(KEPT - 1) {
        // A long run may still be adding bundles.
        let changed = fs::metadata(parent.join(old).join(page::FILE)).and_then(|list| list.modified());
        if changed.unwrap_or(*started).elapsed().is_ok_and(|age| age > BUNDLES_KEPT) {
            // Another run may remove it, too.
            let _ = fs::remove_dir_all(parent.join(old));
        }
    }
    Ok(())
}

/// The time in a name such as `2026-03-31T09.30.00Z-4711`. Returns `None` for a directory that is no run.
fn time_of(name: &str) -> Option<SystemTime> {
    let (time, pid) = name.rsplit_once('-').filter(|_| !name.contains(':'))?;
    pid.parse::<u32>().ok()?;
    humantime::parse_rfc3339(&time.replace('.', ":")).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_directories_of_runs_are_removed() {
        assert!(time_of("2026-03-31T09.30.00Z-4711").is_some());
        for other in ["important", "2026-03-31", "2026-03-31T09.30.00Z", "2026-03-31T09:30:00Z-4711", "backup-4711", ""]
        {
            assert_eq!(time_of(other), None, "{other}");
        }
    }

    #[test]
    fn the_start_of_a_process_is_known() {
        let age = started(std::process::id()).elapsed().unwrap_or_default();
        assert!(age < Duration::from_secs(24 * 60 * 60), "{age:?}");
    }
}
