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
    let text = secrets::mask(text);
    if text.len() <= LIMIT {
        return text;
    }
    let head = prefix(&text, LIMIT / 2);
    let tail = (text.len() - LIMIT / 2..)
        .find(|at| text.is_char_boundary(*at))
        .unwrap_or(text.len());
    Cow::Owned(format!(
        "{head}\n[{} bytes are left out here]\n{}",
        tail - head.len(),
        &text[tail..]
    ))
}

/// Returns the longest prefix of `text` that has at most `longest` bytes and ends at a character
/// boundary outside of any secret.
pub fn prefix(text: &str, longest: usize) -> &str {
    if text.len() <= longest {
        return text;
    }
    let longest = byte_prefix(text.as_bytes(), longest).len();
    // From Rust 1.91 on, `str::floor_char_boundary` can replace this search.
    let end = (0..=longest).rev().find(|at| text.is_char_boundary(*at));
    &text[..end.unwrap_or_default()]
}

/// Like [`start`], for text that may not be valid UTF-8. The cut may split a character.
pub fn byte_prefix(text: &[u8], longest: usize) -> &[u8] {
    if text.len() <= longest {
        return text;
    }
    &text[..secrets::find_at_cut(text, longest).map_or(longest, |secret| secret.start)]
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
