//! How the terms of OTP's `peer` module lie in a stream: each behind its length, or as special characters among text.

use crate::protocol::wire::dialect::Decode;
use crate::protocol::wire::item::{Item, TooLong};
use crate::term::reader::Problem;
use crate::term::tag;
use crate::util::buffers;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Framing {
    /// Each term stands behind its length of four bytes: TCP.
    Length,
    /// The stream also carries text: standard input and output. A term, its length and its checksum become characters
    /// that no text has in such a row: `11hhhh11` and `11llll11` for the two halves of each byte.
    Characters,
}

impl Framing {
    pub(super) fn append(self, term: &[u8], out: &mut Vec<u8>) {
        // Longer ones exceed the limit of every frame.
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
                    out.extend(part.iter().flat_map(|byte| [0xc3 | byte >> 4 << 2, 0xc3 | (byte & 15) << 2]));
                }
            }
        }
    }
}

/// Whether a byte can be a part of a term. Text in UTF-8 has such bytes, too, but then one of another kind follows.
fn is_special(byte: u8) -> bool {
    byte & 0xc3 == 0xc3
}

/// Appends the message that replaces a term beyond the limit. Takes its first [`HEAD`] bytes, its length and the limit.
type Substitute = fn(&[u8], usize, usize, &mut Vec<u8>) -> Result<(), Problem>;

/// Finds the terms in what this process receives, and translates them.
#[derive(Debug)]
pub(crate) struct Decoder {
    framing: Framing,
    translate: fn(&[u8], &mut Vec<u8>) -> Result<(), Problem>,
    substitute: Option<Substitute>,
    /// How many bytes of the stream still belong to a term that was replaced.
    skipped: usize,
    /// The halves of bytes that may be terms, from `start` on.
    halves: Vec<u8>,
    start: usize,
    /// Whether they may contain a whole term.
    is_unsettled: bool,
    /// The last item.
    item: Vec<u8>,
}

/// What [`Decoder::settle`] has found.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Found {
    Nothing,
    Text,
    Message,
}

/// The halves of a length, and of a checksum.
const AROUND: usize = 8;
/// The halves of a length, and of the version with which each term begins.
const START: usize = AROUND + 2;
const VERSION: [u8; 2] = [tag::VERSION >> 4, tag::VERSION & 15];
/// Each message is a tuple.
const TUPLE: [u8; 2] = [tag::SMALL_TUPLE >> 4, tag::SMALL_TUPLE & 15];
/// The bytes at the start of a term that identify its message. Less than any limit.
const HEAD: usize = 1024;
/// How many wrong beginnings of a term are tried. Each costs as much as its length.
const TRIES: usize = 16;

impl Decode for Decoder {
    fn has_text(&self) -> bool {
        self.framing == Framing::Characters
    }

    fn is_empty(&self) -> bool {
        self.start == self.halves.len()
    }

    fn next<'a>(&'a mut self, bytes: &'a [u8], limit: usize) -> Result<(usize, Option<Item<'a>>), TooLong> {
        buffers::clear(&mut self.item);
        match self.framing {
            Framing::Length => {
                let skipped = self.skipped.min(bytes.len());
                self.skipped -= skipped;
                self.next_by_length(&bytes[skipped..], limit).map(|(used, item)| (skipped + used, item))
            }
            Framing::Characters => Ok(self.next_by_characters(bytes, limit)),
        }
    }
}

impl Decoder {
    pub(crate) fn new(framing: Framing, translate: fn(&[u8], &mut Vec<u8>) -> Result<(), Problem>) -> Self {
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

    /// Makes it skip terms beyond the limit, without storing them.
    pub(crate) fn substituting(self, substitute: Substitute) -> Self {
        Self { substitute: Some(substitute), ..self }
    }

    fn next_by_length<'a>(&'a mut self, bytes: &'a [u8], limit: usize) -> Result<(usize, Option<Item<'a>>), TooLong> {
        let Some((length, rest)) = bytes.split_first_chunk() else { return Ok((0, None)) };
        let length = u32::from_be_bytes(*length) as usize;
        if length > limit {
            if self.substitute.is_some() {
                let Some(head) = rest.get(..HEAD) else { return Ok((0, None)) };
                if let Some(message) = self.substitute(head, length, limit) {
                    (self.item, self.skipped) = (message, length);
                    return Ok((4, Some(Item::Frame(&self.item))));
                }
            }
            let start = String::from_utf8_lossy(&bytes[..bytes.len().min(60)]).into_owned();
            return Err(TooLong { length, limit, start });
        }
        match rest.get(..length) {
            Some(term) => {
                self.translate(term);
                Ok((4 + length, Some(Item::Frame(&self.item))))
            }
            None => Ok((0, None)),
        }
    }

