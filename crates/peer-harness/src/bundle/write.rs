//! Writes a bundle.

use std::path::{Path, PathBuf};
use std::{fs, io};

use peer_base::text::secrets;
use peer_base::util::name;
use peer_report::page;
use peer_runtime::scope::BundleAttachment;

use super::error::BundleWriteError;
use super::node_files::StagedNodeFiles;
use super::run_directory;

/// The maximum number of bytes of a test name or node name that are used in a file name. File
/// systems allow 255 bytes.
const MAX_NAME_BYTES: usize = 200;

/// The contents of the bundle for a failed attempt of a test or a hook.
pub(crate) struct Bundle<'a> {
    /// The name and the contents of each text file: the report, the stacks, the crash dumps, the
    /// JSON files and the page.
    pub(crate) texts: Vec<(String, String)>,
    pub(crate) attachments: &'a [BundleAttachment],
    pub(crate) files: Option<&'a StagedNodeFiles>,
}

impl Bundle<'_> {
    /// Creates the directory for the bundle of `name`. `retried` is the attempt number if the
    /// attempt will be retried.
    pub(crate) fn create_directory(
        name: &str,
        retried: Option<usize>,
    ) -> Result<PathBuf, BundleWriteError> {
        let create = || {
            let executable = run_directory::create()?.join(name::for_file(
                &run_directory::executable_name(),
                MAX_NAME_BYTES,
            ));
            fs::create_dir_all(&executable)?;
            let attempt = retried
                .map(|number| format!("-attempt-{number}"))
                .unwrap_or_default();
            run_directory::create_unique_dir(
                &executable,
                &(name::for_file(name, MAX_NAME_BYTES) + &attempt),
            )
        };
        with_error_context(create)
    }

    /// Writes the bundle into `directory`, and returns the path of its HTML page.
    pub(crate) fn write(self, directory: &Path) -> Result<PathBuf, BundleWriteError> {
        // Remove a partly written bundle: it is useless, and on a full disk it takes space from the
        // next bundle. Return the write error even if the removal fails.
        with_error_context(|| {
            self.write_files(directory)
                .inspect_err(|_| drop(fs::remove_dir_all(directory)))
        })?;
        Ok(directory.join(page::FILE))
    }

    /// Removes the bundle that contains `page`. Also removes the executable's directory and the run
    /// directory if they are then empty.
    pub(crate) fn remove(page: &Path) {
        let mut directories = page.ancestors().skip(1);
        // Ignore errors: leftovers are removed later, together with the run directory.
        let _ = directories.next().map(fs::remove_dir_all);
        let _ = directories.next().map(fs::remove_dir);
        directories
            .next()
            .into_iter()
            .for_each(run_directory::remove_if_empty);
    }

    fn write_files(&self, test: &Path) -> io::Result<()> {
        self.files.map_or(Ok(()), |files| files.move_to(test))?;
        for (file, content) in self.attachments {
            let masked = secrets::known().mask_file(content, 0..content.len());
            fs::write(test.join(file), masked)?;
        }
        self.texts
            .iter()
            .try_for_each(|(file, text)| fs::write(test.join(file), text))
    }
}

fn with_error_context<T>(write: impl FnOnce() -> io::Result<T>) -> Result<T, BundleWriteError> {
    let directory = run_directory::parent().ok_or(BundleWriteError::NoDirectory)?;
    write().map_err(|error| BundleWriteError::Bundle(directory, error))
}
