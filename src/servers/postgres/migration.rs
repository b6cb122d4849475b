//! Applies SQL files to a database.

use std::path::PathBuf;

use super::layout;
use super::psql::{self, LIMIT, Psql};
use crate::servers::error::{Error, Result};

const UP: &[&str] = &["migrate:up", "+goose up", "+migrate up"];
const DOWN: &[&str] = &["migrate:down", "+goose down", "+migrate down", "-- create above / drop below"];
const NO_TRANSACTION: &[&str] =
    &["no-transaction", "migrate:up transaction:false", "+goose no transaction", "+migrate up notransaction"];

pub(super) async fn apply(database: &Psql, paths: &[PathBuf]) -> Result {
    for path in paths {
        for file in layout::files(path)? {
            let script = up_section(&std::fs::read(&file).map_err(|error| Error::file("read", &file, &error))?);
            let mut command = database.command();
            // `\ir` finds its files from there.
            command.current_dir(file.with_file_name(""));
            command.args(fits_a_transaction(&String::from_utf8_lossy(&script)).then_some("--single-transaction"));
            let applied = psql::run(command, script, LIMIT).await;
            applied.map_err(|error| error.below(format!("the migration `{}` failed", file.display())))?;
        }
    }
    Ok(())
}

fn is_marker(line: &str, markers: &[&str]) -> bool {
    let comment = line.trim_start().strip_prefix("--").map(|comment| comment.trim().to_ascii_lowercase());
    comment.is_some_and(|comment| markers.iter().any(|marker| comment.starts_with(marker)))
}

/// Removes a byte order mark and the down section. The other lines keep their numbers.
fn up_section(file: &[u8]) -> Vec<u8> {
    let (mut script, mut is_up) = (Vec::new(), true);
    for line in file.strip_prefix("\u{feff}".as_bytes()).unwrap_or(file).split_inclusive(|byte| *byte == b'\n') {
        let text = String::from_utf8_lossy(line);
        is_up = if is_up { !is_marker(&text, DOWN) } else { is_marker(&text, UP) };
        script.extend_from_slice(if is_up { line } else { b"\n" });
    }
    script
}

/// Whether the script can run in one transaction. Quotes are not parsed: after a false alarm, each statement merely
/// commits by itself.
fn fits_a_transaction(script: &str) -> bool {
    let code =
        Vec::from_iter(script.lines().filter_map(|line| line.split("--").next())).join("\n").to_ascii_lowercase();
    let fits = |statement: &str| {
        let words = Vec::from_iter(statement.split_whitespace());
        match words[..] {
            ["commit" | "vacuum" | "reindex", ..] | ["alter", "system", ..] => false,
            ["create" | "drop", "database" | "tablespace" | "subscription", ..] => false,
            // The new value cannot be used before a commit.
            ["alter", "type", _, "add", "value", ..] => false,
            ["alter", "table", .., "concurrently"] => false,
            _ => !words.windows(2).any(|pair| pair == ["index", "concurrently"]),
        }
    };
    !script.lines().any(|line| is_marker(line, NO_TRANSACTION)) && code.replace("*/", ";").split(';').all(fits)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn down_sections_become_empty_lines() {
        assert_eq!(up_section("\u{feff}a\r\n-- migrate:down\r\nb".as_bytes()), b"a\r\n\n\n");
        assert_eq!(up_section(b"-- +goose Down\nb\n-- +goose Up\n\xe9"), b"\n\n-- +goose Up\n\xe9");
    }

    #[test]
    fn a_file_gets_a_transaction_unless_it_cannot_have_one() {
        for script in ["LOCK t; -- no index concurrently", "CREATE TEMP TABLE t () ON\nCOMMIT DROP;"] {
            assert!(fits_a_transaction(script), "{script}");
        }
        for script in ["CREATE INDEX\nCONCURRENTLY ON t (a)", "BEGIN; COMMIT;", "/* a */ VACUUM", "-- no-transaction"] {
            assert!(!fits_a_transaction(script), "{script}");
        }
    }
}
