//! Assertions about printed text, in addition to `support::says`.

#[track_caller]
pub(crate) fn assert_lacks(text: &str, part: &str) {
    assert!(!text.contains(part), "`{part}` is in:\n{text}");
}

/// Asserts that `text` contains `part` exactly this many times.
#[track_caller]
pub(crate) fn assert_occurs(text: &str, part: &str, times: usize) {
    assert_eq!(text.matches(part).count(), times, "`{part}` in:\n{text}");
}

/// Asserts that exactly this many lines of `text` end with `end`.
#[track_caller]
pub(crate) fn assert_lines_end_with(text: &str, end: &str, times: usize) {
    let lines = text.lines().filter(|line| line.ends_with(end));
    assert_eq!(lines.count(), times, "`{end}` in:\n{text}");
}

/// Returns the text between the first `start` and the next `end`. Panics if one is missing.
#[track_caller]
pub(crate) fn between<'a>(text: &'a str, start: &str, end: &str) -> &'a str {
    let Some((_, rest)) = text.split_once(start) else {
        panic!("`{start}` is missing in:\n{text}");
    };
    let Some((middle, _)) = rest.split_once(end) else {
        panic!("no `{end}` follows `{start}` in:\n{text}");
    };
    middle
}
