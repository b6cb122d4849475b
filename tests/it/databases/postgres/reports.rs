//! The reports of tests that have a service with its database.

use std::path::PathBuf;

use peer::prelude::*;
use serde_json::{Value, json};
use support::browser::Browser;
use support::dumps::{bundles, dumping};
use support::installed::installed;
use support::{Folder, command, says};

use super::{postgres, whole_run};

/// Runs a test of this file that fails, as nextest would, so that its shared servers may have other
/// users.
fn fail(name: &str, folder: &Folder) -> (PathBuf, Value) {
    installed("initdb", "postgresql");
    let mut command = dumping(command(std::env::current_exe().unwrap()), folder);
    let ran = whole_run(
        command
            .args(["--ignored", "--exact", &format!("servers::reports::{name}")])
            .env("PEER_KNOWN_MESSAGES", folder.path("record"))
            .env("NEXTEST", "1"),
    );
    let text = ran.failed().text();
    let kept = text.lines().filter_map(|line| {
        line.split_once("its directory: ")
            .or(line.split_once("shared servers: "))
    });
    kept.for_each(|(_, directory)| drop(std::fs::remove_dir_all(directory)));
    let [bundle] = bundles(folder);
    bundle
}

/// The lines that follow the failure, which has two lines and leads.
fn facts(summary: &Value) -> Vec<&str> {
    let cause = summary["cause"].as_str().unwrap();
    assert!(cause.starts_with("peer test "), "{cause}");
    cause.lines().skip(2).collect()
}

/// Starts a client that runs `sql`, and keeps its connection.
async fn client(url: &str, sql: &str) -> peer::Result<Peer> {
    let program = (
        installed("psql", "postgresql"),
        ["-X", url, "-c", "\\echo connected", "-c", sql, "-f", "-"],
    );
    Ok(ct_peer!({ program: program, input: Input::Fed, ready: Ready::Line("connected") }).await?)
}

#[peer_test]
#[ignore = "run by the tests of this file"]
async fn locked_row() -> peer::Result {
    let db = postgres().database().await?;
    db.sql("CREATE TABLE stock AS SELECT 1 AS tea").await?;
    for state in ["state = 'idle in transaction'", "wait_event_type = 'Lock'"] {
        client(db.url(), "BEGIN; UPDATE stock SET tea = 0").await?;
        let query = format!("SELECT count(*) FROM pg_stat_activity WHERE {state}");
        eventually(Duration::from_secs(30), async || {
            db.sql(&query).await.map(|count| count == "1")
        })
        .await?;
    }
    Err("the order is missing".into())
}

#[peer_test]
fn a_row_lock_of_a_shared_server_is_the_first_fact() {
    let (_, summary) = fail("locked_row", &Folder::new());
    says(
        facts(&summary)[0],
        &["`postgres`: `UPDATE waiting`", "`idle in transaction`"],
    );
    assert_eq!(
        [0, 1, 2].map(|at| &summary["nodes"][at]["label"]),
        ["psql#1", "psql#2", "postgres"]
    );
}

#[peer_test]
#[ignore = "run by the tests of this file"]
async fn errors_in_two_databases() -> peer::Result {
    cause_errors_in_two_databases().await?;
    Err("the order is missing".into())
}

#[peer_test]
#[ignore = "run by the tests of this file"]
async fn passes_with_errors_in_two_databases() -> peer::Result {
    cause_errors_in_two_databases().await
}

async fn cause_errors_in_two_databases() -> peer::Result {
    let db = postgres().database().await?;
    db.sql("\\connect postgres\nSELECT * FROM of_a_neighbour")
        .await
        .unwrap_err();
    db.sql("SELECT * FROM of_this_test").await.unwrap_err();
    Ok(())
}

#[peer_test]
fn a_passing_test_makes_only_the_errors_in_its_own_database_known() {
    installed("initdb", "postgresql");
    let folder = Folder::new();
    let mut passing = support::driven!("passes_with_errors_in_two_databases");
    passing.env("PEER_KNOWN_MESSAGES", folder.path("record"));
    whole_run(passing.env("NEXTEST", "1")).passed();

    let (_, summary) = fail("errors_in_two_databases", &folder);
    let facts = facts(&summary);
    assert!(facts[0].contains("of_a_neighbour") && !facts[0].contains("passing tests"));
    says(facts[1], &["of_this_test", "also seen in passing tests"]);
}

#[peer_test]
fn the_error_in_the_database_of_the_test_comes_before_others() {
    let (_, summary) = fail("errors_in_two_databases", &Folder::new());
    says(facts(&summary)[0], &["`postgres` logged", "of_this_test"]);
    says(
        facts(&summary)[1],
        &["perhaps for another test", "of_a_neighbour"],
    );
}

#[peer_test]
#[ignore = "run by the tests of this file"]
async fn healthy_service() -> peer::Result {
    let db = postgres().start().await?;
    db.sql("SELECT * FROM versions").await.unwrap_err();
    let args = ["--bind", "127.0.0.1", "--port", &free_port()?.to_string()].map(str::to_owned);
    ct_peer!({
        program: "redis-server",
        args: args,
        own_dir: true,
        ready: Ready::Line("Ready to accept"),
    })
    .await?;
    let script = r#"echo '{"ts":1,"level":"warn","msg":"no <TLS>","port":7}'; exec cat"#;
    ct_peer!({ program: ("sh", ["-c", script]), input: Input::Fed, ready: Ready::Line("TLS") })
        .await?;
    Err("the test is wrong".into())
}

#[peer_test(timetrap = "off")]
fn a_wrong_test_has_only_its_set_up_and_a_short_page() {
    installed("redis-server", "redis-server");
    installed("chromium", "chromium");
    let folder = Folder::new();
    let (bundle, summary) = fail("healthy_service", &folder);
    let facts = facts(&summary);
    assert!(
        facts.iter().all(|fact| fact.contains("during the set-up")),
        "{facts:#?}"
    );

    let files = summary["files"].as_array().unwrap();
    let copied = Vec::from_iter(files.iter().filter_map(|file| file["path"].as_str()));
    let at = |name| copied.iter().position(|path| path.ends_with(name));
    assert!(
        files.len() > 500 && copied.len() < 30 && at("/PG_VERSION").is_none(),
        "{copied:#?}"
    );
    assert!(
        at("/postmaster.pid").unwrap() < at("/pg_control").unwrap(),
        "{copied:#?}"
    );

    let page = Browser::DESKTOP.inspect(
        &bundle.join("index.html"),
        include_str!("../pages.js"),
        "service",
    );
    assert_eq!(
        page["lanes"],
        json!(["test", "postgres", "redis-server", "sh"])
    );
    says(&page["warnings"], &["WARN no <TLS> port=7"]);
    assert!(
        (1..10).contains(&page["rows"].as_u64().unwrap()),
        "{}",
        page["rows"]
    );
}
