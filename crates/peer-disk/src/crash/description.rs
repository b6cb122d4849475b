//! Describes which unsynced changes a crash state has kept and lost, for a report:
//!
//! ```text
//! "db" lost page 5; kept pages 0-4, 6-7; lost its truncation from 40000 to 30000 bytes
//! "new" lost pages 2-4; kept pages 0-1; kept its growth from 1 to 20000 bytes
//! lost the rename of "new" to "log"
//! ```

use std::collections::HashSet;
use std::fmt;
use std::path::PathBuf;

use peer_report::facts::disk::words::{RANGE_SYNC_NOTE, format_pages};

use super::snapshot::{Loss, Snapshot};
use super::versions::{FileVersions, Reshaping};

/// The maximum number of files, and of name changes, that the text lists.
const MAX_LISTED: usize = 20;

/// The description of one crash state. `Display` writes an indented line for each change, and
/// begins each line with a line break.
#[derive(Clone, Debug)]
pub struct CrashDescription {
    /// The unsynced name changes, which a power loss keeps or loses together.
    name_changes: Vec<NameChange>,
    loses_names: bool,
    /// The files with a loss come first.
    files: Vec<FileDescription>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum NameChange {
    Creation(PathBuf),
    Removal(PathBuf),
    Rename {
        old: PathBuf,
        new: PathBuf,
    },
    /// A new file has taken the path of a removed file.
    Replacement(PathBuf),
}

/// What a crash state has kept and lost of the content of one file.
#[derive(Clone, Debug)]
struct FileDescription {
    path: PathBuf,
    /// Whether the node has removed or replaced the file, so that its path may also name a newer
    /// file.
    is_removed: bool,
    reshaping: Option<Reshaping>,
    loses_reshaping: bool,
    kept_pages: Vec<u64>,
    /// Includes the pages whose changes lie beyond the end of the file.
    lost_pages: Vec<u64>,
    /// The pages that a failed sync has dropped.
    dropped_pages: Vec<u64>,
    synced_length: u64,
    written_length: u64,
    /// The length in the crash state.
    length: u64,
    has_range_sync: bool,
}

impl CrashDescription {
    pub fn new(snapshot: &Snapshot, losses: &[Loss]) -> Self {
        let mut files: Vec<_> = (0..snapshot.files.len())
            .filter_map(|file| FileDescription::new(snapshot, file, losses))
            .collect();
        files.sort_by_key(|file| !file.has_loss());

        let name_changes = snapshot.files.iter().flat_map(name_changes).collect();
        Self {
            name_changes: join_replacements(name_changes),
            loses_names: losses.contains(&Loss::Names),
            files,
        }
    }

    /// Whether everything was synced.
    pub fn is_empty(&self) -> bool {
        self.name_changes.is_empty() && self.files.is_empty()
    }
}

/// Returns the unsynced name changes of one file. A path that the file has lost and a path that it
/// has gained together count as a rename.
fn name_changes(file: &FileVersions) -> Vec<NameChange> {
    let mut old_paths = paths_missing_from(&file.written.paths, &file.synced.paths);
    let mut new_paths = paths_missing_from(&file.synced.paths, &file.written.paths);

    let mut changes = Vec::new();
    loop {
        let change = match (old_paths.next(), new_paths.next()) {
            (Some(old), Some(new)) => NameChange::Rename { old, new },
            (Some(old), None) => NameChange::Removal(old),
            (None, Some(new)) => NameChange::Creation(new),
            (None, None) => return changes,
        };
        changes.push(change);
    }
}

/// Returns those of the `paths` that the list `sorted` lacks.
fn paths_missing_from(sorted: &[PathBuf], paths: &[PathBuf]) -> impl Iterator<Item = PathBuf> {
    paths
        .iter()
        .filter(|path| sorted.binary_search(path).is_err())
        .cloned()
}

/// Turns the removal and the creation of the same path into one replacement, which takes the place
/// of the creation.
fn join_replacements(changes: Vec<NameChange>) -> Vec<NameChange> {
    let all: HashSet<NameChange> = changes.iter().cloned().collect();
    let is_created = |path: &PathBuf| all.contains(&NameChange::Creation(path.clone()));
    let is_removed = |path: &PathBuf| all.contains(&NameChange::Removal(path.clone()));

    changes
        .into_iter()
        .filter_map(|change| match change {
            NameChange::Removal(path) if is_created(&path) => None,
            NameChange::Creation(path) if is_removed(&path) => Some(NameChange::Replacement(path)),
            other => Some(other),
        })
        .collect()
}

impl FileDescription {
    /// Returns `None` if the content was synced, or if the file does not exist after the losses.
    fn new(snapshot: &Snapshot, file: usize, losses: &[Loss]) -> Option<Self> {
        let versions = &snapshot.files[file];
        if !versions.has_unsynced_content() && versions.dropped_pages.is_empty() {
            return None;
        }
        let path = snapshot.paths_after(file, losses).first()?;

        // A change to a page is also lost if another loss hides it.
        let is_kept = |page| {
            !Loss::Page { file, page }.is_in(losses)
                && snapshot.is_change_visible(file, page, losses)
        };
        let unsynced_pages = versions.unsynced_pages.iter();
        let (kept_pages, lost_pages) = unsynced_pages.partition(|&&page| is_kept(page));

        Some(Self {
            path: path.clone(),
            is_removed: versions.written.paths.is_empty(),
            reshaping: versions.reshaping.as_ref().map(|reshaping| reshaping.kind),
            loses_reshaping: Loss::Reshaping { file }.is_in(losses),
            kept_pages,
            lost_pages,
            dropped_pages: versions.dropped_pages.clone(),
            synced_length: versions.synced.content.length(),
            written_length: versions.written.content.length(),
            length: snapshot.length_after(file, losses),
            has_range_sync: versions.has_range_sync,
        })
    }