    fn next_by_characters<'a>(&'a mut self, bytes: &'a [u8], limit: usize) -> (usize, Option<Item<'a>>) {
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
                    // Without the whole start of a term before it, what looked like a term was text: Latin-1, for example.
                    self.item.clear();
                    self.drop_halves(usize::MAX);
                    return (at, Some(Item::Console(&self.item)));
                }
                // Text, as far as the next byte that may belong to a term.
                let is_end = |at: &usize| is_special(bytes[*at]) && !matches!(bytes.get(at + 1), Some(0x80..0xc0));
                let end = (at + 1..bytes.len()).find(is_end).unwrap_or(bytes.len());
                return (end, Some(Item::Console(&bytes[at..end])));
            }
            if self.skipped > 0 {
                if next.is_none() && self.skipped > 1 {
                    return (at, None); // It may begin a character.
                }
                self.skipped -= 1;
                continue;
            }
            buffers::reserve(&mut self.halves, 1);
            self.halves.push(byte >> 2 & 15);
            if self.wanted(limit).is_none_or(|wanted| self.halves.len() - self.start < wanted) {
                if next.is_none() {
                    // The last byte may be the first one of a character, also within a term.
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
        if found == Found::Message { Item::Frame(&self.item) } else { Item::Console(&self.item) }
    }

    /// How many halves the term has, with its length and its checksum, if its start has arrived. What cannot be a
    /// term wants nothing more.
    fn wanted(&self, limit: usize) -> Option<usize> {
        let (length, version) = self.halves.get(self.start..self.start + START)?.split_at(AROUND);
        if version != VERSION {
            return Some(0);
        }
        let length = length.iter().fold(0, |length, half| length << 4 | usize::from(*half));
        if length > limit && self.substitute.is_some() {
            let is_message = self.halves.get(self.start + START..self.start + START + 2)? == TUPLE;
            return Some(if is_message { AROUND + 2 * HEAD } else { 0 });
        }
        Some(if (1..=limit).contains(&length) { 2 * length + 2 * AROUND } else { 0 })
    }

    /// Takes a whole term, or the text before it, from the halves. A wrong length or checksum means that the first of them
    /// was text.
    fn settle(&mut self, limit: usize) -> Found {
        self.item.clear();
        self.is_unsettled = false;
        let mut tries = 0;
        while let Some(wanted) = self.wanted(limit) {
            let Some(halves) = self.halves.get(self.start..self.start + wanted) else { break };
            let bytes: Vec<u8> = halves.as_chunks().0.iter().map(|[first, second]| first << 4 | second).collect();
            let end = bytes.len().saturating_sub(4);
            let length = bytes.first_chunk().map_or(0, |length| u32::from_be_bytes(*length) as usize);
            let substitute = if length > limit { self.substitute(&bytes[4..], length, limit) } else { None };
            if substitute.is_some() || wanted > 0 && crc32fast::hash(&bytes[4..end]).to_be_bytes() == bytes[end..] {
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
        if self.item.is_empty() { Found::Nothing } else { Found::Text }
    }

    /// Turns the first halves into the text that they were.
    fn drop_halves(&mut self, count: usize) {
        let end = self.halves.len().min(self.start.saturating_add(count));
        self.item.extend(self.halves[self.start..end].iter().map(|half| 0xc3 | half << 2));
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
        self.substitute?(head, length, limit, &mut message).ok().map(|()| message)
    }

    /// The message for a term. What is none stays as it is: its reader refuses it.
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

    /// The text and the terms of a stream that arrives in pieces of this size.
    fn decoded(framing: Framing, stream: &[u8], piece: usize) -> (Vec<u8>, Vec<Vec<u8>>) {
        let mut decoder = Decoder::new(framing, copy).substituting(|_, _, _, out| copy(b"large", out));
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
        let (small, large) = (&b"\x83a\x05"[..], [&[tag::VERSION, tag::SMALL_TUPLE][..], &[7; 9000]].concat());
        for framing in [Framing::Length, Framing::Characters] {
            let mut stream = Vec::new();
            [small, &large, &large, small].iter().for_each(|term| framing.append(term, &mut stream));
            for piece in [1, 2, 7, 4096, stream.len()] {
                let (text, terms) = decoded(framing, &stream, piece);
                assert_eq!(terms, [small, b"large", b"large", small], "{framing:?} in pieces of {piece}");
                assert!(text.is_empty());
            }
        }
    }

    #[test]
    fn any_text_may_stand_between_terms() {
        let long = [&[tag::VERSION][..], &[0xff; 300], &[0; 5000]].concat();
        let terms = [&b"\x83a\x05"[..], &long[..301], &long];
        // UTF-8; Latin-1, whose characters look like a half of a byte; many of them; and binary data.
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
                assert_eq!(shown, [&text.repeat(3)[..], b"\n"].concat(), "{text:x?} in pieces of {piece}");
            }
        }
    }
}
