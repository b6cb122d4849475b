//! What a client can ask of the leader.

use serde::{Deserialize, Serialize};

use crate::store::Change;

#[derive(Serialize, Deserialize)]
pub(crate) enum Request {
    Get(String),
    Change(Change),
    /// Succeeds only on the leader.
    Leads,
}

/// The value of a get, or why this member cannot answer.
pub(crate) type Reply = Result<String, String>;
