//! Reads from the text of an SQL file how it must run.

use super::lexer::{self, StatementOutline};
use super::sections::comment_text;

/// The markers of the tools that send the statements of a file one by one: goose and sql-migrate.
const SEPARATE_STATEMENT_MARKERS: [&str; 2] =
    ["+goose no transaction", "+migrate up notransaction"];

#[derive(Debug)]
pub(super) struct ScriptProperties {
    pub(super) in_transaction: bool,
    /// Whether the file runs here without a transaction, although its tool would send it inside
    /// one, which the server refuses.
    pub(super) fails_in_its_tool: bool,
    /// Whether the file may leave something in `psql` or in the session that `DISCARD ALL` does
    /// not remove, or may need a session that is new.
    pub(super) needs_own_process: bool,
    /// What the file has changed in its session, and has not reset by its end.
    pub(super) leaves_changed: Vec<SessionState>,
}

/// A state of the session that decides where the next statement creates an object, or who owns it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum SessionState {
    SearchPath,
    Role,
    SessionUser,
}

impl SessionState {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::SearchPath => "search_path",
            Self::Role => "SET ROLE",
            Self::SessionUser => "SET SESSION AUTHORIZATION",
        }
    }
}

/// `sql` must be in lower case. `is_marked_elsewhere` says that another file turns its transaction
/// off.
pub(super) fn analyze_script(sql: &str, is_marked_elsewhere: bool) -> ScriptProperties {
    let outline = lexer::outline_script(sql);
    let any = |test: fn(&StatementOutline<'_>) -> bool| outline.statements.iter().any(test);
    let comments: Vec<&str> = sql.lines().filter_map(comment_text).collect();
    let has_marker = |marker: &str| comments.iter().any(|text| text.starts_with(marker));

    // sqlx, diesel and dbmate send a file as one query. The server runs a query with several
    // statements in a transaction.
    let is_one_query = is_marked_elsewhere
        || sql.starts_with("-- no-transaction")
        || has_marker("migrate:up transaction:false");
    let is_separate = SEPARATE_STATEMENT_MARKERS.into_iter().any(has_marker);
    let tool_has_transaction = !is_separate && (!is_one_query || outline.statements.len() > 1);
    let in_transaction =
        !(is_one_query || is_separate || comments.contains(&"no-transaction") || has_commit(sql));

    let commits_in_a_block = any(|it| matches!(it.words[0], "do" | "call"))
        && !any(|it| it.words[0] == "commit")
        && has_commit(sql);

    let mut leaves_changed = Vec::from_iter(changed_identity(&outline.statements));
    if leaves_search_path(sql, &outline.statements) {
        leaves_changed.push(SessionState::SearchPath);
    }

    ScriptProperties {
        in_transaction,
        fails_in_its_tool: !in_transaction
            && tool_has_transaction
            && (any(refuses_transaction) || commits_in_a_block),
        needs_own_process: outline.is_more_than_sql
            || any(needs_own_process)
            || may_define_a_parameter(sql)
            || sql.contains("standard_conforming_strings"),
        leaves_changed,
    }
}

fn refuses_transaction(statement: &StatementOutline<'_>) -> bool {
    match statement.words[..] {
        ["vacuum", ..] | ["alter", "system", ..] => true,
        ["create" | "drop", "database" | "tablespace", ..] => true,
        ["alter" | "create" | "drop" | "reindex", ..] => statement.words.contains(&"concurrently"),
        _ => false,
    }
}

fn needs_own_process(statement: &StatementOutline<'_>) -> bool {
    matches!(
        statement.words[..],
        ["copy" | "load", ..] | ["alter" | "drop", "extension", ..]
    )
}

/// A custom parameter such as `app.user` stays defined, also if the body of a function sets it.
fn may_define_a_parameter(sql: &str) -> bool {
    let begins_with_custom_name = |rest: &str| {
        let mut words = rest.split([' ', '\n', '=']);
        let name = words.find(|word| !matches!(*word, "" | "local" | "session"));
        name.is_some_and(|name| name.contains('.'))
    };
    sql.contains("set_config") || sql.split("set ").skip(1).any(begins_with_custom_name)
}

/// Whether the session has another search path than the default one at the end of the file.
fn leaves_search_path(sql: &str, statements: &[StatementOutline<'_>]) -> bool {
    for statement in statements.iter().rev() {
        let text = || {
            sql[statement.offset..]
                .split(';')
                .next()
                .unwrap_or_default()
        };
        match statement.words[..] {
            ["reset", "search_path" | "all"] => return false,
            ["set", "search_path" | "schema", ..] | ["set", "session", "search_path", ..] => {
                let is_default = matches!(statement.words.last(), Some(&("public" | "default")));
                return !is_default || text().contains(',');
            }
            ["select", "set_config" | "pg_catalog.set_config", "false"]
                if text().contains("'search_path'") =>
            {
                return true;
            }
            _ => {}
        }
    }
    false
}

/// Returns what makes the session act as another user than that of its login at the end of the
/// file. `RESET ALL` undoes neither statement.
fn changed_identity(statements: &[StatementOutline<'_>]) -> Option<SessionState> {
    let mut has_role = false;
    let mut has_session_user = false;
    for statement in statements {
        match statement.words[..] {
            ["reset", "role"] => has_role = false,
            ["set", "role", ..] | ["set", "session", "role", ..] => {
                has_role = !matches!(statement.words.last(), Some(&("none" | "default")));
            }
            ["reset", "session", "authorization"]
            | ["set", "session", "authorization", "default"]
            | ["discard", "all"] => {
                has_role = false;
                has_session_user = false;
            }
            ["set", "session", "authorization", ..] => has_session_user = true,
            _ => {}
        }
    }

    if has_session_user {
        Some(SessionState::SessionUser)
    } else {
        has_role.then_some(SessionState::Role)
    }
}

/// A word of the file, which may also be inside a quote, such as the body of a `DO`.
struct ScriptWord {
    text: String,
    line: usize,
}

/// Splits at white space and semicolons, and drops line comments. The end of a block comment counts
/// as a semicolon, and so does the start of the file.
fn split_words(sql: &str) -> Vec<ScriptWord> {
    let spaced = format!(";{sql}").replace("*/", ";").replace(';', " ; ");
    let mut words = Vec::new();
    for (line, text) in (1..).zip(spaced.lines()) {
        let code = text.split("--").next().unwrap_or_default();
        for text in code.split_whitespace().map(str::to_owned) {
            words.push(ScriptWord { text, line });
        }
    }
    words
}

fn has_commit(sql: &str) -> bool {
    let is_commit = |pair: &[ScriptWord]| pair[0].text == ";" && pair[1].text == "commit";
    sql.contains("commit") && split_words(sql).windows(2).any(is_commit)
}

/// Says why `sql`, which is in lower case, must not run. This catches accidents, and is no guard
/// against intent.
pub(super) fn reason_to_refuse(sql: &str, is_existing: bool) -> Option<String> {
    if !sql.contains(r"\c") && !sql.contains("database") {
        return None;
    }
    let words = split_words(sql);
    for index in 1..words.len() {
        let ScriptWord { text, line } = &words[index];
        if matches!(text.as_str(), r"\c" | r"\connect") {
            return Some(format!(
                r"line {line} leaves the test's database with `\connect`"
            ));
        }

        let previous = &words[index - 1];
        let may_begin_statement = previous.line != *line
            || matches!(
                previous.text.as_str(),
                ";" | "begin" | "then" | "else" | "execute"
            );
        if is_existing && may_begin_statement && changes_named_database(&words[index..]) {
            return Some(format!(
                "line {line} creates, drops or alters another database of the existing server"
            ));
        }
    }
    None
}

fn changes_named_database(statement: &[ScriptWord]) -> bool {
    let mut words = statement.iter().map(|word| word.text.as_str());
    let is_computed = |name: &str| {
        name.trim_start_matches('"')
            .starts_with(['%', ':', '\'', '$'])
    };
    matches!(words.next(), Some("create" | "drop" | "alter" | "'alter"))
        && words.next() == Some("database")
        && words
            .find(|word| !matches!(*word, "if" | "exists"))
            .is_some_and(|name| !is_computed(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_marker_or_a_commit_prevents_a_transaction() {
        for sql in [
            "reindex table t; -- a; commit",
            "create temp table t () on\ncommit drop;",
            "a;\n-- no-transaction would be wrong here",
        ] {
            assert!(analyze_script(sql, false).in_transaction, "{sql}");
        }
        for sql in ["begin; commit;", "/* a */ commit", "\n--no-transaction"] {
            assert!(!analyze_script(sql, false).in_transaction, "{sql}");
        }
    }

    #[test]
    fn a_concurrent_index_must_be_alone_in_one_query() {
        for (before, fails) in [
            ("-- no-transaction\n-- a; b\n", false),
            ("-- +goose no transaction\nselect 1;", false),
            ("-- no-transaction\nselect 1;", true),
            ("-- a header\n-- no-transaction\n", true),
            ("commit;", true),
        ] {
            let sql = format!("{before}create unique index concurrently on t (a);");
            assert_eq!(
                analyze_script(&sql, false).fails_in_its_tool,
                fails,
                "{sql}"
            );
        }
    }

    #[test]
    fn the_body_of_a_block_counts() {
        assert!(analyze_script("do $$ begin a; commit; end $$", false).fails_in_its_tool);
        assert!(!analyze_script("begin; do $$ a $$; commit", false).fails_in_its_tool);
        assert!(analyze_script("do $$ set local app.a=1 $$", false).needs_own_process);
        assert!(!analyze_script("update t set a=u.b from u", false).needs_own_process);
    }

    #[test]
    fn only_the_last_search_path_counts() {
        for (sql, is_left) in [
            ("set search_path to \"app\", public; a", true),
            (
                "select pg_catalog.set_config('search_path', '', false)",
                true,
            ),
            ("set search_path = app; reset search_path", false),
            ("set search_path = public", false),
            ("set local search_path = app", false),
        ] {
            let changed = analyze_script(sql, false).leaves_changed;
            assert_eq!(changed == [SessionState::SearchPath], is_left, "{sql}");
        }
    }

    #[test]
    fn only_the_last_identity_counts() {
        use SessionState::{Role, SessionUser};

        for (sql, expected) in [
            ("set role app; a", Some(Role)),
            ("set session role \"app\"; reset all", Some(Role)),
            ("set role app; reset role", None),
            ("set role app; set role to none", None),
            ("set local role app", None),
            ("update users set role = 'admin'", None),
            (
                "set session authorization 'a'; reset role",
                Some(SessionUser),
            ),
            (
                "set session authorization a; reset session authorization",
                None,
            ),
            ("set role a; set session authorization default", None),
        ] {
            let changed = analyze_script(sql, false).leaves_changed;
            assert_eq!(changed, expected.as_slice(), "{sql}");
        }
    }

    #[test]
    fn a_migration_stays_in_its_database() {
        for sql in [r"\c app", r"select 1;\connect app"] {
            assert!(reason_to_refuse(sql, false).is_some(), "{sql}");
        }
        for sql in [
            "\\restrict a\ndrop database if exists dev;",
            "create\ndatabase \"a\"",
            "begin alter database a",
        ] {
            assert!(reason_to_refuse(sql, true).is_some(), "{sql}");
            assert_eq!(reason_to_refuse(sql, false), None, "{sql}");
        }
        for sql in [
            r"\copy t",
            "alter database :dbname",
            "execute 'alter database ' || a",
            "'may drop database a'",
        ] {
            assert_eq!(reason_to_refuse(sql, true), None, "{sql}");
        }
    }
}
