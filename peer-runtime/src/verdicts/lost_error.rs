//! An error that may never reach the code of the test: that of a cast, of a dropped call, or of a
//! lost message.

use std::fmt;
use std::sync::Arc;
use std::time::Instant;

use peer_base::text::{sanitize, truncate};
use peer_base::util::mutex::Mutex;
use peer_node::api::mailbox::with_sent_at;

use crate::options::Crashes;

/// How many bytes of an error's text are kept.
const MAX_TEXT_BYTES: usize = 2_000;

/// The record of an error that the test may miss. Its `receipt` says whether it has.
#[derive(Debug)]
pub struct LostError {
    /// `None` if the test itself has lost a message.
    pub node: Option<Arc<str>>,
    /// The operation, and what has happened to it.
    pub text: String,
    /// When the origin learned of the error.
    pub at: Instant,
    pub kind: LostErrorKind,
    /// The peer's own option `crashes`.
    pub(crate) crashes: Option<Crashes>,
    pub(crate) receipt: Mutex<ErrorReceipt>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LostErrorKind {
    Error,
    Panic,
    /// A panic that the error of `call_all` has only as one of several failures.
    ListedPanic,
    /// A cast or a message went to a node that had gone down by itself.
    NodeDown,
}

/// Whether the code of the test has received an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorReceipt {
    Received,
    /// A spawned task has got the error, and nothing has read it. The test may have asked only
    /// `is_err`.
    Unknown,
    Lost,
}

impl LostError {
    /// Creates a record that counts as lost, and that belongs to no peer yet.
    pub(crate) fn new(kind: LostErrorKind, text: &str) -> Self {
        let receipt = Mutex::new(ErrorReceipt::Lost);
        Self {
            node: None,
            text: one_line(text),
            at: Instant::now(),
            kind,
            crashes: None,
            receipt,
        }
    }

    /// Adds the source location of the `cast` or the `send`, if that is known.
    pub(crate) fn sent_at(mut self, location: Option<&str>) -> Self {
        self.text = with_sent_at(&self.text, location.map(sanitize::text).as_deref());
        self
    }

    pub fn receipt(&self) -> ErrorReceipt {
        *self.receipt.lock()
    }
}

impl fmt::Display for LostError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.node {
            Some(node) => write!(
                f,
                "`{node}` had an error that the test never received: {}",
                self.text
            ),
            None => f.write_str(&self.text),
        }
    }
}

/// Makes the text of an error fit into a warning or an entry of the timeline.
pub(crate) fn one_line(text: &str) -> String {
    let prefix = truncate::prefix(text, MAX_TEXT_BYTES);
    let lines: Vec<&str> = prefix
        .lines()
        .map(str::trim)
        .filter(|line| !line.is_empty())
        .collect();

    let mut line = sanitize::text(&lines.join("; ")).into_owned();
    if prefix.len() < text.len() {
        line.push_str("..");
    }
    line
}
