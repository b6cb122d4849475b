//! Recognises a panic that the standard panic hook has printed.

/// Extracts the source location from the first line of a panic message, as the standard library or
/// a node prints it.
pub fn printed_location(line: &str) -> Option<&str> {
    let (_, location) = line.strip_prefix("thread ")?.split_once(" panicked at ")?;
    let location = location.strip_suffix(':')?;
    let mut parts = location.rsplitn(3, ':');
    let is_number = |part: Option<&str>| part.is_some_and(|part| part.parse::<u32>().is_ok());
    (is_number(parts.next()) && is_number(parts.next()) && parts.next().is_some())
        .then_some(location)
}

/// Finds the line in a node's output that announces the panic at `location`, and returns the lines
/// after it. They hold the panic message, and perhaps a backtrace.
pub fn lines_behind<'a>(output: impl Iterator<Item = &'a str>, location: &str) -> String {
    const MOST: usize = 200;
    let behind = output.skip_while(|line| !line.contains(location)).skip(1);
    behind
        .take_while(|line| !line.contains("panicked at"))
        .take(MOST)
        .collect::<Vec<_>>()
        .join("\n")
}

pub fn has_backtrace(lines: &str) -> bool {
    lines.contains("stack backtrace:")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_printed_panic_is_recognised_by_its_first_line() {
        let location = printed_location;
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
