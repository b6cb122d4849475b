//! Makes the output of other programs safe to print, by masking its secrets and keeping its
//! control characters from reaching the terminal.
//!
//! A node's output could hide lines, move the cursor, or switch to another screen. Control
//! characters are therefore escaped in Rust syntax (`\u{1b}`). Line feeds and tabs are kept, and so
//! are colors if the output is colored.

use std::borrow::Cow;

use super::secrets;

const CONTROL_SEQUENCE_START: &str = "\u{1b}[";
const RESET: &str = "\u{1b}[0m";

/// What to do with the sequences that set colors.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Colors {
    Keep,
    Remove,
}

/// Masks secrets, escapes control characters and removes colors.
pub fn text(text: &str) -> Cow<'_, str> {
    match escape(text, Colors::Remove) {
        Cow::Borrowed(plain) => secrets::mask(plain),
        Cow::Owned(plain) => Cow::Owned(secrets::mask(&plain).into_owned()),
    }
}

/// Like [`text`], but keeps colors. Colors are reset at the end of each line, so that they do not
/// affect the next line.
pub fn colored(text: &str) -> Cow<'_, str> {
    match escape(text, Colors::Keep) {
        Cow::Borrowed(plain) => secrets::mask(plain),
        Cow::Owned(escaped) => Cow::Owned(masked(&escaped).into_owned()),
    }
}

/// Masks the secrets of a text that may have colors. A color may begin within a secret, so a line
/// with a secret is treated as by [`text`]. The result is borrowed if there is no secret.
pub fn masked(text: &str) -> Cow<'_, str> {
    if !text.contains('\u{1b}') {
        return secrets::mask(text);
    }

    let mut out = String::with_capacity(text.len());
    for line in text.split_inclusive('\n') {
        match secrets::mask(&escape(line, Colors::Remove)) {
            Cow::Owned(masked_line) => out += &masked_line,
            // The line has no secret, so it keeps its colors.
            Cow::Borrowed(_) => out += line,
        }
    }

    if out == text {
        Cow::Borrowed(text)
    } else {
        Cow::Owned(out)
    }
}

/// In a GitHub Actions job, inserts a space into anything that the runner would interpret as a
/// workflow command: `##[` anywhere, and `::` at the start of a line, even after white space.
pub fn escape_workflow_commands(text: &str) -> Cow<'_, str> {
    if !crate::util::setting::is_on("GITHUB_ACTIONS") {
        return Cow::Borrowed(text);
    }
    text.split_inclusive('\n')
        .map(escape_workflow_line)
        .collect()
}

fn escape_workflow_line(line: &str) -> String {
    // A command has the form `::name::message`.
    let is_command = line
        .trim_start()
        .strip_prefix("::")
        .is_some_and(|rest| rest.contains("::"));
    let escaped = line.replace("##[", "## [");
    if is_command {
        escaped.replacen("::", ": :", 1)
    } else {
        escaped
    }
}

/// Hides the value of `-setcookie Cookie` and `-setcookie Node Cookie` in a command line or a list
/// of arguments.
pub fn without_cookies(text: &str) -> String {
    #[derive(PartialEq)]
    enum Expected {
        OrdinaryWord,
        NodeOrCookie,
        Cookie,
    }

    let mut expected = Expected::OrdinaryWord;
    let mut masked = String::new();
    for piece in text.split_inclusive(char::is_whitespace) {
        let word = piece.trim_end();
        let separator = &piece[word.len()..];
        if word.is_empty() {
            masked.push_str(separator);
            continue;
        }

        match expected {
            Expected::OrdinaryWord => masked.push_str(word),
            Expected::NodeOrCookie | Expected::Cookie => masked.push_str(".."),
        }
        masked.push_str(separator);

        expected = if word.contains("-setcookie") {
            Expected::NodeOrCookie
        } else if expected == Expected::NodeOrCookie && word.contains('@') {
            Expected::Cookie
        } else {
            Expected::OrdinaryWord
        };
    }
    masked
}

/// Escapes control characters. The result is borrowed if `text` has none.
fn escape(text: &str, colors: Colors) -> Cow<'_, str> {
    if !text.contains(|c| is_unsafe(c) && c != '\n') {
        return Cow::Borrowed(text);
    }

    let mut out = String::with_capacity(text.len());
    for (index, line) in text.split('\n').enumerate() {
        if index > 0 {
            out.push('\n');
        }
        // Remove trailing carriage returns, which are part of the line ending.
        push_line(line.trim_end_matches('\r'), colors, &mut out);
    }
    Cow::Owned(out)
}

