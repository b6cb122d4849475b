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

    pub(super) fn search_chunk(&mut self, bytes: &[u8]) -> bool {
        // Skip stripping when possible: it is slow in unoptimized builds, and most output has no
        // escape sequences.
        if self.strip == StripBytes::new() && os::find_bytes(bytes, b"\x1b").is_none() {
            self.plain_tail.extend_from_slice(bytes);
        } else {
            self.strip
                .strip_next(bytes)
                .for_each(|plain| self.plain_tail.extend_from_slice(plain));
        }
        self.raw_tail.extend_from_slice(bytes);
        // `verify` has already rejected an empty search text.
        let length = self.text.len().max(1);
        [&mut self.plain_tail, &mut self.raw_tail]
            .into_iter()
            .any(|rest| {
                let is_found = os::find_bytes(rest, &self.text).is_some();
                rest.drain(..rest.len().saturating_sub(length - 1));
                is_found
            })
    }
}
