//! Finds the notes and warnings about clocks in the output of a passing test.

/// Returns the only note or warning about a clock.
#[track_caller]
pub(crate) fn only_note_or_warning(output: &str) -> &str {
    only_line_with(output, " (clock): ")
}

/// Returns the only warning about a clock. There may be notes beside it.
#[track_caller]
pub(crate) fn only_warning(output: &str) -> &str {
    only_line_with(output, "warning (clock): ")
}

#[track_caller]
fn only_line_with<'a>(output: &'a str, text: &str) -> &'a str {
    let lines: Vec<_> = output.lines().filter(|line| line.contains(text)).collect();
    assert_eq!(lines.len(), 1, "{output}");
    lines[0]
}
