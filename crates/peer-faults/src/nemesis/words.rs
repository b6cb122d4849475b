//! Splits a line of a schedule file into words. A word in quotes may contain spaces and `#`.

/// The opening quotes, each with its closing quote. Word processors and chat programs insert the
/// curly ones.
const QUOTES: [(char, char); 5] = [
    ('"', '"'),
    ('\'', '\''),
    ('`', '`'),
    ('\u{201c}', '\u{201d}'),
    ('\u{2018}', '\u{2019}'),
];

#[derive(Debug, PartialEq, thiserror::Error)]
pub(crate) enum QuoteError {
    #[error("the quote is not closed")]
    Unclosed,
    #[error("a space must follow the closing quote")]
    NoSpace,
}

pub(super) struct Word {
    /// The word without its quotes, in its original case.
    pub(super) text: String,
    /// The word in lower case, with any quotes. So a word in quotes never equals a keyword.
    keyword: String,
}

pub(super) struct SplitLine<'a> {
    pub(super) words: Vec<Word>,
    pub(super) without_comment: &'a str,
}

/// Returns the words in the form in which the parser compares them with its keywords.
pub(super) fn keywords(words: &[Word]) -> Vec<&str> {
    words.iter().map(|word| word.keyword.as_str()).collect()
}

/// Puts `text` in quotes. A quote within it is doubled.
pub(super) fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('"', "\"\""))
}

/// Splits a line into words, up to the `#` that begins its comment.
pub(super) fn split(line: &str) -> Result<SplitLine<'_>, QuoteError> {
    let mut words = Vec::new();
    let mut rest = line.trim_start();
    while !rest.is_empty() && !rest.starts_with('#') {
        let (text, after) = split_first_word(rest)?;
        let as_typed = &rest[..rest.len() - after.len()];
        words.push(Word {
            text,
            keyword: as_typed.to_ascii_lowercase(),
        });
        rest = after.trim_start();
    }

    Ok(SplitLine {
        words,
        without_comment: &line[..line.len() - rest.len()],
    })
}

/// Returns the first word of `text` without its quotes, and what follows that word.
fn split_first_word(text: &str) -> Result<(String, &str), QuoteError> {
    for (open, close) in QUOTES {
        if let Some(inside) = text.strip_prefix(open) {
            let (word, after) =
                split_at_closing_quote(inside, close).ok_or(QuoteError::Unclosed)?;
            if after.starts_with(|letter| !ends_word(letter)) {
                return Err(QuoteError::NoSpace);
            }
            return Ok((word, after));
        }
    }

    let end = text.find(ends_word).unwrap_or(text.len());
    let (word, after) = text.split_at(end);
    Ok((word.to_owned(), after))
}

fn ends_word(letter: char) -> bool {
    letter.is_whitespace() || letter == '#'
}

/// Returns the text up to the closing quote, and what follows that quote. A doubled quote stands
/// for one quote in the text.
fn split_at_closing_quote(mut rest: &str, close: char) -> Option<(String, &str)> {
    let mut text = String::new();
    loop {
        let (part, after) = rest.split_once(close)?;
        text.push_str(part);
        let Some(after_doubled) = after.strip_prefix(close) else {
            return Some((text, after));
        };
        text.push(close);
        rest = after_doubled;
    }
}
