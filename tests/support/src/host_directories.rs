//! Creates and ages the directories that `peer` keeps on a host, for the tests of their cleanup.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use peer::priv_dir;

use crate::process::{command, run};

/// The name of the file that marks `directory` as created by `peer`.
pub fn mark_name(directory: &Path) -> String {
    format!("peer.{}.lock", directory.file_name().unwrap().display())
}

/// The path in `cache` for the build with this id.
pub fn build_dir(cache: &Path, id: u128) -> PathBuf {
    cache.join(format!("{id:032x}"))
}

/// Dates a directory and its entries back by decades.
pub fn make_old(directory: &Path) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        File::open(entry?.path())?.set_modified(SystemTime::UNIX_EPOCH)?;
    }
    File::open(directory)?.set_modified(SystemTime::UNIX_EPOCH)
}

/// Creates an old directory with these empty files.
fn create_old(directory: &Path, files: &[&str]) -> io::Result<()> {
    fs::create_dir(directory)?;
    for file in files {
        File::create(directory.join(file))?;
    }
    make_old(directory)
}

/// Makes a directory that is in use look like that of an old, other build. Its lock stays.
pub fn turn_into_old_build(directory: &Path) -> io::Result<PathBuf> {
    let other = build_dir(directory.parent().unwrap(), 100);
    fs::rename(directory, &other)?;
    fs::rename(
        other.join(mark_name(directory)),
        other.join(mark_name(&other)),
    )?;
    make_old(&other)?;
    Ok(other)
}

/// An old directory that `peer` has left, and old ones of the user that look like it.
pub struct OldDirectories {
    abandoned: PathBuf,
    user_owned: Vec<PathBuf>,
}

impl OldDirectories {
    /// `path_of` gives paths that `peer` could have chosen.
    pub fn create(path_of: impl Fn(u128) -> PathBuf) -> io::Result<Self> {
        let [abandoned, unmarked, renamed, link] = [1, 2, 3, 4].map(path_of);
        let link_target = priv_dir().unwrap().join("moved");

        create_old(&abandoned, &["node", "lock", &mark_name(&abandoned)])?;
        create_old(&unmarked, &["node", "lock"])?;
        create_old(&renamed, &["node", "lock", &mark_name(&abandoned)])?;
        create_old(&link_target, &["node", "lock", &mark_name(&link)])?;
        symlink(link_target, &link)?;
        run(command("touch").args(["-h", "-d", "@0"]).arg(&link)).passed();

        Ok(Self {
            abandoned,
            user_owned: vec![unmarked, renamed, link],
        })
    }

    #[track_caller]
    pub fn assert_only_abandoned_is_gone(&self) {
        assert!(!self.abandoned.exists(), "{:?} is left", self.abandoned);
        for directory in &self.user_owned {
            assert!(directory.join("node").exists(), "{directory:?} is gone");
        }
    }
}
