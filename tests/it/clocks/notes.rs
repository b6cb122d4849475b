//! Finds the notes and warnings about clocks in the output of a passing test.

/// Returns the only warning or note about a clock in the output of a passing test.
pub(crate) fn only_line(output: &str) -> &str {
    only_line_with(output, " (clock): ")
}

pub(crate) fn only_warning(output: &str) -> &str {
    only_line_with(output, "warning (clock): ")
}

fn only_line_with<'a>(output: &'a str, text: &str) -> &'a str {
    let lines: Vec<_> = output.lines().filter(|line| line.contains(text)).collect();
    assert_eq!(lines.len(), 1, "{output}");
    lines[0]
}
