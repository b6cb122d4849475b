//! Lists the files that a peer should find in its directory, and copies them there.

use std::collections::HashSet;
use std::ffi::OsString;
use std::fs::{self, DirBuilder, File, Permissions};
use std::io::{self, BufRead, BufReader, ErrorKind, Read};
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

mod links;

/// A file from the directory of a node on another host.
#[derive(Debug, Serialize, Deserialize)]
pub struct FetchedFile {
    /// The file's path, relative to the node's directory.
    pub path: OsString,
    pub size: u64,
    /// The last bytes of the file, or the reason why it was not fetched.
    pub content: Result<Vec<u8>, String>,
}

pub fn is_log(path: &Path) -> bool {
    let name = path
        .file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .to_lowercase();
    name.contains("log")
        || [".dump", ".out", ".err"]
            .iter()
            .any(|end| name.ends_with(end))
}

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

#[derive(Debug)]
pub(crate) struct CopyListing {
    pub(crate) files: Vec<CopiedFile>,
    /// The symbolic links that cannot be copied.
    pub(crate) skipped_links: Vec<PathBuf>,
}

/// Lists the files in `paths`, and recurses into directories. The error names the path that cannot
/// be read.
pub(crate) fn list(paths: &[PathBuf]) -> io::Result<CopyListing> {
    let (mut files, mut links) = (Vec::new(), Vec::new());
    for path in paths {
        collect_files(
            path,
            Path::new(path.file_name().unwrap_or_default()),
            &mut files,
            &mut links,
        )
        .map_err(|error| error_with_path(path, &error))?;
    }
    let left_out = if links.is_empty() {
        Vec::new()
    } else {
        add_links(links, paths, &mut files)
    };
    // If two files have the same destination path, keep the later one.
    let mut seen = HashSet::new();
    files.reverse();
    files.retain(|file| seen.insert(file.to.clone()));
    files.reverse();
    Ok(CopyListing {
        files,
        skipped_links: left_out,
    })
}

/// Adds the links that can lead to the copy of their target, and returns the others.
fn add_links(
    links: Vec<CopiedFile>,
    paths: &[PathBuf],
    files: &mut Vec<CopiedFile>,
) -> Vec<PathBuf> {
    // Directories with the same name are merged. A link in one of them must not replace anything of
    // another one.
    let places = files
        .iter()
        .map(|file| &*file.to)
        .chain(links.iter().filter_map(|link| link.to.parent()));
    let taken: HashSet<_> = places
        .flat_map(Path::ancestors)
        .map(Path::to_owned)
        .collect();
    let mut left_out = Vec::new();
    for file in links {
        match links::target_of_copy(&file.from, &file.to, paths)
            .filter(|_| !taken.contains(&file.to))
        {
            None => left_out.push(file.from),
            link => files.push(CopiedFile {
                link_target: link,
                ..file
            }),
        }
    }
    left_out
}

fn collect_files(
    from: &Path,
    to: &Path,
    files: &mut Vec<CopiedFile>,
    links: &mut Vec<CopiedFile>,
) -> io::Result<()> {
    let found = fs::metadata(from)?;
    if !found.is_dir() && !found.is_file() {
        let what = format!("`{}` is neither a file nor a directory", from.display());
        return Err(io::Error::new(io::ErrorKind::InvalidInput, what));
    }
    if found.is_file() {
        files.push(CopiedFile {
            from: from.to_owned(),
            to: to.to_owned(),
            creates_if_missing: true,
            link_target: None,
        });
        return Ok(());
    }
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (from, to) = (entry.path(), to.join(entry.file_name()));
        // A link to a file becomes a file. Other links are not followed: they could form a cycle.
        if entry.file_type()?.is_symlink() && !from.is_file() {
            links.push(CopiedFile {
                from,
                to,
                creates_if_missing: true,
                link_target: None,
            });
        } else {
            collect_files(&from, &to, files, links)?;
        }
    }
    Ok(())
}

/// The outcome of placing a file in a peer's directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum CopyOutcome {
    /// The directory now has a file with the requested content.
    Equal,
    /// The directory has something else at this path, which was left unchanged.
    Different,
    /// The file is missing, and the caller did not ask to create it.
    Missing,
}

/// Creates those directories of `paths` that `directory` lacks, with their permissions. A database
/// may need an empty directory, and refuse one that other users can read.
pub(crate) fn copy_directories(paths: &[PathBuf], directory: &Path) -> io::Result<()> {
    fn copy(from: &Path, to: &Path) -> io::Result<()> {
        // The owner must be able to add the files.
        let mode = fs::metadata(from)?.mode() | 0o700;
        match fs::create_dir(to) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists && !to.is_dir() => return Ok(()),
            Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
            made => made.and_then(|()| fs::set_permissions(to, Permissions::from_mode(mode)))?,
        }
        for entry in fs::read_dir(from)? {
            let entry = entry?;
            if entry.file_type()?.is_dir() {
                copy(&entry.path(), &to.join(entry.file_name()))?;
            }
        }
        Ok(())
    }
    paths
        .iter()
        .filter(|path| path.is_dir())
        .try_for_each(|path| {
            copy(path, &directory.join(path.file_name().unwrap_or_default()))
                .map_err(|error| error_with_path(path, &error))
        })
}

