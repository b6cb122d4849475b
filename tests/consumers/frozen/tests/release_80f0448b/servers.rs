//! `migrate_with`, `fixtures`, `locale` and the kinds of errors. These tests need PostgreSQL.

use std::fmt::Debug;
use std::hash::Hash;
use std::process::Command;

use peer::servers::{postgres, ErrorKind, MigrationTool, Postgres};

const SCHEMA: &str = "CREATE TABLE orders (item text); CREATE TABLE stamp AS SELECT clock_timestamp()";
const TEA: &str = "tests/release_80f0448b/fixtures/tea.sql";
const UPPER_CASE: &str = "tests/release_80f0448b/fixtures/upper_case.sql";

fn psql(statement: &str) -> Command {
    let mut psql = Command::new("psql");
    psql.args(["--no-psqlrc", "--command", statement]);
    psql
}

async fn migrate(url: &str) -> peer::Result {
    peer::run(psql(SCHEMA).arg(url)).await?;
    Ok(())
}

fn add_milk(url: String) -> Result<(), peer::Error> {
    peer::block_on(peer::run(psql("INSERT INTO orders VALUES ('milk')").arg(url)))?;
    Ok(())
}

#[tokio::test]
async fn a_function_runs_once_and_fixtures_follow_it_in_their_order() -> peer::Result {
    let empty = postgres().migrate_with(migrate).database().await?;
    let filled = postgres().migrate_with(migrate).fixtures([TEA, UPPER_CASE]).database().await?;

    assert_eq!(empty.sql("SELECT count(*) FROM orders").await?, "0");
    assert_eq!(filled.sql("SELECT item FROM orders").await?, "TEA");
    assert_eq!(filled.sql("TABLE stamp").await?, empty.sql("TABLE stamp").await?);
    Ok(())
}

#[tokio::test]
async fn a_command_and_a_synchronous_function_run_in_their_order() -> peer::Result {
    let db = postgres().migrate_with(psql(SCHEMA)).migrate_with(add_milk).database().await?;

    assert_eq!(db.sql("SELECT item FROM orders").await?, "milk");
    Ok(())
}

#[tokio::test]
async fn a_closure_can_capture_values() -> peer::Result {
    let statement = String::from("CREATE TABLE answer AS SELECT 42");
    let tool = move |url: &str| peer::block_on(peer::run(psql(&statement).arg(url))).map(drop);
    let db = postgres().migrate_with(tool).database().await?;

    assert_eq!(db.sql("TABLE answer").await?, "42");
    assert_eq!(db.sql("TABLE missing").await.unwrap_err().kind(), ErrorKind::Statement);
    Ok(())
}

#[tokio::test]
async fn the_kind_of_an_error_names_the_step() {
    let failing_tool = async |_: &str| -> peer::Result { Err("on purpose".into()) };
    let error = postgres().migrate_with(failing_tool).database().await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Migration);

    let error = postgres().fixtures([TEA]).database().await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Fixture);

    let error = postgres().version(999).database().await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::NotInstalled);
}

fn _a_helper_takes_any_tool<Form>(tool: impl MigrationTool<Form>, command: &Command) -> Postgres {
    postgres().locale("en-US").migrate_with(tool).migrate_with(command).migrate_with(|_: &str| {})
}

fn _kinds() -> [impl Copy + Debug + Eq + Hash + Send + Sync; 10] {
    use ErrorKind::*;
    [InvalidInput, NotInstalled, Start, Connection, Database, Migration, Fixture, Statement, TimedOut, Other]
}
