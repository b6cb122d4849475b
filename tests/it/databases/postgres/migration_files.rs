//! The sessions, the transactions and the hints of `migrations`.

use peer::prelude::*;
use support::databases::{directory, needs_postgres, postgres};
use support::dumps::dumping;
use support::installed::installed;
use support::runs::assert_has_line;
use support::{Folder, Ran, command, ended, run, says};

use crate::databases::postgres::assert_no_note;
use crate::databases::{run_to_the_end, subject_without_limit};

#[peer_test]
async fn files_share_a_backend_but_no_state() -> peer::Result {
    let record = "INSERT INTO seen SELECT pg_backend_pid(), current_setting('work_mem')";
    let changes =
        "SET work_mem = '7MB'; CREATE TEMP TABLE seen (); SET ROLE pg_monitor -- it's all";
    let files = directory(&[
        (
            "1.sql",
            &format!("CREATE TABLE seen (pid int, memory text); {record}; {changes}"),
        ),
        ("2.sql", &format!("-- no-transaction\nBEGIN; {record}")),
        (
            "3.sql",
            &format!("{record}; ALTER DATABASE :DBNAME SET work_mem = '9MB'"),
        ),
        ("4.sql", record),
        ("5.sql", "\\ir included\n\\q"),
        ("included", record),
    ]);

    let db = postgres().migrations(files).database().await?;
    let query = "SELECT memory, count(*), count(DISTINCT pid) FROM seen GROUP BY 1 ORDER BY 1";
    assert_eq!(db.sql(query).await?, "4MB|2|1\n9MB|2|2");
    Ok(())
}

#[peer_test]
async fn a_broken_file_fails_by_its_name() {
    for (sql, expected) in [
        ("SELECT (1", "syntax error"),
        ("SELECT 'a", "unterminated"),
        ("/* a", "unterminated"),
        ("\n\nSELECT 1 / 0;", "ends in line 3"),
        ("DELETE FROM _sqlx_migrations", "`migrate_with`"),
    ] {
        let files = directory(&[("1.sql", "SELECT\n1;"), ("2.sql", sql), ("3.sql", "")]);
        let error = postgres().migrations(files).database().await.unwrap_err();
        says(error, &["2.sql` failed", expected]);
    }
}

#[peer_test]
async fn a_test_may_end_the_sessions_of_the_run() -> peer::Result {
    let builder = postgres().setting("cluster_name", "terminated");
    let others = "FROM pg_stat_activity WHERE datname = 'postgres'";
    let first = builder.clone().database().await?;
    let session = first.sql(format!("SELECT pid {others}")).await?;
    builder.clone().database().await?;
    assert_eq!(first.sql(format!("SELECT pid {others}")).await?, session);

    first
        .sql(format!("SELECT pg_terminate_backend(pid) {others}"))
        .await?;
    ended(session.parse()?).await;
    builder.database().await?;
    Ok(())
}

#[peer_test]
async fn a_migration_loses_its_transaction_only_if_the_server_objects() -> peer::Result {
    let files = directory(&[
        ("1.sql", "CREATE TYPE e AS ENUM (); CREATE TABLE t (a e)"),
        (
            "2.sql",
            "ALTER TYPE e ADD VALUE 'a'; REINDEX TABLE t; LOCK t",
        ),
        (
            "3.sql",
            "ALTER TYPE e ADD VALUE 'b'; INSERT INTO t VALUES ('b')",
        ),
        (
            "4.sql",
            "INSERT INTO t VALUES ('a'); DO $$ BEGIN COMMIT; END $$",
        ),
        ("5.sql", "VACUUM t"),
    ]);

    let db = postgres().migrations(files).database().await?;
    assert_eq!(db.sql("TABLE t").await?, "b\na");
    Ok(())
}

