//! Fuzzes streams of frames and text. The receiver must get exactly the data that was sent, no
//! matter how it is split into reads.

use peer_node::protocol::wire::frame::{FrameStream, INITIAL_BUFFER_BYTES, StreamItem};
use peer_node::protocol::wire::message::{self, ToOrigin};
use peer_node::protocol::wire::{DEFAULT_FRAME_LIMIT, MAGIC};

/// The size of the length that begins each frame.
pub(super) const LENGTH_PREFIX_BYTES: usize = 4;

/// Only inputs below this length are also read byte by byte.
const MAX_BYTE_BY_BYTE_LENGTH: usize = 4096;

/// The greatest factor by which a `FrameStream` may enlarge its full buffer.
const MAX_GROWTH_FACTOR: usize = 8;

/// How many characters of an oversized frame its error may quote.
const MAX_QUOTED_CHARS: usize = 60;

const FRAME_LIMITS: [usize; 8] = [
    0,
    1,
    100,
    1024,
    16 << 10,
    100_000,
    DEFAULT_FRAME_LIMIT,
    u32::MAX as usize,
];

/// Fuzzes a stream that carries frames from the start. The first input byte selects the frame
/// limit, the second seeds the read sizes, and the rest is the stream's data.
pub fn frames(input: &[u8]) -> bool {
    let Some((&[limit_index, seed], bytes)) = input.split_first_chunk() else {
        return false;
    };

    let limit = FRAME_LIMITS[usize::from(limit_index) % FRAME_LIMITS.len()];
    let content = read_and_check(StreamStart::Frames, limit, bytes, ReadSizes::new(seed));
    content
        .frames()
        .next()
        .is_some_and(|frame| !frame.is_empty())
}

/// What a stream carries first.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum StreamStart {
    Frames,
    /// Text, until [`MAGIC`] announces the frames.
    Text,
}

/// Reads `bytes` three ways: in pieces of `read_sizes`, all at once, and byte by byte. All results
/// must agree.
pub(super) fn read_and_check(
    start: StreamStart,
    limit: usize,
    bytes: &[u8],
    read_sizes: ReadSizes,
) -> StreamContent {
    let content = read(start, limit, bytes, read_sizes);

    assert_eq!(content, expected_content(start, limit, bytes));
    assert_eq!(content, read(start, limit, bytes, ReadSizes::WHOLE));
    if bytes.len() < MAX_BYTE_BY_BYTE_LENGTH {
        assert_eq!(content, read(start, limit, bytes, ReadSizes::BYTE_BY_BYTE));
    }
    content
}

/// A generator of read sizes, seeded with one byte of the fuzz input.
#[derive(Clone, Debug)]
pub(super) struct ReadSizes {
    state: u32,
    longest: usize,
}

impl ReadSizes {
    pub(super) const WHOLE: Self = Self {
        state: 0,
        longest: usize::MAX,
    };
    /// Makes every read one byte long.
    pub(super) const BYTE_BY_BYTE: Self = Self {
        state: 0,
        longest: 1,
    };

    pub(super) fn new(seed: u8) -> Self {
        Self {
            state: u32::from(seed),
            // This is a power of two from 2 bytes to 16 KiB.
            longest: 2 << (seed % 14),
        }
    }

    /// The size of the next read, at least 1.
    fn next_size(&mut self) -> usize {
        if self.longest == usize::MAX {
            return self.longest;
        }

        // This is the linear congruential generator from "Numerical Recipes". Any deterministic
        // sequence would do.
        self.state = self
            .state
            .wrapping_mul(1_664_525)
            .wrapping_add(1_013_904_223);
        1 + (self.state >> 8) as usize % self.longest
    }

    /// Simulates one read: moves bytes from the front of `bytes` into `buffer`, and returns their
    /// number.
    pub(super) fn read_into(&mut self, buffer: &mut [u8], bytes: &mut &[u8]) -> usize {
        assert!(
            !buffer.is_empty(),
            "nowhere to put {} more bytes",
            bytes.len()
        );

        let length = self.next_size().min(buffer.len()).min(bytes.len());
        buffer[..length].copy_from_slice(&bytes[..length]);
        *bytes = &bytes[length..];
        length
    }

    /// Removes the next piece from the front of `bytes`, and returns it.
    pub(super) fn take_piece<'a>(&mut self, bytes: &mut &'a [u8]) -> &'a [u8] {
        let (piece, rest) = bytes.split_at(self.next_size().min(bytes.len()));
        *bytes = rest;
        piece
    }
}

/// The content of a stream.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct StreamContent {
    /// The frames and the text between them, in order.
    parts: Vec<StreamPart>,
    /// The length of the frame that exceeded the limit, if any.
    too_long: Option<usize>,
}

#[derive(Debug, PartialEq, Eq)]
enum StreamPart {
    Text(Vec<u8>),
    Frame(Vec<u8>),
}

