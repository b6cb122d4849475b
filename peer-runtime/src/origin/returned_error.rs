//! The last error that a remote function has returned.

use std::sync::Arc;
use std::time::Instant;

#[cfg(feature = "test")]
mod decoded;

#[cfg(feature = "test")]
pub(crate) use decoded::ReturnedError;

/// Maximum size in bytes of an encoded error that is kept.
const KEPT: usize = 16 << 10;

/// Converts an encoded result to MessagePack.
pub(super) type ToMessagePack = fn(&[u8]) -> Option<Vec<u8>>;

/// An error from a remote function, still encoded as it was received. It is decoded only for a failure report.
#[derive(Clone)]
pub(super) struct ReceivedError {
    pub(super) function: Arc<str>,
    pub(super) at: Instant,
    content: Content,
}

#[derive(Clone)]
#[cfg_attr(not(feature = "test"), allow(dead_code, reason = "only the report of a test decodes errors"))]
enum Content {
    /// The text of an error that the node sent instead of a reply. The caller sees a failed call.
    Refusal(Arc<str>),
    /// The encoded `Err` value that the function returned as an ordinary reply. `None` if the value is too large to
    /// keep.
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

    /// Whether the caller received the error as the function's return value, rather than as a failed call. A return
    /// value does not say which node it came from.
    pub(super) fn is_result(&self) -> bool {
        matches!(self.content, Content::Result(..))
    }
}
