//! Frames: splits bytes into frames and console text, and encodes frames.
//!
//! A frame is a four-byte big-endian length, followed by that many bytes. [`FrameStream`] does no
//! I/O. Its owner reads into [`FrameStream::unfilled_mut`], calls [`FrameStream::mark_filled`], and
//! then takes items from [`FrameStream::next`] until there is none.
//!
//! A node's standard output may carry text before its first frame, so the node marks the start of
//! the frames with the *magic bytes*, [`MAGIC`]. A *dialect* is a foreign wire format, which a
//! decoder translates into frames.

use std::ops::Range;

use peer_base::util::buffers;

use super::MAGIC;
use super::dialect::DialectDecoder;
pub(crate) use super::item::FrameTooLong;
pub use super::item::StreamItem;

/// The size of a frame's length prefix, in bytes.
const PREFIX_BYTES: usize = 4;
/// The initial size of a receive buffer. The buffer shrinks back to this size after a large frame.
pub const INITIAL_BUFFER_BYTES: usize = 16 << 10;
/// A receive buffer grows by at most this factor in one step, whatever length a frame announces.
const MAX_GROWTH_FACTOR: usize = 8;

/// A receive buffer that splits incoming bytes into frames and console text.
#[derive(Debug)]
pub struct FrameStream {
    /// The bytes in `start..end` have arrived, and have not been consumed yet.
    buffer: Vec<u8>,
    start: usize,
    end: usize,
    content: FrameStreamContent,
    /// The maximum length of a frame, without its prefix.
    limit: usize,
    /// The decoder for incoming bytes. Set only if the other end speaks another dialect.
    dialect: Option<Box<dyn DialectDecoder>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FrameStreamContent {
    /// Console text up to [`MAGIC`], and frames after it.
    TextThenFrames,
    Frames,
    /// Console text to the end, even if it contains [`MAGIC`].
    Text,
}

impl FrameStream {
    /// A stream that carries console text until [`MAGIC`].
    pub fn text_then_frames(limit: usize) -> Self {
        Self {
            buffer: vec![0; initial_buffer_size(limit)],
            start: 0,
            end: 0,
            content: FrameStreamContent::TextThenFrames,
            limit,
            dialect: None,
        }
    }

    /// Creates a stream for a foreign wire format, which `decoder` translates into frames.
    pub fn translated(decoder: impl DialectDecoder + 'static, limit: usize) -> Self {
        let content = if decoder.has_text() {
            FrameStreamContent::Text
        } else {
            FrameStreamContent::Frames
        };
        Self {
            dialect: Some(Box::new(decoder)),
            content,
            ..Self::text_then_frames(limit)
        }
    }

    /// A stream that carries frames from its first byte on.
    pub fn frames(limit: usize) -> Self {
        Self {
            content: FrameStreamContent::Frames,
            ..Self::text_then_frames(limit)
        }
    }

    /// Sets the maximum length of a frame. A buffer that was made for a smaller limit grows to the
    /// initial size for the new one.
    pub fn set_limit(&mut self, limit: usize) {
        self.limit = limit;
        if self.buffer.len() < initial_buffer_size(limit) {
            self.buffer.resize(initial_buffer_size(limit), 0);
        }
    }

    /// Makes the stream carry only console text from here on.
    pub fn end_frames(&mut self) {
        self.content = FrameStreamContent::Text;
    }

    /// Returns the space into which the next bytes should be read. Makes room if there is none.
    pub fn unfilled_mut(&mut self) -> &mut [u8] {
        if self.start == self.end {
            self.reset_buffer();
        }
        if self.end == self.buffer.len() {
            self.make_room();
        }
        &mut self.buffer[self.end..]
    }

    /// Empties the buffer, and shrinks it if a large frame has made it grow.
    fn reset_buffer(&mut self) {
        self.start = 0;
        self.end = 0;
        if self.buffer.len() > buffers::LARGE_SIZE {
            let large_buffer = std::mem::replace(&mut self.buffer, vec![0; INITIAL_BUFFER_BYTES]);
            buffers::recycle(large_buffer);
        }
    }

    /// Moves the unconsumed bytes to the front of the buffer, or grows it if they already fill it.
    fn make_room(&mut self) {
        if self.start > 0 {
            self.buffer.copy_within(self.start..self.end, 0);
            self.end -= self.start;
            self.start = 0;
        } else {
            let new_size = self.grown_size();
            buffers::grow(&mut self.buffer, new_size);
        }
    }

    /// Returns the size to which a full buffer grows. If the length prefix of the current frame
    /// announces more bytes than the buffer holds, the result is the size of that frame, but at
    /// most [`MAX_GROWTH_FACTOR`] times the current size. Otherwise the buffer doubles.
    fn grown_size(&self) -> usize {
        let current_size = self.buffer.len();
        let announced_size = match self.buffer[self.start..self.end].first_chunk::<PREFIX_BYTES>() {
            Some(prefix) if self.content == FrameStreamContent::Frames => {
                (u32::from_be_bytes(*prefix) as usize).saturating_add(PREFIX_BYTES)
            }
            // Text has no length prefix, and an incomplete prefix announces nothing yet.
            _ => 0,
        };

        if announced_size > current_size {
            announced_size.min(current_size * MAX_GROWTH_FACTOR)
        } else {
            current_size * 2
        }
    }

    /// Records that `bytes` bytes were written to [`unfilled_mut`](Self::unfilled_mut).
    pub fn mark_filled(&mut self, bytes: usize) {
        self.end = (self.end + bytes).min(self.buffer.len());
    }

