//! A text in the output that shows that a program is ready.

use anstream::adapter::StripBytes;

use crate::os;

/// Searches output that arrives in pieces, both without its escape sequences and as it is.
pub(super) struct Search {
    text: Vec<u8>,
    strip: StripBytes,
    /// The end of the earlier pieces, where the text may have begun.
    plain: Vec<u8>,
    raw: Vec<u8>,
}

impl Search {
    pub(super) fn new(text: &str) -> Self {
        Self { text: text.as_bytes().to_vec(), strip: StripBytes::new(), plain: Vec::new(), raw: Vec::new() }
    }

    pub(super) fn is_in(&mut self, bytes: &[u8]) -> bool {
        // Stripping is slow without optimization, and most output has no escape sequences.
        if self.strip == StripBytes::new() && os::find(bytes, b"\x1b").is_none() {
            self.plain.extend_from_slice(bytes);
        } else {
            self.strip.strip_next(bytes).for_each(|plain| self.plain.extend_from_slice(plain));
        }
        self.raw.extend_from_slice(bytes);
        // `verify` refuses an empty text.
        let length = self.text.len().max(1);
        [&mut self.plain, &mut self.raw].into_iter().any(|rest| {
            let is_found = os::find(rest, &self.text).is_some();
            rest.drain(..rest.len().saturating_sub(length - 1));
            is_found
        })
    }
}
