//! How to rerun a failed test with the fault schedule or the crash state that is saved in its bundle.

use std::path::Path;

#[derive(Clone, Debug, serde::Serialize)]
pub struct Replay {
    /// The environment variable that names the file.
    pub variable: &'static str,
    /// The name of the file in the bundle.
    pub file: &'static str,
    /// The shell command that runs the test.
    pub command: String,
    pub can_shrink: bool,
}

impl Replay {
    /// The replay instructions that the report prints.
    pub fn text(&self, bundle: &Path) -> String {
        let path = bundle.join(self.file).display().to_string();
        let shrink = if self.can_shrink { "\nto shrink the schedule, also set PEER_SHRINK=10m" } else { "" };
        format!("replay: {}={} {}{shrink}", self.variable, shlex::try_quote(&path).unwrap_or_default(), self.command)
    }
}
