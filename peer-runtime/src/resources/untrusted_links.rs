//! Keeps root from following the links that a peer with another user has made in its directory.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use rustix::process::geteuid;

use super::temp_dir::is_scope_temp_dir;

/// Fails if `path` leads through a link of a peer's user to something that this user does not own.
pub fn check_path(path: &Path) -> io::Result<()> {
    let Some(link) = path.ancestors().find(|path| is_untrusted_link(path)) else {
        return Ok(());
    };
    Err(io::Error::other(format!(
        "`{}` is a link of a peer's `user` to what that user does not own",
        link.display()
    )))
}

fn is_untrusted_link(path: &Path) -> bool {
    let Some(parent) = path
        .parent()
        .filter(|_| path.is_symlink())
        .and_then(|it| it.canonicalize().ok())
    else {
        return false;
    };
    // The owner of the directory can also redirect a link of root, by replacing its target.
    let owners = [path, &parent]
        .into_iter()
        .filter_map(|it| Some(it.symlink_metadata().ok()?.uid()));
    let mut others = owners.filter(|owner| *owner != geteuid().as_raw());
    parent.ancestors().any(is_scope_temp_dir)
        && path
            .metadata()
            .is_ok_and(|target| others.any(|owner| owner != target.uid()))
}

/// Fails if a copy of `sources` into `directory` would read or write through such a link.
pub(crate) fn check_copy(sources: &[PathBuf], directory: &Path) -> io::Result<()> {
    fn below(from: &Path, to: &Path) -> io::Result<()> {
        check_path(to)?;
        // The copy reports what cannot be read.
        for entry in fs::read_dir(from).into_iter().flatten().flatten() {
            match entry.file_type()? {
                kind if kind.is_dir() => below(&entry.path(), &to.join(entry.file_name()))?,
                kind if kind.is_symlink() => check_path(&entry.path())?,
                _ => {}
            }
        }
        Ok(())
    }
    if !geteuid().is_root() {
        return Ok(());
    }
    sources.iter().try_for_each(|from| {
        check_path(from)
            .and_then(|()| below(from, &directory.join(from.file_name().unwrap_or_default())))
    })
}
