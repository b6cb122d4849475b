//! The errors of writing bundles and summaries. A report mentions them, but they change no verdict.

use std::io;
use std::path::PathBuf;

use super::run_directory::DUMP_DIR_VARIABLE;

#[derive(Debug, thiserror::Error)]
pub(crate) enum BundleWriteError {
    #[error(
        "no bundle (the directory with the failure report) was written: this executable is outside \
         cargo's target directory; set {DUMP_DIR_VARIABLE} to a directory"
    )]
    NoDirectory,
    #[error(
        "cannot write the test's failure bundle to `{0}`: {1}; set {DUMP_DIR_VARIABLE} to another \
         directory"
    )]
    Bundle(PathBuf, io::Error),
    #[error("cannot update the bundle of `{0}`: {1}")]
    Update(PathBuf, io::Error),
    #[error("cannot add a core file to the bundle at `{0}`: {1}")]
    Core(PathBuf, io::Error),
    #[error("cannot write the summary to `{0}`: {1}")]
    Campaign(PathBuf, io::Error),
    #[error("cannot write the job summary `{path}` ({variable}): {error}")]
    JobSummary {
        path: String,
        variable: &'static str,
        error: io::Error,
    },
}
