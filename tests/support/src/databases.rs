//! What the tests of `peer::servers` share with their subjects.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use peer::prelude::*;
use peer::servers::{Database, Postgres, Redis, Template};
use rustix::process::{Signal, getpid, kill_process};

use crate::deadline::DEADLINE;
use crate::installed::installed;
use crate::process::run;

/// A table that shows only the rows of tenant 1, and has no policy for inserts.
pub const NOTES: &str = "
    CREATE TABLE notes AS SELECT generate_series(1, 2) AS tenant;
    CREATE POLICY own ON notes FOR SELECT USING (tenant = 1);
    ALTER TABLE notes ENABLE ROW LEVEL SECURITY;";

/// Applies the policy of [`NOTES`] to the owner of the table, too.
pub const FORCE_POLICY: &str = "ALTER TABLE notes FORCE ROW LEVEL SECURITY;";

/// A statement that the policy of [`NOTES`] forbids.
pub const INSERT_NOTE: &str = "INSERT INTO notes VALUES (1)";

// The three steps of a data migration.
pub const CREATE_USERS: &str = "CREATE TABLE users (name text)";
pub const INSERT_USERS: &str = "INSERT INTO users VALUES ('ada'), ('bob')";
pub const CAPITALIZE_USERS: &str = "UPDATE users SET name = upper(name)";

/// Ignores the test if PostgreSQL is missing.
pub fn needs_postgres() {
    installed("initdb", "postgresql");
}

/// Ignores the test if Redis is missing.
pub fn needs_redis() {
    installed("redis-server", "redis-server");
}

/// Like `peer::servers::postgres`, but ignores the test if PostgreSQL is missing.
pub fn postgres() -> Postgres {
    needs_postgres();
    peer::servers::postgres()
}

/// Like `peer::servers::redis`, but ignores the test if Redis is missing.
pub fn redis() -> Redis {
    needs_redis();
    peer::servers::redis()
}

/// Writes files into a new directory of the test. Each has a name and a text.
pub fn directory(files: &[(&str, &str)]) -> PathBuf {
    let directory = priv_dir().unwrap().join(peer::random_name("files"));
    fs::create_dir(&directory).unwrap();
    for (name, text) in files {
        let path = directory.join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    directory
}

/// Adds a migration file, `1.sql`, with this text.
pub fn with_migration(builder: Postgres, sql: &str) -> Postgres {
    builder.migrations(directory(&[("1.sql", sql)]))
}

/// A command that runs `sql`. It finds its database in a further argument, or in libpq's variables.
pub fn psql(sql: &str) -> Command {
    let mut command = Command::new(installed("psql", "postgresql"));
    command.args(["-Xwc", sql]);
    command
}

/// Runs statements that must succeed.
pub fn run_sql(url: &str, sql: &str) {
    run(psql(sql).arg(url)).passed();
}

/// A migration that creates [`NOTES`], with a policy that also applies to its owner.
pub fn create_protected_notes(url: &str) {
    run_sql(url, &format!("{NOTES}{FORCE_POLICY}"));
}

/// Creates the table `stamp`. Its only row has the label and a random number, which tells whether
/// two databases come from the same call.
pub fn create_stamp(url: &str, label: &str) {
    let sql = format!("CREATE TABLE stamp AS SELECT '{label}' AS label, random()");
    run_sql(url, &sql);
}

/// Creates a database, and returns the row that [`create_stamp`] has written.
pub async fn stamp_of(builder: Postgres) -> String {
    let db = builder.database().await.unwrap();
    db.sql("TABLE stamp").await.unwrap()
}

/// Opens a connection that outlives the scope of the caller, and ends when the server closes it.
pub async fn leave_connection_open(db: &Database) -> peer::Result {
    // A deserialized handle does not keep the database alive.
    let handle: Database = serde_json::from_value(serde_json::to_value(db)?)?;
    std::thread::spawn(move || peer::block_on(handle.sql("SELECT pg_sleep(500)")));

    let sleepers = "SELECT 1 FROM pg_stat_activity \
                    WHERE datname = current_database() AND wait_event = 'PgSleep'";
    wait_for_answer(db, sleepers, "1").await
}

/// Repeats a query until it returns `expected`.
pub async fn wait_for_answer(db: &Database, query: &str, expected: &str) -> peer::Result {
    eventually(DEADLINE, || async {
        db.sql(query).await.map(|rows| rows == expected)
    })
    .await?;
    Ok(())
}

/// Creates a template with the table `orders`. It is hard to copy: the table is found only through
/// a setting of the database, which needs quotes, and a client is still connected.
pub async fn create_orders_template() -> peer::Result<Template> {
    let db = peer::servers::postgres().database().await?;
    db.sql(r#"CREATE SCHEMA "a, b"; CREATE TABLE "a, b".orders (id int PRIMARY KEY)"#)
        .await?;
    let name = db.name();
    db.sql(format!(
        r#"ALTER DATABASE {name} SET search_path = public, "a, b""#
    ))
    .await?;

    leave_connection_open(&db).await?;
    Ok(db.into_template().await?)
}

pub fn kill_own_process() {
    kill_process(getpid(), Signal::KILL).unwrap();
}
