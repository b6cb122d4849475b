//! Builds terms from parts that are encoded already.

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
    parts
        .iter()
        .for_each(|part| buffers::extend(&mut out, part));
    out
}

pub fn list(parts: &[&[u8]]) -> Vec<u8> {
    let mut out = Vec::new();
    if !parts.is_empty() {
        writer::list(&mut out, parts.len());
        parts
            .iter()
            .for_each(|part| buffers::extend(&mut out, part));
    }
    writer::nil(&mut out);
    out
}

pub fn term(term: &Term) -> Vec<u8> {
    let mut out = Vec::new();
    term.append(&mut out);
    out
}
