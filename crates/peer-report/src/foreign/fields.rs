//! Splits a log line into words and fields, whether it is plain text, logfmt or JSON.
//!
//! ```text
//! the line:    [main] level=warn {"msg":"slow disk"} retrying
//!
//! its tokens:  name     text
//!              -        main         in brackets
//!              level    warn
//!              msg      slow disk    quoted
//!              -        retrying
//! ```

/// A word, a quoted string, or the value of a field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Token<'a> {
    /// The name of a field, which is written as `name=value`, `name="value"` or `"name":"value"`.
    pub(super) name: Option<&'a str>,
    /// The text without its quotes.
    pub(super) text: &'a str,
    /// Whether the token begins with a quotation mark.
    pub(super) is_quoted: bool,
    pub(super) is_in_brackets: bool,
    /// The parts of the line before and after the token.
    pub(super) before: &'a str,
    pub(super) after: &'a str,
}

impl<'a> Token<'a> {
    /// The name of a field, or the text of any other token.
    pub(super) fn first_part(&self) -> &'a str {
        match self.name {
            Some(name) => name,
            None => self.text,
        }
    }
}

/// The part of a token that is read next.
#[derive(Clone, Copy)]
enum TokenPart {
    /// The beginning of a token. An equals sign ends it, and makes it the name of a field.
    WordOrName,
    /// The value of a field, which may contain equals signs.
    Value,
}

/// An iterator over the tokens of a line.
pub(super) struct Tokens<'a> {
    line: &'a str,
    rest: &'a str,
    /// How many round or square brackets are open.
    open_brackets: usize,
    is_in_angle_brackets: bool,
}

// Users' tests run this code unoptimized, where a loop over an index is much faster than an
// iterator.
impl<'a> Tokens<'a> {
    pub(super) fn new(line: &'a str) -> Self {
        Self {
            line,
            rest: line,
            open_brackets: 0,
            is_in_angle_brackets: false,
        }
    }

    /// Skips the text up to the next space, including any separators in it.
    pub(super) fn skip_to_space(&mut self) {
        let length = self.rest.find([' ', '\t']).unwrap_or(self.rest.len());
        self.rest = &self.rest[length..];
    }

    fn skip_separators(&mut self) {
        let bytes = self.rest.as_bytes();
        let mut index = 0;
        while index < bytes.len() && is_separator(bytes[index]) {
            match bytes[index] {
                b'[' | b'(' => self.open_brackets += 1,
                b']' | b')' => self.open_brackets = self.open_brackets.saturating_sub(1),
                // Unlike the operator in `a < b`, the bracket in `<Error>` touches its first word.
                b'<' => {
                    let next = bytes.get(index + 1);
                    self.is_in_angle_brackets = next.is_some_and(u8::is_ascii_alphanumeric);
                }
                b'>' => self.is_in_angle_brackets = false,
                _ => {}
            }
            index += 1;
        }
        self.rest = &self.rest[index..];
    }

    /// Takes a quoted string, or else the text up to a separator.
    fn take_text(&mut self, part: TokenPart) -> &'a str {
        let bytes = self.rest.as_bytes();
        if let [b'"', ..] = bytes {
            let text = until_closing_quote(&self.rest[1..]);
            // The closing quote is missing if the line was truncated.
            let length_with_quotes = text.len() + 2;
            self.rest = self.rest.get(length_with_quotes..).unwrap_or_default();
            return text;
        }

        let may_be_name = matches!(part, TokenPart::WordOrName);
        let mut index = 0;
        while index < bytes.len() && !is_separator(bytes[index]) {
            if may_be_name && index > 0 && bytes[index] == b'=' {
                break;
            }
            index += 1;
        }
        let (text, rest) = self.rest.split_at(index);
        self.rest = rest;
        text
    }
}

impl<'a> Iterator for Tokens<'a> {
    type Item = Token<'a>;

    fn next(&mut self) -> Option<Token<'a>> {
        self.skip_separators();
        let is_quoted = *self.rest.as_bytes().first()? == b'"';
        let before = &self.line[..self.line.len() - self.rest.len()];

        let word = self.take_text(TokenPart::WordOrName);

        // The word is the name of a field in `"name": value` (JSON) and in `name=value` (logfmt).
        let value_and_rest = match self.rest.as_bytes() {
            [b':', ..] if is_quoted => Some(self.rest[1..].trim_ascii_start()),
            [b'=', ..] if !is_quoted => Some(&self.rest[1..]),
            _ => None,
        };
        let (name, text) = match value_and_rest {
            Some(rest) => {
                // The fields of a nested object follow as tokens of their own.
                self.rest = rest;
                (Some(word), self.take_text(TokenPart::Value))
            }
            None => (None, word),
        };

        Some(Token {
            name,
            text,
            is_quoted,
            is_in_brackets: self.open_brackets > 0 || self.is_in_angle_brackets,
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

/// Returns the value of the first field called `name`.
pub(super) fn find_field<'a>(line: &'a str, name: &str) -> Option<&'a str> {
    // This search is much faster than splitting the line into tokens.
    if !line.contains(name) {
        return None;
    }

    let field = Tokens::new(line).find(|token| token.name == Some(name))?;
    Some(field.text)
}

/// Returns the part of `text` before its first unescaped quote, or all of it if there is none.
pub(super) fn until_closing_quote(text: &str) -> &str {
    let bytes = text.as_bytes();
    let mut index = 0;
    while index < bytes.len() {
        match bytes[index] {
            b'"' => return &text[..index],
            b'\\' => index += 2,
            _ => index += 1,
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_field_inside_a_string_is_text() {
        let line = r#"{"msg":"level=3 \"level\":4 \\","fields":{"level": 5}} port=7 [main]"#;
        assert_eq!(
            [
                find_field(line, "level"),
                find_field(line, "port"),
                find_field(line, "main")
            ],
            [Some("5"), Some("7"), None]
        );
    }
}
