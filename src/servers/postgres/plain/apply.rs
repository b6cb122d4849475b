//! Applies SQL files to a database. The functions block.
//!
//! Each file must run as if it had a session of its own. Most files can share one `psql` for that,
//! with `DISCARD ALL` between them.

use std::path::{Path, PathBuf};
use std::process::Command;

use super::script::{self, ScriptProperties};
use super::{layout, order, sections};
use crate::servers::error::{Error, ErrorKind, Result, WithKind, print_note};
use crate::servers::postgres::psql::{self, PsqlLogin, SCRIPT_TIMEOUT};
use crate::servers::postgres::session::PsqlSession;
use crate::servers::postgres::version_table;

/// The SQLSTATEs of a statement that refuses a transaction, of a `COMMIT` in a procedure, and of a
/// new value of an enum.
const NEEDS_COMMITS_SQLSTATES: [&str; 3] = [":  25001: ", ":  2D000: ", ":  55P04: "];

/// Selects the settings that a new session would get.
const SESSION_DEFAULTS_QUERY: &str = "
    SELECT * FROM pg_catalog.pg_db_role_setting WHERE setdatabase IN (
        0, (SELECT oid FROM pg_catalog.pg_database WHERE datname = current_database()))";

pub(in crate::servers) struct MigratedSchema {
    pub(in crate::servers) has_version_table: bool,
}

pub(in crate::servers) fn apply_migrations(
    database: &PsqlLogin,
    paths: &[PathBuf],
) -> Result<MigratedSchema> {
    let mut runner = SqlFileRunner::new(database, FilePurpose::Migration);
    runner.apply(paths).with_kind(ErrorKind::Migration)?;
    // The query is only for a hint, and the migrations may have forbidden it.
    let table = runner.query(&version_table::table_name_query());
    Ok(MigratedSchema {
        has_version_table: !table.is_ok_and(|name| name.is_empty()),
    })
}

pub(in crate::servers) fn load_fixture_files(database: &PsqlLogin, paths: &[PathBuf]) -> Result {
    let mut runner = SqlFileRunner::new(database, FilePurpose::FixtureFile);
    runner.apply(paths).with_kind(ErrorKind::Fixture)
}

#[derive(Clone, Copy, PartialEq)]
enum FilePurpose {
    Migration,
    FixtureFile,
}

struct SqlFile {
    path: PathBuf,
    sql: Vec<u8>,
    properties: ScriptProperties,
}

struct SqlFileRunner<'a> {
    database: &'a PsqlLogin,
    purpose: FilePurpose,
    /// A clean session, and the result of [`SESSION_DEFAULTS_QUERY`] at its start.
    idle: Option<(PsqlSession, String)>,
}

impl<'a> SqlFileRunner<'a> {
    fn new(database: &'a PsqlLogin, purpose: FilePurpose) -> Self {
        Self {
            database,
            purpose,
            idle: None,
        }
    }

    fn apply(&mut self, paths: &[PathBuf]) -> Result {
        let mut files = Vec::new();
        for path in paths {
            if path.is_dir() {
                files.extend(self.read_directory(path)?);
            } else {
                files.push(self.read(path)?);
            }
        }
        for file in &files {
            self.run(file)
                .map_err(|error| self.add_file_to_error(file, error))?;
        }
        Ok(())
    }

    fn read_directory(&self, directory: &Path) -> Result<Vec<SqlFile>> {
        let names = layout::list_migrations(directory)?;
        for difference in order::differences_to_tools(&names) {
            self.note_difference_to_tool(directory, &difference);
        }

        let read = |name| self.read(&directory.join(name));
        let files = names.iter().map(read).collect::<Result<Vec<_>>>()?;
        self.note_lost_session_states(&files);
        Ok(files)
    }

    /// For each state of a session, names the first file that leaves it changed for a next file
    /// which does not set it again. A tool may run both files in one session.
    fn note_lost_session_states(&self, files: &[SqlFile]) {
        let mut noted = Vec::new();
        for [file, next] in files.array_windows() {
            for state in &file.properties.leaves_changed {
                if next.properties.leaves_changed.contains(state) || noted.contains(state) {
                    continue;
                }
                noted.push(*state);

                let name = state.name();
                let difference =
                    format!("its `{name}` ends with the file, although a tool may keep it");
                self.note_difference_to_tool(&file.path, &difference);
            }
        }
    }

    fn read(&self, path: &Path) -> Result<SqlFile> {
        let mut sql = std::fs::read(path).map_err(|error| Error::file("read", path, error))?;
        if let Some(rest) = sql.strip_prefix("\u{feff}".as_bytes()) {
            sql = rest.to_vec();
        }
        if self.purpose == FilePurpose::Migration {
            let section = sections::up_section(&sql);
            if let Some(line) = section.ambiguous_marker {
                let difference =
                    format!("line {line} begins a down section here, but a tool may run it");
                self.note_difference_to_tool(path, &difference);
            }
            sql = section.sql;
        }

        let text = String::from_utf8_lossy(&sql).to_ascii_lowercase();
        if let Some(why) = script::reason_to_refuse(&text, self.database.is_existing) {
            let help =
                "write `:DBNAME` for the test's database, or run `pg_dump` without `--create`";
            return Err(layout::refusal_error(path, &why).with_help(help));
        }
        Ok(SqlFile {
            path: path.to_owned(),
            sql,
            properties: script::analyze_script(&text, layout::metadata_forbids_transaction(path)),
        })
    }

