//! The report that a value has not arrived as it was sent.

use peer_base::text::truncate;
use serde::{Deserialize, Serialize};

use crate::api::value::ValueChange;

/// What a node tells its origin. Different builds exchange this type, so its fields never change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeReport {
    pub text: String,
    /// Whether the test gets a warning. Otherwise it gets a note.
    pub is_mistake: bool,
}

/// The length at which the text of a report is cut, because a path can have the keys of maps.
const MAX_TEXT_BYTES: usize = 900;

impl ChangeReport {
    /// The mailbox of the origin to which a node sends a report.
    pub const MAILBOX: &str = "peer:changed-value";

    /// `subject` names the value, as in "the result of `status`".
    pub fn new(subject: &str, change: &ValueChange) -> Self {
        let text = format!("in {subject}, {change}");
        Self {
            text: truncate::prefix(&text, MAX_TEXT_BYTES).to_owned(),
            is_mistake: change.is_mistake(),
        }
    }
}
