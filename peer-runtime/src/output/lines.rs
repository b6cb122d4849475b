//! Splits output into lines.

use std::io::BufRead;

/// The lines of `bytes`, each with its line break. The last one may have none.
///
/// This uses `skip_until` for speed. That method runs the standard library's precompiled search, which is fast even
/// when this crate is built without optimization.
pub(crate) fn split(mut bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let all = bytes;
        // Reading a slice cannot fail.
        let length = bytes.skip_until(b'\n').unwrap_or_default();
        (length > 0).then(|| &all[..length])
    })
}

/// Returns the length of `bytes` without an incomplete UTF-8 character at its end.
pub(crate) fn complete_characters(bytes: &[u8]) -> usize {
    // The first byte of a multi-byte character contains its length.
    let begun = (1..=bytes.len().min(3)).find(|&n| bytes[bytes.len() - n] >= 0xC0);
    let cut = begun.filter(|&n| bytes[bytes.len() - n].leading_ones() as usize > n);
    bytes.len() - cut.unwrap_or(0)
}
