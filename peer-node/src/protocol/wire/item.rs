//! The items of a stream: frames and console text.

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

#[derive(Debug, PartialEq, Eq)]
pub enum StreamItem<'a> {
    /// Text for the console.
    Console(&'a [u8]),
    Frame(&'a [u8]),
}
