//! The last error that a remote function has returned.

use std::sync::Arc;
use std::time::Instant;

use crate::diag::foreign::error_value::ErrorValue;
use crate::diag::location::Location;
use crate::diag::panic;
use crate::protocol::registry;

/// The largest encoded error that is kept, in bytes.
const KEPT: usize = 16 << 10;

/// Converts an encoded result to MessagePack.
pub(super) type ToMessagePack = fn(&[u8]) -> Option<Vec<u8>>;

/// An error that a remote function has returned.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ReturnedError {
    pub(crate) function: Arc<str>,
    /// When the caller received it.
    pub(crate) at: Instant,
    /// The error in one line. For the function's own type of error: the names of its variants, and its strings.
    pub(crate) text: String,
    /// The `?` in the function, if that returns [`peer::Result`](crate::Result).
    pub(crate) location: Option<Location>,
    value: ErrorValue,
}

impl ReturnedError {
    /// Whether the text of a failure shows this error. Several nodes may have returned an equal one.
    pub(crate) fn is_in(&self, failure: &str) -> bool {
        self.value.is_in(failure)
    }
}

/// Such an error as it has arrived. Only the report of a failure decodes it.
#[derive(Clone)]
pub(super) struct ReceivedError {
    pub(super) function: Arc<str>,
    pub(super) at: Instant,
    content: Content,
}

#[derive(Clone)]
enum Content {
    /// The text with which the node has refused the call, which then fails.
    Refusal(Arc<str>),
    /// The result of a call that succeeds. `None` if it is too large.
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

    /// Whether the caller has received it as the result of a call, which does not name the node.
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
