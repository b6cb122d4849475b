//! Removes the down section of a migration.
//!
//! The words of a marker also occur in ordinary comments. So a down marker is certain only in the
//! exact form that its tool writes, together with that tool's up marker.

use super::lexer::{self, Outline};

/// The up and down markers of dbmate, goose and sql-migrate. Options may follow them.
const WITH_OPTIONS: [(&str, &str); 3] = [
    ("migrate:up", "migrate:down"),
    ("+goose up", "+goose down"),
    ("+migrate up", "+migrate down"),
];

/// The markers of node-pg-migrate.
const IN_WORDS: (&str, &str) = ("up migration", "down migration");

/// The only marker of tern.
const DIVIDER: &str = "create above / drop below";

pub(super) struct UpSection {
    /// The lines of the down section are empty, so that the others keep their numbers.
    pub(super) sql: Vec<u8>,
    /// The number of a line that hides statements as a down marker, but may be a comment.
    pub(super) doubtful_marker: Option<usize>,
}

/// Returns the text of a line that is only a comment.
pub(super) fn comment(line: &str) -> Option<&str> {
    let text = line.trim_start().strip_prefix("--")?;
    Some(text.trim_matches(['-', ' ', '\t', '\r', '\n']))
}

pub(super) fn up_section(file: &[u8]) -> UpSection {
    let text = String::from_utf8_lossy(file).to_ascii_lowercase();
    let mut section = UpSection {
        sql: file.to_vec(),
        doubtful_marker: None,
    };
    if !text.contains("down") && !text.contains(DIVIDER) {
        return section;
    }

    let source = Source::new(&text);
    let mut is_up = true;
    section.sql.clear();
    for (index, line) in file.split_inclusive(|byte| *byte == b'\n').enumerate() {
        match source.marker(index) {
            Some(Marker::Up) => is_up = true,
            Some(Marker::Down) => is_up = false,
            Some(Marker::DoubtfulDown) if is_up => {
                is_up = false;
                section.doubtful_marker = Some(index + 1);
            }
            _ => {}
        }
        section.sql.extend(if is_up { line } else { b"\n" });
    }
    section
}

enum Marker {
    Up,
    Down,
    DoubtfulDown,
}

struct Line<'a> {
    offset: usize,
    comment: Option<&'a str>,
}

struct Source<'a> {
    lines: Vec<Line<'a>>,
    outline: Outline<'a>,
}

impl<'a> Source<'a> {
    fn new(text: &'a str) -> Self {
        let mut lines = Vec::new();
        let mut offset = 0;
        for line in text.split_inclusive('\n') {
            let comment = comment(line);
            lines.push(Line { offset, comment });
            offset += line.len();
        }
        let outline = lexer::outline(text);
        Self { lines, outline }
    }

    fn marker(&self, index: usize) -> Option<Marker> {
        let text = self.lines[index].comment?;
        if text == DIVIDER {
            return Some(Marker::Down);
        }
        let (up, down) = WITH_OPTIONS
            .into_iter()
            .chain([IN_WORDS])
            .find(|(up, down)| text.starts_with(up) || text.starts_with(down))?;
        if text.starts_with(up) {
            return Some(Marker::Up);
        }

        let is_up = |line: &Line<'_>| line.comment.is_some_and(|text| text.starts_with(up));
        let up_index = self.lines.iter().position(is_up);
        let is_certain = match up_index {
            Some(up_index) if (up, down) == IN_WORDS => {
                text == down && self.lines[up_index].comment == Some(up)
            }
            Some(_) => true,
            None => false,
        };
        if is_certain {
            return Some(Marker::Down);
        }

        let is_sentence = up_index.is_none() && text.trim_end_matches([':', ' ']) != down;
        let precedes_up = up_index.is_some_and(|up_index| up_index > index);
        let is_marker = !is_sentence
            && !self.is_enclosed(index)
            && (precedes_up || self.divides_statements(index) && !self.quotes_a_statement(index));
        is_marker.then_some(Marker::DoubtfulDown)
    }

    fn is_enclosed(&self, index: usize) -> bool {
        let offset = self.lines[index].offset;
        self.outline.enclosed.iter().any(|it| it.contains(&offset))
    }

    /// Whether there is something to undo before this line, and a statement after it.
    fn divides_statements(&self, index: usize) -> bool {
        let offset = self.lines[index].offset;
        let statements = &self.outline.statements;
        let (before, after) =
            statements.split_at(statements.partition_point(|it| it.offset < offset));
        let has_change = before
            .iter()
            .any(|it| !matches!(it.words[..], ["begin" | "start" | "set", ..]));
        has_change && !after.is_empty()
    }

    /// Whether the comment that begins in this line contains the down migration itself.
    fn quotes_a_statement(&self, index: usize) -> bool {
        self.lines[index..]
            .iter()
            .map_while(|line| line.comment)
            .any(|text| text.ends_with(';'))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_down_section_becomes_empty_lines() {
        let section = up_section(b"-- +goose Down\r\nb\r\n-- +goose Up\r\n\xe9");
        assert_eq!(section.sql, b"\n\n-- +goose Up\r\n\xe9");
    }

    #[test]
    fn no_statement_is_hidden_in_silence_without_the_markers_of_a_tool() {
        for (file, doubtful_marker) in [
            (
                "-- migrate:up\nmake;\n-- migrate:down transaction:false\nundo;",
                None,
            ),
            (
                "-- Up Migration\nmake;\n-- Down Migration\n-- a;\nundo;",
                None,
            ),
            ("make;\n---- create above / drop below ----\nundo;", None),
            ("make;\n-- migrate:down\nundo;", Some(2)),
            ("make;\n-- Down Migration:\n-- careful\nundo;", Some(2)),
            (
                "-- Up Migration\nmake;\n-- Down Migration of a\nundo;",
                Some(3),
            ),
            (
                "-- Down migration:\nundo;\n-- Up migration:\nmake;",
                Some(1),
            ),
        ] {
            let section = up_section(file.as_bytes());
            let sql = String::from_utf8(section.sql).unwrap();
            assert!(sql.contains("make") && !sql.contains("undo"), "{file}");
            assert_eq!(section.doubtful_marker, doubtful_marker, "{file}");
        }
    }

    #[test]
    fn a_comment_is_no_marker() {
        for file in [
            "-- Down migration:\n--   DROP TABLE t;\n\nmake;",
            "-- DOWN MIGRATION\n-- none\nmake;",
            "-- Up migration: adds t\n-- Down migration: drops t\nmake;",
            "BEGIN;\n-- Down migration:\n-- none\nmake;",
            "make;\n-- Down migration:\n-- DROP TABLE t;\nmake;",
            "make;\n-- Down migration is impossible\nmake;",
            "make;\n-- migrate:down is not needed\nmake;",
            "make;\n/*\n-- Down migration\nundo;\n*/\nmake;",
            "DO $$\n-- migrate:down\n$$;\nmake;",
        ] {
            assert_eq!(up_section(file.as_bytes()).sql, file.as_bytes(), "{file}");
        }
    }
}
