//! A line of a test's output.

use std::fmt;
use std::time::Duration;

use peer_base::diag::CONSOLE_PREFIX;
use serde::{Deserialize, Serialize};

/// A line that a peer or the test has printed, or a note that `peer` has added among such lines.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Line {
    /// The time of the line, relative to the start of its scope.
    pub at: Duration,
    /// The name of the node, or an empty string if the line belongs to no node.
    pub node: String,
    pub text: String,
    /// Whether the line was already displayed live, so that a report need not repeat it.
    pub is_shown: bool,
    pub kind: LineKind,
}

/// Who wrote a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LineKind {
    /// Output of a peer, or part of a panic message from the test.
    Output,
    /// A note written by `peer`.
    Note,
    /// A note written by `peer` about a fault that the test injected.
    Fault,
    /// A note that stands for this many dropped lines.
    Gap(usize),
}

impl Line {
    /// Creates the note that stands for the dropped lines of `node` up to the time `at`. Their
    /// number is 0 if only a part of a line is missing.
    pub fn gap(at: Duration, node: &str, dropped_lines: usize) -> Self {
        let text = match dropped_lines {
            0 => "(earlier output was dropped)".to_owned(),
            _ => format!("({dropped_lines} earlier lines were dropped)"),
        };
        Self {
            at,
            node: node.to_owned(),
            text,
            is_shown: false,
            kind: LineKind::Gap(dropped_lines),
        }
    }

    /// Whether the line belongs to a node.
    pub(crate) fn has_node(&self) -> bool {
        !self.node.is_empty()
    }

    /// The text of a note, without its prefix.
    pub fn note_text(&self) -> &str {
        self.text.strip_prefix(CONSOLE_PREFIX).unwrap_or(&self.text)
    }

    /// The number of lines that this one stands for.
    pub(crate) fn represented_lines(&self) -> usize {
        match self.kind {
            LineKind::Gap(dropped_lines) => dropped_lines,
            LineKind::Output | LineKind::Note | LineKind::Fault => 1,
        }
    }

    /// The length of the line in bytes, including the name of its node and the separator.
    pub fn printed_length(&self) -> usize {
        self.node.len() + " | ".len() + self.text.len()
    }
}

impl fmt::Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.node.is_empty() {
            f.write_str(&self.text)
        } else {
            write!(f, "{} | {}", self.node, self.text)
        }
    }
}
