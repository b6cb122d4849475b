//! The threads and tasks of a node, as plain data for reports.

use std::time::Instant;

use serde::Serialize;

use crate::diag::libraries::UnrecognisedItem;
use crate::diag::location::Location;
use crate::diag::node_id::NodeId;
use crate::diag::stack_frame::StackFrame;

/// The threads and tasks of one node.
#[derive(Clone, Debug, Serialize)]
pub struct NodeStacks {
    /// The name of the node.
    pub node: String,
    /// The groups of threads and tasks, with suspects first.
    pub stacks: Vec<StackGroup>,
    /// Whether the node is a Rust program. If it is not, nothing is known about what its threads
    /// do.
    pub is_rust: bool,
    /// Notes on which information could not be collected, and why.
    pub notes: Vec<String>,
    /// The private names of libraries that the node's executable lacks.
    pub unrecognised: Vec<UnrecognisedItem>,
    /// A note on the age of the task data, if the tasks were read from an earlier heap copy.
    pub copied: Option<String>,
}

impl NodeStacks {
    /// Returns all remarks on the limits of this data: what could not be collected, which libraries
    /// were not recognised, and how old the data of the tasks is.
    pub fn all_notes(&self) -> Vec<String> {
        let unrecognised = self.unrecognised.iter().map(ToString::to_string);
        self.notes
            .iter()
            .cloned()
            .chain(unrecognised)
            .chain(self.copied.clone())
            .collect()
    }
}

/// Threads or tasks that have the same frames.
#[derive(Clone, Debug, Serialize)]
pub struct StackGroup {
    /// `thread` or `task`.
    pub kind: &'static str,
    /// How many threads or tasks have these frames.
    pub count: usize,
    /// Why these threads or tasks are suspects, such as `waits for a lock`. Empty if they are idle.
    pub evidence: Vec<&'static str>,
    /// The user code's stack frames, innermost first. They are preceded by the library function
    /// that the user code called. Empty if these threads or tasks run no user code.
    pub frames: Vec<StackFrame>,
}

/// How much time the inspection of tasks may take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InspectionBudget {
    /// The usual time.
    Full,
    /// A fraction of the usual time, for example because the test run was interrupted.
    Short,
}

/// The remote functions that a node may be running for its origin.
#[derive(Debug)]
pub struct RemoteFunctionPaths {
    /// The paths of all remote functions.
    pub remote: Vec<String>,
    /// The calls that have not returned.
    pub in_flight: Vec<UnfinishedCall>,
    /// The closures and plain functions that may be running.
    pub closures: Vec<SentClosure>,
}

impl RemoteFunctionPaths {
    /// Returns the name of the closure that has these `frames`, innermost first. The caller must
    /// know that they are those of some closure of the origin.
    ///
    /// Symbols do not tell the closures of one function apart. So among several, this chooses the
    /// one whose call is the nearest above the running line, or else the nearest below it.
    pub fn closure_with_frames(&self, node: &str, frames: &[StackFrame]) -> Option<&str> {
        let outermost = frames.iter().rfind(|frame| frame.is_user_code())?;
        let distance = |closure: &&SentClosure| {
            let is_elsewhere = !outermost.is_part_of(closure.enclosing_function());
            let lines = match &outermost.location {
                Some(running) if running.file.ends_with(&closure.sent_at.file) => {
                    let sent_line = closure.sent_at.line;
                    (running.line < sent_line, running.line.abs_diff(sent_line))
                }
                _ => (true, u32::MAX),
            };
            (is_elsewhere, lines)
        };

        let of_node = self.closures.iter().filter(|closure| closure.node == node);
        Some(&of_node.min_by_key(distance)?.name)
    }
}

/// A closure or a function without `#[remote]` that a node was told to run.
#[derive(Debug)]
pub struct SentClosure {
    /// The name of the called node.
    pub node: String,
    /// The name that reports use.
    pub name: String,
    /// The name of its type, such as `suite::joins::{{closure}}` or `suite::width<u32>`.
    pub type_name: &'static str,
    /// The source location of the call.
    pub sent_at: Location,
}

impl SentClosure {
    /// The path of the function that contains the closure, or of the function itself.
    fn enclosing_function(&self) -> &str {
        let path = self.type_name.split(['{', '<']).next().unwrap_or_default();
        path.trim_end_matches(':')
    }
}

/// A remote call that has not returned.
#[derive(Debug)]
pub struct UnfinishedCall {
    /// The name of the called node.
    pub node: String,
    /// The path of the called function, or the name of a [`SentClosure`].
    pub function: String,
}

/// The observed state of a TCP connection from this process to a node.
#[derive(Clone, Debug)]
pub struct ObservedConnection {
    /// The node at the other end of the connection.
    pub node: NodeId,
    /// The node's port.
    pub port: u16,
    /// When the connection was first seen, and when it was last seen.
    pub seen: [Instant; 2],
    /// When the connection's last request was sent, if that request had no answer yet when it was
    /// last sampled.
    pub unanswered_since: Option<Instant>,
}

/// Replies of a node to calls or requests, such as those of one connection.
#[derive(Clone, Copy, Debug)]
pub struct ReplyBatch {
    /// A time after which the whole batch was sent.
    pub sent_after: Instant,
    /// The number of replies.
    pub count: usize,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(line: u32) -> Location {
        Location::parse(&format!("tests/suite.rs:{line}")).unwrap()
    }

    fn sent(name: &str, type_name: &'static str, line: u32) -> SentClosure {
        SentClosure {
            node: "a".to_owned(),
            name: name.to_owned(),
            type_name,
            sent_at: at(line),
        }
    }

    #[test]
    fn frames_belong_to_the_closure_whose_call_is_above_them() {
        let functions = RemoteFunctionPaths {
            remote: Vec::new(),
            in_flight: Vec::new(),
            closures: vec![
                sent("first", "suite::joins::{{closure}}", 10),
                sent("second", "suite::joins::{{closure}}", 20),
                sent("generic", "suite::width<u32>", 25),
            ],
        };
        let closure_at = |node, function: &str, line| {
            let frame = StackFrame::with_location(function.to_owned(), at(line), "");
            functions.closure_with_frames(node, &[frame])
        };

        let closure = "suite::joins::{closure#1}";
        assert_eq!(closure_at("a", closure, 9), Some("first"));
        assert_eq!(closure_at("a", closure, 19), Some("first"));
        assert_eq!(closure_at("a", closure, 30), Some("second"));
        assert_eq!(closure_at("a", "suite::width", 1), Some("generic"));
        assert_eq!(closure_at("b", closure, 10), None);
    }
}
