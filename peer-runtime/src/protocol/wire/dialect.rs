//! The translation of another wire format, where bytes enter and leave this process. Erlang's is the only one.

use std::fmt::Debug;

use super::item::{Item, TooLong};

/// Translates what this process receives into the frames of this crate.
pub(crate) trait Decode: Debug + Send + Sync {
    /// Whether there is console text among the messages.
    fn has_text(&self) -> bool;

    /// Whether the decoder holds no part of an item.
    fn is_empty(&self) -> bool;

    /// Takes the next item from `bytes`. Returns how many bytes it has used.
    fn next<'a>(&'a mut self, bytes: &'a [u8], limit: usize) -> Result<(usize, Option<Item<'a>>), TooLong>;
}

/// Translates the frames that this process sends.
pub(crate) trait Encode: Debug + Send + Sync {
    /// Translates whole frames.
    fn encode(&self, frames: &[u8]) -> Vec<u8>;

    /// Whether the other end is a socket that is not read while a write to it blocks.
    fn is_half_duplex(&self) -> bool;
}
