//! The database of a plain test whose failure libtest hides, and a migration that hangs.

use std::error::Error;
use std::io::Read;
use std::process::Command;

use peer::prelude::*;
use peer::servers::{postgres, redis};
use support::dumps::{below, dumping, text};
use support::wording::STILL_RUNNING;
use support::{DEADLINE, Folder, driven, run, says, test_name, variable};

#[tokio::test]
#[ignore = "run by another test"]
async fn stores_an_order() -> Result<(), Box<dyn Error>> {
    let cache = redis().database().await?;
    cache.command(["SET", "order", "green tea"]).await?;
    let db = postgres().database().await?;
    db.sql("CREATE TABLE orders AS SELECT 'green tea'").await?;
    db.sql(variable("SQL")).await?;
    Ok(())
}

/// Runs after [`stores_an_order`], whose database still waits for the result of the run. Its Redis
/// database does not.
#[test]
#[ignore = "run by another test"]
fn then_finds_it_closed() {
    let query = "SELECT datallowconn FROM pg_database WHERE datname ~ 'stores_an_order'";
    let mut psql = Command::new(support::installed::installed("psql", "postgresql"));
    psql.args(["-XtAc", query, &variable("PEER_POSTGRES_URL")]);
    assert_eq!(psql.output().unwrap().stdout, b"f\n");

    let cache = peer::block_on(redis().database()).unwrap();
    assert_eq!(cache.number(), 1);
}

#[peer_test(timetrap = "off")]
async fn a_hidden_failure_keeps_its_database_and_a_pass_does_not() -> peer::Result {
    let server = postgres().setting("fsync", "off").start().await?;
    let cache = redis().setting("databases", 2).start().await?;
    let count = "SELECT count(*) FROM pg_database WHERE datname ~ 'stores_an_order'";
    let folder = Folder::new();
    let run_both = |sql: &str| {
        let mut tests = dumping(support::command(std::env::current_exe().unwrap()), &folder);
        let names = ["stores_an_order", "then_finds_it_closed"];
        tests.args(["--ignored", "--exact", "--test-threads=1"]);
        tests.args(names.map(|name| test_name(module_path!(), name)));
        tests.env("PEER_REDIS_URL", cache.url());
        tests.env("TMPDIR", folder.path(""));
        run(tests.env("PEER_POSTGRES_URL", server.url()).env("SQL", sql))
    };

    run_both("TABLE orders").passed();
    assert_eq!(server.sql(count).await?, "0");
    assert!(!folder.path("dumps").exists());

    run_both("TABLE missing").failed().says(&["--exact NAME"]);
    assert_eq!(server.sql(format!("{count} AND datallowconn")).await?, "1");
    let files = below(&folder.path("dumps"));
    let is_dump = |file: &&std::path::PathBuf| file.extension() == Some("sql".as_ref());
    says(text(files.iter().find(is_dump).unwrap()), &["green tea"]);
    Ok(())
}

fn migrate_until_input_ends(_: &str) -> std::io::Result<usize> {
    std::io::stdin().read(&mut [0])
}

/// The line of the read above.
const WAIT_LINE: u32 = line!() - 4;

#[peer_test]
#[ignore = "run by another test"]
async fn migrates_slowly() -> peer::Result {
    let mut psql = Command::new(support::installed::installed("psql", "postgresql"));
    psql.args(["-Xwc", "SELECT pg_sleep(600)"]);
    let builder = postgres().migrate_with(migrate_until_input_ends);
    builder.migrate_with(psql).database().await?;
    Ok(())
}

#[peer_test(timetrap = "off")]
async fn a_hanging_migration_tool_says_where_it_waits() -> peer::Result {
    let server = postgres().setting("fsync", "off").start().await?;
    let mut test = driven!("migrates_slowly", unhurried);
    test.env("PEER_TIMETRAP_FACTOR", "0.1");
    test.env("PEER_POSTGRES_URL", server.url());
    let test = peer::start_link(StartOptions::from(&test).input(Input::Fed)).await?;

    test.wait_for_line(STILL_RUNNING).timeout(DEADLINE).await?;
    if peer_inspect::CAN_INSPECT {
        let location = format!("{}:{WAIT_LINE}", file!());
        test.wait_for_line(&location).timeout(DEADLINE).await?;
    }

    test.end_input()?;
    test.wait_for_line("pg_sleep(600)")
        .timeout(DEADLINE)
        .await?;
    test.kill().await?;
    Ok(())
}
