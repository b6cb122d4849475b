//! What happened during an attempt, besides the output of its nodes. All times are measured from
//! the start of the attempt.

use std::fmt;
use std::time::Duration;

use peer_base::diag::location::Location;
use peer_base::diag::node_id::NodeId;
use serde::Serialize;

/// Something that a peer did, and for how long.
#[derive(Clone, Debug, Serialize)]
pub struct Activity {
    pub kind: ActivityKind,
    pub name: String,
    pub at: Duration,
    pub took: Duration,
    /// Why a call has failed.
    pub error: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum ActivityKind {
    Boot,
    Call,
    Cast,
    Barrier,
    /// The peer went down. The name of the activity is the exit reason.
    End,
    /// An earlier process of the peer crashed.
    Crash,
}

impl fmt::Display for Activity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { kind, name, .. } = self;
        match kind {
            ActivityKind::Boot => f.write_str("booted"),
            ActivityKind::Call => match &self.error {
                Some(error) => write!(f, "call `{name}`: {error}"),
                None => write!(f, "call `{name}`"),
            },
            ActivityKind::Cast => write!(f, "cast `{name}`"),
            ActivityKind::Barrier => write!(f, "barrier `{name}`"),
            ActivityKind::Crash => write!(f, "crashed: {name}"),
            ActivityKind::End => write!(f, "down: {name}"),
        }
    }
}

/// Something that the test itself did.
#[derive(Clone, Debug, Serialize)]
pub enum TestActivity {
    /// The test printed a line.
    Line { at: Duration, text: String },
    /// This many lines before `at` were dropped.
    Dropped { at: Duration, lines: usize },
    /// The attempts `first` to `last` of one call of `eventually` had the same result: success, or
    /// this `failure`.
    Attempts {
        at: Duration,
        took: Duration,
        location: Location,
        first: u32,
        last: u32,
        failure: Option<String>,
    },
    /// The test had a TCP connection to a node. `unanswered` is the time of its last request, if
    /// that had no answer yet when it was last sampled.
    Connection {
        at: Duration,
        took: Duration,
        node: NodeId,
        port: u16,
        unanswered: Option<Duration>,
    },
}

/// An injected fault that lasted for a period of time, such as a partition. Reports call such a
/// fault a *band*.
#[derive(Clone, Debug, Serialize)]
pub struct BandSpan {
    pub text: String,
    pub nodes: Vec<String>,
    /// When the fault began, relative to the start of the test attempt.
    pub at: Duration,
    pub took: Duration,
    pub is_healed: bool,
    /// For a change of clocks, descriptions of what is known not to follow the changed clocks.
    /// `None` for any other fault.
    #[serde(skip)]
    pub clock_escapes: Option<Vec<String>>,
}
