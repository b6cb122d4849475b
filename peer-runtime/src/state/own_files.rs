//! Copies the files listed in the option `files` into a peer's directory. Files that the peer has
//! written or deleted there are left as they are.

use std::collections::HashMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};
use std::time::SystemTime;

use peer_base::util::mutex::Mutex;
use peer_node::diag::error::Error;

use super::boot_failure::BootFailure;
use crate::hosts::HostConnection;
use crate::options::resolved::ResolvedOptions;
use crate::resources::untrusted_links;
use crate::util::files::{self, CopiedFile, CopyListing, CopyOutcome};

/// Maximum number of files that a console note lists.
const MAX_LISTED_FILES: usize = 5;

/// A record of the files that have been copied into a peer's directory.
#[derive(Default)]
pub(crate) struct CopyRecord {
    /// The host connection through which the files were last copied. A new connection has a new
    /// directory, which makes this record obsolete.
    host: Weak<HostConnection>,
    /// The options that the last copy used.
    options: Weak<ResolvedOptions>,
    /// The copied files, by their path relative to the peer's directory. If one of them is missing,
    /// the peer has deleted it.
    paths: HashMap<PathBuf, FileSource>,
}

impl CopyRecord {
    /// Lists what to copy to `host`, which is `None` for this machine. Returns `None` if the files
    /// of these options are there already.
    fn plan_copy(
        &mut self,
        options: &Arc<ResolvedOptions>,
        host: Option<&Arc<HostConnection>>,
    ) -> Result<Option<CopyListing>, Error> {
        // An empty `Weak` stands for this machine, and equals every other empty one.
        let host = host.map(Arc::downgrade).unwrap_or_default();
        if !self.host.ptr_eq(&host) {
            *self = Self {
                host,
                ..Self::default()
            };
        }
        if self.options.ptr_eq(&Arc::downgrade(options)) {
            return Ok(None);
        }

        let mut listing = list(options)?;
        for file in &mut listing.files {
            // A file that was copied before is missing only if the peer has deleted it.
            file.creates_if_missing = !self.paths.contains_key(&file.to);
        }
        Ok(Some(listing))
    }

    /// Records a finished copy. `outcomes` has one entry for each of `files`.
    ///
    /// Returns the first outdated file: its source is new or has changed, but the peer lacks that
    /// version, because a copy neither overwrites a file nor restores a deleted one.
    fn record_copy(
        &mut self,
        options: &Arc<ResolvedOptions>,
        files: &[CopiedFile],
        outcomes: &[CopyOutcome],
    ) -> Option<PathBuf> {
        self.options = Arc::downgrade(options);

        let mut outdated = None;
        for (file, outcome) in files.iter().zip(outcomes) {
            let source = FileSource::of(file);
            let has_new_source = self.paths.get(&file.to) != Some(&source);
            self.paths.insert(file.to.clone(), source);

            let matches_source = *outcome == CopyOutcome::Equal;
            if outdated.is_none() && has_new_source && !matches_source {
                outdated = Some(file.to.clone());
            }
        }
        outdated
    }
}

/// Identifies the version of a file that was copied.
#[derive(PartialEq)]
struct FileSource {
    /// The source path on this machine. For a link, this is its target.
    path: PathBuf,
    /// `None` for a link, or if the time cannot be read.
    modified_at: Option<SystemTime>,
}

impl FileSource {
    fn of(file: &CopiedFile) -> Self {
        if let Some(target) = &file.link_target {
            return Self {
                path: target.clone(),
                modified_at: None,
            };
        }

        let metadata = file.from.metadata();
        Self {
            path: file.from.clone(),
            modified_at: metadata.and_then(|metadata| metadata.modified()).ok(),
        }
    }
}

