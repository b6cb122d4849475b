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
    /// The word as it was typed, in lower case. A word in quotes is thus never a keyword.
    keyword: String,
}

pub(super) fn keywords(words: &[Word]) -> Vec<&str> {
    words.iter().map(|word| &*word.keyword).collect()
}

/// Puts `text` in quotes. A quote within it is doubled.
pub(super) fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('"', "\"\""))
}

/// Returns the words of a line, and the line without its comment.
pub(super) fn split(line: &str) -> Result<(Vec<Word>, &str), QuoteError> {
    let ends_word = |letter: char| letter.is_whitespace() || letter == '#';
    let (mut words, mut rest) = (Vec::new(), line.trim_start());
    while !rest.is_empty() && !rest.starts_with('#') {
        let (text, after) = match QUOTES
            .iter()
            .find_map(|(open, close)| Some((rest.strip_prefix(*open)?, *close)))
        {
            Some((inside, close)) => unquote(inside, close).ok_or(QuoteError::Unclosed)?,
            None => {
                let (text, after) = rest.split_at(rest.find(ends_word).unwrap_or(rest.len()));
                (text.to_owned(), after)
            }
        };
        if after.starts_with(|letter| !ends_word(letter)) {
            return Err(QuoteError::NoSpace);
        }
        words.push(Word {
            text,
            keyword: rest[..rest.len() - after.len()].to_ascii_lowercase(),
        });
        rest = after.trim_start();
    }
    Ok((words, &line[..line.len() - rest.len()]))
}

/// Returns the text up to the closing quote, and what follows that quote.
fn unquote(mut rest: &str, close: char) -> Option<(String, &str)> {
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
