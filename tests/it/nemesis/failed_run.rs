//! Runs a subject that must fail, and keeps its bundle.

use std::path::PathBuf;
use std::process::Command;

use serde_json::Value;
use support::dumps::bundles;
use support::{Folder, Ran, run};

/// How a report says that a shrunk schedule fails reliably. Outside a campaign, no file says so.
pub(crate) const ALWAYS_FAILED: &str = "which failed 10 of 10 runs";

/// A failed run that has left one bundle. The bundle is removed when this is dropped.
pub(crate) struct FailedRun {
    pub(crate) ran: Ran,
    pub(crate) bundle: PathBuf,
    /// The `summary.json` of the bundle.
    pub(crate) summary: Value,
    _folder: Folder,
}

impl FailedRun {
    #[track_caller]
    pub(crate) fn of(subject: &mut Command) -> Self {
        let folder = Folder::new();
        subject
            .env("PEER_DUMP_DIR", folder.path("dumps"))
            .env("GITHUB_STEP_SUMMARY", folder.path("summary.md"));
        let ran = run(subject).failed();

        let [(bundle, summary)] = bundles(&folder);
        Self {
            ran,
            bundle,
            summary,
            _folder: folder,
        }
    }

    /// Reads a file of the bundle.
    #[track_caller]
    pub(crate) fn read(&self, file: &str) -> String {
        support::dumps::text(self.bundle.join(file))
    }

    /// The first value that the report suggests for an environment variable.
    #[track_caller]
    pub(crate) fn suggested(&self, variable: &str) -> &str {
        let report = &self.ran.stdout;
        let (_, rest) = report.split_once(&format!("{variable}=")).expect(report);
        rest.split(' ').next().unwrap()
    }
}
