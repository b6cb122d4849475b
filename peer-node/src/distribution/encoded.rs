//! Builds terms from parts that are encoded already, and decodes terms for error reports. No
//! encoded term here has the version byte.

use peer_base::util::buffers;

use crate::term::{Term, writer};

pub fn atom(name: &str) -> Vec<u8> {
    let mut out = Vec::new();
    writer::atom(&mut out, name);
    out
}

pub fn tuple(parts: &[&[u8]]) -> Vec<u8> {
    let mut out = Vec::with_capacity(64);
    writer::tuple(&mut out, parts.len());
    for part in parts {
        buffers::extend(&mut out, part);
    }
    out
}

/// Encodes a list. A list ends with nil, and the empty list is nil alone.
pub fn list(parts: &[&[u8]]) -> Vec<u8> {
    let mut out = Vec::new();
    if !parts.is_empty() {
        writer::list(&mut out, parts.len());
        for part in parts {
            buffers::extend(&mut out, part);
        }
    }
    writer::nil(&mut out);
    out
}

pub fn term(term: &Term) -> Vec<u8> {
    let mut out = Vec::new();
    term.append(&mut out);
    out
}

/// Decodes a term. Bytes that are not a valid term are returned as a binary.
pub(super) fn decode_or_binary(bytes: Vec<u8>) -> Term {
    Term::decode(&bytes).unwrap_or(Term::Binary(bytes))
}

/// Formats an encoded term, or else the reason why it cannot be decoded.
pub(super) fn display_term(bytes: &[u8]) -> String {
    match Term::decode(bytes) {
        Ok(term) => term.to_string(),
        Err(error) => error.to_string(),
    }
}
