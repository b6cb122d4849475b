//! One row of a counterexample, which shows one client operation.

#![cfg_attr(not(feature = "faults"), allow(dead_code, reason = "only histories have counterexamples"))]

use std::time::Duration;

/// One client operation in a counterexample. Its times are measured from the start of the attempt.
#[derive(Clone, Debug)]
pub(crate) struct Span {
    pub(crate) kind: SpanKind,
    pub(crate) begin: Duration,
    pub(crate) end: Duration,
    pub(crate) client: usize,
    pub(crate) text: String,
    /// Explains how this operation relates to the wrong reply.
    pub(crate) note: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SpanKind {
    Ok,
    Fail,
    Unknown,
    /// The reply that a correct system cannot give.
    Wrong,
}

impl SpanKind {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Ok => "ok",
            Self::Fail => "fail",
            Self::Unknown => "unknown",
            Self::Wrong => "wrong",
        }
    }
}
