//! `migrate_with`, `fixtures` and `locale`.

use std::error::Error as _;
use std::process::Command;

use peer::prelude::*;
use peer::servers::{ErrorKind, Postgres};
use support::installed::installed;
use support::*;

use super::{directory, postgres, under_runner, whole_run};

/// A command that finds its database in libpq's variables.
pub(super) fn psql(sql: &str) -> Command {
    let mut command = Command::new(installed("psql", "postgresql"));
    command.args(["-Xwc", sql]);
    command
}

/// Creates a table whose only row differs for each call.
fn stamp(url: &str, label: &str) {
    let sql = format!("CREATE TABLE stamp AS SELECT '{label}' AS label, random()");
    run(psql(&sql).arg(url)).passed();
}

async fn migrate(url: &str) -> peer::Result {
    let url = url.to_owned();
    // The future needs a runtime, and is not `Send`.
    let _local = std::rc::Rc::new(());
    Ok(tokio::task::spawn_blocking(move || stamp(&url, "async")).await?)
}

async fn stamp_of(builder: Postgres) -> String {
    let db = builder.database().await.unwrap();
    db.sql("TABLE stamp").await.unwrap()
}

#[peer_test(strict)]
async fn each_form_of_a_tool_runs_once() {
    let builders = || {
        let command = |label| psql(&format!("SELECT '{label}' AS a, random() INTO stamp"));
        [
            ("async", postgres().migrate_with(migrate)),
            ("a", postgres().migrate_with(|url: &str| stamp(url, "a"))),
            ("b", postgres().migrate_with(|url: &str| stamp(url, "b"))),
            ("c", postgres().migrate_with(|url: String| stamp(&url, "c"))),
            (
                "d",
                postgres().migrate_with(|url: String| async move { stamp(&url, "d") }),
            ),
            ("e", postgres().migrate_with(command("e"))),
            ("f", postgres().migrate_with(command("f"))),
        ]
    };
    for ((label, first), (_, second)) in builders().into_iter().zip(builders()) {
        let (first, second) = tokio::join!(stamp_of(first), stamp_of(second));
        assert!(first.starts_with(&format!("{label}|")), "{first}");
        assert_eq!(first, second);
    }
}

#[peer_test]
async fn captured_values_share_nothing() -> peer::Result {
    let fixture = directory(&[("a.sql", "UPDATE stamp SET random = 7")]).join("a.sql");
    let builder = |label: &'static str| {
        let tool = move |url: &str| stamp(url, label);
        postgres().fixtures([&fixture]).migrate_with(tool)
    };
    assert_eq!(stamp_of(builder("a")).await, "a|7");
    assert_eq!(stamp_of(builder("b")).await, "b|7");
    assert_eq!(builder("c").start().await?.sql("TABLE stamp").await?, "c|7");
    Ok(())
}

#[peer_test]
async fn own_servers_share_the_result_of_their_tools() -> peer::Result {
    network::require().await?;
    let _net = peer::Net::create().await?;
    let files = directory(&[("a.sql", "UPDATE stamp SET label = label || ' fixture'")]);
    let builder = postgres()
        .migrate_with(migrate)
        .migrate_with(psql("UPDATE stamp SET label = label || ' command'"));
    let first = builder.clone().start().await?.sql("TABLE stamp").await?;
    let second = builder.fixtures([files]).start().await?;
    says(&first, &["async command|"]);
    assert_eq!(
        second.sql("TABLE stamp").await?,
        first.replace('|', " fixture|")
    );
    Ok(())
}

#[peer_test]
async fn fixtures_start_from_the_migrated_template() {
    let files = directory(&[
        ("a.sql", "UPDATE stamp SET label = label || '+a'"),
        ("b.sql", "UPDATE stamp SET label = label || '+b'"),
    ]);
    let with = |names: &[&str]| {
        let fixtures = names.iter().map(|name| files.join(name));
        stamp_of(postgres().migrate_with(migrate).fixtures(fixtures))
    };
    let both = with(&["b.sql", "a.sql"]).await;
    assert_eq!(with(&[]).await.replace('|', "+b+a|"), both);
    assert_eq!(with(&["a.sql"]).await.replace('+', "+b+"), both);
}

#[peer_test]
async fn a_locale_sorts_the_text() -> peer::Result {
    let query = "SELECT least('apple', 'Zoe')";
    let english = postgres().version(15..).locale("en-US");
    assert_eq!(postgres().database().await?.sql(query).await?, "Zoe");
    assert_eq!(english.clone().database().await?.sql(query).await?, "apple");
    assert_eq!(english.start().await?.sql(query).await?, "apple");
    Ok(())
}

#[peer_test]
async fn an_error_has_its_kind_and_its_source() -> peer::Result {
    fn panics(_: &str) {
        panic!("no such column");
    }
    let fails = |_: &str| Err::<(), _>("wrong checksum");
    let typo = directory(&[("1.sql", "typo")]);
    for (builder, kind, expected) in [
        (
            postgres().version(98),
            ErrorKind::NotInstalled,
            "version 98",
        ),
        (
            postgres().locale("xx_XX.UTF-8"),
            ErrorKind::Start,
            "`en-US`",
        ),
        (
            postgres().migrate_with(fails),
            ErrorKind::Migration,
            "wrong checksum",
        ),
        (
            postgres().migrate_with(panics),
            ErrorKind::Migration,
            "no such column",
        ),
        (
            postgres().migrate_with(psql("typo")),
            ErrorKind::Migration,
            "syntax error",
        ),
        (
            postgres().migrations(&typo),
            ErrorKind::Migration,
            "the migration",
        ),
        (
            postgres().fixtures([&typo]),
            ErrorKind::Fixture,
            "the fixture",
        ),
    ] {
        let error = builder.database().await.unwrap_err();
        says(&error, &[expected]);
        assert_eq!(error.kind(), kind, "{error}");
        assert!(error.source().unwrap().is::<peer::Error>());
    }

    let error = postgres()
        .fixtures(["nowhere"])
        .database()
        .await
        .unwrap_err();
    assert_eq!(error.kind(), ErrorKind::InvalidInput);
    assert!(error.source().unwrap().is::<std::io::Error>());

    let unknown = postgres().setting("nonsense", 1).migrate_with(migrate);
    assert_eq!(unknown.start().await.unwrap_err().kind(), ErrorKind::Start);

    let server = postgres().start().await?;
    assert_eq!(
        server.sql("typo").await.unwrap_err().kind(),
        ErrorKind::Statement
    );
    server.stop().await?;
    assert_eq!(
        server.sql("").await.unwrap_err().kind(),
        ErrorKind::Connection
    );
    Ok(())
}

#[peer_test]
#[ignore = "run by another test"]
async fn driven() {
    fn migrate(url: &str) {
        stamp(url, &variable("LABEL"));
        if variable("LABEL") == "killed" {
            super::kill_self();
        }
    }
    says(
        stamp_of(postgres().migrate_with(migrate)).await,
        &["second|"],
    );
}

#[peer_test(timetrap = "off")]
async fn the_next_test_takes_over_from_a_killed_one() {
    installed("initdb", "postgresql");
    let script = r#"! LABEL=killed "$@" && LABEL=second "$@" && LABEL=third "$@"; exit"#;
    let ran = whole_run(&mut under_runner(&driven!("driven", unhurried), script)).passed();
    assert_eq!(ran.text().matches("1 passed").count(), 2);
}
