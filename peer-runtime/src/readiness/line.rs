//! Detects that a program is ready by a text in its output.

use anstream::adapter::StripBytes;

use crate::os;

/// Searches for a text in output that arrives in chunks. Both the raw output and the output without
/// escape sequences are searched.
pub(super) struct OutputTextSearch {
    text: Vec<u8>,
    strip: StripBytes,
    /// The tail of the earlier chunks, without escape sequences. A match may begin in this tail.
    plain_tail: Vec<u8>,
    raw_tail: Vec<u8>,
}

impl OutputTextSearch {
    pub(super) fn new(text: &str) -> Self {
        Self {
            text: text.as_bytes().to_vec(),
            strip: StripBytes::new(),
            plain_tail: Vec::new(),
            raw_tail: Vec::new(),
        }
    }

    /// Adds the next chunk of output, and returns whether the text has appeared with it.
    pub(super) fn search_chunk(&mut self, bytes: &[u8]) -> bool {
        self.append_plain_text(bytes);
        self.raw_tail.extend_from_slice(bytes);

        // A later match has at least its last byte in a later chunk. `StartOptions::verify` has
        // already rejected an empty search text.
        let max_tail_bytes = self.text.len().saturating_sub(1);
        for tail in [&mut self.plain_tail, &mut self.raw_tail] {
            let is_found = os::find_bytes(tail, &self.text).is_some();
            tail.drain(..tail.len().saturating_sub(max_tail_bytes));
            if is_found {
                return true;
            }
        }
        false
    }

    fn append_plain_text(&mut self, bytes: &[u8]) {
        // Skip stripping when possible: it is slow in unoptimized builds, and most output has no
        // escape sequences.
        let is_within_sequence = self.strip != StripBytes::new();
        if !is_within_sequence && os::find_bytes(bytes, b"\x1b").is_none() {
            self.plain_tail.extend_from_slice(bytes);
            return;
        }

        for plain in self.strip.strip_next(bytes) {
            self.plain_tail.extend_from_slice(plain);
        }
    }
}
