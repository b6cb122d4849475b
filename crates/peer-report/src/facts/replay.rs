//! How to rerun a failed test with the fault schedule or the crash state that is saved in its
//! bundle.

use std::path::Path;

/// The variable that names a schedule.
pub const NEMESIS: &str = "PEER_NEMESIS";

#[derive(Clone, Debug, serde::Serialize)]
pub struct Replay {
    /// The environment variable that names the file.
    pub variable: &'static str,
    /// The name of the file in the bundle.
    pub file: &'static str,
    /// The shell command that runs the test.
    pub command: String,
    pub can_shrink: bool,
    /// Whether the command that reruns the test names the file, because no seed repeats it.
    pub is_rerun: bool,
    /// Says how often the schedule has failed, if it was shrunk.
    pub rate: Option<String>,
}

impl Replay {
    /// The line below the command.
    pub fn note(&self) -> Option<String> {
        let shrink = self
            .can_shrink
            .then_some("to shrink the schedule, also set PEER_SHRINK=10m");
        Some(Vec::from_iter(self.rate.as_deref().into_iter().chain(shrink)).join("; "))
            .filter(|it| !it.is_empty())
    }

    /// The replay instructions that the report prints.
    pub fn text(&self, bundle: &Path) -> String {
        let path = bundle.join(self.file).display().to_string();
        let note = self
            .note()
            .map(|note| format!("\n{note}"))
            .unwrap_or_default();
        format!(
            "replay: {}={} {}{note}",
            self.variable,
            shlex::try_quote(&path).unwrap_or_default(),
            self.command
        )
    }
}
