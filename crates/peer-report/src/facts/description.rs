//! A peer as a report shows it.

use std::fmt;

use peer_base::diag::location::Location;
use peer_base::diag::node_id::NodeId;
use serde::{Deserialize, Serialize};

use super::timeline::Activity;
use crate::facts::limits::Limits;

/// A peer as it was when its test ended.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PeerDescription {
    pub id: NodeId,
    /// What a report calls the peer if it has no label. Several peers may have the same nickname.
    pub nickname: String,
    /// The full name, `name@host`.
    pub node: String,
    /// The process id, and the host if it is another machine.
    pub process: String,
    /// The state of the peer at the time of the snapshot, and whether the peer was paused.
    pub state: String,
    pub is_running: bool,
    /// False if the peer's start has failed, or has not finished.
    pub has_started: bool,
    /// Whether the peer was sampled and then killed, because its stop hung.
    pub has_hung: bool,
    /// Why the peer crashed, if it did.
    pub crash: Option<String>,
    /// The source location that `crash` names.
    pub crash_location: Option<Location>,
    /// The source locations of the stack in `crash_details`.
    pub crash_frames: Vec<Location>,
    /// Details that appear only in a crash dump: the peer's memory, and the stack of the thread
    /// that crashed.
    pub crash_details: String,
    /// The calls that the peer was running.
    pub calls: Vec<String>,
    /// The last remote function that returned an `Err`, and how long ago it returned.
    pub last_err: Option<String>,
    /// The barriers at which the peer was waiting, and for how long.
    pub barriers: Vec<String>,
    pub command_line: String,
    /// The options that are not the defaults; `{}` if there are none.
    pub options: String,
    /// A hint on how to reach the peer, if its host has its own network.
    pub network: Option<String>,
    /// The last lines of the peer's output.
    pub output: String,
    /// What the peer did during the attempt. Like `limits` and `is_foreign`, this is collected only
    /// for a bundle.
    #[serde(skip)]
    pub activities: Vec<Activity>,
    /// The peer's resource usage and limits at the time of the failure.
    #[serde(skip)]
    pub limits: Option<Limits>,
    /// Whether the peer runs an older release or an installed program, whose source paths do not
    /// refer to this workspace.
    pub is_foreign: bool,
}

impl PeerDescription {
    /// Returns the peer's full name, preceded by its label if it has one.
    pub fn title(&self) -> String {
        match &self.id.label {
            Some(label) => format!("{label} {}", self.node),
            None => self.node.clone(),
        }
    }

    /// Returns the peer's state and what it is doing, in one line.
    pub fn status_line(&self) -> String {
        let mut parts = vec![self.state.clone()];
        for barrier in &self.barriers {
            parts.push(format!("at barrier {barrier}"));
        }
        for call in &self.calls {
            parts.push(format!("in call {call}"));
        }
        if let Some(call) = &self.last_err {
            parts.push(format!("last `Err`: {call}"));
        }
        if let Some(hint) = &self.network {
            parts.push(hint.clone());
        }
        parts.join("; ")
    }

    /// Returns the description without the peer's output. For a running peer, the command line is
    /// omitted too.
    pub fn text_without_output(&self) -> String {
        let mut text = format!("{} ({}): {}\n", self.title(), self.process, self.state);
        for barrier in &self.barriers {
            text += &format!("  at barrier:   {barrier}\n");
        }
        for call in &self.calls {
            text += &format!("  in call:      {call}\n");
        }
        if let Some(call) = &self.last_err {
            text += &format!("  last `Err`:   {call}\n");
        }

        if !self.is_running {
            text += &format!("  command line: {}\n", self.command_line);
        }
        if self.options != "{}" {
            text += &format!("  options:      {}\n", self.options);
        }
        if let Some(hint) = &self.network {
            text += &format!("  network:      {hint}\n");
        }
        text
    }
}

impl fmt::Display for PeerDescription {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text_without_output())?;
        if self.output.is_empty() {
            return Ok(());
        }

        f.write_str("  last output:\n")?;
        for line in self.output.lines() {
            writeln!(f, "    | {line}")?;
        }
        Ok(())
    }
}
