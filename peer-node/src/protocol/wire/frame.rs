//! Frames: splits bytes into frames and console text, and encodes frames.

use super::MAGIC;
use super::dialect::DialectDecoder;
pub(crate) use super::item::FrameTooLong;
pub use super::item::StreamItem;
use peer_base::text::truncate;
use peer_base::util::buffers;

/// The size of a frame's length prefix, in bytes.
const PREFIX_BYTES: usize = 4;
/// The initial size of a receive buffer. The buffer shrinks back to this size after a large frame.
pub const INITIAL_BUFFER_BYTES: usize = 16 << 10;

/// A receive buffer that splits incoming bytes into frames and console text.
#[derive(Debug)]
pub struct FrameStream {
    buffer: Vec<u8>,
    start: usize,
    end: usize,
    content: FrameStreamContent,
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
        let carries = if decoder.has_text() {
            FrameStreamContent::Text
        } else {
            FrameStreamContent::Frames
        };
        Self {
            dialect: Some(Box::new(decoder)),
            content: carries,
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

    pub fn unfilled_mut(&mut self) -> &mut [u8] {
        if self.start == self.end {
            (self.start, self.end) = (0, 0);
            if self.buffer.len() > buffers::LARGE_SIZE {
                buffers::recycle(std::mem::replace(
                    &mut self.buffer,
                    vec![0; INITIAL_BUFFER_BYTES],
                ));
            }
        }
        if self.end == self.buffer.len() {
            if self.start > 0 {
                self.buffer.copy_within(self.start..self.end, 0);
                (self.start, self.end) = (0, self.end - self.start);
            } else {
                let larger = self.grown_size();
                buffers::grow(&mut self.buffer, larger);
            }
        }
        &mut self.buffer[self.end..]
    }

    /// Returns the size to which a full buffer grows. If the length prefix of the current frame
    /// announces more bytes than the buffer holds, the result is the size of that frame, but at
    /// most 8 times the current buffer size. Otherwise the buffer doubles.
    fn grown_size(&self) -> usize {
        let has = self.buffer.len();
        let promised = match self.buffer[self.start..self.end].first_chunk::<PREFIX_BYTES>() {
            Some(prefix) if self.content == FrameStreamContent::Frames => {
                (u32::from_be_bytes(*prefix) as usize).saturating_add(PREFIX_BYTES)
            }
            _ => 0,
        };
        if promised > has {
            promised.min(has * 8)
        } else {
            has * 2
        }
    }

    /// Records that `bytes` bytes were written to [`unfilled_mut`](Self::spare).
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
        if self.content != FrameStreamContent::Frames
            && let Some((start, end)) = self.text_range()
        {
            return Ok(Some(StreamItem::Console(&self.buffer[start..end])));
        }
        if self.content != FrameStreamContent::Frames {
            return Ok(None);
        }
        Ok(self.frame_range()?.map(|(start, end)| {
            self.start = end;
            StreamItem::Frame(&self.buffer[start..end])
        }))
    }

    /// Whether the other end delays messages until earlier ones are acknowledged, as Erlang does
    /// over TCP.
    pub fn sender_awaits_acks(&self) -> bool {
        self.dialect.is_some() && self.content == FrameStreamContent::Frames
    }

    fn next_translated(&mut self) -> Result<Option<StreamItem<'_>>, FrameTooLong> {
        let Some(decoder) = &mut self.dialect else {
            return Ok(None);
        };
        let (used, item) = decoder.next(&self.buffer[self.start..self.end], self.limit)?;
        self.start += used;
        Ok(item)
    }

    /// Whether [`next`](Self::next) has consumed all received bytes.
    pub fn is_empty(&self) -> bool {
        if self
            .dialect
            .as_ref()
            .is_some_and(|decoder| !decoder.is_empty())
        {
            return false;
        }
        self.start == self.end
    }

    fn frame_range(&self) -> Result<Option<(usize, usize)>, FrameTooLong> {
        let bytes = &self.buffer[self.start..self.end];
        let Some((prefix, rest)) = bytes.split_first_chunk::<PREFIX_BYTES>() else {
            return Ok(None);
        };
        let length = u32::from_be_bytes(*prefix) as usize;
        if length > self.limit {
            let start = String::from_utf8_lossy(truncate::byte_prefix(bytes, 60)).into_owned();
            return Err(FrameTooLong {
                length,
                limit: self.limit,
                start,
            });
        }
        let start = self.start + PREFIX_BYTES;
        Ok((rest.len() >= length).then_some((start, start + length)))
    }

    /// Consumes console text up to the magic bytes. If the magic bytes have arrived, consumes them
    /// too. Returns the range of the text in the buffer.
    fn text_range(&mut self) -> Option<(usize, usize)> {
        let bytes = &self.buffer[self.start..self.end];
        let from = self.start;
        if self.content == FrameStreamContent::Text {
            self.start = self.end;
            return (!bytes.is_empty()).then_some((from, self.end));
        }
        let text = match bytes
            .windows(MAGIC.len())
            .position(|window| window == MAGIC)
        {
            Some(at) => {
                self.content = FrameStreamContent::Frames;
                self.start += at + MAGIC.len();
                at
            }
            None => {
                // Hold back trailing bytes that could be the start of the magic bytes.
                let longest = (MAGIC.len() - 1).min(bytes.len());
                let entries = (1..=longest)
                    .rev()
                    .find(|&n| bytes.ends_with(&MAGIC[..n]))
                    .unwrap_or(0);
                self.start = self.end - entries;
                bytes.len() - entries
            }
        };
        (text > 0).then_some((from, from + text))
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

/// The size of a new buffer.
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
    let fits = finish(&mut out[start..], limit);
    if fits.is_err() {
        out.truncate(start);
    }
    fits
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
