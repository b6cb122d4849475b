//! The report of the changes that a power loss has undone.

use std::fmt;
use std::path::{Path, PathBuf};

use peer_base::util::sort;

use super::words::{RANGE_SYNC_NOTE, format_count, format_pages};

/// The unsynced changes that `Peer::power_off` has undone. `Display` lists the affected files
/// in the same way as a test report does.
///
/// Needs the feature `faults`.
///
/// ```no_run
/// # async fn example(node: peer::Peer) -> peer::Result {
/// let loss = node.power_off().await?;
/// assert_eq!(loss.bytes(), 0, "{loss}");
/// # Ok(()) }
/// ```
#[derive(Clone, Debug)]
pub struct PowerLoss {
    files: Vec<FileLoss>,
    /// The files that could not lose data, because they were written synchronously.
    #[doc(hidden)]
    pub exempt: Vec<PathBuf>,
    had_files: bool,
    /// Whether the node has ever synced anything in its directory.
    #[doc(hidden)]
    pub has_synced: bool,
    /// The seed of a torn power loss, and the list of the unsynced changes that it has kept or
    /// lost, if there were any.
    #[doc(hidden)]
    pub tear: Option<(u64, Option<String>)>,
}

/// The changes that a power loss has undone in one file or directory: written bytes, a name change,
/// or both.
///
/// Needs the feature `faults`.
///
/// ```no_run
/// # async fn example(node: peer::Peer) -> peer::Result {
/// let loss = node.power_off().await?;
/// assert!(
///     loss.files()
///         .iter()
///         .all(|file| file.path().starts_with("cache")),
///     "{loss}"
/// );
/// # Ok(()) }
/// ```
#[derive(Clone, Debug)]
pub struct FileLoss {
    #[doc(hidden)]
    pub path: PathBuf,
    #[doc(hidden)]
    pub bytes: u64,
    /// The number of bytes that are back, because their truncation was not synced.
    #[doc(hidden)]
    pub truncated: u64,
    #[doc(hidden)]
    pub change: NameChange,
    /// Whether the node has called `sync_file_range` on the file since its last sync.
    #[doc(hidden)]
    pub has_range_sync: bool,
    /// The pages that a failed sync has dropped.
    #[doc(hidden)]
    pub dropped_pages: Vec<u64>,
}

/// What a power loss has done to the name of a file.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[doc(hidden)]
pub enum NameChange {
    None,
    /// The file is gone, because its name was not synced.
    Removed,
    /// The power loss has undone a rename, so the file is back at this path.
    Renamed(PathBuf),
    /// The file is back, because its removal was not synced.
    Restored,
}

impl PowerLoss {
    #[doc(hidden)]
    pub fn new(mut files: Vec<FileLoss>, had_files: bool) -> Self {
        sort::by_key(&mut files, |file| (file.path.clone(), file.change.clone()));
        Self {
            files,
            exempt: Vec::new(),
            had_files,
            has_synced: false,
            tear: None,
        }
    }

    /// Returns the total number of bytes lost in all files.
    pub fn bytes(&self) -> u64 {
        self.files.iter().map(FileLoss::bytes).sum()
    }

    /// Returns the files and directories that the power loss has changed, sorted by path. A path
    /// appears twice if one file had replaced another at that path.
    pub fn files(&self) -> &[FileLoss] {
        &self.files
    }

    /// Returns the files that were exempt from the power loss. They keep all their data, because
    /// the node opened them with `O_SYNC` or a similar flag. Each file is listed under the path
    /// that it had when it was opened.
    pub fn exempt(&self) -> &[PathBuf] {
        &self.exempt
    }

    /// Returns whether the peer's directory contained a regular file. If not, the node may be
    /// storing its data elsewhere.
    pub fn had_files(&self) -> bool {
        self.had_files
    }

    /// Returns the seed if the power loss was torn with `Disk::tear`.
    pub fn seed(&self) -> Option<u64> {
        self.tear.as_ref().map(|(seed, _)| *seed)
    }

    /// Whether the power loss was torn, and had an unsynced change to keep or lose.
    #[doc(hidden)]
    pub fn has_torn(&self) -> bool {
        self.torn_changes().is_some()
    }

    /// Describes the power loss in one line.
    #[doc(hidden)]
    pub fn summary(&self) -> String {
        let outcome = self.describe_outcome();
        match self.seed() {
            Some(seed) => format!("torn with seed {seed}, {outcome}"),
            None => outcome,
        }
    }

    /// Says how much was lost, or why nothing was.
    fn describe_outcome(&self) -> String {
        if !self.files.is_empty() {
            let files = format_count(self.files.len() as u64, "file");
            let bytes = format_count(self.bytes(), "byte");
            format!("{files} changed, {bytes} lost")
        } else if self.has_torn() {
            "all unsynced changes were kept".to_owned()
        } else if !self.had_files {
            "the node has no file in its directory".to_owned()
        } else if !self.exempt.is_empty() {
            let files = format_count(self.exempt.len() as u64, "file");
            format!("nothing lost, {files} not tested")
        } else {
            "everything was synced".to_owned()
        }
    }

    /// The list of the unsynced changes that a torn power loss has kept or lost, if there were any.
    fn torn_changes(&self) -> Option<&str> {
        let (_seed, changes) = self.tear.as_ref()?;
        changes.as_deref()
    }
}

impl FileLoss {
    /// Returns the path before the power loss, relative to the peer's directory.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the number of bytes that were appended or changed since the last sync.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }
}

impl NameChange {
    /// Describes the change with a phrase that follows the path of the file.
    fn describe(&self) -> Option<String> {
        match self {
            Self::None => None,
            Self::Removed => Some("is gone (its name was not synced)".to_owned()),
            Self::Renamed(path) => Some(format!("is {path:?} again (the rename was not synced)")),
            Self::Restored => Some("is back (its removal was not synced)".to_owned()),
        }
    }
}

impl fmt::Display for PowerLoss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "power loss: {}", self.summary())?;
        for file in &self.files {
            write!(f, "\n  {file}")?;
        }
        for path in &self.exempt {
            write!(f, "\n  {path:?} was not tested (it has synchronous writes)")?;
        }
        if let Some(changes) = self.torn_changes() {
            write!(
                f,
                "\nthe unsynced changes, in pages of 4096 bytes:{changes}"
            )?;
        }
        Ok(())
    }
}

impl fmt::Display for FileLoss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut effects = Vec::new();
        if self.bytes > 0 {
            effects.push(format!("lost {}", format_count(self.bytes, "byte")));
        }
        if self.truncated > 0 {
            let bytes = format_count(self.truncated, "truncated byte");
            effects.push(format!("regained {bytes}"));
        }
        if let Some(effect) = self.change.describe() {
            effects.push(effect);
        }
        write!(f, "{:?} {}", self.path, effects.join(" and "))?;

        if !self.dropped_pages.is_empty() {
            let dropped_pages = format_pages(&self.dropped_pages);
            write!(f, "; a failed sync had dropped {dropped_pages}")?;
        }
        if self.has_range_sync && self.bytes > 0 {
            write!(f, "; {RANGE_SYNC_NOTE}")?;
        }
        Ok(())
    }
}
