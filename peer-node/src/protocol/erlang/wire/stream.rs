//! The framing of terms in OTP's `peer` module: a term either has a length prefix, or is encoded as
//! special characters within text.
//!
//! # Finding terms within text
//! With [`OtpFraming::Characters`], each *nibble byte* carries four bits of the sequence `length,
//! term, checksum`. Text may come between terms and in the middle of a term, and text that is not
//! UTF-8 may contain nibble bytes itself. So the decoder works in two steps:
//!
//! 1. It passes other bytes on as text, and buffers the nibbles.
//! 2. It tests whether a term begins at the first buffered nibble: the version byte, the length and
//!    the checksum must be right. If they are not, it turns that nibble back into text, and tries
//!    the next one.
//!
//! # Oversized terms
//! A term beyond the frame limit is never buffered as a whole. If the decoder has a substitute
//! function, it makes a small message from the beginning of the term, and skips the rest.

use peer_base::util::buffers;

use crate::protocol::wire::dialect::DialectDecoder;
use crate::protocol::wire::item::{FrameTooLong, StreamItem};
use crate::term::reader::DecodeError;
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
    /// Appends `term` to `out` in this framing.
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
                buffers::reserve(out, framed_nibble_count(term.len()));
                for part in [&length[..], term, &checksum] {
                    out.extend(part.iter().flat_map(|&byte| {
                        let [high, low] = split_byte(byte);
                        [encode_nibble(high), encode_nibble(low)]
                    }));
                }
            }
        }
    }
}

/// The number of nibbles for a term of `length` bytes, with its length prefix and its checksum.
fn framed_nibble_count(length: usize) -> usize {
    U32_NIBBLES + 2 * length + U32_NIBBLES
}

/// The high and the low nibble of `byte`.
const fn split_byte(byte: u8) -> [u8; 2] {
    [byte >> 4, byte & 0x0f]
}

fn join_nibbles(nibbles: &[u8]) -> Vec<u8> {
    let (pairs, _) = nibbles.as_chunks();
    pairs.iter().map(|[high, low]| (high << 4) | low).collect()
}

fn encode_nibble(nibble: u8) -> u8 {
    NIBBLE_MARKER | (nibble << 2)
}

fn decode_nibble(byte: u8) -> u8 {
    (byte & !NIBBLE_MARKER) >> 2
}

/// Whether the byte at `index` can be part of an encoded term. UTF-8 text also contains bytes with
/// the marker bits, but in text they are always followed by a continuation byte.
fn is_nibble_byte(bytes: &[u8], index: usize) -> bool {
    if bytes[index] & NIBBLE_MARKER != NIBBLE_MARKER {
        return false;
    }
    let precedes_continuation_byte = matches!(bytes.get(index + 1), Some(0x80..0xc0));
    !precedes_continuation_byte
}

/// A function that appends the substitute message for an oversized term. Its arguments are the
/// term's first [`HEAD_BYTES`] bytes, its length, and the limit.
type SubstituteFn = fn(&[u8], usize, usize, &mut Vec<u8>) -> Result<(), DecodeError>;

/// Finds the terms in the incoming byte stream, and translates them into this crate's messages.
#[derive(Debug)]
pub struct OtpDecoder {
    framing: OtpFraming,
    translate: fn(&[u8], &mut Vec<u8>) -> Result<(), DecodeError>,
    substitute: Option<SubstituteFn>,
    /// How many more bytes of the stream must be skipped, because they belong to an oversized term
    /// that was replaced.
    bytes_to_skip: usize,
    /// The received nibbles that may belong to terms.
    nibbles: Vec<u8>,
    /// How many of `nibbles`, from the front, have already become terms or text.
    consumed_nibbles: usize,
    /// Whether `nibbles` may still contain a complete term.
    may_have_term: bool,
    /// The buffer for the most recently decoded item.
    item: Vec<u8>,
}

/// What [`OtpDecoder::extract_item`] has put into the decoder's `item`.
#[derive(Clone, Copy)]
enum ExtractedItem {
    Text,
    Message,
}

/// What the header at the first buffered nibble shows. A *candidate* is a run of nibbles that may
/// be a term, but has not been verified yet.
enum TermCandidate {
    /// More nibbles are needed for a decision.
    Incomplete,
    NotATerm,
    /// The header announces a term of `length` bytes. The `nibble_count` nibbles that are needed to
    /// verify the term, counted from the length prefix on, have arrived.
    Buffered {
        length: usize,
        nibble_count: usize,
    },
}

