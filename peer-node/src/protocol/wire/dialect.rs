//! Translates a foreign wire format (a dialect) at the point where bytes enter and leave this
//! process. The only dialect is Erlang's.
//!
//! Control connections know only the traits of this module, and no Erlang code.

use std::fmt::Debug;

use super::item::{FrameTooLong, StreamItem};

/// Translates what this process receives into the frames of this crate.
pub trait DialectDecoder: Debug + Send + Sync {
    /// Whether the incoming bytes can contain console text as well as messages.
    fn has_text(&self) -> bool;

    /// Whether the decoder's buffer is empty, which means that no item is partly decoded.
    fn is_empty(&self) -> bool;

    /// Decodes the next item from `bytes`. Returns the number of bytes consumed, and the item if it
    /// is complete.
    fn next<'a>(
        &'a mut self,
        bytes: &'a [u8],
        limit: usize,
    ) -> Result<(usize, Option<StreamItem<'a>>), FrameTooLong>;
}

/// Translates the frames that this process sends.
pub trait DialectEncoder: Debug + Send + Sync {
    /// Translates complete frames of this crate into the dialect.
    fn encode(&self, frames: &[u8]) -> Vec<u8>;

    /// Whether the other end stops reading the socket while its own write blocks.
    fn is_half_duplex(&self) -> bool;
}
