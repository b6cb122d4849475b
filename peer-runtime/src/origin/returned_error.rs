//! The last error that a remote function has returned.

use std::sync::Arc;
use std::time::Instant;

use peer_base::diag::location::Location;
use peer_node::diag::panic;
use peer_node::protocol::registry;

use crate::diag::foreign::error_value::ErrorValue;

/// Maximum size in bytes of an encoded error that is kept.
const KEPT: usize = 16 << 10;

/// Converts an encoded result to MessagePack.
pub(super) type ToMessagePack = fn(&[u8]) -> Option<Vec<u8>>;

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
    /// Whether the failure message `failure` contains this error. A match is not unique, because several nodes may have
    /// returned an equal error.
    pub(crate) fn is_in(&self, failure: &str) -> bool {
        self.value.is_in(failure)
    }
}

/// An error from a remote function, still encoded as it was received. It is decoded only for a failure report.
#[derive(Clone)]
pub(super) struct ReceivedError {
    pub(super) function: Arc<str>,
    pub(super) at: Instant,
    content: Content,
}

#[derive(Clone)]
enum Content {
    /// The error text with which the node refused the call. The call itself fails in this case.
    Refusal(Arc<str>),
    /// The encoded `Err` value of a call that itself succeeded. `None` if the value is too large to keep.
    Result(Option<Arc<[u8]>>, ToMessagePack),
}

impl ReceivedError {
    pub(super) fn refusal(function: &Arc<str>, text: &str) -> Self {
        Self { function: Arc::clone(function), at: Instant::now(), content: Content::Refusal(text.into()) }
    }

    pub(super) fn result(function: &Arc<str>, encoded: &[u8], convert: ToMessagePack) -> Self {
        let content = Content::Result((encoded.len() <= KEPT).then(|| encoded.into()), convert);
        Self { function: Arc::clone(function), at: Instant::now(), content }
    }

    /// Whether the caller received the error as the function's return value. Such a value does not name the node that
    /// it came from.
    pub(super) fn is_result(&self) -> bool {
        matches!(self.content, Content::Result(..))
    }

    pub(super) fn decode(&self) -> Option<ReturnedError> {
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
