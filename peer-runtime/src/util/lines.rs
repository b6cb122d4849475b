//! Splits output into lines.

use std::io::BufRead;

/// The lines of `bytes`, each with its line break. The last one may have none.
///
/// Users build this crate without optimization. `skip_until` searches with optimized code of the standard library.
pub(crate) fn split(mut bytes: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let all = bytes;
        // Reading a slice cannot fail.
        let length = bytes.skip_until(b'\n').unwrap_or_default();
        (length > 0).then(|| &all[..length])
    })
}

/// The length of the part of `bytes` that ends at the last character boundary.
pub(crate) fn complete_characters(bytes: &[u8]) -> usize {
    // The first byte of a multi-byte character contains its length.
    let begun = (1..=bytes.len().min(3)).find(|&n| bytes[bytes.len() - n] >= 0xC0);
    let cut = begun.filter(|&n| bytes[bytes.len() - n].leading_ones() as usize > n);
    bytes.len() - cut.unwrap_or(0)
}
