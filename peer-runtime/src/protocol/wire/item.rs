//! What a stream of frames consists of.

/// The error of a stream that does not consist of frames.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("a frame of {length} bytes exceeds the limit of {limit}; it starts with {start:?}")]
pub(crate) struct TooLong {
    pub(crate) length: usize,
    pub(crate) limit: usize,
    /// The first bytes as text, to recognise a program's output in place of a frame.
    pub(crate) start: String,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Item<'a> {
    /// Text for the console.
    Console(&'a [u8]),
    Frame(&'a [u8]),
}
