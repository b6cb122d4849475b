//! The framing of terms in OTP's `peer` module: a term either has a length prefix, or is encoded as
//! special characters within text.

use peer_base::text::truncate;
use peer_base::util::buffers;

use crate::protocol::wire::dialect::DialectDecoder;
use crate::protocol::wire::item::{FrameTooLong, StreamItem};
use crate::term::reader::Problem;
use crate::term::tag;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OtpFraming {
    /// Each term has a four-byte length prefix. Used over TCP.
    LengthPrefixed,
    /// Used over standard input and output, where the stream also carries text. A term is sent with
    /// its length and its checksum. Each of their bytes becomes two bytes, `11hhhh11` and
    /// `11llll11`, which hold the high and the low nibble. Ordinary text never contains a run of
    /// such bytes.
    Characters,
}

impl OtpFraming {
    pub(super) fn append(self, term: &[u8], out: &mut Vec<u8>) {
        // Saturating is harmless, because a term this long exceeds every frame limit.
        let length = u32::try_from(term.len()).unwrap_or(u32::MAX).to_be_bytes();
        match self {
            Self::LengthPrefixed => {
                out.extend(length);
                buffers::extend(out, term);
            }
            Self::Characters => {
                let checksum = crc32fast::hash(term).to_be_bytes();
                buffers::reserve(out, 2 * term.len() + 16);
                for part in [&length[..], term, &checksum] {
                    out.extend(
                        part.iter()
                            .flat_map(|byte| [0xc3 | byte >> 4 << 2, 0xc3 | (byte & 15) << 2]),
                    );
                }
            }
        }
    }
}

/// Whether `byte` can be part of an encoded term. UTF-8 text also contains such bytes, but in text
/// they are always followed by a continuation byte.
fn is_nibble_byte(byte: u8) -> bool {
    byte & 0xc3 == 0xc3
}

/// A function that appends the substitute message for an oversized term. Its arguments are the
/// term's first [`HEAD_BYTES`] bytes, its length, and the limit.
type SubstituteFn = fn(&[u8], usize, usize, &mut Vec<u8>) -> Result<(), Problem>;

/// Finds the terms in the incoming byte stream, and translates them into this crate's messages.
#[derive(Debug)]
pub struct OtpDecoder {
    framing: OtpFraming,
    translate: fn(&[u8], &mut Vec<u8>) -> Result<(), Problem>,
    substitute: Option<SubstituteFn>,
    /// How many more bytes of the stream must be skipped, because they belong to an oversized term
    /// that was replaced.
    bytes_to_skip: usize,
    /// The received nibbles that may belong to terms. Those before `start` are already consumed.
    nibbles: Vec<u8>,
    start: usize,
    /// Whether `halves` may still contain a complete term.
    may_have_term: bool,
    /// The buffer for the most recently decoded item.
    item: Vec<u8>,
}

/// What [`OtpDecoder::extract_item`] has found.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ExtractedItem {
    Nothing,
    Text,
    Message,
}

/// The number of nibbles in the length prefix of a term, and also in its checksum.
const U32_NIBBLES: usize = 8;
/// The number of nibbles in the length prefix and the version byte, with which every term begins.
const HEADER_NIBBLES: usize = U32_NIBBLES + 2;
const VERSION_NIBBLES: [u8; 2] = [tag::VERSION >> 4, tag::VERSION & 15];
/// The nibbles of the tuple tag, which follows the version byte in every message.
const TUPLE_TAG_NIBBLES: [u8; 2] = [tag::SMALL_TUPLE >> 4, tag::SMALL_TUPLE & 15];
/// The number of bytes at the start of a term that are enough to tell which message it is. This is
/// less than any frame limit.
const HEAD_BYTES: usize = 1024;
/// Text can look like the start of a term. After this many such false starts, the decoder treats
/// all buffered nibbles as text. The limit is needed because each check takes time proportional to
/// the term length in the false header.
const MAX_FALSE_STARTS: usize = 16;

impl DialectDecoder for OtpDecoder {
    fn has_text(&self) -> bool {
        self.framing == OtpFraming::Characters
    }