/// Copies the files into `directory`, and overwrites none.
pub(crate) fn copy(files: &[CopiedFile], directory: &Path) -> io::Result<Vec<CopyOutcome>> {
    let copy = |CopiedFile {
                    from,
                    to,
                    creates_if_missing: adds,
                    link_target: link,
                }: &CopiedFile| {
        if let Some(target) = link {
            let modes = adds.then_some(CreationModes {
                file: 0o777,
                directories: 0o777,
            });
            return compare_or_create_link(
                &mut target.as_os_str().as_encoded_bytes(),
                &directory.join(to),
                modes,
            );
        }
        let mut file = File::open(from)?;
        let modes = CreationModes {
            file: file.metadata()?.mode(),
            directories: 0o777,
        };
        compare_or_create(&mut file, &directory.join(to), adds.then_some(modes))
    };
    files
        .iter()
        .map(|file| copy(file).map_err(|error| error_with_path(&file.from, &error)))
        .collect()
}

/// The permissions of a new file, and of the new directories above it.
#[derive(Clone, Copy)]
pub(crate) struct CreationModes {
    pub(crate) file: u32,
    pub(crate) directories: u32,
}

/// Compares `content` with what is at `path`. If nothing is there, and `new` is set, creates the
/// file.
pub(crate) fn compare_or_create(
    content: &mut impl Read,
    path: &Path,
    new: Option<CreationModes>,
) -> io::Result<CopyOutcome> {
    let modes = match (
        fs::symlink_metadata(path).map_err(|error| (error.kind(), error)),
        new,
    ) {
        (Err((ErrorKind::NotFound, _)), Some(modes)) => modes,
        (Err((ErrorKind::NotFound, _)), None) => return Ok(CopyOutcome::Missing),
        // Compare only regular files, because opening a fifo would block. A file that cannot be
        // read counts as different.
        (Ok(_), _) if path.is_file() && has_same_content(content, path).unwrap_or(false) => {
            return Ok(CopyOutcome::Equal);
        }
        (Ok(_) | Err((ErrorKind::NotADirectory, _)), _) => return Ok(CopyOutcome::Different),
        (Err((_, error)), _) => return Err(error),
    };
    if let Some(parent) = path.parent() {
        DirBuilder::new()
            .recursive(true)
            .mode(modes.directories)
            .create(parent)?;
    }
    let mut file = File::options()
        .write(true)
        .create_new(true)
        .mode(modes.file)
        .open(path)?;
    let written = io::copy(content, &mut file)
        .and_then(|_| file.set_permissions(Permissions::from_mode(modes.file)));
    // Remove a partly written file, which the next start would otherwise keep. If the removal also
    // fails, report the write error, which is more informative.
    written
        .map(|()| CopyOutcome::Equal)
        .inspect_err(|_| drop(fs::remove_file(path)))
}

/// Like [`compare_or_create`], for a symbolic link whose target is `content`.
pub(crate) fn compare_or_create_link(
    content: &mut impl Read,
    path: &Path,
    new: Option<CreationModes>,
) -> io::Result<CopyOutcome> {
    let mut target = Vec::new();
    content.read_to_end(&mut target)?;
    let target = PathBuf::from(OsString::from_vec(target));
    match fs::read_link(path).map_err(|error| (error.kind(), error)) {
        Ok(found) if found == target => Ok(CopyOutcome::Equal),
        Ok(_) | Err((ErrorKind::InvalidInput | ErrorKind::NotADirectory, _)) => {
            Ok(CopyOutcome::Different)
        }
        Err((ErrorKind::NotFound, _)) => {
            let Some((modes, parent)) = new.zip(path.parent()) else {
                return Ok(CopyOutcome::Missing);
            };
            DirBuilder::new()
                .recursive(true)
                .mode(modes.directories)
                .create(parent)?;
            symlink(target, path).map(|()| CopyOutcome::Equal)
        }
        Err((_, error)) => Err(error),
    }
}

fn has_same_content(content: &mut dyn Read, path: &Path) -> io::Result<bool> {
    let (mut one, mut other) = (BufReader::new(content), BufReader::new(File::open(path)?));
    loop {
        let (left, right) = (one.fill_buf()?, other.fill_buf()?);
        let length = left.len().min(right.len());
        if length == 0 || left[..length] != right[..length] {
            return Ok(left.is_empty() && right.is_empty());
        }
        one.consume(length);
        other.consume(length);
    }
}

/// Adds the path of a file to an error about it.
pub(crate) fn error_with_path(path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("`{}`: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directories_are_copied_with_all_below_them() {
        let folder = std::env::temp_dir().join(peer_base::util::name::random_name("peer-files"));
        let path = |name: &str| folder.join(name);
        fs::create_dir_all(path("data/below")).unwrap();
        fs::write(path("data/rows"), "1").unwrap();
        fs::write(path("data/below/index"), "2").unwrap();
        symlink(&folder, path("data/loop")).unwrap();
        let CopyListing {
            mut files,
            skipped_links: left_out,
        } = list(&[path("data"), path("data/rows")]).unwrap();
        assert_eq!(left_out, [path("data/loop")]);
        files.sort();
        let to: Vec<_> = files.iter().map(|file| file.to.to_str().unwrap()).collect();
        assert_eq!(to, ["data/below/index", "data/rows", "rows"]);
        copy(&files, &path("copy")).unwrap();
        assert_eq!(
            fs::read_to_string(path("copy/data/below/index")).unwrap(),
            "2"
        );
        let missing = list(&[path("none")]).unwrap_err().to_string();
        assert!(missing.contains("none`: No such file"), "{missing}");
        fs::remove_dir_all(folder).unwrap();
    }
}