    fn has_loss(&self) -> bool {
        self.loses_reshaping
            || !self.lost_pages.is_empty()
            || !self.dropped_pages.is_empty()
            || self.length != self.written_length
    }

    /// Returns the clauses that follow the name of the file.
    fn clauses(&self) -> Vec<String> {
        let mut clauses = Vec::new();

        if let Some(reshaping) = self.reshaping {
            if self.loses_reshaping {
                // The file has its synced content, so there is nothing more to say.
                let clause = match reshaping {
                    Reshaping::Emptying => "lost its truncation to 0 bytes, and all later writes",
                    Reshaping::Shift => "lost the shift of its data, and all unsynced writes",
                };
                return vec![clause.to_owned()];
            }
            let clause = match reshaping {
                Reshaping::Emptying => "kept its truncation to 0 bytes",
                Reshaping::Shift => "kept the shift of its data, and all unsynced writes",
            };
            clauses.push(clause.to_owned());
        }

        if !self.dropped_pages.is_empty() {
            let dropped = format_pages(&self.dropped_pages);
            clauses.push(format!("lost {dropped} in a failed sync"));
        }
        if !self.lost_pages.is_empty() {
            clauses.push(format!("lost {}", format_pages(&self.lost_pages)));
        }
        if !self.kept_pages.is_empty() {
            clauses.push(format!("kept {}", format_pages(&self.kept_pages)));
        }
        if let Some(clause) = self.length_clause() {
            clauses.push(clause);
        }
        if self.has_range_sync && self.has_loss() {
            clauses.push(RANGE_SYNC_NOTE.to_owned());
        }
        clauses
    }

    /// Says what became of the file's unsynced length. Returns `None` if the length was synced.
    fn length_clause(&self) -> Option<String> {
        let old = self.synced_length;
        let new = self.written_length;
        let length = self.length;
        if length == old && length == new {
            return None;
        }

        let direction = if new < old { "truncation" } else { "growth" };
        let change = format!("its {direction} from {old} to {new} bytes");
        let clause = if length == old {
            format!("lost {change}")
        } else if length == new {
            format!("kept {change}")
        } else {
            format!("ends at byte {length}, in the middle of {change}")
        };
        Some(clause)
    }
}

impl fmt::Display for CrashDescription {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for file in self.files.iter().take(MAX_LISTED) {
            write!(f, "\n  {file}")?;
        }
        if self.files.len() > MAX_LISTED {
            let unlisted = self.files.len() - MAX_LISTED;
            write!(f, "\n  and {unlisted} more files with unsynced changes")?;
        }

        let verb = if self.loses_names { "lost" } else { "kept" };
        for change in self.name_changes.iter().take(MAX_LISTED) {
            write!(f, "\n  {verb} {change}")?;
        }
        if self.name_changes.len() > MAX_LISTED {
            let unlisted = self.name_changes.len() - MAX_LISTED;
            write!(f, "\n  {verb} {unlisted} more changes of names")?;
        }
        Ok(())
    }
}

impl fmt::Display for NameChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Creation(path) => write!(f, "the creation of {path:?}"),
            Self::Removal(path) => write!(f, "the removal of {path:?}"),
            Self::Rename { old, new } => write!(f, "the rename of {old:?} to {new:?}"),
            Self::Replacement(path) => write!(f, "the replacement of {path:?} by a new file"),
        }
    }
}

impl fmt::Display for FileDescription {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_removed {
            f.write_str("the old ")?;
        }
        write!(f, "{:?} {}", self.path, self.clauses().join("; "))
    }
}
