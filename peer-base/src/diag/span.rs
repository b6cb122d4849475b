//! One row of a counterexample, the table of client operations that shows a consistency violation.

use std::time::Duration;

/// One client operation in a counterexample. Its times are measured from the start of the test attempt.
#[derive(Clone, Debug)]
pub struct Span {
    pub kind: SpanKind,
    pub begin: Duration,
    pub end: Duration,
    pub client: usize,
    pub text: String,
    /// Explains how this operation relates to the wrong reply.
    pub note: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SpanKind {
    Ok,
    Fail,
    Unknown,
    /// The operation got a reply that a correct system cannot give.
    Wrong,
}

impl SpanKind {
    pub fn name(self) -> &'static str {
        match self {
            Self::Ok => "ok",
            Self::Fail => "fail",
            Self::Unknown => "unknown",
            Self::Wrong => "wrong",
        }
    }
}