/// Appends `line` to `out`, with its control characters escaped.
fn push_line(mut line: &str, colors: Colors, out: &mut String) {
    let mut needs_reset = false;
    while let Some(offset) = line.find(is_unsafe) {
        out.push_str(&line[..offset]);
        line = &line[offset..];

        if let Some((color, rest)) = split_color(line) {
            if colors == Colors::Keep {
                out.push_str(color);
                needs_reset = color != RESET;
            }
            line = rest;
        } else if let Some(character) = line.chars().next() {
            out.extend(character.escape_debug());
            line = &line[character.len_utf8()..];
        }
    }

    out.push_str(line);
    if needs_reset {
        out.push_str(RESET);
    }
}

/// Whether `c` is a control character other than tab, or a bidirectional formatting character,
/// which can disguise text.
fn is_unsafe(c: char) -> bool {
    (c.is_control() && c != '\t') || matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Splits off a leading color sequence (`ESC [ 1 ; 31 m`).
fn split_color(text: &str) -> Option<(&str, &str)> {
    let rest = text.strip_prefix(CONTROL_SEQUENCE_START)?;
    let end = rest.find(|c: char| !(c.is_ascii_digit() || c == ';' || c == ':'))?;
    let rest = rest[end..].strip_prefix('m')?;
    Some(text.split_at(text.len() - rest.len()))
}

#[cfg(test)]
mod tests {
    use super::{colored, text as plain, without_cookies};
    use std::borrow::Cow;

    #[test]
    fn a_cookie_is_hidden_after_any_white_space() {
        for (command, expected) in [
            ("erl -setcookie abc -s app", "erl -setcookie .. -s app"),
            ("-setcookie  abc", "-setcookie  .."),
            ("-setcookie\tabc\n-s app", "-setcookie\t..\n-s app"),
            ("-setcookie a@b \n abc x", "-setcookie .. \n .. x"),
        ] {
            assert_eq!(without_cookies(command), expected);
        }
    }

    #[test]
    fn harmless_text_is_unchanged() {
        for text in [
            "",
            "put k\n\tand get it\n",
            "größe 測試 \u{301} [31m \\u{1b}",
        ] {
            assert!(
                matches!(plain(text), Cow::Borrowed(shown) if shown == text),
                "{text}"
            );
            assert!(
                matches!(colored(text), Cow::Borrowed(shown) if shown == text),
                "{text}"
            );
        }
    }

    #[test]
    fn control_characters_are_escaped() {
        let text = "\u{1b}[?1049h\u{1b}]0;title\u{7}10%\r20%\u{8}\u{0}\u{7f}\u{9b}2J\u{1b}[2J\u{1b}c\u{1b}[31\u{202e}\u{2066}";
        let shown = r"\u{1b}[?1049h\u{1b}]0;title\u{7}10%\r20%\u{8}\0\u{7f}\u{9b}2J\u{1b}[2J\u{1b}c\u{1b}[31\u{202e}\u{2066}";
        assert_eq!((&*plain(text), &*colored(text)), (shown, shown));
    }

    #[test]
    fn carriage_returns_at_line_ends_are_removed() {
        assert_eq!(plain("one\r\ntwo\r\r\n\r\nthree\r"), "one\ntwo\n\nthree");
    }

    #[test]
    fn colors_are_kept_on_request_and_end_with_their_line() {
        let text = "\u{1b}[1;31mERROR\u{1b}[0m no disk\n\u{1b}[38:5:7mgrey\nnor\u{1b}[m tape";
        assert_eq!(plain(text), "ERROR no disk\ngrey\nnor tape");
        let shown = "\u{1b}[1;31mERROR\u{1b}[0m no disk\n\u{1b}[38:5:7mgrey\u{1b}[0m\n\
                     nor\u{1b}[m tape\u{1b}[0m";
        assert_eq!(colored(text), shown);
    }

    /// Generates every text that is a concatenation of `length` elements of `PARTS`.
    fn texts(length: u32) -> impl Iterator<Item = String> {
        const PARTS: [&str; 10] = [
            "\u{1b}", "[", "0", "31", "m", "h", "\n", "\r", "日", "\u{9b}",
        ];

        // Each digit of a number selects one part.
        (0..PARTS.len().pow(length)).map(move |mut number| {
            let mut text = String::new();
            for _ in 0..length {
                text.push_str(PARTS[number % PARTS.len()]);
                number /= PARTS.len();
            }
            text
        })
    }

    #[test]
    fn no_text_controls_a_terminal() {
        let is_control = |c: char| c.is_control() && c != '\n';
        for text in (0..6).flat_map(texts) {
            let without = plain(&text);
            let with = colored(&text);
            assert!(!without.contains(is_control), "{text:?}: {without:?}");

            // Sanitizing `with` again would change it if it still had a control character, or a
            // color that is not reset.
            assert_eq!(
                (plain(&with), colored(&with)),
                (without.clone(), with.clone()),
                "{text:?}"
            );

            let count = |text: &str| text.matches(['\n', '日']).count();
            assert_eq!(
                (count(&text), count(&text)),
                (count(&without), count(&with)),
                "{text:?}"
            );
        }
    }
}