    /// Says that a tool would do something else with `path`.
    fn note_difference_to_tool(&self, path: &Path, difference: &str) {
        if self.purpose == FilePurpose::Migration {
            let directory = std::env::current_dir().unwrap_or_default();
            let path = path.strip_prefix(directory).unwrap_or(path).display();
            print_note(format!(
                "`{path}`: {difference}; to test what your own tool does, use `migrate_with`"
            ));
        }
    }

    fn run(&mut self, file: &SqlFile) -> Result {
        let in_transaction = file.properties.in_transaction;
        let mut result = self.run_once(file, in_transaction);
        let is_refused = in_transaction && result.as_ref().is_err_and(needs_commits);
        if is_refused {
            result = self.run_once(file, false);
        }
        if is_refused || file.properties.fails_in_its_tool {
            let difference =
                "it cannot run in a transaction or as one query, so a tool may reject it";
            self.note_difference_to_tool(&file.path, difference);
        }
        result
    }

    fn run_once(&mut self, file: &SqlFile, in_transaction: bool) -> Result {
        if file.properties.needs_own_process {
            self.idle = None;
            return self.run_in_own_process(file, in_transaction);
        }

        let (mut session, defaults) = self.take_session()?;
        // No line may precede the file, and a transaction that the file leaves open must end.
        let (begin, end) = if in_transaction {
            ("BEGIN;", "\n;COMMIT")
        } else {
            ("", "\n;BEGIN; ROLLBACK")
        };
        session.run([begin.as_bytes(), &file.sql, end.as_bytes()].concat())?;

        let now = session.run(format!("DISCARD ALL; RESET ROLE; {SESSION_DEFAULTS_QUERY}"));
        if now.is_ok_and(|now| now == defaults) {
            self.idle = Some((session, defaults));
        }
        Ok(())
    }

    fn run_in_own_process(&self, file: &SqlFile, in_transaction: bool) -> Result {
        let mut command = self.command();
        if in_transaction {
            command.arg("--single-transaction");
        }
        // `\ir` finds its files from there. `psql` connects first, so a relative path in one of
        // libpq's variables keeps its meaning.
        let directory = psql::quote_argument(&file.path.with_file_name("").to_string_lossy());
        let script = [format!(r"\cd {directory} \\ ").as_bytes(), &file.sql].concat();
        crate::block_on(psql::run_script(command, script, SCRIPT_TIMEOUT)).map(drop)
    }

    fn query(&mut self, query: &str) -> Result<String> {
        let (mut session, _) = self.take_session()?;
        session.run(query)
    }

    fn take_session(&mut self) -> Result<(PsqlSession, String)> {
        if let Some(idle) = self.idle.take() {
            return Ok(idle);
        }
        let mut session = PsqlSession::open(self.command())?;
        let defaults = session.run(SESSION_DEFAULTS_QUERY)?;
        Ok((session, defaults))
    }

    fn command(&self) -> Command {
        let mut command = self.database.command();
        command.arg("--set=VERBOSITY=verbose");
        command
    }

    fn add_file_to_error(&self, file: &SqlFile, mut error: Error) -> Error {
        let message = error.to_string();
        if version_table::is_missing_table_error(&message) {
            error = error.with_help(version_table::VERSION_TABLE_HELP);
        }

        let noun = match self.purpose {
            FilePurpose::Migration => "migration",
            FilePurpose::FixtureFile => "fixture",
        };
        let mut headline = format!("the {noun} `{}` failed", file.path.display());
        if let Some(line) = find_quoted_line(&message, &String::from_utf8_lossy(&file.sql)) {
            headline += &format!(" in line {line}");
        }
        error.with_headline(headline)
    }
}

fn needs_commits(error: &Error) -> bool {
    let message = error.to_string();
    NEEDS_COMMITS_SQLSTATES
        .iter()
        .any(|code| message.contains(code))
}

/// Finds the line of `script` that an error quotes. The server counts lines from the start of the
/// statement instead.
fn find_quoted_line(error: &str, script: &str) -> Option<usize> {
    let line = error.lines().find(|line| line.starts_with("LINE "))?;
    let (_, quoted) = line.split_once(": ")?;
    let quoted = quoted.trim_matches(['.', ' ']);

    let mut matches = (1..)
        .zip(script.lines())
        .filter(|(_, line)| line.contains(quoted));
    let (number, _) = matches.next()?;
    matches.next().is_none().then_some(number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quoted_line_is_found_if_it_is_unique() {
        let error = "ERROR:  no type\nLINE 2:   item txet\n   ^";
        let script = "SELECT 1;\n\nCREATE TABLE t (\n\titem txet\n);\n";
        assert_eq!(find_quoted_line(error, script), Some(4));
        assert_eq!(find_quoted_line(error, &script.repeat(2)), None);
    }
}
