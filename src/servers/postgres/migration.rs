//! Applies SQL files to a database.

use std::path::PathBuf;

use super::psql::{self, LIMIT, Psql};
use super::{layout, script};
use crate::servers::error::{Error, Result};

/// The SQLSTATEs of a statement that refuses a transaction, of a `COMMIT` in a procedure, and of a
/// new value of an enum.
const NEEDS_COMMITS: [&str; 3] = [":  25001: ", ":  2D000: ", ":  55P04: "];

pub(super) async fn apply(database: &Psql, paths: &[PathBuf]) -> Result {
    let mut scripts = Vec::new();
    for path in paths {
        for file in layout::files(path)? {
            let text = script::up_section(
                &std::fs::read(&file).map_err(|error| Error::file("read", &file, &error))?,
            );
            match script::check(&String::from_utf8_lossy(&text), database.is_existing) {
                Ok(in_transaction) => scripts.push((file, text, in_transaction)),
                Err(why) => return Err(layout::refusal(&file, &why)),
            }
        }
    }
    for (file, text, in_transaction) in &mut scripts {
        loop {
            let mut command = database.command();
            // `\ir` finds its files from there.
            command.current_dir(file.with_file_name(""));
            command
                .arg("--set=VERBOSITY=verbose")
                .args(in_transaction.then_some("--single-transaction"));
            let Err(error) = psql::run(command, text.clone(), LIMIT).await else {
                break;
            };
            if !*in_transaction
                || !NEEDS_COMMITS
                    .iter()
                    .any(|code| error.to_string().contains(code))
            {
                let line = quoted_line(&error.to_string(), &String::from_utf8_lossy(text));
                let place = line
                    .map(|line| format!(" in line {line}"))
                    .unwrap_or_default();
                return Err(
                    error.below(format!("the migration `{}` failed{place}", file.display()))
                );
            }
            *in_transaction = false;
        }
    }
    Ok(())
}

/// Finds the line of `script` that an error quotes. The server counts lines from the start of the
/// statement instead.
fn quoted_line(error: &str, script: &str) -> Option<usize> {
    let quoted = error
        .split_once("\nLINE ")?
        .1
        .lines()
        .next()?
        .split_once(": ")?
        .1
        .trim_matches(['.', ' ']);
    let mut found = (1..)
        .zip(script.lines())
        .filter(|(_, line)| line.contains(quoted));
    found
        .next()
        .filter(|_| found.next().is_none())
        .map(|(number, _)| number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quoted_line_is_found_if_it_is_unique() {
        let (error, script) = (
            "ERROR:  no type\nLINE 2:   item txet\n   ^",
            "SELECT 1;\n\nCREATE TABLE t (\n\titem txet\n);\n",
        );
        assert_eq!(
            [
                quoted_line(error, script),
                quoted_line(error, &script.repeat(2))
            ],
            [Some(4), None]
        );
    }
}