/// Describes the files that were not copied.
pub(crate) struct SkippedFiles {
    /// The note to show on the console, if the peer's directory keeps its own version of some
    /// files.
    pub(crate) note: Option<String>,
    /// The symbolic links that cannot be copied.
    pub(crate) skipped_links: Vec<PathBuf>,
    /// The first file that the test has changed or added since the last copy, but that was not
    /// copied. The peer therefore lacks the version of that file that the test intended.
    pub(crate) outdated: Option<PathBuf>,
}

/// Lists the files that the option `files` selects.
pub(crate) fn list(options: &ResolvedOptions) -> Result<CopyListing, Error> {
    files::list(&options.given.files).map_err(|error| files_option_error(options, &error))
}

fn files_option_error(options: &ResolvedOptions, error: &io::Error) -> Error {
    Error::option("files", format!("{:?}", options.given.files), error)
}

/// Copies the files, unless an earlier start with the same options has already copied them. Returns
/// what was skipped, or `None` if there was nothing to copy or no `directory`. Runs on the I/O
/// thread.
pub(crate) async fn copy(
    options: &Arc<ResolvedOptions>,
    record: &Mutex<CopyRecord>,
    host: Option<&Arc<HostConnection>>,
    directory: Option<&Path>,
) -> Result<Option<SkippedFiles>, Error> {
    let Some(directory) = directory else {
        return Ok(None);
    };
    if options.given.files.is_empty() {
        return Ok(None);
    }

    // The record refers to no options before its first copy. Afterwards, the peer's handle keeps
    // those options alive.
    let is_first_copy = record.lock().options.strong_count() == 0;
    let Some(listing) = record.lock().plan_copy(options, host)? else {
        return Ok(None);
    };
    let files: Arc<[CopiedFile]> = listing.files.into();

    let outcomes = match host {
        Some(host) => host
            .copy_files(&files, directory)
            .await
            .map_err(|failure| BootFailure::Host(failure).into_error())?,
        None => {
            let sources = options.given.files.clone();
            let files = Arc::clone(&files);
            let directory = directory.to_owned();
            // Copy off the I/O thread, because the files may be large.
            let task = tokio::task::spawn_blocking(move || {
                untrusted_links::check_copy(&sources, &directory)?;
                // A restart does not bring back the directories that the peer has removed.
                if is_first_copy {
                    files::copy_directories(&sources, &directory)?;
                }
                files::copy(&files, &directory)
            });
            task.await
                .unwrap_or_else(|join_error| Err(io::Error::other(join_error)))
                .map_err(|error| files_option_error(options, &error))?
        }
    };

    let outdated = record.lock().record_copy(options, &files, &outcomes);
    Ok(Some(SkippedFiles {
        note: describe_skipped(&files, &outcomes),
        skipped_links: listing.skipped_links,
        outdated,
    }))
}

/// Returns a note with one line for each reason for which files were not copied.
fn describe_skipped(files: &[CopiedFile], outcomes: &[CopyOutcome]) -> Option<String> {
    let reasons = [
        (
            CopyOutcome::Different,
            "the peer's directory already has a different file of that name, which is kept",
        ),
        (
            CopyOutcome::Missing,
            "the file was copied before, and has been deleted since",
        ),
    ];

    let mut note = String::new();
    for (outcome, reason) in reasons {
        let names = list_names(files, outcomes, outcome);
        if !names.is_empty() {
            note.push_str(&format!("`files` did not copy {names}: {reason}\n"));
        }
    }

    if note.is_empty() { None } else { Some(note) }
}

/// Names the first files whose outcome is `wanted`, and counts the others.
fn list_names(files: &[CopiedFile], outcomes: &[CopyOutcome], wanted: CopyOutcome) -> String {
    let mut names: Vec<_> = files
        .iter()
        .zip(outcomes)
        .filter(|(_, outcome)| **outcome == wanted)
        .map(|(file, _)| format!("`{}`", file.to.display()))
        .collect();

    if names.len() > MAX_LISTED_FILES {
        let others = names.len() - MAX_LISTED_FILES;
        names.truncate(MAX_LISTED_FILES);
        names.push(format!("and {others} more"));
    }
    names.join(", ")
}
