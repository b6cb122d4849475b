//! Splits a log line into words and fields, whether it is plain text, logfmt or JSON.

/// A word, a quoted string, or the value of a field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Token<'a> {
    /// The name of a field, which is written as `name=value`, `name="value"` or `"name":"value"`.
    pub(super) name: Option<&'a str>,
    /// The text without its quotes.
    pub(super) text: &'a str,
    pub(super) is_in_brackets: bool,
    /// The parts of the line before and after the token.
    pub(super) before: &'a str,
    pub(super) after: &'a str,
}

/// The tokens of a line.
pub(super) struct Tokens<'a> {
    line: &'a str,
    rest: &'a str,
    brackets: usize,
}

impl<'a> Tokens<'a> {
    pub(super) fn of(line: &'a str) -> Self {
        Self {
            line,
            rest: line,
            brackets: 0,
        }
    }

    fn skip_separators(&mut self) {
        while let Some(&byte) = self
            .rest
            .as_bytes()
            .first()
            .filter(|byte| is_separator(**byte))
        {
            match byte {
                b'[' | b'(' => self.brackets += 1,
                b']' | b')' => self.brackets = self.brackets.saturating_sub(1),
                _ => {}
            }
            self.rest = &self.rest[1..];
        }
    }

    /// Takes a quoted string, or else the text up to the first byte for which `ends` holds.
    fn take(&mut self, ends: impl Fn(usize, u8) -> bool) -> &'a str {
        let text;
        (text, self.rest) = match self.rest.strip_prefix('"') {
            Some(inside) => (
                quoted(inside),
                inside.get(quoted(inside).len() + 1..).unwrap_or_default(),
            ),
            None => {
                let end = self
                    .rest
                    .bytes()
                    .enumerate()
                    .position(|(at, byte)| ends(at, byte));
                self.rest.split_at(end.unwrap_or(self.rest.len()))
            }
        };
        text
    }
}

impl<'a> Iterator for Tokens<'a> {
    type Item = Token<'a>;

    fn next(&mut self) -> Option<Token<'a>> {
        self.skip_separators();
        let is_quoted = *self.rest.as_bytes().first()? == b'"';
        let before = &self.line[..self.line.len() - self.rest.len()];
        let word = self.take(|at, byte| is_separator(byte) || byte == b'=' && at > 0);
        let value = if is_quoted {
            self.rest.strip_prefix(':').map(str::trim_start)
        } else {
            self.rest.strip_prefix('=')
        };
        self.rest = value.unwrap_or(self.rest);
        // The fields of a nested object follow as tokens of their own.
        let text = value.map_or(word, |_| self.take(|_, byte| is_separator(byte)));
        // Angle brackets are often unbalanced, so they count only around a single word.
        let is_in_brackets =
            self.brackets > 0 || before.ends_with('<') && self.rest.starts_with('>');
        Some(Token {
            name: value.map(|_| word),
            text,
            is_in_brackets,
            before,
            after: self.rest,
        })
    }
}

fn is_separator(byte: u8) -> bool {
    matches!(
        byte,
        b' ' | b'\t' | b',' | b'|' | b'{' | b'}' | b'[' | b']' | b'(' | b')' | b'<' | b'>'
    )
}

/// The value of the first field called `name`.
pub fn field<'a>(line: &'a str, name: &str) -> Option<&'a str> {
    line.contains(name)
        .then(|| Tokens::of(line).find(|token| token.name == Some(name)))?
        .map(|token| token.text)
}

/// The text before the closing quote.
pub fn quoted(text: &str) -> &str {
    let is_escaped = |before: &str| (before.len() - before.trim_end_matches('\\').len()) % 2 == 1;
    text.match_indices('"')
        .map(|(at, _)| &text[..at])
        .find(|before| !is_escaped(before))
        .unwrap_or(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_field_inside_a_string_is_text() {
        let line = r#"{"msg":"level=3 \"level\":4 \\","fields":{"level": 5}} port=7 [main]"#;
        assert_eq!(
            [
                field(line, "level"),
                field(line, "port"),
                field(line, "main")
            ],
            [Some("5"), Some("7"), None]
        );
    }
}
