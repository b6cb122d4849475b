//! Appends encoded terms to a buffer, in formats that OTP 25 and later can read.

use peer_base::util::buffers;

use super::big_integer::significant_digits;
use super::tag;

/// The size of a tag with a length in four bytes, with which a list, a map or a binary begins.
pub(super) const HEADER_SIZE: usize = 5;

/// The beginning of `{some, Value}`, up to the value.
pub(super) const SOME_PREFIX: &[u8] = &[
    tag::SMALL_TUPLE,
    2,
    tag::SMALL_ATOM_UTF8,
    4,
    b's',
    b'o',
    b'm',
    b'e',
];

/// The term `true`.
pub(super) const TRUE: &[u8] = &[tag::SMALL_ATOM_UTF8, 4, b't', b'r', b'u', b'e'];

/// The encoded integer term for each byte value. Used to deserialize the items of strings and
/// binaries.
pub(super) static BYTE_TERMS: [[u8; 2]; 256] = {
    let mut bytes = [[tag::SMALL_INTEGER, 0]; 256];
    let mut byte = 0;
    while byte < 256 {
        bytes[byte][1] = byte as u8;
        byte += 1;
    }
    bytes
};

/// Appends an atom. The length is not checked here, but decoders reject atoms of more than 255
/// characters.
pub fn atom(out: &mut Vec<u8>, name: &str) {
    // The format has at most two bytes for the length, so a longer name is cut.
    let length = u16::try_from(name.len()).unwrap_or(u16::MAX);
    match u8::try_from(length) {
        Ok(length) => out.extend([tag::SMALL_ATOM_UTF8, length]),
        Err(_) => {
            out.push(tag::ATOM_UTF8);
            out.extend(length.to_be_bytes());
        }
    }
    out.extend_from_slice(&name.as_bytes()[..length.into()]);
}

/// Appends the header of a tuple. The caller must then append `items` terms.
pub fn tuple(out: &mut Vec<u8>, items: usize) {
    match u8::try_from(items) {
        Ok(items) => out.extend([tag::SMALL_TUPLE, items]),
        Err(_) => tag_and_length(out, tag::LARGE_TUPLE, items),
    }
}

/// Appends the header of a list. The caller must then append `items` terms, followed by [`nil`].
pub fn list(out: &mut Vec<u8>, items: usize) {
    tag_and_length(out, tag::LIST, items);
}

/// Appends the empty list, which is also the tail of a proper list.
pub fn nil(out: &mut Vec<u8>) {
    out.push(tag::NIL);
}

/// Appends the header of a map. The caller must then append `pairs` keys, each followed by its
/// value.
pub(crate) fn map(out: &mut Vec<u8>, pairs: usize) {
    tag_and_length(out, tag::MAP, pairs);
}

/// Appends the beginning of a native record. Its module, its name, the field names and the values
/// follow.
pub(super) fn record(out: &mut Vec<u8>, fields: usize, is_exported: bool) {
    tag_and_length(out, tag::RECORD, fields);
    out.push(is_exported.into());
}

/// Appends a binary.
pub fn binary(out: &mut Vec<u8>, bytes: &[u8]) {
    tag_and_length(out, tag::BINARY, bytes.len());
    buffers::extend(out, bytes);
}

/// Appends `text` as an Erlang string, which is a list of characters.
pub(crate) fn text(out: &mut Vec<u8>, text: &str) {
    if !text.is_empty() {
        list(out, text.chars().count());
        for char in text.chars() {
            integer(out, u32::from(char).into());
        }
    }
    nil(out);
}

/// Appends an integer in its shortest encoding.
pub fn integer(out: &mut Vec<u8>, number: i128) {
    if let Ok(byte) = u8::try_from(number) {
        out.extend([tag::SMALL_INTEGER, byte]);
    } else if let Ok(small) = i32::try_from(number) {
        out.push(tag::INTEGER);
        out.extend(small.to_be_bytes());
    } else {
        big(out, number < 0, &number.unsigned_abs().to_le_bytes());
    }
}

/// Appends an integer that needs more than 32 bits. `digits` is its absolute value in little-endian
/// order.
pub(crate) fn big(out: &mut Vec<u8>, is_negative: bool, digits: &[u8]) {
    let digits = significant_digits(digits);
    match u8::try_from(digits.len()) {
        Ok(length) => out.extend([tag::SMALL_BIG, length]),
        Err(_) => tag_and_length(out, tag::LARGE_BIG, digits.len()),
    }
    out.push(is_negative.into());
    out.extend_from_slice(digits);
}

/// Appends a float, which must be finite.
pub(crate) fn float(out: &mut Vec<u8>, number: f64) {
    out.push(tag::NEW_FLOAT);
    out.extend(number.to_be_bytes());
}

/// Appends a tag, and a length in four bytes.
fn tag_and_length(out: &mut Vec<u8>, tag: u8, length: usize) {
    out.push(tag);
    out.extend(encode_length(length));
}

/// Encodes a length as four big-endian bytes. A larger length saturates at `u32::MAX`. That is
/// harmless, because such a term exceeds every limit on the size of a protocol frame.
pub(super) fn encode_length(length: usize) -> [u8; 4] {
    u32::try_from(length).unwrap_or(u32::MAX).to_be_bytes()
}

/// Appends a bitstring.
pub(crate) fn bits(out: &mut Vec<u8>, bytes: &[u8], bits_in_last_byte: u8) {
    tag_and_length(out, tag::BIT_BINARY, bytes.len());
    out.push(bits_in_last_byte);
    out.extend_from_slice(bytes);
}

/// Appends a pid. `numbers` holds its process number, its serial and the creation number of its
/// node.
pub fn pid(out: &mut Vec<u8>, node: &str, numbers: [u32; 3]) {
    out.push(tag::NEW_PID);
    atom(out, node);
    for number in numbers {
        out.extend(number.to_be_bytes());
    }
}

pub(crate) fn port(out: &mut Vec<u8>, node: &str, id: u64, creation: u32) {
    out.push(tag::V4_PORT);
    atom(out, node);
    out.extend(id.to_be_bytes());
    out.extend(creation.to_be_bytes());
}

pub(crate) fn reference(out: &mut Vec<u8>, node: &str, creation: u32, numbers: &[u32]) {
    out.push(tag::NEWER_REFERENCE);
    // The count fits in a `u16`, because Erlang references have at most five numbers.
    let count = u16::try_from(numbers.len()).unwrap_or(u16::MAX);
    out.extend(count.to_be_bytes());
    atom(out, node);
    out.extend(creation.to_be_bytes());
    for number in numbers {
        out.extend(number.to_be_bytes());
    }
}
