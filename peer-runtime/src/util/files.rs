//! The files that a peer finds in its own directory: which they are, and how they get there on this machine.

use std::ffi::OsString;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

/// A file from the directory of a node on another host.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct FetchedFile {
    /// Relative to that directory.
    pub(crate) path: OsString,
    pub(crate) size: u64,
    /// Its last bytes, or why it is left out.
    pub(crate) content: Result<Vec<u8>, String>,
}

pub(crate) fn is_log(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
    name.contains("log") || [".dump", ".out", ".err"].iter().any(|end| name.ends_with(end))
}

/// A file of this machine, and its path in the directory of the peer.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct CopiedFile {
    pub(crate) from: PathBuf,
    pub(crate) to: PathBuf,
}

/// Lists `paths`, and all files below those that are directories. The error names the path that cannot be read.
pub(crate) fn list(paths: &[PathBuf]) -> io::Result<Vec<CopiedFile>> {
    let mut files = Vec::new();
    for path in paths {
        add(path, Path::new(path.file_name().unwrap_or_default()), &mut files)
            .map_err(|error| with_path(path, &error))?;
    }
    Ok(files)
}

fn add(from: &Path, to: &Path, files: &mut Vec<CopiedFile>) -> io::Result<()> {
    let found = fs::metadata(from)?;
    if !found.is_dir() && !found.is_file() {
        let what = format!("`{}` is neither a file nor a directory", from.display());
        return Err(io::Error::new(io::ErrorKind::InvalidInput, what));
    }
    if found.is_file() {
        files.push(CopiedFile { from: from.to_owned(), to: to.to_owned() });
        return Ok(());
    }
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        // A link to a directory could lead back here.
        if !entry.file_type()?.is_symlink() || entry.path().is_file() {
            add(&entry.path(), &to.join(entry.file_name()), files)?;
        }
    }
    Ok(())
}

/// Copies the files into `directory`.
pub(crate) fn copy(files: &[CopiedFile], directory: &Path) -> io::Result<()> {
    for CopiedFile { from, to } in files {
        let to = directory.join(to);
        let copied = to.parent().map_or(Ok(()), fs::create_dir_all).and_then(|()| fs::copy(from, &to));
        copied.map_err(|error| with_path(from, &error))?;
    }
    Ok(())
}

/// Adds the path of a file to an error about it.
pub(crate) fn with_path(path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("`{}`: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directories_are_copied_with_all_below_them() {
        let folder = std::env::temp_dir().join(crate::util::name::random_name("peer-files"));
        let path = |name: &str| folder.join(name);
        fs::create_dir_all(path("data/below")).unwrap();
        fs::write(path("data/rows"), "1").unwrap();
        fs::write(path("data/below/index"), "2").unwrap();
        std::os::unix::fs::symlink(&folder, path("data/loop")).unwrap();
        let mut files = list(&[path("data"), path("data/rows")]).unwrap();
        files.sort();
        let to: Vec<_> = files.iter().map(|file| file.to.to_str().unwrap()).collect();
        assert_eq!(to, ["data/below/index", "data/rows", "rows"]);
        copy(&files, &path("copy")).unwrap();
        assert_eq!(fs::read_to_string(path("copy/data/below/index")).unwrap(), "2");
        let missing = list(&[path("none")]).unwrap_err().to_string();
        assert!(missing.contains("none`: No such file"), "{missing}");
        fs::remove_dir_all(folder).unwrap();
    }
}
