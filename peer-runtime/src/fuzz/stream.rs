//! Fuzzes streams of frames and text. The receiver must get exactly the data that was sent, no
//! matter how it is split into reads.

use peer_node::protocol::wire::frame::{FrameStream, INITIAL_BUFFER_BYTES, StreamItem};
use peer_node::protocol::wire::message::{self, ToOrigin};
use peer_node::protocol::wire::{DEFAULT_FRAME_LIMIT, MAGIC};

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
    let Some((&[limit, cuts], bytes)) = input.split_first_chunk() else {
        return false;
    };
    let limit = FRAME_LIMITS[usize::from(limit) % FRAME_LIMITS.len()];
    let found = read_and_check(true, limit, bytes, ReadSizes::new(cuts));
    found.frames().next().is_some_and(|frame| !frame.is_empty())
}

/// Reads `bytes` three ways: in pieces sized by `cuts`, all at once, and byte by byte. All results
/// must agree.
pub(super) fn read_and_check(
    framed: bool,
    limit: usize,
    bytes: &[u8],
    cuts: ReadSizes,
) -> StreamContent {
    let stream = || {
        if framed {
            FrameStream::frames(limit)
        } else {
            FrameStream::text_then_frames(limit)
        }
    };
    let found = read(stream(), limit, bytes, cuts);
    assert_eq!(found, expected_content(framed, limit, bytes));
    assert_eq!(found, read(stream(), limit, bytes, ReadSizes::WHOLE));
    if bytes.len() < 4096 {
        assert_eq!(found, read(stream(), limit, bytes, ReadSizes::BYTE_BY_BYTE));
    }
    found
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
            longest: 2 << (seed % 14),
        }
    }

    /// The size of the next read, at least 1.
    pub(super) fn next_size(&mut self) -> usize {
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
    /// The frames and the text between them, in order. The flag is true for a frame.
    parts: Vec<(bool, Vec<u8>)>,
    /// The length of the frame that exceeded the limit, if any.
    too_long: Option<usize>,
}

impl StreamContent {
    fn add_text(&mut self, text: &[u8]) {
        match self.parts.last_mut() {
            Some((false, before)) => before.extend_from_slice(text),
            _ if text.is_empty() => {}
            _ => self.parts.push((false, text.to_vec())),
        }
    }

    pub(super) fn text(&self) -> Vec<u8> {
        self.parts
            .iter()
            .filter(|(is_frame, _)| !is_frame)
            .flat_map(|(_, text)| text)
            .copied()
            .collect()
    }

    pub(super) fn frames(&self) -> impl Iterator<Item = &Vec<u8>> {
        self.parts
            .iter()
            .filter(|(is_frame, _)| *is_frame)
            .map(|(_, frame)| frame)
    }
}

/// Feeds `bytes` through `stream` in the same way as the origin reads a connection. `limit` is the
/// stream's frame limit.
fn read(
    mut stream: FrameStream,
    limit: usize,
    mut bytes: &[u8],
    mut cuts: ReadSizes,
) -> StreamContent {
    let (mut found, mut arrived) = (StreamContent::default(), 0);
    while !bytes.is_empty() {
        let spare = stream.unfilled_mut();
        assert!(
            !spare.is_empty(),
            "nowhere to put {} more bytes",
            bytes.len()
        );
        let piece = cuts.next_size().min(spare.len()).min(bytes.len());
        spare[..piece].copy_from_slice(&bytes[..piece]);
        bytes = &bytes[piece..];
        stream.mark_filled(piece);
        arrived += piece;
        // The buffer must grow with the bytes that have arrived, not with the announced length of a
        // frame, and must respect the limit.
        let most = arrived
            .saturating_mul(8)
            .min(limit.saturating_add(4).saturating_mul(2))
            .max(INITIAL_BUFFER_BYTES);
        assert!(
            stream.buffer_size() <= most,
            "room for {} bytes after {arrived}, limit {limit}",
            stream.buffer_size()
        );
        loop {
            let is_empty = stream.is_empty();
            match stream.next() {
                Ok(None) => break,
                _ if is_empty => panic!("an empty stream has an item"),
                Ok(Some(StreamItem::Console(text))) => {
                    assert!(!text.is_empty(), "a text without bytes");
                    found.add_text(text);
                }
                Ok(Some(StreamItem::Frame(frame))) => {
                    assert!(
                        frame.len() <= limit,
                        "a frame of {} bytes, limit {limit}",
                        frame.len()
                    );
                    found.parts.push((true, frame.to_vec()));
                    if is_bye(frame) {
                        stream.end_frames();
                    }
                }
                Err(problem) => {
                    assert!(
                        problem.length > limit && problem.start.chars().count() <= 60,
                        "{problem}"
                    );
                    found.too_long = Some(problem.length);
                    return found;
                }
            }
        }
    }
    found.add_text(stream.take_remaining_text());
    assert!(stream.take_remaining_text().is_empty(), "the rest, twice");
    found
}

/// Computes the expected result of [`read`] from all bytes at once.
fn expected_content(framed: bool, limit: usize, bytes: &[u8]) -> StreamContent {
    let (mut found, mut rest) = (StreamContent::default(), bytes);
    if !framed {
        let magic = bytes
            .windows(MAGIC.len())
            .position(|window| window == MAGIC);
        found.add_text(&bytes[..magic.unwrap_or(bytes.len())]);
        rest = magic.map_or(&[], |at| &bytes[at + MAGIC.len()..]);
    }
    while let Some((prefix, behind)) = rest.split_first_chunk() {
        let length = u32::from_be_bytes(*prefix) as usize;
        if length > limit {
            found.too_long = Some(length);
            break;
        }
        let Some((frame, behind)) = behind.split_at_checked(length) else {
            break;
        };
        found.parts.push((true, frame.to_vec()));
        if is_bye(frame) {
            found.add_text(behind);
            break;
        }
        rest = behind;
    }
    found
}

fn is_bye(frame: &[u8]) -> bool {
    matches!(
        message::decode::<ToOrigin<'_>>(frame),
        Ok((ToOrigin::Bye, _))
    )
}