#[peer_test]
async fn a_dump_is_a_migration_on_the_same_server() -> peer::Result {
    let db = postgres().database().await?;
    db.sql("CREATE TABLE notes AS SELECT 'größe' AS note")
        .await?;
    let mut pg_dump = command(installed("pg_dump", "postgresql"));
    let dump = run(pg_dump.arg(db.url())).passed().stdout;

    let files = directory(&[
        ("dump.sql", &dump.replace('\n', "\r\n")),
        ("a.sql", "INSERT INTO notes VALUES ('b')"),
    ]);
    let copy = postgres()
        .version(12..)
        .migrations(files.join("dump.sql"))
        .migrations(files.join("a.sql"))
        .database()
        .await?;
    assert_eq!(copy.sql("TABLE notes").await?, "größe\nb");
    assert_eq!(copy.port(), db.port());
    Ok(())
}

/// Runs a test that applies these migrations, and then runs `sql`.
fn run_with_migrations(files: &[(&str, &str)], sql: &str) -> Ran {
    needs_postgres();
    let folder = Folder::new();
    let mut test = dumping(subject_without_limit!("migrates_two_databases"), &folder);
    test.env("MIGRATIONS", directory(files)).env("SQL", sql);
    run_to_the_end(test.env("PEER_FULL_REPORT", "1"))
}

const CREATE_TABLE: &str = "CREATE TABLE t (a int);";
const CREATE_INDEX: &str = "CREATE INDEX CONCURRENTLY ON t (a);";

#[peer_test(timetrap = "off")]
async fn each_difference_to_a_tool_gets_one_line() {
    let files = [
        ("1_a.sql", CREATE_TABLE),
        ("2_a.sql", CREATE_INDEX),
        (
            "2_b.sql",
            &format!("-- no-transaction\n{CREATE_INDEX}{CREATE_INDEX}"),
        ),
        ("3_a.sql", "SET search_path = app, public"),
        ("4_a.sql", "SET ROLE pg_monitor"),
        ("seed.sql", "ALTER DATABASE postgres SET timezone = 'CET'"),
    ];
    let ran = run_with_migrations(&files, "CREATE TABLE _sqlx_migrations ()").passed();

    for hint in [
        "2_a.sql`: it cannot",
        "2_b.sql`: it cannot",
        "equal versions",
        "3_a.sql`: its `search_path`",
        "4_a.sql`: its `SET ROLE`",
        "`seed.sql`",
        "`_sqlx_migrations`",
    ] {
        assert_has_line(&ran.text(), &[hint, "`migrate_with`"]);
    }
    assert_eq!(ran.text().matches("`migrate_with`").count(), 7);
    ran.says(&["of the database `postgres`, which the tests do not use"]);
}

#[peer_test(timetrap = "off")]
async fn a_folder_that_follows_its_tool_gets_no_line() {
    let files = [
        (
            "2024-01-01-120000_a/up.sql",
            &*format!("-- Down migration:\n-- DROP TABLE t;\n{CREATE_TABLE}"),
        ),
        ("2024-01-02_a/up.sql", "SET ROLE pg_monitor; RESET ROLE"),
        ("2024-02-01_b/up.sql", CREATE_INDEX),
        ("2024-02-01_b/metadata.toml", "run_in_transaction = false"),
    ];
    assert_no_note(&run_with_migrations(&files, "CREATE TABLE own ()").passed());
}

#[peer_test(timetrap = "off")]
async fn a_report_has_the_hint_but_no_error_of_a_first_attempt() {
    let log = "DO $$ BEGIN RAISE LOG 'of the template'; END $$";
    let files = [
        ("1.sql", CREATE_TABLE),
        ("2.sql", CREATE_INDEX),
        ("3.sql", log),
    ];
    let text = run_with_migrations(&files, "CREATE TABLE _sqlx_migrations (); SELECT 1")
        .failed()
        .text();
    assert_has_line(&text, &["`_sqlx_migrations`", "`migrate_with`"]);
    assert!(!text.contains("inside a transaction block"), "{text}");
    assert!(!text.contains("of the template"), "{text}");
}
