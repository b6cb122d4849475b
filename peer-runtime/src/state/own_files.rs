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

/// The source path of a copied file on this machine, and its modification time. For a link, only
/// its target.
type FileSource = (PathBuf, Option<SystemTime>);

fn file_source(file: &CopiedFile) -> FileSource {
    if let Some(target) = &file.link_target {
        return (target.clone(), None);
    }
    (
        file.from.clone(),
        file.from.metadata().and_then(|found| found.modified()).ok(),
    )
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

pub(crate) fn list(options: &ResolvedOptions) -> Result<CopyListing, Error> {
    files::list(&options.given.files).map_err(|error| files_option_error(options, &error))
}

fn files_option_error(options: &ResolvedOptions, error: &io::Error) -> Error {
    Error::option("files", format!("{:?}", options.given.files), error)
}

/// Copies the files, unless an earlier start with the same options has already copied them. Returns
/// what was skipped. Runs on the I/O thread.
pub(crate) async fn copy(
    options: &Arc<ResolvedOptions>,
    copied: &Mutex<CopyRecord>,
    host: Option<&Arc<HostConnection>>,
    directory: Option<&Path>,
) -> Result<Option<SkippedFiles>, Error> {
    let Some(directory) = directory.filter(|_| !options.given.files.is_empty()) else {
        return Ok(None);
    };
    let is_first = copied.lock().options.strong_count() == 0;
    let (files, left_out) = {
        let (mut copied, host) = (copied.lock(), host.map(Arc::downgrade).unwrap_or_default());
        if !copied.host.ptr_eq(&host) {
            *copied = CopyRecord {
                host,
                ..CopyRecord::default()
            };
        }
        if copied.options.ptr_eq(&Arc::downgrade(options)) {
            return Ok(None);
        }
        let only_new = |file: CopiedFile| CopiedFile {
            creates_if_missing: !copied.paths.contains_key(&file.to),
            ..file
        };
        let CopyListing {
            files,
            skipped_links: left_out,
        } = list(options)?;
        (
            files.into_iter().map(only_new).collect::<Arc<[_]>>(),
            left_out,
        )
    };
    let placed = match host {
        Some(host) => host
            .copy_files(&files, directory)
            .await
            .map_err(|failure| BootFailure::Host(failure).into_error())?,
        None => {
            let (files, directory) = (Arc::clone(&files), directory.to_owned());
            let (all, target) = (options.given.files.clone(), directory.clone());
            // A restart does not bring back the directories that the peer has removed.
            let sources = if is_first {
                options.given.files.clone()
            } else {
                Vec::new()
            };
            let copy = move || {
                files::copy_directories(&sources, &directory)
                    .and_then(|()| files::copy(&files, &directory))
            };
            let copy = move || untrusted_links::check_copy(&all, &target).and_then(|()| copy());
            // Copy off the I/O thread, because the files may be large.
            let placed = tokio::task::spawn_blocking(copy).await;
            placed
                .map_err(io::Error::other)
                .and_then(|placed| placed)
                .map_err(|error| files_option_error(options, &error))?
        }
    };
    let mut copied = copied.lock();
    copied.options = Arc::downgrade(options);
    let mut outdated = None;
    for (file, placed) in files.iter().zip(&placed) {
        let now = file_source(file);
        let is_new = copied
            .paths
            .insert(file.to.clone(), now.clone())
            .is_none_or(|before| before != now);
        if is_new && *placed != CopyOutcome::Equal {
            outdated.get_or_insert_with(|| file.to.clone());
        }
    }
    Ok(Some(SkippedFiles {
        note: describe_skipped(&files, &placed),
        skipped_links: left_out,
        outdated,
    }))
}

fn describe_skipped(files: &[CopiedFile], placed: &[CopyOutcome]) -> Option<String> {
    let line = |(kind, why): (CopyOutcome, &str)| {
        let paths = files
            .iter()
            .zip(placed)
            .filter(|(_, placed)| **placed == kind);
        let mut names: Vec<_> = paths
            .map(|(file, _)| format!("`{}`", file.to.display()))
            .collect();
        if let Some(others @ 1..) = names.len().checked_sub(MAX_LISTED_FILES) {
            names.splice(MAX_LISTED_FILES.., [format!("and {others} more")]);
        }
        (!names.is_empty()).then(|| format!("`files` did not copy {}: {why}\n", names.join(", ")))
    };
    let kinds = [
        (
            CopyOutcome::Different,
            "the peer's directory already has a different file of that name, which is kept",
        ),
        (
            CopyOutcome::Missing,
            "the file was copied before, and has been deleted since",
        ),
    ];
    Some(kinds.into_iter().filter_map(line).collect::<String>()).filter(|note| !note.is_empty())
}
