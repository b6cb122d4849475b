//! Recognises the lines in which a server reports an error.

/// Whether a line of output reports an error.
pub(crate) fn is_error(line: &str) -> bool {
    line.split(|c: char| !c.is_ascii_alphabetic()).take(32).any(|word| ["ERROR", "FATAL"].contains(&word))
}
