//! Frames: splits bytes into frames and console text, and encodes frames.

use super::MAGIC;
use super::dialect::Decode;
pub use super::item::Item;
pub(crate) use super::item::TooLong;
use peer_base::text::truncate;
use peer_base::util::buffers;

/// The size of a frame's length prefix, in bytes.
const PREFIX: usize = 4;
/// The initial size of a receive buffer. The buffer shrinks back to this size after a large frame.
pub const ROOM: usize = 16 << 10;

/// A receive buffer that splits incoming bytes into frames and console text.
#[derive(Debug)]
pub struct Stream {
    buffer: Vec<u8>,
    start: usize,
    end: usize,
    carries: Carries,
    limit: usize,
    /// The decoder for incoming bytes. Set only if the other end speaks another dialect.
    dialect: Option<Box<dyn Decode>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Carries {
    /// Console text up to [`MAGIC`], and frames after it.
    TextThenFrames,
    Frames,
    /// Console text to the end, even if it contains [`MAGIC`].
    Text,
}

impl Stream {
    /// A stream that carries console text until [`MAGIC`].
    pub fn text(limit: usize) -> Self {
        Self {
            buffer: vec![0; room(limit)],
            start: 0,
            end: 0,
            carries: Carries::TextThenFrames,
            limit,
            dialect: None,
        }
    }

    /// Creates a stream for a foreign wire format, which `decoder` translates into frames.
    pub fn translated(decoder: impl Decode + 'static, limit: usize) -> Self {
        let carries = if decoder.has_text() {
            Carries::Text
        } else {
            Carries::Frames
        };
        Self {
            dialect: Some(Box::new(decoder)),
            carries,
            ..Self::text(limit)
        }
    }

    /// A stream that carries frames from its first byte on.
    pub fn frames(limit: usize) -> Self {
        Self {
            carries: Carries::Frames,
            ..Self::text(limit)
        }
    }

    pub fn set_limit(&mut self, limit: usize) {
        self.limit = limit;
        if self.buffer.len() < room(limit) {
            self.buffer.resize(room(limit), 0);
        }
    }

    /// Makes the stream carry only console text from here on.
    pub fn end_frames(&mut self) {
        self.carries = Carries::Text;
    }

    pub fn spare(&mut self) -> &mut [u8] {
        if self.start == self.end {
            (self.start, self.end) = (0, 0);
            if self.buffer.len() > buffers::LARGE {
                buffers::recycle(std::mem::replace(&mut self.buffer, vec![0; ROOM]));
            }
        }
        if self.end == self.buffer.len() {
            if self.start > 0 {
                self.buffer.copy_within(self.start..self.end, 0);
                (self.start, self.end) = (0, self.end - self.start);
            } else {
                let larger = self.larger();
                buffers::grow(&mut self.buffer, larger);
            }
        }
        &mut self.buffer[self.end..]
    }

    /// Returns the size to which a full buffer grows. If the length prefix of the current frame
    /// announces more bytes than the buffer holds, the result is the size of that frame, but at
    /// most 8 times the current buffer size. Otherwise the buffer doubles.
    fn larger(&self) -> usize {
        let has = self.buffer.len();
        let promised = match self.buffer[self.start..self.end].first_chunk::<PREFIX>() {
            Some(prefix) if self.carries == Carries::Frames => {
                (u32::from_be_bytes(*prefix) as usize).saturating_add(PREFIX)
            }
            _ => 0,
        };
        if promised > has {
            promised.min(has * 8)
        } else {
            has * 2
        }
    }

    /// Records that `bytes` bytes were written to [`spare`](Self::spare).
    pub fn filled(&mut self, bytes: usize) {
        self.end = (self.end + bytes).min(self.buffer.len());
    }

    /// The next item that has arrived completely.
    #[expect(
        clippy::should_implement_trait,
        reason = "the item borrows from the stream"
    )]
    pub fn next(&mut self) -> Result<Option<Item<'_>>, TooLong> {
        if self.dialect.is_some() {
            return self.next_translated();
        }
        if self.carries != Carries::Frames
            && let Some((start, end)) = self.text_range()
        {
            return Ok(Some(Item::Console(&self.buffer[start..end])));
        }
        if self.carries != Carries::Frames {
            return Ok(None);
        }
        Ok(self.frame_range()?.map(|(start, end)| {
            self.start = end;
            Item::Frame(&self.buffer[start..end])
        }))
    }

    /// Whether the other end delays messages until earlier ones are acknowledged, as Erlang does
    /// over TCP.
    pub fn is_delayed(&self) -> bool {
        self.dialect.is_some() && self.carries == Carries::Frames
    }

    fn next_translated(&mut self) -> Result<Option<Item<'_>>, TooLong> {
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

    fn frame_range(&self) -> Result<Option<(usize, usize)>, TooLong> {
        let bytes = &self.buffer[self.start..self.end];
        let Some((prefix, rest)) = bytes.split_first_chunk::<PREFIX>() else {
            return Ok(None);
        };
        let length = u32::from_be_bytes(*prefix) as usize;
        if length > self.limit {
            let start = String::from_utf8_lossy(truncate::bytes(bytes, 60)).into_owned();
            return Err(TooLong {
                length,
                limit: self.limit,
                start,
            });
        }
        let start = self.start + PREFIX;
        Ok((rest.len() >= length).then_some((start, start + length)))
    }

    /// Consumes console text up to the magic bytes. If the magic bytes have arrived, consumes them
    /// too. Returns the range of the text in the buffer.
    fn text_range(&mut self) -> Option<(usize, usize)> {
        let bytes = &self.buffer[self.start..self.end];
        let from = self.start;
        if self.carries == Carries::Text {
            self.start = self.end;
            return (!bytes.is_empty()).then_some((from, self.end));
        }
        let text = match bytes
            .windows(MAGIC.len())
            .position(|window| window == MAGIC)
        {
            Some(at) => {
                self.carries = Carries::Frames;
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

    pub fn room(&self) -> usize {
        self.buffer.len()
    }

    /// Returns the console text that remains at the end of the stream. An incomplete frame is
    /// discarded.
    pub fn rest(&mut self) -> &[u8] {
        let start = std::mem::replace(&mut self.start, self.end);
        if self.carries == Carries::Frames {
            &[]
        } else {
            &self.buffer[start..self.end]
        }
    }
}

/// The size of a new buffer.
fn room(limit: usize) -> usize {
    limit.saturating_add(PREFIX).min(ROOM)
}

/// Splits `frames` into the content of the first frame and the remaining bytes.
pub fn split(frames: &[u8]) -> Option<(&[u8], &[u8])> {
    let (prefix, rest) = frames.split_first_chunk::<PREFIX>()?;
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
    out.extend_from_slice(&[0; PREFIX]);
}

/// Fills in the length prefix of `frame`. If the frame is longer than `limit`, returns its length
/// as the error.
pub(crate) fn finish(frame: &mut [u8], limit: usize) -> Result<(), usize> {
    let length = frame.len() - PREFIX;
    match u32::try_from(length) {
        Ok(prefix) if length <= limit => {
            frame[..PREFIX].copy_from_slice(&prefix.to_be_bytes());
            Ok(())
        }
        _ => Err(length),
    }
}
