//! Damages one file below a directory, and never a file outside it.

use std::fs::{self, File, Metadata, Permissions};
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::{fmt, io};

use glob::{MatchOptions, Pattern};

use crate::nemesis::bad_fault::BadFault;
use crate::nemesis::dice::Dice;
use crate::nemesis::schedule::Harm;

const OPTIONS: MatchOptions = MatchOptions {
    case_sensitive: true,
    require_literal_separator: true,
    require_literal_leading_dot: false,
};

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

/// Why no file was damaged: the paths that were left out, each with the reason.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Miss(Vec<(PathBuf, &'static str)>);

/// Compiles a pattern. Fails if it is malformed, or if it points outside the directory.
pub(crate) fn pattern(text: &str) -> Result<Pattern, BadFault> {
    if text.starts_with('/') || text.split('/').any(|name| name == "..") {
        return Err(BadFault::Rule(
            "the pattern must stay in the node's directory, so it cannot begin with `/` or contain \
             `..`",
        ));
    }
    let names: Vec<_> = text
        .split('/')
        .filter(|name| !["", "."].contains(name))
        .collect();
    if names.is_empty() || text.ends_with('/') || text.contains(char::is_control) {
        return Err(BadFault::Rule(
            "the pattern must name files, as `data/*.log` does",
        ));
    }
    Pattern::new(&names.join("/")).map_err(|error| BadFault::Pattern(error.msg))
}

pub(crate) fn matches(pattern: &Pattern, path: &Path) -> bool {
    pattern.matches_path_with(path, OPTIONS)
}

/// Damages one of the files that match `pattern`. The same seed and the same files give the same
/// damage.
pub(super) fn inflict(
    directory: &Path,
    pattern: &Pattern,
    harm: Harm,
    seed: u64,
) -> io::Result<Result<Damage, Miss>> {
    let (mut files, miss) = candidates(directory, pattern)?;
    if files.is_empty() {
        return Ok(Err(miss));
    }
    let mut dice = Dice::new(seed);
    let (path, metadata) = dice.take(&mut files);
    let (length, byte) = (metadata.len(), dice.share_of(metadata.len()));
    let change = match harm {
        Harm::FlipBit => FileChange::Flipped {
            byte,
            bit: dice.below(8),
        },
        Harm::Truncate => FileChange::Truncated { to: byte },
    };
    apply(&directory.join(&path), &metadata, change).map_err(about(&path))?;
    Ok(Ok(Damage {
        path,
        length,
        change,
    }))
}

/// Returns the files that can be damaged, sorted by their relative paths. Follows no symbolic link,
/// and enters no other file system.
fn candidates(root: &Path, pattern: &Pattern) -> io::Result<(Vec<(PathBuf, Metadata)>, Miss)> {
    let top = fs::symlink_metadata(root).map_err(about(root))?;
    if !top.is_dir() {
        return Err(about(root)(io::Error::other("it is no longer a directory")));
    }
    let (mut files, mut skipped, mut directories) = (Vec::new(), Vec::new(), vec![PathBuf::new()]);
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(root.join(&directory)).map_err(about(&directory))? {
            let entry = entry.map_err(about(&directory))?;
            let path = directory.join(entry.file_name());
            let metadata = entry.metadata().map_err(about(&path))?;
            let matches = matches(pattern, &path);
            match () {
                () if metadata.is_dir() && metadata.dev() == top.dev() => directories.push(path),
                () if metadata.is_dir() => skipped.push((path, "is on another file system")),
                () if metadata.is_symlink() && (matches || entry.path().is_dir()) => {
                    skipped.push((path, "is a symbolic link"));
                }
                () if !matches || !metadata.is_file() => {}
                () if metadata.nlink() > 1 => skipped.push((path, "has another hard link")),
                () if metadata.len() == 0 => skipped.push((path, "is empty")),
                () => files.push((path, metadata)),
            }
        }
    }
    files.sort_by(|one, other| one.0.cmp(&other.0));
    skipped.sort();
    Ok((files, Miss(skipped)))
}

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

/// Opens the file that was listed, even if it is read-only. Fails if another process has replaced
/// it since.
fn open_for_writing(path: &Path, listed: &Metadata) -> io::Result<File> {
    let open = |writes| {
        let file = File::options()
            .read(true)
            .write(writes)
            .custom_flags(libc::O_NOFOLLOW)
            .open(path)?;
        let found = file.metadata()?;
        let is_same = (found.dev(), found.ino(), found.nlink()) == (listed.dev(), listed.ino(), 1);
        if is_same {
            Ok(file)
        } else {
            Err(io::Error::other("another process has replaced the file"))
        }
    };
    if listed.mode() & 0o200 != 0 {
        return open(true);
    }
    let reader = open(false)?;
    reader.set_permissions(Permissions::from_mode(listed.mode() | 0o200))?;
    let writer = open(true);
    reader.set_permissions(listed.permissions()).and(writer)
}

fn about(path: &Path) -> impl FnOnce(io::Error) -> io::Error {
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

impl fmt::Display for Miss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("found no file to damage")?;
        self.0
            .iter()
            .take(3)
            .try_for_each(|(path, why)| write!(f, "; {path:?} {why}"))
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
            assert!(pattern(text).is_err(), "{text}");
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
                pattern(text)
                    .unwrap()
                    .matches_path_with(Path::new(path), OPTIONS),
                matches,
                "{text} {path}"
            );
        }
    }
}
