//! The framing of terms in OTP's `peer` module: a term either has a length prefix, or is encoded as
//! special characters within text.

use peer_base::text::truncate;
use peer_base::util::buffers;

use crate::protocol::wire::dialect::Decode;
use crate::protocol::wire::item::{Item, TooLong};
use crate::term::reader::Problem;
use crate::term::tag;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Framing {
    /// Each term has a four-byte length prefix. Used over TCP.
    Length,
    /// Used over standard input and output, where the stream also carries text. A term is sent with
    /// its length and its checksum. Each of their bytes becomes two bytes, `11hhhh11` and
    /// `11llll11`, which hold the high and the low nibble. Ordinary text never contains a run of
    /// such bytes.
    Characters,
}

impl Framing {
    pub(super) fn append(self, term: &[u8], out: &mut Vec<u8>) {
        // Saturating is harmless, because a term this long exceeds every frame limit.
        let length = u32::try_from(term.len()).unwrap_or(u32::MAX).to_be_bytes();
        match self {
            Self::Length => {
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
fn is_special(byte: u8) -> bool {
    byte & 0xc3 == 0xc3
}

/// A function that appends the substitute message for an oversized term. Its arguments are the
/// term's first [`HEAD`] bytes, its length, and the limit.
type Substitute = fn(&[u8], usize, usize, &mut Vec<u8>) -> Result<(), Problem>;

/// Finds the terms in the incoming byte stream, and translates them into this crate's messages.
#[derive(Debug)]
pub struct Decoder {
    framing: Framing,
    translate: fn(&[u8], &mut Vec<u8>) -> Result<(), Problem>,
    substitute: Option<Substitute>,
    /// How many more bytes of the stream must be skipped, because they belong to an oversized term
    /// that was replaced.
    skipped: usize,
    /// The received nibbles that may belong to terms. Those before `start` are already consumed.
    halves: Vec<u8>,
    start: usize,
    /// Whether `halves` may still contain a complete term.
    is_unsettled: bool,
    /// The buffer for the most recently decoded item.
    item: Vec<u8>,
}

/// What [`Decoder::settle`] has found.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Found {
    Nothing,
    Text,
    Message,
}

/// The number of nibbles in the length prefix of a term, and also in its checksum.
const AROUND: usize = 8;
/// The number of nibbles in the length prefix and the version byte, with which every term begins.
const START: usize = AROUND + 2;
const VERSION: [u8; 2] = [tag::VERSION >> 4, tag::VERSION & 15];
/// The nibbles of the tuple tag, which follows the version byte in every message.
const TUPLE: [u8; 2] = [tag::SMALL_TUPLE >> 4, tag::SMALL_TUPLE & 15];
/// The number of bytes at the start of a term that are enough to tell which message it is. This is
/// less than any frame limit.
const HEAD: usize = 1024;
/// Text can look like the start of a term. After this many such false starts, the decoder treats
/// all buffered nibbles as text. The limit is needed because each check takes time proportional to
/// the term length in the false header.
const TRIES: usize = 16;

impl Decode for Decoder {
    fn has_text(&self) -> bool {
        self.framing == Framing::Characters
    }

    fn is_empty(&self) -> bool {
        self.start == self.halves.len()
    }

    fn next<'a>(
        &'a mut self,
        bytes: &'a [u8],
        limit: usize,
    ) -> Result<(usize, Option<Item<'a>>), TooLong> {
        buffers::clear(&mut self.item);
        match self.framing {
            Framing::Length => {
                let skipped = self.skipped.min(bytes.len());
                self.skipped -= skipped;
                self.next_by_length(&bytes[skipped..], limit)
                    .map(|(used, item)| (skipped + used, item))
            }
            Framing::Characters => Ok(self.next_by_characters(bytes, limit)),
        }
    }
}

impl Decoder {
    pub fn new(
        framing: Framing,
        translate: fn(&[u8], &mut Vec<u8>) -> Result<(), Problem>,
    ) -> Self {
        Self {
            framing,
            translate,
            substitute: None,
            skipped: 0,
            halves: Vec::new(),
            start: 0,
            is_unsettled: false,
            item: Vec::new(),
        }
    }

    /// Makes the decoder skip oversized terms without buffering them, and emit the message from
    /// `substitute` instead.
    pub fn substituting(self, substitute: Substitute) -> Self {
        Self {
            substitute: Some(substitute),
            ..self
        }
    }

    fn next_by_length<'a>(
        &'a mut self,
        bytes: &'a [u8],
        limit: usize,
    ) -> Result<(usize, Option<Item<'a>>), TooLong> {
        let Some((length, rest)) = bytes.split_first_chunk() else {
            return Ok((0, None));
        };
        let length = u32::from_be_bytes(*length) as usize;
        if length > limit {
            if self.substitute.is_some() {
                let Some(head) = rest.get(..HEAD) else {
                    return Ok((0, None));
                };
                if let Some(message) = self.substitute(head, length, limit) {
                    (self.item, self.skipped) = (message, length);
                    return Ok((4, Some(Item::Frame(&self.item))));
                }
            }
            let start = String::from_utf8_lossy(truncate::bytes(bytes, 60)).into_owned();
            return Err(TooLong {
                length,
                limit,
                start,
            });
        }
        match rest.get(..length) {
            Some(term) => {
                self.translate(term);
                Ok((4 + length, Some(Item::Frame(&self.item))))
            }
            None => Ok((0, None)),
        }
    }

    fn next_by_characters<'a>(
        &'a mut self,
        bytes: &'a [u8],
        limit: usize,
    ) -> (usize, Option<Item<'a>>) {
        if self.is_unsettled {
            let found = self.settle(limit);
            if found != Found::Nothing {
                return (0, Some(self.found(found)));
            }
        }
        for (at, &byte) in bytes.iter().enumerate() {
            let next = bytes.get(at + 1);
            if !is_special(byte) || next.is_some_and(|next| (0x80..0xc0).contains(next)) {
                if (1..START).contains(&(self.halves.len() - self.start)) {
                    // Text has arrived before the term header was complete. So the buffered nibbles
                    // were not a term, but text such as Latin-1.
                    self.item.clear();
                    self.drop_halves(usize::MAX);
                    return (at, Some(Item::Console(&self.item)));
                }
                // Return the text up to the next byte that may belong to a term.
                let is_end = |at: &usize| {
                    is_special(bytes[*at]) && !matches!(bytes.get(at + 1), Some(0x80..0xc0))
                };
                let end = (at + 1..bytes.len()).find(is_end).unwrap_or(bytes.len());
                return (end, Some(Item::Console(&bytes[at..end])));
            }
            if self.skipped > 0 {
                if next.is_none() && self.skipped > 1 {
                    return (at, None); // The last byte may begin a UTF-8 character.
                }
                self.skipped -= 1;
                continue;
            }
            buffers::reserve(&mut self.halves, 1);
            self.halves.push(byte >> 2 & 15);
            if self
                .wanted(limit)
                .is_none_or(|wanted| self.halves.len() - self.start < wanted)
            {
                if next.is_none() {
                    // Wait for more input: the last byte may begin a UTF-8 character, even in the
                    // middle of a term.
                    self.halves.pop();
                    return (at, None);
                }
                continue;
            }
            let found = self.settle(limit);
            if found != Found::Nothing {
                return (at + 1, Some(self.found(found)));
            }
        }
        (bytes.len(), None)
    }

