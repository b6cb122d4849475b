//! Damages one file below a directory, and never a file outside it.

use std::fs::{self, File, Metadata, OpenOptions, Permissions};
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::{fmt, io};

use glob::{MatchOptions, Pattern};

use crate::nemesis::dice::Dice;
use crate::nemesis::invalid_fault::InvalidFault;
use crate::nemesis::schedule::DamageKind;

const MATCH_OPTIONS: MatchOptions = MatchOptions {
    case_sensitive: true,
    require_literal_separator: true,
    require_literal_leading_dot: false,
};

/// The permission bit that lets the owner of a file write to it.
const OWNER_WRITE: u32 = 0o200;
/// How many of the skipped paths a message names.
const MAX_LISTED_PATHS: usize = 3;

/// What was done to a file, which had `length` bytes.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Damage {
    path: PathBuf,
    length: u64,
    change: FileChange,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum FileChange {
    Flipped { byte: u64, bit: u64 },
    Truncated { to: u64 },
}

/// No file could be damaged.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct NoFileFound {
    /// The paths that were left out, each with the reason.
    skipped: Vec<(PathBuf, &'static str)>,
}

/// The result of a search for files to damage. Its paths are relative, and sorted.
#[derive(Default)]
struct Candidates {
    files: Vec<(PathBuf, Metadata)>,
    /// The paths that were left out, each with the reason.
    skipped: Vec<(PathBuf, &'static str)>,
}

/// Compiles a pattern. Fails if it is malformed, or if it points outside the directory.
pub(crate) fn parse_pattern(text: &str) -> Result<Pattern, InvalidFault> {
    if text.starts_with('/') || text.split('/').any(|name| name == "..") {
        return Err(InvalidFault::Rule(
            "the pattern must stay in the node's directory, so it cannot begin with `/` or contain \
             `..`",
        ));
    }

    // Remove `./` and double slashes, which the paths of files do not have.
    let names: Vec<_> = text
        .split('/')
        .filter(|name| !["", "."].contains(name))
        .collect();
    if names.is_empty() || text.ends_with('/') || text.contains(char::is_control) {
        return Err(InvalidFault::Rule(
            "the pattern must name files, as `data/*.log` does",
        ));
    }
    Pattern::new(&names.join("/")).map_err(|error| InvalidFault::Pattern(error.msg))
}

pub(crate) fn matches(pattern: &Pattern, path: &Path) -> bool {
    pattern.matches_path_with(path, MATCH_OPTIONS)
}

/// Damages one of the files that match `pattern`. The same seed and the same files give the same
/// damage.
///
/// Proof of ownership: the file is in the node's directory, on the same file system, and has no
/// other name. No link is followed.
pub(super) fn inflict(
    directory: &Path,
    pattern: &Pattern,
    kind: DamageKind,
    seed: u64,
) -> io::Result<Result<Damage, NoFileFound>> {
    let Candidates { mut files, skipped } = find_candidates(directory, pattern)?;
    if files.is_empty() {
        return Ok(Err(NoFileFound { skipped }));
    }

    let mut dice = Dice::new(seed);
    let (path, metadata) = dice.take(&mut files);
    let length = metadata.len();
    let byte = dice.scaled_below(length);
    let change = match kind {
        DamageKind::FlipBit => FileChange::Flipped {
            byte,
            bit: dice.below(8),
        },
        DamageKind::Truncate => FileChange::Truncated { to: byte },
    };

    apply(&directory.join(&path), &metadata, change).map_err(with_path(&path))?;
    Ok(Ok(Damage {
        path,
        length,
        change,
    }))
}

/// Finds the files that can be damaged. Follows no symbolic link, and enters no other file system.
fn find_candidates(root: &Path, pattern: &Pattern) -> io::Result<Candidates> {
    let root_metadata = fs::symlink_metadata(root).map_err(with_path(root))?;
    if !root_metadata.is_dir() {
        let error = io::Error::other("it is no longer a directory");
        return Err(with_path(root)(error));
    }

    let mut found = Candidates::default();
    let mut directories = vec![PathBuf::new()];
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(root.join(&directory)).map_err(with_path(&directory))? {
            let entry = entry.map_err(with_path(&directory))?;
            let path = directory.join(entry.file_name());
            let metadata = entry.metadata().map_err(with_path(&path))?;
            let is_match = matches(pattern, &path);

            if metadata.is_dir() {
                if metadata.dev() == root_metadata.dev() {
                    directories.push(path);
                } else {
                    found.skipped.push((path, "is on another file system"));
                }
            } else if metadata.is_symlink() {
                // A link to a directory is worth naming too, because it may hide matching files.
                if is_match || entry.path().is_dir() {
                    found.skipped.push((path, "is a symbolic link"));
                }
            } else if is_match && metadata.is_file() {
                found.add_file(path, metadata);
            }
        }
    }

