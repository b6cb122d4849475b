//! The settings of reports.

use std::path::PathBuf;

/// The format of standard output, or of the log file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ReportFormat {
    #[default]
    Pretty,
    Terse,
    Json,
    /// JSON that contains only the events that stock libtest emits.
    LibtestJson,
}

/// The settings of reports, from the arguments and the environment.
#[derive(Clone, Debug, Default)]
pub(crate) struct ReportSettings {
    pub(crate) format: ReportFormat,
    /// `Some(true)` for `--color always`, and `Some(false)` for `--color never`. With `None`,
    /// colors are used if the terminal supports them.
    pub(crate) color: Option<bool>,
    /// The file to write instead of standard output.
    pub(crate) logfile: Option<PathBuf>,
    #[cfg(feature = "junit")]
    pub(crate) junit: Option<PathBuf>,
    pub(crate) report_time: bool,
    /// Whether the output of nodes is shown live.
    pub(crate) live: bool,
    pub(crate) under_nextest: bool,
}
