//! Keeps the data directories that `initdb` has made, for later runs of the same user.
//!
//! An entry is a directory with `data`, `password` and `manifest`. The manifest has the checksums
//! of all other files, and is written last. So a reader needs no lock, and takes an entry that is
//! unfinished or damaged for a missing one. A writer takes a lock, and never replaces a valid
//! entry. No run waits for another.

use std::fs::{self, DirBuilder, File, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use rustix::fs::{FlockOperation, flock};
use rustix::process::geteuid;

use crate::servers::blocking;
use crate::servers::programs::{system_tool, variable};

const DATA: &str = "data";
const PASSWORD: &str = "password";
const MANIFEST: &str = "manifest";

/// An entry that no run has used for this long is removed when another one is written.
const UNUSED: Duration = Duration::from_secs(7 * 24 * 60 * 60);

/// The arguments of `find` that print the checksum of each file, and the name of each directory.
/// Anything else, or with another mode, is listed with details. `cksum` is much faster than code in
/// a debug build.
const DESCRIBE: &str = "-type f -perm 600 -exec cksum {} + \
                        -o -type d -perm 700 -print \
                        -o -exec ls -dn {} +";

pub(super) struct Entry {
    path: PathBuf,
}

impl Entry {
    /// Returns `None` if this user has no private directory for the cache.
    pub(super) fn open(key: u64) -> Option<Self> {
        let caches = variable("XDG_CACHE_HOME")
            .filter(|path| path.is_absolute())
            .or_else(|| Some(variable("HOME")?.join(".cache")))?;
        Self::open_in(&caches.join("peer-initdb"), key)
    }

    fn open_in(cache: &Path, key: u64) -> Option<Self> {
        let is_own = |found: &fs::Metadata| found.uid() == geteuid().as_raw();

        // Under `sudo`, root must leave nothing in the home directory of another user.
        let nearest = cache.ancestors().find_map(|path| path.metadata().ok())?;
        if geteuid().is_root() && !is_own(&nearest) {
            return None;
        }
        create_private(cache).ok()?;

        let found = cache.metadata().ok()?;
        let path = std::path::absolute(cache.join(format!("{key:016x}"))).ok()?;
        let is_usable = is_own(&found) && found.mode() & 0o022 == 0 && path.to_str().is_some();
        is_usable.then_some(Self { path })
    }

    pub(super) fn data_directory(&self) -> PathBuf {
        self.path.join(DATA)
    }

    /// Returns the superuser's password if the entry is complete and unchanged.
    pub(super) fn load(&self) -> Option<String> {
        // If the cache is read-only, nothing removes the entry either.
        let _ = File::open(&self.path).and_then(|entry| entry.set_modified(SystemTime::now()));

        let manifest = fs::read_to_string(self.path.join(MANIFEST)).ok()?;
        if manifest != self.describe().ok()? {
            return None;
        }
        fs::read_to_string(self.path.join(PASSWORD)).ok()
    }

    /// Copies a data directory into the entry, unless another run does so or has done so.
    pub(super) fn store(&self, data: &Path, password: &str) -> io::Result<()> {
        let lock = File::create(self.path.with_extension("lock"))?;
        if flock(&lock, FlockOperation::NonBlockingLockExclusive).is_err() || self.load().is_some()
        {
            return Ok(());
        }

        remove(&self.path)?;
        let written = self.write(data, password);
        if written.is_err() {
            // The disk may be full.
            remove(&self.path)?;
        }
        self.remove_unused_neighbours();
        written
    }

    fn write(&self, data: &Path, password: &str) -> io::Result<()> {
        create_private(&self.path)?;
        copy_directory(data, &self.data_directory())?;
        fs::write(self.path.join(PASSWORD), password)?;
        fs::set_permissions(self.path.join(PASSWORD), Permissions::from_mode(0o600))?;
        fs::write(self.path.join(MANIFEST), self.describe()?)
    }

    /// Returns the manifest of the files as they are now.
    fn describe(&self) -> io::Result<String> {
        let mut find = system_tool("find");
        find.args([DATA, PASSWORD]).args(DESCRIBE.split(' '));
        find.current_dir(&self.path).env("LC_ALL", "C");
        let output = blocking::output(find, Vec::new(), Duration::from_secs(60));
        let output = crate::block_on(output).map_err(io::Error::other)?;
        if !output.status.success() {
            let why = String::from_utf8_lossy(&output.stderr);
            return Err(io::Error::other(why.trim()));
        }

        let text = String::from_utf8_lossy(&output.stdout);
        let mut lines: Vec<&str> = text.lines().collect();
        lines.sort_unstable();
        Ok(lines.join("\n"))
    }

    fn remove_unused_neighbours(&self) {
        let Ok(neighbours) = self.path.with_file_name("").read_dir() else {
            return;
        };
        for neighbour in neighbours.flatten() {
            let path = neighbour.path();
            let used = neighbour.metadata().and_then(|found| found.modified());
            let is_unused = used.is_ok_and(|time| time.elapsed().is_ok_and(|age| age > UNUSED));
            if path.is_dir() && is_unused {
                // Another run may be removing the same entry.
                let _ = remove(&path).and_then(|()| remove(&path.with_extension("lock")));
            }
        }
    }
}

fn create_private(directory: &Path) -> io::Result<()> {
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(directory)
}

fn copy_directory(from: &Path, to: &Path) -> io::Result<()> {
    create_private(to)?;
    // A new directory may inherit the setgid bit.
    fs::set_permissions(to, Permissions::from_mode(0o700))?;
    for entry in from.read_dir()? {
        let entry = entry?;
        let kind = entry.file_type()?;
        let target = to.join(entry.file_name());
        if kind.is_dir() {
            copy_directory(&entry.path(), &target)?;
        } else if kind.is_file() {
            fs::copy(entry.path(), &target)?;
            fs::set_permissions(target, Permissions::from_mode(0o600))?;
        } else {
            // Root must not follow a link of the server's user.
            return Err(io::Error::other("the data directory has a special file"));
        }
    }
    Ok(())
}

fn remove(path: &Path) -> io::Result<()> {
    match path.symlink_metadata() {
        Ok(found) if found.is_dir() => fs::remove_dir_all(path),
        Ok(_) => fs::remove_file(path),
        Err(_) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stored(key: u64, password: &str) -> Entry {
        let root = crate::priv_dir().unwrap();
        let source = root.join("source");
        create_private(&source.join("empty")).unwrap();
        fs::write(source.join("file"), "right").unwrap();

        let entry = Entry::open_in(&root.join("cache"), key).unwrap();
        entry.store(&source, password).unwrap();
        entry
    }

    #[test]
    fn any_damage_is_found_and_repaired() {
        let damages: [fn(&Path) -> io::Result<()>; 8] = [
            |entry| fs::write(entry.join("data/file"), "wrong"),
            |entry| fs::write(entry.join("data/postmaster.pid"), ""),
            |entry| fs::write(entry.join(PASSWORD), "other"),
            |entry| fs::write(entry.join(MANIFEST), ""),
            |entry| fs::remove_file(entry.join("data/file")),
            |entry| fs::remove_dir(entry.join("data/empty")),
            |entry| fs::set_permissions(entry.join(DATA), Permissions::from_mode(0o755)),
            |entry| remove(entry).and_then(|()| fs::write(entry, "")),
        ];
        for (key, damage) in (0..).zip(damages) {
            let entry = stored(key, "first");
            assert_eq!(stored(key, "second").load().unwrap(), "first");

            damage(&entry.path).unwrap();
            assert_eq!(entry.load(), None, "damage {key}");
            assert_eq!(stored(key, "third").load().unwrap(), "third");
        }
    }

    #[test]
    fn only_unused_entries_are_removed() {
        let [unused, used] = [1, 2].map(|key| stored(key, ""));
        for entry in [&unused, &used] {
            let directory = File::open(&entry.path).unwrap();
            directory
                .set_modified(SystemTime::now() - 2 * UNUSED)
                .unwrap();
        }
        used.load().unwrap();

        stored(3, "");
        assert!(used.path.exists() && !unused.path.exists());
    }

    #[test]
    fn a_directory_that_others_can_write_is_no_cache() {
        let cache = stored(1, "").path.with_file_name("");
        fs::set_permissions(&cache, Permissions::from_mode(0o777)).unwrap();
        assert!(Entry::open_in(&cache, 1).is_none());
    }
}