    fn found(&self, found: Found) -> Item<'_> {
        if found == Found::Message {
            Item::Frame(&self.item)
        } else {
            Item::Console(&self.item)
        }
    }

    /// Returns the number of nibbles needed to process the term at `start`, including its length
    /// and checksum. Returns `None` if the term's header is incomplete, and 0 if the nibbles cannot
    /// be a term.
    fn wanted(&self, limit: usize) -> Option<usize> {
        let (length, version) = self
            .halves
            .get(self.start..self.start + START)?
            .split_at(AROUND);
        if version != VERSION {
            return Some(0);
        }
        let length = length
            .iter()
            .fold(0, |length, half| length << 4 | usize::from(*half));
        if length > limit && self.substitute.is_some() {
            let is_message = self
                .halves
                .get(self.start + START..self.start + START + 2)?
                == TUPLE;
            return Some(if is_message { AROUND + 2 * HEAD } else { 0 });
        }
        Some(if (1..=limit).contains(&length) {
            2 * length + 2 * AROUND
        } else {
            0
        })
    }

    /// Extracts a complete term, or the text before it, from the buffered nibbles. If the length or
    /// the checksum is invalid, no term starts at the first nibble. That nibble is then converted
    /// back to text, and the search continues at the next nibble.
    fn settle(&mut self, limit: usize) -> Found {
        self.item.clear();
        self.is_unsettled = false;
        let mut tries = 0;
        while let Some(wanted) = self.wanted(limit) {
            let Some(halves) = self.halves.get(self.start..self.start + wanted) else {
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
                self.is_unsettled = true;
                if !self.item.is_empty() {
                    return Found::Text;
                }
                let whole = 2 * length + 2 * AROUND;
                let arrived = whole.min(self.halves.len() - self.start);
                self.start += arrived;
                self.forget();
                match substitute {
                    Some(message) => (self.item, self.skipped) = (message, whole - arrived),
                    None => self.translate(&bytes[4..end]),
                }
                return Found::Message;
            }
            tries += usize::from(wanted > 0);
            self.drop_halves(if tries < TRIES { 1 } else { usize::MAX });
        }
        if self.item.is_empty() {
            Found::Nothing
        } else {
            Found::Text
        }
    }

    /// Converts the first `count` buffered nibbles back into the text bytes that they came from.
    fn drop_halves(&mut self, count: usize) {
        let end = self.halves.len().min(self.start.saturating_add(count));
        self.item.extend(
            self.halves[self.start..end]
                .iter()
                .map(|half| 0xc3 | half << 2),
        );
        self.start = end;
        self.forget();
    }

    fn forget(&mut self) {
        if self.start == self.halves.len() {
            buffers::clear(&mut self.halves);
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
    fn decoded(framing: Framing, stream: &[u8], piece: usize) -> (Vec<u8>, Vec<Vec<u8>>) {
        let mut decoder =
            Decoder::new(framing, copy).substituting(|_, _, _, out| copy(b"large", out));
        let (mut text, mut terms, mut waiting) = (Vec::new(), Vec::new(), Vec::new());
        for piece in stream.chunks(piece) {
            waiting.extend_from_slice(piece);
            loop {
                let (used, item) = decoder.next(&waiting, 8192).unwrap();
                let is_end = item.is_none();
                match item {
                    Some(Item::Console(bytes)) => text.extend_from_slice(bytes),
                    Some(Item::Frame(term)) => terms.push(term.to_vec()),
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
        for framing in [Framing::Length, Framing::Characters] {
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
                Framing::Characters.append(term, &mut stream);
            }
            stream.push(b'\n');
            for piece in [1, 2, 7, 4096, stream.len()] {
                let (shown, found) = decoded(Framing::Characters, &stream, piece);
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
