//! Lists the files and links that a peer should find in its directory.

use std::collections::HashSet;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use super::links;

/// A local file to copy, and its destination path in the peer's directory.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct CopiedFile {
    pub(crate) from: PathBuf,
    pub(crate) to: PathBuf,
    /// Whether to create the file if the peer's directory lacks it.
    pub(crate) creates_if_missing: bool,
    /// If the copy is a symbolic link, its target, which is relative and stays inside the peer's
    /// directory.
    pub(crate) link_target: Option<PathBuf>,
}

impl CopiedFile {
    fn new(from: PathBuf, to: PathBuf) -> Self {
        Self {
            from,
            to,
            creates_if_missing: true,
            link_target: None,
        }
    }
}

#[derive(Debug)]
pub(crate) struct CopyListing {
    pub(crate) files: Vec<CopiedFile>,
    /// The symbolic links that cannot be copied.
    pub(crate) skipped_links: Vec<PathBuf>,
}

/// Lists the files in `paths`, and recurses into directories. The error names the path that cannot
/// be read.
pub(crate) fn list(paths: &[PathBuf]) -> io::Result<CopyListing> {
    let mut files = Vec::new();
    let mut links = Vec::new();
    for path in paths {
        let destination = Path::new(path.file_name().unwrap_or_default());
        collect_files(path, destination, &mut files, &mut links)
            .map_err(|error| error_with_path(path, &error))?;
    }

    let skipped_links = add_links(links, paths, &mut files);
    remove_duplicates(&mut files);
    Ok(CopyListing {
        files,
        skipped_links,
    })
}

/// Of several files with the same destination path, keeps only the last.
fn remove_duplicates(files: &mut Vec<CopiedFile>) {
    let mut destinations = HashSet::new();
    files.reverse();
    files.retain(|file| destinations.insert(file.to.clone()));
    files.reverse();
}

/// Adds to `files` the links that can lead to the copy of their target, and returns the source
/// paths of the other links.
fn add_links(
    links: Vec<CopiedFile>,
    copied_paths: &[PathBuf],
    files: &mut Vec<CopiedFile>,
) -> Vec<PathBuf> {
    if links.is_empty() {
        return Vec::new();
    }

    // Directories with the same name are merged. A link in one of them must not replace a file or a
    // directory of another one.
    let file_destinations = files.iter().map(|file| &*file.to);
    let link_parents = links.iter().filter_map(|link| link.to.parent());
    let occupied: HashSet<_> = file_destinations
        .chain(link_parents)
        .flat_map(Path::ancestors)
        .map(Path::to_owned)
        .collect();

    let mut skipped_links = Vec::new();
    for mut link in links {
        link.link_target = links::target_of_copy(&link.from, &link.to, copied_paths);
        if link.link_target.is_some() && !occupied.contains(&link.to) {
            files.push(link);
        } else {
            skipped_links.push(link.from);
        }
    }
    skipped_links
}

/// Adds the file `from`, or all that is below the directory `from`, to `files` and `links`. Fails
/// at a special file, such as a socket or a named pipe.
fn collect_files(
    from: &Path,
    to: &Path,
    files: &mut Vec<CopiedFile>,
    links: &mut Vec<CopiedFile>,
) -> io::Result<()> {
    let metadata = fs::metadata(from)?;
    if metadata.is_file() {
        files.push(CopiedFile::new(from.to_owned(), to.to_owned()));
        return Ok(());
    }
    if !metadata.is_dir() {
        let problem = format!("`{}` is neither a file nor a directory", from.display());
        return Err(io::Error::new(ErrorKind::InvalidInput, problem));
    }

    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let source = entry.path();
        let destination = to.join(entry.file_name());

        // A link to a file becomes a file. Other links are not followed: they could form a cycle.
        if entry.file_type()?.is_symlink() && !source.is_file() {
            links.push(CopiedFile::new(source, destination));
        } else {
            collect_files(&source, &destination, files, links)?;
        }
    }
    Ok(())
}

/// Adds the path of a file to an error about it.
pub(crate) fn error_with_path(path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("`{}`: {error}", path.display()))
}