    /// The next item that has arrived completely.
    #[expect(
        clippy::should_implement_trait,
        reason = "the item borrows from the stream"
    )]
    pub fn next(&mut self) -> Result<Option<StreamItem<'_>>, FrameTooLong> {
        if self.dialect.is_some() {
            return self.next_translated();
        }

        if self.content != FrameStreamContent::Frames {
            let text = self.consume_text();
            if !text.is_empty() {
                return Ok(Some(StreamItem::Console(&self.buffer[text])));
            }
        }
        // Check again, because `consume_text` switches to frames when it finds the magic bytes.
        if self.content != FrameStreamContent::Frames {
            return Ok(None);
        }

        let Some(frame) = self.frame_range()? else {
            return Ok(None);
        };
        self.start = frame.end;
        Ok(Some(StreamItem::Frame(&self.buffer[frame])))
    }

    /// Whether the other end delays messages until earlier ones are acknowledged, as Erlang does
    /// over TCP.
    pub fn sender_awaits_acks(&self) -> bool {
        // The only dialect is Erlang's, and its stream has text only over standard I/O.
        let is_from_erlang = self.dialect.is_some();
        let is_socket = self.content == FrameStreamContent::Frames;
        is_from_erlang && is_socket
    }

    fn next_translated(&mut self) -> Result<Option<StreamItem<'_>>, FrameTooLong> {
        let Some(decoder) = &mut self.dialect else {
            return Ok(None);
        };
        let (consumed, item) = decoder.next(&self.buffer[self.start..self.end], self.limit)?;
        self.start += consumed;
        Ok(item)
    }

    /// Whether [`next`](Self::next) has consumed all received bytes.
    pub fn is_empty(&self) -> bool {
        let is_decoder_empty = self
            .dialect
            .as_ref()
            .is_none_or(|decoder| decoder.is_empty());
        is_decoder_empty && self.start == self.end
    }

    /// Returns where the content of the next frame is in the buffer, or `None` if it is incomplete.
    fn frame_range(&self) -> Result<Option<Range<usize>>, FrameTooLong> {
        let bytes = &self.buffer[self.start..self.end];
        let Some((prefix, rest)) = bytes.split_first_chunk::<PREFIX_BYTES>() else {
            return Ok(None);
        };

        let length = u32::from_be_bytes(*prefix) as usize;
        if length > self.limit {
            return Err(FrameTooLong::new(length, self.limit, bytes));
        }
        if rest.len() < length {
            return Ok(None);
        }

        let start = self.start + PREFIX_BYTES;
        Ok(Some(start..start + length))
    }

    /// Consumes console text up to the magic bytes. If the magic bytes have arrived, consumes them
    /// too, and switches to frames. Returns the text's range in the buffer, which may be empty.
    fn consume_text(&mut self) -> Range<usize> {
        let text_start = self.start;
        if self.content == FrameStreamContent::Text {
            self.start = self.end;
            return text_start..self.end;
        }

        let bytes = &self.buffer[self.start..self.end];
        let magic_offset = bytes
            .windows(MAGIC.len())
            .position(|window| window == MAGIC);
        if let Some(offset) = magic_offset {
            let text_end = text_start + offset;
            self.start = text_end + MAGIC.len();
            self.content = FrameStreamContent::Frames;
            return text_start..text_end;
        }

        // Hold back trailing bytes that could be the start of the magic bytes.
        let text_end = self.end - partial_magic_length(bytes);
        self.start = text_end;
        text_start..text_end
    }

    pub fn buffer_size(&self) -> usize {
        self.buffer.len()
    }

    /// Returns the console text that remains at the end of the stream. An incomplete frame is
    /// discarded.
    pub fn take_remaining_text(&mut self) -> &[u8] {
        let start = std::mem::replace(&mut self.start, self.end);
        if self.content == FrameStreamContent::Frames {
            &[]
        } else {
            &self.buffer[start..self.end]
        }
    }
}

/// The length of the longest incomplete beginning of [`MAGIC`] with which `bytes` end.
fn partial_magic_length(bytes: &[u8]) -> usize {
    (1..MAGIC.len())
        .rfind(|&length| bytes.ends_with(&MAGIC[..length]))
        .unwrap_or(0)
}

/// The size of a new buffer. It need not be larger than the longest frame that `limit` allows.
fn initial_buffer_size(limit: usize) -> usize {
    limit.saturating_add(PREFIX_BYTES).min(INITIAL_BUFFER_BYTES)
}

/// Splits `frames` into the content of the first frame and the remaining bytes.
pub fn split(frames: &[u8]) -> Option<(&[u8], &[u8])> {
    let (prefix, rest) = frames.split_first_chunk::<PREFIX_BYTES>()?;
    rest.split_at_checked(u32::from_be_bytes(*prefix) as usize)
}

/// Appends a frame to `out`, calling `write` to append its content. If the frame is longer than
/// `limit`, returns its length as the error and leaves `out` unchanged.
pub fn append(
    out: &mut Vec<u8>,
    limit: usize,
    write: impl FnOnce(&mut Vec<u8>),
) -> Result<(), usize> {
    let start = out.len();
    begin(out);
    write(out);

    let result = finish(&mut out[start..], limit);
    if result.is_err() {
        out.truncate(start);
    }
    result
}

/// Appends space for the length of a frame, whose content follows.
pub fn begin(out: &mut Vec<u8>) {
    out.extend_from_slice(&[0; PREFIX_BYTES]);
}

/// Fills in the length prefix of `frame`. If the frame is longer than `limit`, returns its length
/// as the error.
pub(crate) fn finish(frame: &mut [u8], limit: usize) -> Result<(), usize> {
    let length = frame.len() - PREFIX_BYTES;
    match u32::try_from(length) {
        Ok(prefix) if length <= limit => {
            frame[..PREFIX_BYTES].copy_from_slice(&prefix.to_be_bytes());
            Ok(())
        }
        _ => Err(length),
    }
}
