//! Tests under libtest: the database of a plain test, whose result libtest hides, and a migration
//! that hangs.

use std::process::Command;

use peer::prelude::*;
use support::databases::{needs_postgres, redis};
use support::dumps::text;
use support::dumps::{below, bundles, dumping};
use support::wording::STILL_RUNNING;
use support::{DEADLINE, Folder, Harness, command, root, run, says, test_name};

use crate::databases::postgres::start_existing_server;
use crate::databases::run_to_the_end;

/// The file of the subjects, relative to the root of the repository.
const SUBJECTS_FILE: &str = "tests/fixtures/under_libtest/databases/postgres/under_libtest.rs";

fn subject(name: &str) -> Command {
    Harness::Libtest.subject_without_limit(&test_name(module_path!(), name))
}

#[peer_test(timetrap = "off")]
fn a_plain_test_that_runs_alone_gets_a_dump() {
    needs_postgres();
    let folder = Folder::new();
    run_to_the_end(&mut dumping(subject("returns_its_own_error"), &folder)).failed();

    let [(bundle, summary)] = bundles(&folder);
    let dump = bundle.join(summary["attachments"][0].as_str().unwrap());
    says(text(dump), &["green tea"]);
}

#[peer_test(timetrap = "off")]
async fn a_hidden_failure_keeps_its_database_and_a_pass_does_not() -> peer::Result {
    let server = start_existing_server().await?;
    let cache = redis().setting("databases", 2).start().await?;
    let folder = Folder::new();
    let run_both = |sql: &str| {
        let mut tests = dumping(command(Harness::Libtest.executable()), &folder);
        tests
            .args(["--exact", "--test-threads=1"])
            .arg(test_name(module_path!(), "stores_an_order"))
            .arg(test_name(module_path!(), "then_finds_it_closed"))
            .env("PEER_POSTGRES_URL", server.url())
            .env("PEER_REDIS_URL", cache.url())
            .env("TMPDIR", folder.path(""))
            .env("SQL", sql);
        run(&mut tests)
    };
    let count = "SELECT count(*) FROM pg_database WHERE datname ~ 'stores_an_order'";

    run_both("TABLE orders").passed().says(&["2 passed"]);
    assert_eq!(server.sql(count).await?, "0");
    assert!(!folder.path("dumps").exists());

    run_both("TABLE missing").failed().says(&["--exact NAME"]);
    assert_eq!(server.sql(format!("{count} AND datallowconn")).await?, "1");
    let files = below(&folder.path("dumps"));
    let dump = files
        .iter()
        .find(|file| file.extension() == Some("sql".as_ref()));
    says(text(dump.unwrap()), &["green tea"]);
    Ok(())
}

/// The source location at which the subject's migration function waits.
fn location_of_wait() -> String {
    let source = text(root().join(SUBJECTS_FILE));
    let index = source
        .lines()
        .position(|line| line.contains("stdin().read("));
    format!("{SUBJECTS_FILE}:{}", index.unwrap() + 1)
}

#[peer_test(timetrap = "off")]
async fn a_hanging_migration_tool_says_where_it_waits() -> peer::Result {
    let server = start_existing_server().await?;
    let mut test = subject("migrates_slowly");
    test.env("PEER_TIMETRAP_FACTOR", "0.1");
    test.env("PEER_POSTGRES_URL", server.url());
    let test = peer::start_link(StartOptions::from(&test).input(Input::Fed)).await?;

    test.wait_for_line(STILL_RUNNING).timeout(DEADLINE).await?;
    if peer_inspect::CAN_INSPECT {
        let location = location_of_wait();
        test.wait_for_line(&location).timeout(DEADLINE).await?;
    }

    test.end_input()?;
    test.wait_for_line("pg_sleep(600)")
        .timeout(DEADLINE)
        .await?;
    test.kill().await?;
    Ok(())
}