impl StreamContent {
    /// Adjacent texts are joined, so that the content does not depend on the sizes of the reads.
    fn add_text(&mut self, text: &[u8]) {
        if let Some(StreamPart::Text(previous)) = self.parts.last_mut() {
            previous.extend_from_slice(text);
        } else if !text.is_empty() {
            self.parts.push(StreamPart::Text(text.to_vec()));
        }
    }

    pub(super) fn text(&self) -> Vec<u8> {
        let mut joined = Vec::new();
        for part in &self.parts {
            if let StreamPart::Text(text) = part {
                joined.extend_from_slice(text);
            }
        }
        joined
    }

    pub(super) fn frames(&self) -> impl Iterator<Item = &Vec<u8>> {
        self.parts.iter().filter_map(|part| match part {
            StreamPart::Frame(frame) => Some(frame),
            StreamPart::Text(_) => None,
        })
    }
}

/// Feeds `bytes` through a stream in the same way as the origin reads a connection. `limit` is the
/// stream's frame limit.
fn read(
    start: StreamStart,
    limit: usize,
    mut bytes: &[u8],
    mut read_sizes: ReadSizes,
) -> StreamContent {
    let mut stream = match start {
        StreamStart::Frames => FrameStream::frames(limit),
        StreamStart::Text => FrameStream::text_then_frames(limit),
    };
    let mut content = StreamContent::default();
    let mut arrived = 0;

    while !bytes.is_empty() {
        let length = read_sizes.read_into(stream.unfilled_mut(), &mut bytes);
        stream.mark_filled(length);
        arrived += length;
        check_buffer_size(&stream, arrived, limit);

        take_items(&mut stream, limit, &mut content);
        if content.too_long.is_some() {
            return content;
        }
    }

    content.add_text(stream.take_remaining_text());
    assert!(stream.take_remaining_text().is_empty(), "the rest, twice");
    content
}

/// The buffer must grow with the bytes that have arrived, not with the announced length of a frame,
/// and must respect the limit.
fn check_buffer_size(stream: &FrameStream, arrived: usize, limit: usize) {
    let bound_by_input = arrived.saturating_mul(MAX_GROWTH_FACTOR);
    // A buffer that is just too small for the longest frame may still double.
    let bound_by_limit = limit.saturating_add(LENGTH_PREFIX_BYTES).saturating_mul(2);
    let max_size = bound_by_input.min(bound_by_limit).max(INITIAL_BUFFER_BYTES);

    assert!(
        stream.buffer_size() <= max_size,
        "room for {} bytes after {arrived}, limit {limit}",
        stream.buffer_size()
    );
}

/// Moves the complete items from `stream` to `content`. Stops at a frame that exceeds `limit`.
fn take_items(stream: &mut FrameStream, limit: usize, content: &mut StreamContent) {
    loop {
        let was_empty = stream.is_empty();
        match stream.next() {
            Ok(None) => return,
            _ if was_empty => panic!("an empty stream has an item"),
            Ok(Some(StreamItem::Console(text))) => {
                assert!(!text.is_empty(), "a text without bytes");
                content.add_text(text);
            }
            Ok(Some(StreamItem::Frame(frame))) => {
                assert!(
                    frame.len() <= limit,
                    "a frame of {} bytes, limit {limit}",
                    frame.len()
                );

                content.parts.push(StreamPart::Frame(frame.to_vec()));
                if is_bye(frame) {
                    stream.end_frames();
                }
            }
            Err(problem) => {
                assert!(
                    problem.length > limit && problem.start.chars().count() <= MAX_QUOTED_CHARS,
                    "{problem}"
                );
                content.too_long = Some(problem.length);
                return;
            }
        }
    }
}

/// Computes the expected result of [`read`] from all bytes at once.
fn expected_content(start: StreamStart, limit: usize, bytes: &[u8]) -> StreamContent {
    let mut content = StreamContent::default();
    let mut rest = bytes;

    if start == StreamStart::Text {
        let magic_offset = bytes
            .windows(MAGIC.len())
            .position(|window| window == MAGIC);
        let Some(magic_offset) = magic_offset else {
            content.add_text(bytes);
            return content;
        };
        content.add_text(&bytes[..magic_offset]);
        rest = &bytes[magic_offset + MAGIC.len()..];
    }

    while let Some((prefix, after_prefix)) = rest.split_first_chunk() {
        let length = u32::from_be_bytes(*prefix) as usize;
        if length > limit {
            content.too_long = Some(length);
            break;
        }
        let Some((frame, after_frame)) = after_prefix.split_at_checked(length) else {
            break;
        };

        content.parts.push(StreamPart::Frame(frame.to_vec()));
        if is_bye(frame) {
            content.add_text(after_frame);
            break;
        }
        rest = after_frame;
    }
    content
}

/// Whether this is a node's last frame, after which the stream carries text again.
fn is_bye(frame: &[u8]) -> bool {
    matches!(
        message::decode::<ToOrigin<'_>>(frame),
        Ok((ToOrigin::Bye, _))
    )
}
