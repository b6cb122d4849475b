//! Recognises a panic in a line that a program's own panic hook has logged.

use super::fields::{field, quoted};

/// Extracts the source location and the message of a panic from `line`, which must have no colour codes. `next` holds
/// the following lines.
pub(crate) fn logged<'a>(line: &'a str, next: &[&'a str]) -> Option<(String, &'a str)> {
    if let Some(file) = field(line, "panic.file") {
        let message = field(line, "message").or_else(|| line.split(" panic.file").next());
        return Some((format!("{file}:{}", field(line, "panic.line")?), message?));
    }
    if let Some(at) = field(line, "panic.location") {
        return Some((location(at)?.1.to_owned(), field(line, "panic.payload").unwrap_or_default()));
    }
    if line.ends_with("panicked (crashed).") {
        let value = |name| next.iter().find_map(|line| line.strip_prefix(name)).map(str::trim);
        return Some((value("Location:")?.to_owned(), value("Message:")?));
    }
    let (before, at, after) = location(line.split_once("panicked at ")?.1)?;
    let message = match after.strip_prefix(":\\n") {
        // The newline is escaped, so the message is inside a JSON string or a field's `Debug` text.
        Some(rest) => quoted(rest),
        None if !before.is_empty() => before.strip_prefix('\'')?.rsplit_once('\'')?.0,
        None if after == ":" => next.first().copied().unwrap_or_default(),
        None => after.trim_start_matches([':', ' ']),
    };
    Some((at.to_owned(), message))
}

/// Splits a text around its first `file.rs:line` or `file.rs:line:column`.
fn location(text: &str) -> Option<(&str, &str, &str)> {
    let (before, after) =
        text.split_once(".rs:").filter(|(_, after)| after.starts_with(|c: char| c.is_ascii_digit()))?;
    let numbers = after.split(|c: char| !c.is_ascii_digit() && c != ':').next()?.trim_end_matches(':');
    let (start, end) = (before.rfind(' ').map_or(0, |space| space + 1), text.len() - after.len() + numbers.len());
    Some((&text[..start], &text[start..end], &text[end..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn common_hooks_are_understood() {
        for text in [
            "ERROR kv: panicked at src/kv.rs:3:5:\nno quorum",
            r#"{"level":"ERROR","fields":{"message":"panicked at src/kv.rs:3:5:\nno quorum"},"target":"kv"}"#,
            "ERROR panic: thread 'main' panicked at 'no quorum': src/kv.rs:3",
            r#"ERROR A panic occurred panic.payload="no quorum" panic.location="src/kv.rs:3:5""#,
            r#"{"message":"no quorum","panic.file":"src/kv.rs","panic.line":3}"#,
            "The application panicked (crashed).\nMessage:  no quorum\nLocation: src/kv.rs:3",
        ] {
            let lines: Vec<&str> = text.lines().collect();
            let (location, message) = logged(lines[0], &lines[1..]).expect(text);
            assert_eq!((location.trim_end_matches(":5"), message), ("src/kv.rs:3", "no quorum"), "{text}");
        }
    }

    #[test]
    fn talk_about_panics_is_no_panic() {
        for line in
            ["src/kv.rs:3: replica 2 panicked", "2 panicked at noon, see src/kv.rs:3", "at /std/src/panic.rs:3:5"]
        {
            assert_eq!(logged(line, &[]), None, "{line}");
        }
    }
}
