//! One request of a client, and its outcome. The field and variant names are part of the file format of saved
//! histories.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// A recorded operation. Its times are relative to the creation of the history.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Operation<I, O> {
    pub client: usize,
    pub key: String,
    pub input: I,
    pub begin: Duration,
    /// When the client got its reply or gave up. Equals `begin` while the client waits.
    pub end: Duration,
    pub outcome: Outcome<O>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Outcome<O> {
    Ok(O),
    /// The operation had no effect. The string gives the reason.
    Fail(String),
    /// The operation may take effect at any time after its beginning, or never.
    Unknown(String),
}

impl<I, O> Operation<I, O> {
    pub(crate) fn output(&self) -> Option<&O> {
        match &self.outcome {
            Outcome::Ok(output) => Some(output),
            _ => None,
        }
    }

    pub fn is_ok(&self) -> bool {
        matches!(self.outcome, Outcome::Ok(_))
    }

    pub(crate) fn has_failed(&self) -> bool {
        matches!(self.outcome, Outcome::Fail(_))
    }

    /// Whether this operation succeeded before `other` began.
    pub(super) fn precedes(&self, other: &Self) -> bool {
        self.is_ok() && self.end < other.begin
    }
}