    fn is_empty(&self) -> bool {
        self.start == self.nibbles.len()
    }

    fn next<'a>(
        &'a mut self,
        bytes: &'a [u8],
        limit: usize,
    ) -> Result<(usize, Option<StreamItem<'a>>), FrameTooLong> {
        buffers::clear(&mut self.item);
        match self.framing {
            OtpFraming::LengthPrefixed => {
                let skipped = self.bytes_to_skip.min(bytes.len());
                self.bytes_to_skip -= skipped;
                self.next_by_length(&bytes[skipped..], limit)
                    .map(|(used, item)| (skipped + used, item))
            }
            OtpFraming::Characters => Ok(self.next_by_characters(bytes, limit)),
        }
    }
}

impl OtpDecoder {
    pub fn new(
        framing: OtpFraming,
        translate: fn(&[u8], &mut Vec<u8>) -> Result<(), Problem>,
    ) -> Self {
        Self {
            framing,
            translate,
            substitute: None,
            bytes_to_skip: 0,
            nibbles: Vec::new(),
            start: 0,
            may_have_term: false,
            item: Vec::new(),
        }
    }

    /// Makes the decoder skip oversized terms without buffering them, and emit the message from
    /// `substitute` instead.
    pub fn with_substitute(self, substitute: SubstituteFn) -> Self {
        Self {
            substitute: Some(substitute),
            ..self
        }
    }

