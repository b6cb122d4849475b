//! Divides SQL into statements, with the rules of `psql` for quotes and comments.

use std::ops::Range;

/// How many words tell the kind of a statement.
const FIRST_WORDS: usize = 8;

#[derive(Default)]
pub(super) struct Outline<'a> {
    pub(super) statements: Vec<Statement<'a>>,
    /// The quoted texts and the block comments.
    pub(super) enclosed: Vec<Range<usize>>,
    /// Whether the text has a backslash command, or ends inside a quote or a block comment.
    pub(super) is_more_than_sql: bool,
}

pub(super) struct Statement<'a> {
    pub(super) offset: usize,
    /// The first unquoted words. A qualified name is one word.
    pub(super) words: Vec<&'a str>,
}

enum Token {
    Word,
    Semicolon,
    Enclosed,
    Backslash,
    Other,
}

/// `sql` must be in lower case.
pub(super) fn outline(sql: &str) -> Outline<'_> {
    let mut outline = Outline::default();
    let mut current = None;
    let mut offset = 0;
    while offset < sql.len() {
        let Some((token, length)) = token(&sql.as_bytes()[offset..]) else {
            outline.is_more_than_sql = true;
            break;
        };
        let range = offset..offset + length;
        match token {
            Token::Word => {
                let words = Vec::new();
                let statement = current.get_or_insert(Statement { offset, words });
                if statement.words.len() < FIRST_WORDS {
                    statement.words.push(&sql[range]);
                }
            }
            Token::Semicolon => outline.statements.extend(current.take()),
            Token::Enclosed => outline.enclosed.push(range),
            Token::Backslash => outline.is_more_than_sql = true,
            Token::Other => {}
        }
        offset += length;
    }
    outline.statements.extend(current);
    outline
}

/// Returns the first token and its length, or `None` if that token has no end.
fn token(sql: &[u8]) -> Option<(Token, usize)> {
    Some(match sql {
        [b';', ..] => (Token::Semicolon, 1),
        [b'\\', ..] => (Token::Backslash, 1),
        [b'-', b'-', ..] => (Token::Other, prefix(sql, |it| !matches!(it, b'\n' | b'\r'))),
        [b'/', b'*', ..] => (Token::Enclosed, block_comment(sql)?),
        [b'e', b'\'', ..] => (Token::Enclosed, 1 + quoted(&sql[1..], true)?),
        [b'\'' | b'"', ..] => (Token::Enclosed, quoted(sql, false)?),
        [b'$', ..] => match dollar_tag(sql) {
            Some(tag) => (Token::Enclosed, dollar_quoted(sql, tag)?),
            None => (Token::Other, 1),
        },
        [first, ..] if is_letter(*first) => {
            let continues = |byte| is_letter(byte) || matches!(byte, b'0'..=b'9' | b'$' | b'.');
            (Token::Word, prefix(sql, continues))
        }
        _ => (Token::Other, 1),
    })
}

fn is_letter(byte: u8) -> bool {
    matches!(byte, b'a'..=b'z' | b'_' | 0x80..)
}

/// Counts the leading bytes that are `accepted`.
fn prefix(sql: &[u8], accepted: impl Fn(u8) -> bool) -> usize {
    let end = sql.iter().position(|byte| !accepted(*byte));
    end.unwrap_or(sql.len())
}

fn quoted(sql: &[u8], has_escapes: bool) -> Option<usize> {
    let quote = sql[0];
    let mut length = 1;
    loop {
        length += match sql[length..] {
            [] => return None,
            [b'\\', _, ..] if has_escapes => 2,
            [first, second, ..] if first == quote && second == quote => 2,
            [first, ..] if first == quote => return Some(length + 1),
            _ => 1,
        };
    }
}

fn block_comment(sql: &[u8]) -> Option<usize> {
    let mut depth = 1_usize;
    let mut length = 2;
    while depth > 0 {
        match sql[length..] {
            [] => return None,
            [b'/', b'*', ..] => depth += 1,
            [b'*', b'/', ..] => depth -= 1,
            _ => {
                length += 1;
                continue;
            }
        }
        length += 2;
    }
    Some(length)
}

/// Returns the `$$` or `$name$` with which `sql` begins.
fn dollar_tag(sql: &[u8]) -> Option<&[u8]> {
    let name = prefix(&sql[1..], |byte| is_letter(byte) || byte.is_ascii_digit());
    let tag = sql.get(..name + 2)?;
    (tag.ends_with(b"$") && !tag[1].is_ascii_digit()).then_some(tag)
}

fn dollar_quoted(sql: &[u8], tag: &[u8]) -> Option<usize> {
    let end = (tag.len()..sql.len()).find(|at| sql[*at] == b'$' && sql[*at..].starts_with(tag))?;
    Some(end + tag.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_and_comments_end_no_statement() {
        for middle in [
            r"';\'",
            r"e'\';'';'",
            r#"";"";""#,
            "$$;$$",
            "$a$ $$; $a$",
            "/* /* ; */ ; */",
            "-- it's;\n",
            "$1",
        ] {
            let sql = format!("a {middle} größe$b$; c.d");
            let outline = outline(&sql);
            let words: Vec<_> = outline
                .statements
                .iter()
                .map(|it| it.words.join(" "))
                .collect();
            assert_eq!(words, ["a größe$b$", "c.d"], "{middle}");
            assert!(!outline.is_more_than_sql, "{middle}");
        }
    }

    #[test]
    fn an_open_end_or_a_backslash_is_more_than_sql() {
        for sql in ["'a", r"e'\'", "\"", "$a$ $$", "/* /* */", r"select 1\gset"] {
            assert!(outline(sql).is_more_than_sql, "{sql}");
        }
    }
}