    // The order of a directory is arbitrary, but a seed must always choose the same file.
    found.files.sort_by(|(one, _), (other, _)| one.cmp(other));
    found.skipped.sort();
    Ok(found)
}

impl Candidates {
    fn add_file(&mut self, path: PathBuf, metadata: Metadata) {
        if metadata.nlink() > 1 {
            // The other name may be outside the directory.
            self.skipped.push((path, "has another hard link"));
        } else if metadata.len() == 0 {
            self.skipped.push((path, "is empty"));
        } else {
            self.files.push((path, metadata));
        }
    }
}

/// Truncates the file or flips one of its bits. `listed` is the metadata that the file had when it
/// was chosen. Fails if another process has replaced the file since then.
fn apply(path: &Path, listed: &Metadata, change: FileChange) -> io::Result<()> {
    let file = open_for_writing(path, listed)?;
    match change {
        FileChange::Truncated { to } => file.set_len(to),
        FileChange::Flipped { byte, bit } => {
            let mut value = [0];
            file.read_exact_at(&mut value, byte)?;
            file.write_all_at(&[value[0] ^ (1 << bit)], byte)
        }
    }
}

/// Opens the file that was listed, even if it is read-only.
fn open_for_writing(path: &Path, listed: &Metadata) -> io::Result<File> {
    let open_writer = || open_listed(File::options().read(true).write(true), path, listed);
    if listed.mode() & OWNER_WRITE != 0 {
        return open_writer();
    }

    // Permit writing for a moment. Going through a descriptor changes only the listed file.
    let reader = open_listed(File::options().read(true), path, listed)?;
    reader.set_permissions(Permissions::from_mode(listed.mode() | OWNER_WRITE))?;
    let writer = open_writer();
    reader.set_permissions(listed.permissions())?;
    writer
}

/// Opens a file, and fails if another process has replaced or linked it since it was listed.
fn open_listed(options: &mut OpenOptions, path: &Path, listed: &Metadata) -> io::Result<File> {
    let file = options.custom_flags(libc::O_NOFOLLOW).open(path)?;

    let found = file.metadata()?;
    let is_same_file = found.dev() == listed.dev() && found.ino() == listed.ino();
    if !is_same_file || found.nlink() != 1 {
        return Err(io::Error::other("another process has replaced the file"));
    }
    Ok(file)
}

/// Returns a function for `map_err` that adds `path` to an error.
fn with_path(path: &Path) -> impl FnOnce(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("{path:?}: {error}"))
}

impl fmt::Display for Damage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            path,
            length,
            change,
        } = self;
        match change {
            FileChange::Flipped { byte, bit } => {
                write!(
                    f,
                    "flipped bit {bit} of byte {byte} in {path:?} ({length} bytes)"
                )
            }
            FileChange::Truncated { to } => {
                write!(f, "truncated {path:?} from {length} to {to} bytes")
            }
        }
    }
}

impl fmt::Display for NoFileFound {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("found no file to damage")?;
        for (path, why) in self.skipped.iter().take(MAX_LISTED_PATHS) {
            write!(f, "; {path:?} {why}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_cannot_point_outside_the_directory() {
        for text in [
            "/etc/*",
            "../*",
            "a/../../b",
            "**/..",
            "",
            ".",
            "data/",
            "a\nb",
            "a**",
            "[a",
        ] {
            assert!(parse_pattern(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_star_stays_within_a_name_and_case_matters() {
        for (text, path, matches) in [
            ("*.log", "a b#.log", true),
            ("*.log", "wal/a.log", false),
            ("*.log", "a.LOG", false),
            ("**/*.log", "a.log", true),
            ("./**//*.log", "wal/1/.a.log", true),
            ("a..b", "a..b", true),
        ] {
            assert_eq!(
                parse_pattern(text)
                    .unwrap()
                    .matches_path_with(Path::new(path), MATCH_OPTIONS),
                matches,
                "{text} {path}"
            );
        }
    }
}