/// A candidate that has turned out to be a term.
enum VerifiedTerm<'a> {
    Whole(&'a [u8]),
    Oversized { substitute: Vec<u8> },
}

/// The bits that are set in every nibble byte. The nibble is in the four bits between them.
const NIBBLE_MARKER: u8 = 0b1100_0011;
/// The number of bytes in the length prefix of a term, and also in its checksum.
const U32_BYTES: usize = 4;
const U32_NIBBLES: usize = 2 * U32_BYTES;
/// The number of nibbles in the length prefix and the version byte, with which every term begins.
const HEADER_NIBBLES: usize = U32_NIBBLES + 2;
const VERSION_NIBBLES: [u8; 2] = split_byte(tag::VERSION);
/// The nibbles of the tuple tag, which follows the version byte in every message.
const TUPLE_TAG_NIBBLES: [u8; 2] = split_byte(tag::SMALL_TUPLE);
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
        self.consumed_nibbles == self.nibbles.len()
    }

    fn next<'a>(
        &'a mut self,
        bytes: &'a [u8],
        limit: usize,
    ) -> Result<(usize, Option<StreamItem<'a>>), FrameTooLong> {
        buffers::clear(&mut self.item);
        match self.framing {
            OtpFraming::LengthPrefixed => {
                // Discard the rest of an oversized term. If more of it is still to come, no bytes
                // are left to decode.
                let skipped = self.bytes_to_skip.min(bytes.len());
                self.bytes_to_skip -= skipped;

                let (consumed, item) = self.next_length_prefixed(&bytes[skipped..], limit)?;
                Ok((skipped + consumed, item))
            }
            OtpFraming::Characters => Ok(self.next_within_text(bytes, limit)),
        }
    }
}

impl OtpDecoder {
    pub fn new(
        framing: OtpFraming,
        translate: fn(&[u8], &mut Vec<u8>) -> Result<(), DecodeError>,
    ) -> Self {
        Self {
            framing,
            translate,
            substitute: None,
            bytes_to_skip: 0,
            nibbles: Vec::new(),
            consumed_nibbles: 0,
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

    /// Decodes a length-prefixed term. Returns the number of bytes consumed, and the message if the
    /// term is complete.
    fn next_length_prefixed<'a>(
        &'a mut self,
        bytes: &'a [u8],
        limit: usize,
    ) -> Result<(usize, Option<StreamItem<'a>>), FrameTooLong> {
        let Some((prefix, rest)) = bytes.split_first_chunk::<U32_BYTES>() else {
            return Ok((0, None));
        };
        let length = u32::from_be_bytes(*prefix) as usize;

        if length <= limit {
            let Some(term) = rest.get(..length) else {
                return Ok((0, None));
            };
            self.translate_into_item(term);
            return Ok((U32_BYTES + length, Some(StreamItem::Frame(&self.item))));
        }

        // The term is oversized. Consume only its prefix here: later calls of `next` skip the rest.
        if self.substitute.is_some() {
            let Some(head) = rest.get(..HEAD_BYTES) else {
                return Ok((0, None));
            };
            if let Some(substitute) = self.make_substitute(head, length, limit) {
                self.item = substitute;
                self.bytes_to_skip = length;
                return Ok((U32_BYTES, Some(StreamItem::Frame(&self.item))));
            }
        }
        Err(FrameTooLong::new(length, limit, bytes))
    }

    /// Decodes text and nibble bytes. Returns the number of bytes consumed, and the first complete
    /// item.
    fn next_within_text<'a>(
        &'a mut self,
        bytes: &'a [u8],
        limit: usize,
    ) -> (usize, Option<StreamItem<'a>>) {
        // The previous call may have left a term in the buffer, which comes before the new bytes.
        if self.may_have_term
            && let Some(extracted) = self.extract_item(limit)
        {
            return (0, Some(self.item_for(extracted)));
        }

        for (index, &byte) in bytes.iter().enumerate() {
            if !is_nibble_byte(bytes, index) {
                let (consumed, text) = self.take_text(&bytes[index..]);
                return (index + consumed, Some(StreamItem::Console(text)));
            }

            // Only the next byte tells a nibble byte from the start of a UTF-8 character. So the
            // last byte of the input is left for the next call, unless it completes a candidate or
            // a skipped term: after those, more input might never come.
            let may_begin_text = index + 1 == bytes.len();

            // Discard the rest of an oversized term.
            if self.bytes_to_skip > 0 {
                let completes_term = self.bytes_to_skip == 1;
                if may_begin_text && !completes_term {
                    return (index, None);
                }
                self.bytes_to_skip -= 1;
                continue;
            }

            buffers::reserve(&mut self.nibbles, 1);
            self.nibbles.push(decode_nibble(byte));
            if matches!(self.first_candidate(limit), TermCandidate::Incomplete) {
                if may_begin_text {
                    // Undo the push, because the next call gets this byte again.
                    self.nibbles.pop();
                    return (index, None);
                }
                continue;
            }

            if let Some(extracted) = self.extract_item(limit) {
                return (index + 1, Some(self.item_for(extracted)));
            }
        }
        (bytes.len(), None)
    }

