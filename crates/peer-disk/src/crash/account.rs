//! Says which unsynced changes a crash state has kept and lost.

use std::collections::HashSet;
use std::fmt;
use std::path::PathBuf;

use peer_report::facts::disk::words::{RANGE_SYNC, pages};

use super::snapshot::{Loss, Reshaping, Snapshot, Versions};

/// The maximum number of files, and of name changes, that the text lists.
const LISTED: usize = 20;

type NameChange = (Option<PathBuf>, Option<PathBuf>);

/// `Display` writes an indented line for each change, and begins each line with a line break.
#[derive(Clone, Debug)]
pub struct Account {
    /// The old and the new path of each unsynced name change. They are equal if a new file has
    /// replaced another.
    names: Vec<NameChange>,
    loses_names: bool,
    /// The files with a loss come first.
    files: Vec<FileAccount>,
}

#[derive(Clone, Debug)]
struct FileAccount {
    path: PathBuf,
    /// Whether the node has removed or replaced the file, so that its path may also name a newer
    /// file.
    is_removed: bool,
    reshaping: Option<Reshaping>,
    loses_reshaping: bool,
    kept: Vec<u64>,
    lost: Vec<u64>,
    dropped: Vec<u64>,
    synced_length: u64,
    written_length: u64,
    length: u64,
    has_range_sync: bool,
}

impl Account {
    pub fn new(snapshot: &Snapshot, losses: &[Loss]) -> Self {
        let mut files: Vec<_> = (0..snapshot.files.len())
            .filter_map(|at| FileAccount::new(snapshot, at, losses))
            .collect();
        files.sort_by_key(|file| !file.has_loss());
        let names = join_replacements(snapshot.files.iter().flat_map(name_changes).collect());
        Self {
            names,
            loses_names: losses.contains(&Loss::Names),
            files,
        }
    }

    /// Whether everything was synced.
    pub fn is_empty(&self) -> bool {
        self.names.is_empty() && self.files.is_empty()
    }
}

fn name_changes(
    Versions {
        synced, written, ..
    }: &Versions,
) -> impl Iterator<Item = NameChange> {
    let mut old = synced
        .paths
        .iter()
        .filter(|path| written.paths.binary_search(path).is_err())
        .cloned();
    let mut new = written
        .paths
        .iter()
        .filter(|path| synced.paths.binary_search(path).is_err())
        .cloned();
    std::iter::repeat_with(move || (old.next(), new.next()))
        .take_while(|change| *change != (None, None))
}

/// Turns the removal and the creation of the same path into one change.
fn join_replacements(mut changes: Vec<NameChange>) -> Vec<NameChange> {
    let all: HashSet<_> = changes.iter().cloned().collect();
    changes.retain(|(old, new)| new.is_some() || !all.contains(&(None, old.clone())));
    for (old, new) in changes
        .iter_mut()
        .filter(|(old, new)| old.is_none() && all.contains(&(new.clone(), None)))
    {
        old.clone_from(new);
    }
    changes
}

impl FileAccount {
    /// Returns `None` if the content was synced, or if the file does not exist after the losses.
    fn new(snapshot: &Snapshot, file: usize, losses: &[Loss]) -> Option<Self> {
        let versions = Some(&snapshot.files[file])
            .filter(|it| it.has_unsynced_content() || !it.dropped_pages.is_empty())?;
        let (kept, lost) = versions.unsynced_pages.iter().partition(|&&page| {
            losses.binary_search(&Loss::Page { file, page }).is_err()
                && snapshot.is_change_visible(file, page, losses)
        });
        Some(Self {
            path: versions.paths(losses).first()?.clone(),
            is_removed: versions.written.paths.is_empty(),
            reshaping: versions.reshaped.as_ref().map(|(reshaping, _)| *reshaping),
            loses_reshaping: losses.binary_search(&Loss::Reshaping { file }).is_ok(),
            kept,
            lost,
            dropped: versions.dropped_pages.clone(),
            synced_length: versions.synced.content.length(),
            written_length: versions.written.content.length(),
            length: snapshot.length(file, losses),
            has_range_sync: versions.has_range_sync,
        })
    }

    fn has_loss(&self) -> bool {
        self.loses_reshaping
            || !self.lost.is_empty()
            || !self.dropped.is_empty()
            || self.length != self.written_length
    }
}

impl fmt::Display for Account {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.files
            .iter()
            .take(LISTED)
            .try_for_each(|file| write!(f, "\n  {file}"))?;
        if self.files.len() > LISTED {
            write!(
                f,
                "\n  and {} more files with unsynced changes",
                self.files.len() - LISTED
            )?;
        }
        let fate = if self.loses_names { "lost" } else { "kept" };
        for change in self.names.iter().take(LISTED) {
            match change {
                (Some(old), Some(new)) if old == new => {
                    write!(f, "\n  {fate} the replacement of {old:?} by a new file")?
                }
                (Some(old), Some(new)) => write!(f, "\n  {fate} the rename of {old:?} to {new:?}")?,
                (Some(old), None) => write!(f, "\n  {fate} the removal of {old:?}")?,
                (None, Some(new)) => write!(f, "\n  {fate} the creation of {new:?}")?,
                (None, None) => {}
            }
        }
        if self.names.len() > LISTED {
            write!(
                f,
                "\n  {fate} {} more changes of names",
                self.names.len() - LISTED
            )?;
        }
        Ok(())
    }
}

impl fmt::Display for FileAccount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            path,
            kept,
            lost,
            dropped,
            synced_length: old,
            written_length: new,
            length,
            ..
        } = self;
        let file = if self.is_removed {
            format!("the old {path:?}")
        } else {
            format!("{path:?}")
        };
        let kept_reshaping = match (self.reshaping, self.loses_reshaping) {
            (None, _) => None,
            (Some(Reshaping::Emptying), false) => Some("kept its truncation to 0 bytes"),
            (Some(Reshaping::Shift), false) => {
                Some("kept the shift of its data, and all unsynced writes")
            }
            (Some(Reshaping::Emptying), true) => {
                return write!(
                    f,
                    "{file} lost its truncation to 0 bytes, and all later writes"
                );
            }
            (Some(Reshaping::Shift), true) => {
                return write!(
                    f,
                    "{file} lost the shift of its data, and all unsynced writes"
                );
            }
        };
        let change = format!(
            "its {} from {old} to {new} bytes",
            if new < old { "truncation" } else { "growth" }
        );
        let resize = match (length == old, length == new) {
            (true, true) => None,
            (true, false) => Some(format!("lost {change}")),
            (false, true) => Some(format!("kept {change}")),
            (false, false) => Some(format!("ends at byte {length}, in the middle of {change}")),
        };
        let parts = [
            kept_reshaping.map(str::to_owned),
            (!dropped.is_empty()).then(|| format!("lost {} in a failed sync", pages(dropped))),
            (!lost.is_empty()).then(|| format!("lost {}", pages(lost))),
            (!kept.is_empty()).then(|| format!("kept {}", pages(kept))),
            resize,
            (self.has_range_sync && self.has_loss()).then(|| RANGE_SYNC.to_owned()),
        ];
        write!(
            f,
            "{file} {}",
            Vec::from_iter(parts.into_iter().flatten()).join("; ")
        )
    }
}
