//! Reads the fields of a structured log line, in JSON or logfmt.

/// The value of the first field called `name`, written as `name=value`, `name="value"` or `"name":"value"`.
pub fn field<'a>(line: &'a str, name: &str) -> Option<&'a str> {
    let value = line.match_indices(name).find_map(|(at, _)| {
        let (before, after) = (&line[..at], &line[at + name.len()..]);
        if before.ends_with(|c: char| c.is_alphanumeric() || c == '_') {
            return None;
        }
        let in_json = || after.strip_prefix("\":").filter(|_| before.ends_with('"')).map(str::trim_start);
        after.strip_prefix('=').filter(|_| !before.ends_with('"')).or_else(in_json)
    })?;
    value.strip_prefix('"').map(quoted).or_else(|| value.split([' ', ',', '}']).next())
}

/// The text before the closing quote.
pub fn quoted(text: &str) -> &str {
    text.match_indices('"').map(|(at, _)| &text[..at]).find(|before| !before.ends_with('\\')).unwrap_or(text)
}