    fn next_by_length<'a>(
        &'a mut self,
        bytes: &'a [u8],
        limit: usize,
    ) -> Result<(usize, Option<StreamItem<'a>>), FrameTooLong> {
        let Some((length, rest)) = bytes.split_first_chunk() else {
            return Ok((0, None));
        };
        let length = u32::from_be_bytes(*length) as usize;
        if length > limit {
            if self.substitute.is_some() {
                let Some(head) = rest.get(..HEAD_BYTES) else {
                    return Ok((0, None));
                };
                if let Some(message) = self.substitute(head, length, limit) {
                    (self.item, self.bytes_to_skip) = (message, length);
                    return Ok((4, Some(StreamItem::Frame(&self.item))));
                }
            }
            let start = String::from_utf8_lossy(truncate::byte_prefix(bytes, 60)).into_owned();
            return Err(FrameTooLong {
                length,
                limit,
                start,
            });
        }
        match rest.get(..length) {
            Some(term) => {
                self.translate(term);
                Ok((4 + length, Some(StreamItem::Frame(&self.item))))
            }
            None => Ok((0, None)),
        }
    }

    fn next_by_characters<'a>(
        &'a mut self,
        bytes: &'a [u8],
        limit: usize,
    ) -> (usize, Option<StreamItem<'a>>) {
        if self.may_have_term {
            let found = self.extract_item(limit);
            if found != ExtractedItem::Nothing {
                return (0, Some(self.item_for(found)));
            }
        }
        for (at, &byte) in bytes.iter().enumerate() {
            let next = bytes.get(at + 1);
            if !is_nibble_byte(byte) || next.is_some_and(|next| (0x80..0xc0).contains(next)) {
                if (1..HEADER_NIBBLES).contains(&(self.nibbles.len() - self.start)) {
                    // Text has arrived before the term header was complete. So the buffered nibbles
                    // were not a term, but text such as Latin-1.
                    self.item.clear();
                    self.restore_nibbles_as_text(usize::MAX);
                    return (at, Some(StreamItem::Console(&self.item)));
                }
                // Return the text up to the next byte that may belong to a term.
                let is_end = |at: &usize| {
                    is_nibble_byte(bytes[*at]) && !matches!(bytes.get(at + 1), Some(0x80..0xc0))
                };
                let end = (at + 1..bytes.len()).find(is_end).unwrap_or(bytes.len());
                return (end, Some(StreamItem::Console(&bytes[at..end])));
            }
            if self.bytes_to_skip > 0 {
                if next.is_none() && self.bytes_to_skip > 1 {
                    return (at, None); // The last byte may begin a UTF-8 character.
                }
                self.bytes_to_skip -= 1;
                continue;
            }
            buffers::reserve(&mut self.nibbles, 1);
            self.nibbles.push(byte >> 2 & 15);
            if self
                .nibbles_needed(limit)
                .is_none_or(|wanted| self.nibbles.len() - self.start < wanted)
            {
                if next.is_none() {
                    // Wait for more input: the last byte may begin a UTF-8 character, even in the
                    // middle of a term.
                    self.nibbles.pop();
                    return (at, None);
                }
                continue;
            }
            let found = self.extract_item(limit);
            if found != ExtractedItem::Nothing {
                return (at + 1, Some(self.item_for(found)));
            }
        }
        (bytes.len(), None)
    }

    fn item_for(&self, found: ExtractedItem) -> StreamItem<'_> {
        if found == ExtractedItem::Message {
            StreamItem::Frame(&self.item)
        } else {
            StreamItem::Console(&self.item)
        }
    }

    /// Returns the number of nibbles needed to process the term at `start`, including its length
    /// and checksum. Returns `None` if the term's header is incomplete, and 0 if the nibbles cannot
    /// be a term.
    fn nibbles_needed(&self, limit: usize) -> Option<usize> {
        let (length, version) = self
            .nibbles
            .get(self.start..self.start + HEADER_NIBBLES)?
            .split_at(U32_NIBBLES);
        if version != VERSION_NIBBLES {
            return Some(0);
        }
        let length = length
            .iter()
            .fold(0, |length, half| length << 4 | usize::from(*half));
        if length > limit && self.substitute.is_some() {
            let is_message = self
                .nibbles
                .get(self.start + HEADER_NIBBLES..self.start + HEADER_NIBBLES + 2)?
                == TUPLE_TAG_NIBBLES;
            return Some(if is_message {
                U32_NIBBLES + 2 * HEAD_BYTES
            } else {
                0
            });
        }
        Some(if (1..=limit).contains(&length) {
            2 * length + 2 * U32_NIBBLES
        } else {
            0
        })
    }

    /// Extracts a complete term, or the text before it, from the buffered nibbles. If the length or
    /// the checksum is invalid, no term starts at the first nibble. That nibble is then converted
    /// back to text, and the search continues at the next nibble.
    fn extract_item(&mut self, limit: usize) -> ExtractedItem {
        self.item.clear();
        self.may_have_term = false;
        let mut tries = 0;
        while let Some(wanted) = self.nibbles_needed(limit) {
            let Some(halves) = self.nibbles.get(self.start..self.start + wanted) else {
                break;
            };
            let bytes: Vec<u8> = halves
                .as_chunks()
                .0
                .iter()
                .map(|[first, second]| first << 4 | second)
                .collect();
            let end = bytes.len().saturating_sub(4);
            let length = bytes
                .first_chunk()
                .map_or(0, |length| u32::from_be_bytes(*length) as usize);
            let substitute = if length > limit {
                self.substitute(&bytes[4..], length, limit)
            } else {
                None
            };
            if substitute.is_some()
                || wanted > 0 && crc32fast::hash(&bytes[4..end]).to_be_bytes() == bytes[end..]
            {
                self.may_have_term = true;
                if !self.item.is_empty() {
                    return ExtractedItem::Text;
                }
                let whole = 2 * length + 2 * U32_NIBBLES;
                let arrived = whole.min(self.nibbles.len() - self.start);
                self.start += arrived;
                self.clear_if_consumed();
                match substitute {
                    Some(message) => (self.item, self.bytes_to_skip) = (message, whole - arrived),
                    None => self.translate(&bytes[4..end]),
                }
                return ExtractedItem::Message;
            }
            tries += usize::from(wanted > 0);
            self.restore_nibbles_as_text(if tries < MAX_FALSE_STARTS {
                1
            } else {
                usize::MAX
            });
        }
        if self.item.is_empty() {
            ExtractedItem::Nothing
        } else {
            ExtractedItem::Text
        }
    }

    /// Converts the first `count` buffered nibbles back into the text bytes that they came from.
    fn restore_nibbles_as_text(&mut self, count: usize) {
        let end = self.nibbles.len().min(self.start.saturating_add(count));
        self.item.extend(
            self.nibbles[self.start..end]
                .iter()
                .map(|half| 0xc3 | half << 2),
        );
        self.start = end;
        self.clear_if_consumed();
    }

    fn clear_if_consumed(&mut self) {
        if self.start == self.nibbles.len() {
            buffers::clear(&mut self.nibbles);
            self.start = 0;
        }
    }

    fn substitute(&self, head: &[u8], length: usize, limit: usize) -> Option<Vec<u8>> {
        let mut message = Vec::new();
        self.substitute?(head, length, limit, &mut message)
            .ok()
            .map(|()| message)
    }

    /// Translates `term` into a message in `self.item`. A term that is not a valid message is
    /// copied unchanged, and is rejected later when the frame is decoded.
    fn translate(&mut self, term: &[u8]) {
        self.item.clear();
        if (self.translate)(term, &mut self.item).is_err() {
            self.item.clear();
            self.item.extend_from_slice(term);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn copy(term: &[u8], out: &mut Vec<u8>) -> Result<(), Problem> {
        out.extend_from_slice(term);
        Ok(())
    }

    /// Decodes `stream` in chunks of `piece` bytes, and returns the text and the terms in it.
    fn decoded(framing: OtpFraming, stream: &[u8], piece: usize) -> (Vec<u8>, Vec<Vec<u8>>) {
        let mut decoder =
            OtpDecoder::new(framing, copy).with_substitute(|_, _, _, out| copy(b"large", out));
        let (mut text, mut terms, mut waiting) = (Vec::new(), Vec::new(), Vec::new());
        for piece in stream.chunks(piece) {
            waiting.extend_from_slice(piece);
            loop {
                let (used, item) = decoder.next(&waiting, 8192).unwrap();
                let is_end = item.is_none();
                match item {
                    Some(StreamItem::Console(bytes)) => text.extend_from_slice(bytes),
                    Some(StreamItem::Frame(term)) => terms.push(term.to_vec()),
                    None => {}
                }
                waiting.drain(..used);
                if is_end {
                    break;
                }
            }
        }
        (text, terms)
    }

    #[test]
    fn a_term_beyond_the_limit_is_replaced() {
        let (small, large) = (
            &b"\x83a\x05"[..],
            [&[tag::VERSION, tag::SMALL_TUPLE][..], &[7; 9000]].concat(),
        );
        for framing in [OtpFraming::LengthPrefixed, OtpFraming::Characters] {
            let mut stream = Vec::new();
            [small, &large, &large, small]
                .iter()
                .for_each(|term| framing.append(term, &mut stream));
            for piece in [1, 2, 7, 4096, stream.len()] {
                let (text, terms) = decoded(framing, &stream, piece);
                assert_eq!(
                    terms,
                    [small, b"large", b"large", small],
                    "{framing:?} in pieces of {piece}"
                );
                assert!(text.is_empty());
            }
        }
    }

    #[test]
    fn any_text_may_stand_between_terms() {
        let long = [&[tag::VERSION][..], &[0xff; 300], &[0; 5000]].concat();
        let terms = [&b"\x83a\x05"[..], &long[..301], &long];
        // The cases: UTF-8, Latin-1 characters that look like encoded nibbles, long runs of such
        // characters, and binary data.
        for text in [
            "é€\n".as_bytes(),
            b"\xdf\n",
            b"\xc3",
            b"\xe7\xe3\n",
            &[0xc3; 16],
            &[0xdf; 33],
            b"\xff\xfe\x00",
            b"\xc3\xc3\xc3\xc7\xc3\xc3\xc3\xc3 text",
        ] {
            let mut stream = Vec::new();
            for term in terms {
                stream.extend_from_slice(text);
                OtpFraming::Characters.append(term, &mut stream);
            }
            stream.push(b'\n');
            for piece in [1, 2, 7, 4096, stream.len()] {
                let (shown, found) = decoded(OtpFraming::Characters, &stream, piece);
                assert_eq!(found, terms, "behind {text:x?} in pieces of {piece}");
                assert_eq!(
                    shown,
                    [&text.repeat(3)[..], b"\n"].concat(),
                    "{text:x?} in pieces of {piece}"
                );
            }
        }
    }
}
