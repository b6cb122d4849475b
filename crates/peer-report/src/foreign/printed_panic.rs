//! Recognises a panic that the standard panic hook has printed.

/// The maximum number of lines that are taken for the message and the backtrace of a panic.
const MAX_PANIC_LINES: usize = 200;

/// Extracts the source location from the first line of a panic message, as the standard library or
/// a node prints it: `thread 'main' panicked at src/main.rs:3:5:`.
pub fn parse_panic_location(line: &str) -> Option<&str> {
    let (_, location) = line.strip_prefix("thread ")?.split_once(" panicked at ")?;
    let location = location.strip_suffix(':')?;

    let (file_and_line, column) = location.rsplit_once(':')?;
    let (_file, line_number) = file_and_line.rsplit_once(':')?;
    let has_numbers = line_number.parse::<u32>().is_ok() && column.parse::<u32>().is_ok();
    has_numbers.then_some(location)
}

/// Finds the line in a node's output that announces the panic at `location`, and returns the lines
/// after it, up to the next panic. They hold the panic message, and perhaps a backtrace.
pub fn lines_after_panic<'a>(output: impl Iterator<Item = &'a str>, location: &str) -> String {
    let lines: Vec<&str> = output
        .skip_while(|line| !line.contains(location))
        .skip(1)
        .take_while(|line| !line.contains("panicked at"))
        .take(MAX_PANIC_LINES)
        .collect();
    lines.join("\n")
}

/// Whether the lines that follow a panic include a backtrace.
pub fn has_backtrace(lines: &str) -> bool {
    lines.contains("stack backtrace:")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_printed_panic_is_recognised_by_its_first_line() {
        let location = parse_panic_location;
        assert_eq!(
            location("thread 'main' panicked at src/main.rs:3:5:"),
            Some("src/main.rs:3:5")
        );
        assert_eq!(
            location("thread 'kv-1' (4711) panicked at /a b/c.rs:31:15:"),
            Some("/a b/c.rs:31:15")
        );
        assert_eq!(
            location("the thread 'main' panicked at src/main.rs:3:5:"),
            None
        );
        assert_eq!(location("thread 'main' panicked at dinner:"), None);
    }
}
