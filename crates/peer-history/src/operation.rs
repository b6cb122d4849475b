//! One request of a client, and its outcome. The field and variant names are part of the file
//! format of saved histories.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// A recorded operation. Its times are relative to the creation of the history. See
/// [`Counterexample`](super::Counterexample) for an example.
///
/// Needs the feature `faults`.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Operation<I, O> {
    /// The rank of the client that sent the request.
    pub client: usize,
    /// The key that the request refers to. It is empty for a transaction, whose steps have the
    /// keys.
    pub key: String,
    /// The request.
    pub input: I,
    /// When the client sent the request.
    pub begin: Duration,
    /// When the client got its reply or gave up. Equals `begin` while the client waits.
    pub end: Duration,
    /// The reply, or the reason why there is none.
    pub outcome: Outcome<O>,
    /// Whether the operation belongs to the final phase, `History::finally`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_final: bool,
}

/// How an operation ended, as far as its client knows.
///
/// Needs the feature `faults`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Outcome<O> {
    /// The operation succeeded with this reply.
    Ok(O),
    /// The operation had no effect. The string gives the reason.
    Fail(String),
    /// The operation may take effect at any time after its beginning, or never.
    Unknown(String),
}

impl<I, O> Operation<I, O> {
    /// Creates an operation whose client is waiting for the reply.
    #[doc(hidden)]
    pub fn begun(client: usize, key: &str, input: I, begin: Duration) -> Self {
        Self {
            client,
            key: key.to_owned(),
            input,
            begin,
            end: begin,
            outcome: Outcome::Unknown(String::new()),
            is_final: false,
        }
    }

    /// Whether the operation has ended without success. An operation whose client still waits, or
    /// has dropped it, has not ended.
    #[doc(hidden)]
    pub fn is_error(&self) -> bool {
        !self.is_ok() && self.end > self.begin
    }

    /// Returns the reply, if the operation succeeded.
    pub fn output(&self) -> Option<&O> {
        match &self.outcome {
            Outcome::Ok(output) => Some(output),
            _ => None,
        }
    }

    /// Whether the operation succeeded.
    pub fn is_ok(&self) -> bool {
        matches!(self.outcome, Outcome::Ok(_))
    }

    /// Whether the operation is known to have had no effect.
    pub(crate) fn has_failed(&self) -> bool {
        matches!(self.outcome, Outcome::Fail(_))
    }

    /// Whether this operation succeeded before `other` began.
    pub(super) fn precedes(&self, other: &Self) -> bool {
        self.is_ok() && self.end < other.begin
    }
}