    /// Handles `bytes` that begin with text. Returns the number of bytes consumed, and the text
    /// that comes next on the console.
    fn take_text<'a>(&'a mut self, bytes: &'a [u8]) -> (usize, &'a [u8]) {
        let buffered = self.buffered_nibbles().len();
        if buffered > 0 && buffered < HEADER_NIBBLES {
            // Text has arrived before the term header was complete. So the buffered nibbles were
            // not a term, but text such as Latin-1.
            self.item.clear();
            self.restore_nibbles_as_text(buffered);
            return (0, &self.item);
        }

        // The text ends at the next byte that may belong to a term.
        let end = (1..bytes.len())
            .find(|&index| is_nibble_byte(bytes, index))
            .unwrap_or(bytes.len());
        (end, &bytes[..end])
    }

    fn buffered_nibbles(&self) -> &[u8] {
        &self.nibbles[self.consumed_nibbles..]
    }

    fn item_for(&self, extracted: ExtractedItem) -> StreamItem<'_> {
        match extracted {
            ExtractedItem::Message => StreamItem::Frame(&self.item),
            ExtractedItem::Text => StreamItem::Console(&self.item),
        }
    }

    /// Reads the buffered nibbles as the header of a term, without consuming them.
    fn first_candidate(&self, limit: usize) -> TermCandidate {
        let nibbles = self.buffered_nibbles();
        let Some((header, after_header)) = nibbles.split_at_checked(HEADER_NIBBLES) else {
            return TermCandidate::Incomplete;
        };
        let (prefix, version) = header.split_at(U32_NIBBLES);
        if version != VERSION_NIBBLES {
            return TermCandidate::NotATerm;
        }
        let length = prefix
            .iter()
            .fold(0, |length, &nibble| (length << 4) | usize::from(nibble));

        let nibble_count = if (1..=limit).contains(&length) {
            framed_nibble_count(length)
        } else if length > limit && self.substitute.is_some() {
            // An oversized term is judged by its head, which must be that of a message.
            match after_header.first_chunk() {
                Some(&TUPLE_TAG_NIBBLES) => U32_NIBBLES + 2 * HEAD_BYTES,
                Some(_) => return TermCandidate::NotATerm,
                None => return TermCandidate::Incomplete,
            }
        } else {
            return TermCandidate::NotATerm;
        };

        if nibbles.len() < nibble_count {
            return TermCandidate::Incomplete;
        }
        TermCandidate::Buffered {
            length,
            nibble_count,
        }
    }

    /// Extracts a complete term, or the text before it, from the buffered nibbles. If the length or
    /// the checksum is invalid, no term starts at the first nibble. That nibble is then converted
    /// back to text, and the search continues at the next nibble.
    fn extract_item(&mut self, limit: usize) -> Option<ExtractedItem> {
        self.item.clear();
        self.may_have_term = false;

        let mut false_starts = 0;
        loop {
            match self.first_candidate(limit) {
                TermCandidate::Incomplete => break,
                TermCandidate::NotATerm => {}
                TermCandidate::Buffered {
                    length,
                    nibble_count,
                } => {
                    let bytes = join_nibbles(&self.buffered_nibbles()[U32_NIBBLES..nibble_count]);
                    if let Some(term) = self.verify(&bytes, length, limit) {
                        self.may_have_term = true;
                        if !self.item.is_empty() {
                            // The restored text comes first. The next call finds the term again.
                            return Some(ExtractedItem::Text);
                        }
                        self.consume_term(term, length);
                        return Some(ExtractedItem::Message);
                    }
                    false_starts += 1;
                }
            }

            if false_starts < MAX_FALSE_STARTS {
                self.restore_nibbles_as_text(1);
            } else {
                self.restore_nibbles_as_text(self.buffered_nibbles().len());
            }
        }

        if self.item.is_empty() {
            None
        } else {
            Some(ExtractedItem::Text)
        }
    }

    /// Checks the `bytes` that follow the length prefix of a candidate. Returns `None` if they are
    /// neither the head of an oversized message, nor a term with its checksum.
    fn verify<'a>(&self, bytes: &'a [u8], length: usize, limit: usize) -> Option<VerifiedTerm<'a>> {
        if length > limit
            && let Some(substitute) = self.make_substitute(bytes, length, limit)
        {
            return Some(VerifiedTerm::Oversized { substitute });
        }

        let (term, checksum) = bytes.split_last_chunk::<U32_BYTES>()?;
        let is_intact = crc32fast::hash(term) == u32::from_be_bytes(*checksum);
        is_intact.then_some(VerifiedTerm::Whole(term))
    }

    /// Removes the nibbles of a term of `length` bytes, and puts its message into `self.item`.
    fn consume_term(&mut self, term: VerifiedTerm<'_>, length: usize) {
        let total_nibbles = framed_nibble_count(length);
        // Of an oversized term, only the beginning may have arrived.
        let arrived_nibbles = total_nibbles.min(self.buffered_nibbles().len());
        self.consumed_nibbles += arrived_nibbles;
        self.clear_if_consumed();

        match term {
            VerifiedTerm::Whole(term) => self.translate_into_item(term),
            VerifiedTerm::Oversized { substitute } => {
                self.item = substitute;
                // Each nibble takes one byte of the stream.
                self.bytes_to_skip = total_nibbles - arrived_nibbles;
            }
        }
    }

    /// Converts the first `count` buffered nibbles back into the text bytes that they came from,
    /// and appends those to `self.item`.
    fn restore_nibbles_as_text(&mut self, count: usize) {
        let end = self.consumed_nibbles + count;
        let nibbles = &self.nibbles[self.consumed_nibbles..end];
        self.item.extend(nibbles.iter().copied().map(encode_nibble));

        self.consumed_nibbles = end;
        self.clear_if_consumed();
    }

    fn clear_if_consumed(&mut self) {
        if self.consumed_nibbles == self.nibbles.len() {
            buffers::clear(&mut self.nibbles);
            self.consumed_nibbles = 0;
        }
    }

    /// Returns the message that replaces an oversized term. Returns `None` if there is no
    /// substitute function, or if `head` is not the beginning of a message that it knows.
    fn make_substitute(&self, head: &[u8], length: usize, limit: usize) -> Option<Vec<u8>> {
        let append_substitute = self.substitute?;
        let mut message = Vec::new();
        append_substitute(head, length, limit, &mut message).ok()?;
        Some(message)
    }

    /// Translates `term` into a message in `self.item`. A term that is not a valid message is
    /// copied unchanged, and is rejected later when the frame is decoded.
    fn translate_into_item(&mut self, term: &[u8]) {
        self.item.clear();
        let translated = (self.translate)(term, &mut self.item);
        if translated.is_err() {
            self.item.clear();
            self.item.extend_from_slice(term);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn copy(term: &[u8], out: &mut Vec<u8>) -> Result<(), DecodeError> {
        out.extend_from_slice(term);
        Ok(())
    }

    /// Decodes `stream` in chunks of `piece` bytes, and returns the text and the terms in it.
    fn decoded(framing: OtpFraming, stream: &[u8], piece: usize) -> (Vec<u8>, Vec<Vec<u8>>) {
        let mut decoder =
            OtpDecoder::new(framing, copy).with_substitute(|_, _, _, out| copy(b"large", out));
        let mut text = Vec::new();
        let mut terms = Vec::new();

        let mut unconsumed = Vec::new();
        for piece in stream.chunks(piece) {
            unconsumed.extend_from_slice(piece);
            loop {
                let (consumed, item) = decoder.next(&unconsumed, 8192).unwrap();
                let is_end = item.is_none();
                match item {
                    Some(StreamItem::Console(bytes)) => text.extend_from_slice(bytes),
                    Some(StreamItem::Frame(term)) => terms.push(term.to_vec()),
                    None => {}
                }
                unconsumed.drain(..consumed);
                if is_end {
                    break;
                }
            }
        }
        (text, terms)
    }

    #[test]
    fn a_term_beyond_the_limit_is_replaced() {
        let small = &b"\x83a\x05"[..];
        let large = [&[tag::VERSION, tag::SMALL_TUPLE][..], &[7; 9000]].concat();

        for framing in [OtpFraming::LengthPrefixed, OtpFraming::Characters] {
            let mut stream = Vec::new();
            for term in [small, &large, &large, small] {
                framing.append(term, &mut stream);
            }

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
