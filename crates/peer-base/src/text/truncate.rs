//! Shortens texts at character boundaries. No cut leaves a part of a secret, which nothing could
//! mask later.

use std::borrow::Cow;

use super::secrets;

/// Longer texts are shortened to this many bytes.
pub const LIMIT: usize = 64 * 1024;

/// Returns the text unchanged if it has at most [`LIMIT`] bytes. Otherwise returns its beginning
/// and its end, with a note that says how many bytes were omitted.
pub fn omit_middle(text: &str) -> Cow<'_, str> {
    if text.len() <= LIMIT {
        return Cow::Borrowed(text);
    }

    // Mask first, because a secret that a cut has split cannot be recognised.
    let text = secrets::mask(text);
    if text.len() <= LIMIT {
        return text;
    }

    let head = prefix(&text, LIMIT / 2);
    let tail_start = (text.len() - LIMIT / 2..)
        .find(|offset| text.is_char_boundary(*offset))
        .unwrap_or(text.len());
    let tail = &text[tail_start..];
    let omitted = tail_start - head.len();
    Cow::Owned(format!(
        "{head}\n[{omitted} bytes are left out here]\n{tail}"
    ))
}

/// Returns the longest prefix of `text` that has at most `max_length` bytes and ends at a character
/// boundary outside of any secret.
pub fn prefix(text: &str, max_length: usize) -> &str {
    if text.len() <= max_length {
        return text;
    }

    let length_outside_secrets = byte_prefix(text.as_bytes(), max_length).len();
    &text[..text.floor_char_boundary(length_outside_secrets)]
}

/// Like [`prefix`], for text that may not be valid UTF-8. The cut may split a character.
pub fn byte_prefix(text: &[u8], max_length: usize) -> &[u8] {
    if text.len() <= max_length {
        return text;
    }
    match secrets::find_at_cut(text, max_length) {
        Some(secret) => &text[..secret.start],
        None => &text[..max_length],
    }
}

#[cfg(test)]
mod tests {
    use super::{LIMIT, omit_middle as truncate};

    #[test]
    fn a_long_text_keeps_both_ends_and_counts_the_rest() {
        let short = "x".repeat(LIMIT);
        assert_eq!(truncate(&short), short);

        let long = format!("begin{}end", "x".repeat(LIMIT));
        let half = LIMIT / 2;
        let expected = format!(
            "begin{}\n[8 bytes are left out here]\n{}end",
            "x".repeat(half - 5),
            "x".repeat(half - 3)
        );
        assert_eq!(truncate(&long), expected);

        let wide = format!("x{}", "日".repeat(LIMIT));
        assert!(truncate(&wide).chars().all(|c| c.is_ascii() || c == '日'));
    }
}
