//! Decodes a received error for the report of a test.

use std::sync::Arc;
use std::time::Instant;

use peer_base::diag::location::Location;
use peer_node::diag::panic;
use peer_node::protocol::registry;

use super::{Content, ReceivedError};
use crate::diag::foreign::error_value::ErrorValue;

/// An error that a remote function has returned.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ReturnedError {
    pub(crate) function: Arc<str>,
    /// When the caller received the error.
    pub(crate) at: Instant,
    /// The error as one line of text. For a user-defined error type, the text consists of the variant names and the
    /// strings in the value.
    pub(crate) text: String,
    /// The source location of the `?` that returned the error, if the function returns [`peer::Result`](crate::Result).
    pub(crate) location: Option<Location>,
    value: ErrorValue,
}

impl ReturnedError {
    /// Whether the test's failure message `failure` contains this error. A match does not prove that this node caused
    /// the failure, because several nodes may have returned an equal error.
    pub(crate) fn is_in(&self, failure: &str) -> bool {
        self.value.is_in(failure)
    }
}

impl ReceivedError {
    pub(in crate::origin) fn decode(&self) -> Option<ReturnedError> {
        let (value, location) = match &self.content {
            Content::Refusal(text) => {
                let (message, location) = registry::read_returned(text);
                (ErrorValue::of_message(message), location)
            }
            Content::Result(encoded, convert) => {
                // The conversion runs the user's `Deserialize` and `Serialize`, which may panic.
                let (encoded, mut converted) = (encoded.as_ref()?, None);
                panic::quietly(|| converted = convert(encoded));
                (ErrorValue::of_result(&converted?)?, None)
            }
        };
        Some(ReturnedError {
            function: Arc::clone(&self.function),
            at: self.at,
            text: value.to_string(),
            location,
            value,
        })
    }
}
