//! Reads the text of a migration.

const UP: &[&str] = &["migrate:up", "+goose up", "+migrate up", "up migration"];
const DOWN: &[&str] = &[
    "migrate:down",
    "+goose down",
    "+migrate down",
    "create above / drop below",
];
const NO_TRANSACTION: &[&str] = &[
    "no-transaction",
    "migrate:up transaction:false",
    "+goose no transaction",
    "+migrate up notransaction",
];

fn comment(line: &str) -> String {
    line.trim()
        .strip_prefix("--")
        .unwrap_or_default()
        .trim_matches(['-', ' ', '\t', ':'])
        .to_ascii_lowercase()
}

fn is_marker(line: &str, markers: &[&str]) -> bool {
    let comment = comment(line);
    markers.iter().any(|marker| comment.starts_with(marker))
}

/// Removes a byte order mark and the down section. The other lines keep their numbers.
pub(super) fn up_section(file: &[u8]) -> Vec<u8> {
    let (mut script, mut is_up, mut has_sections) = (Vec::new(), true, false);
    for line in file
        .strip_prefix("\u{feff}".as_bytes())
        .unwrap_or(file)
        .split_inclusive(|byte| *byte == b'\n')
    {
        let text = String::from_utf8_lossy(line);
        // In a file without sections, a longer comment that begins with these words is prose.
        let is_down = comment(&text)
            .strip_prefix("down migration")
            .is_some_and(|rest| has_sections || rest.is_empty());
        if is_down || is_marker(&text, DOWN) {
            is_up = false;
        } else if is_marker(&text, UP) {
            (is_up, has_sections) = (true, true);
        }
        script.extend_from_slice(if is_up { line } else { b"\n" });
    }
    script
}

/// Returns whether the script gets a transaction, or why it must not run. It catches accidents, and
/// parses no quotes.
pub(super) fn check(script: &str, is_existing: bool) -> Result<bool, String> {
    let code = script
        .to_ascii_lowercase()
        .replace("*/", ";")
        .replace(';', " ; ");
    // `statement` has the words of an unfinished `DROP DATABASE` or the like.
    let (mut in_transaction, mut previous, mut statement) = (true, ";", Vec::new());
    for (index, line) in code.lines().enumerate() {
        in_transaction &= !is_marker(line, NO_TRANSACTION);
        let refused = |why: &str| {
            Err(format!(
                "line {} {why}\nhelp: run `pg_dump` without `--create`",
                index + 1
            ))
        };
        let mut may_begin = true;
        for word in line
            .split("--")
            .next()
            .unwrap_or_default()
            .split_whitespace()
        {
            match (&statement[..], word) {
                (_, r"\c" | r"\connect") => {
                    return refused(r"leaves the test's database with `\connect`");
                }
                ([], "create" | "drop" | "alter" | "'alter") if may_begin && is_existing => {
                    statement.push(word)
                }
                ([_], "database") | ([_, _, ..], "if" | "exists") => statement.push(word),
                ([_, _, ..], name)
                    if !name
                        .trim_start_matches('"')
                        .starts_with(['%', ':', '\'', '$']) =>
                {
                    return refused(
                        "creates, drops or alters another database of the existing server",
                    );
                }
                _ => statement.clear(),
            }
            in_transaction &= (previous, word) != (";", "commit");
            (previous, may_begin) = (
                word,
                matches!(word, ";" | "begin" | "then" | "else" | "execute"),
            );
        }
    }
    Ok(in_transaction)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn down_sections_become_empty_lines() {
        assert_eq!(
            up_section("\u{feff}a\r\n-- migrate:down\r\nb".as_bytes()),
            b"a\r\n\n\n"
        );
        assert_eq!(
            up_section(b"-- +goose Down\nb\n-- +goose Up\n\xe9"),
            b"\n\n-- +goose Up\n\xe9"
        );
        assert_eq!(up_section(b"a\n-- Down Migration\nb"), b"a\n\n\n");
        assert_eq!(
            up_section(b"a\n---- create above / drop below ----\nb"),
            b"a\n\n\n"
        );
        assert_eq!(
            up_section(b"-- Up Migration\n-- Down Migration of a\nb"),
            b"-- Up Migration\n\n\n"
        );
        assert!(up_section(b"-- Down migration is impossible\nb").ends_with(b"b"));
    }

    #[test]
    fn only_a_marker_or_a_commit_prevents_a_transaction() {
        for script in [
            "REINDEX TABLE t; -- a; commit",
            "CREATE TEMP TABLE t () ON\nCOMMIT DROP;",
        ] {
            assert_eq!(check(script, true), Ok(true), "{script}");
        }
        for script in ["BEGIN; COMMIT;", "/* a */ COMMIT", "-- no-transaction"] {
            assert_eq!(check(script, true), Ok(false), "{script}");
        }
    }

    #[test]
    fn a_migration_stays_in_its_database() {
        for script in [r"\c app", r"SELECT 1;\connect app"] {
            assert!(check(script, false).is_err(), "{script}");
        }
        for script in [
            "\\restrict a\nDROP DATABASE IF EXISTS dev;",
            "CREATE\nDATABASE \"a\"",
            "BEGIN ALTER DATABASE a",
        ] {
            assert!(
                check(script, true).is_err() && check(script, false).is_ok(),
                "{script}"
            );
        }
        for script in [
            r"\copy t",
            "ALTER DATABASE :DBNAME",
            "EXECUTE 'ALTER DATABASE ' || a",
            "'may drop database a'",
        ] {
            assert!(check(script, true).is_ok(), "{script}");
        }
    }
}
