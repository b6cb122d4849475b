//! How to rerun a failed test with the fault schedule or the crash state that is saved in its
//! bundle.

use std::path::Path;

use crate::shell;

/// The environment variable that names the file with a fault schedule.
pub const NEMESIS_VARIABLE: &str = "PEER_NEMESIS";

/// The parts of the command that replays a saved schedule or crash state.
#[derive(Clone, Debug, serde::Serialize)]
pub struct Replay {
    /// The environment variable that names the file.
    pub variable: &'static str,
    /// The name of the file in the bundle.
    pub file: &'static str,
    /// The shell command that runs the test, with all variables except that one.
    pub command: String,
    /// Whether the report suggests shrinking the schedule.
    pub can_shrink: bool,
    /// Whether the command that reruns the test names the file, because no seed repeats it.
    pub is_rerun: bool,
    /// Says how often the schedule has failed, if it was shrunk.
    pub rate: Option<String>,
}

impl Replay {
    /// Returns the line that a report prints below the command, if there is anything to say.
    pub fn note(&self) -> Option<String> {
        let mut parts = Vec::new();
        if let Some(rate) = &self.rate {
            parts.push(rate.as_str());
        }
        if self.can_shrink {
            parts.push("to shrink the schedule, also set PEER_SHRINK=10m");
        }

        let note = parts.join("; ");
        if note.is_empty() { None } else { Some(note) }
    }

    /// Returns the replay instructions that the report prints. `bundle` is the directory of the
    /// bundle.
    pub fn instructions(&self, bundle: &Path) -> String {
        let path = bundle.join(self.file).display().to_string();
        let assignment = shell::assignment(self.variable, &path);

        let mut text = format!("replay: {assignment}{}", self.command);
        if let Some(note) = self.note() {
            text.push('\n');
            text.push_str(&note);
        }
        text
    }
}
