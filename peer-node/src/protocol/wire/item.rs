//! The items of a stream: frames and console text.

use peer_base::text::truncate;

/// How many bytes of the stream a [`FrameTooLong`] quotes.
const MAX_QUOTED_BYTES: usize = 60;

/// The error for a length prefix that exceeds the frame limit, as happens when the stream does not
/// consist of frames.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("a frame of {length} bytes exceeds the limit of {limit}; it starts with {start:?}")]
pub struct FrameTooLong {
    pub length: usize,
    pub limit: usize,
    /// The first bytes as text, which helps to recognise program output that arrived instead of a
    /// frame.
    pub start: String,
}

impl FrameTooLong {
    /// Creates the error. `received` holds the bytes of the stream from the length prefix on.
    pub(crate) fn new(length: usize, limit: usize, received: &[u8]) -> Self {
        let quoted = truncate::byte_prefix(received, MAX_QUOTED_BYTES);
        Self {
            length,
            limit,
            start: String::from_utf8_lossy(quoted).into_owned(),
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
pub enum StreamItem<'a> {
    /// Text for the console.
    Console(&'a [u8]),
    Frame(&'a [u8]),
}
