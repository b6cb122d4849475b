//! `migrate_with` and `fixtures`: which databases share the result of a tool.

use peer::prelude::*;
use peer::servers::Postgres;
use support::databases::{create_stamp, directory, needs_postgres, postgres, psql, stamp_of};
use support::{needs, says};

use crate::databases::{run_to_the_end, subject_without_limit, under_fake_nextest};

async fn migrate(url: &str) -> peer::Result {
    let url = url.to_owned();
    // The future needs a runtime, and is not `Send`.
    let _local = std::rc::Rc::new(());
    Ok(tokio::task::spawn_blocking(move || create_stamp(&url, "async")).await?)
}

#[peer_test(strict)]
async fn each_form_of_a_tool_runs_once() {
    /// Creates two databases concurrently, each with a new builder.
    async fn assert_runs_once(label: &str, builder: impl Fn() -> Postgres) {
        let (first, second) = tokio::join!(stamp_of(builder()), stamp_of(builder()));
        assert!(first.starts_with(&format!("{label}|")), "{first}");
        assert_eq!(first, second);
    }

    assert_runs_once("async", || postgres().migrate_with(migrate)).await;

    let closure = |url: &str| create_stamp(url, "a");
    assert_runs_once("a", || postgres().migrate_with(closure)).await;
    let similar_closure = |url: &str| create_stamp(url, "b");
    assert_runs_once("b", || postgres().migrate_with(similar_closure)).await;
    let takes_string = |url: String| create_stamp(&url, "c");
    assert_runs_once("c", || postgres().migrate_with(takes_string)).await;
    let returns_future = |url: String| async move { create_stamp(&url, "d") };
    assert_runs_once("d", || postgres().migrate_with(returns_future)).await;

    for label in ["e", "f"] {
        let sql = format!("SELECT '{label}' AS a, random() INTO stamp");
        assert_runs_once(label, || postgres().migrate_with(psql(&sql))).await;
    }
}

#[peer_test]
async fn captured_values_share_nothing() -> peer::Result {
    let fixture = directory(&[("a.sql", "UPDATE stamp SET random = 7")]).join("a.sql");
    let builder = |label: &'static str| {
        let tool = move |url: &str| create_stamp(url, label);
        postgres().fixtures([&fixture]).migrate_with(tool)
    };

    assert_eq!(stamp_of(builder("a")).await, "a|7");
    assert_eq!(stamp_of(builder("b")).await, "b|7");
    assert_eq!(builder("c").start().await?.sql("TABLE stamp").await?, "c|7");
    Ok(())
}

#[peer_test]
async fn own_servers_share_the_result_of_their_tools() -> peer::Result {
    needs::networks().await;
    let _net = peer::Net::create().await?;
    let files = directory(&[("a.sql", "UPDATE stamp SET label = label || ' fixture'")]);
    let builder = postgres()
        .migrate_with(migrate)
        .migrate_with(psql("UPDATE stamp SET label = label || ' command'"));

    let first = builder.clone().start().await?.sql("TABLE stamp").await?;
    says(&first, &["async command|"]);

    let with_fixture = builder.fixtures([files]).start().await?;
    let second = with_fixture.sql("TABLE stamp").await?;
    assert_eq!(second, first.replace('|', " fixture|"));
    Ok(())
}

#[peer_test]
async fn fixtures_start_from_the_migrated_template() {
    let files = directory(&[
        ("a.sql", "UPDATE stamp SET label = label || '+a'"),
        ("b.sql", "UPDATE stamp SET label = label || '+b'"),
    ]);
    let stamp_with = |names: &[&str]| {
        let fixtures = names.iter().map(|name| files.join(name));
        stamp_of(postgres().migrate_with(migrate).fixtures(fixtures))
    };

    let both = stamp_with(&["b.sql", "a.sql"]).await;
    assert_eq!(stamp_with(&[]).await.replace('|', "+b+a|"), both);
    assert_eq!(stamp_with(&["a.sql"]).await.replace('+', "+b+"), both);
}

#[peer_test(timetrap = "off")]
async fn the_next_test_takes_over_from_a_killed_one() {
    needs_postgres();
    let script = r#"! LABEL=killed "$@" && LABEL=second "$@" && LABEL=third "$@"; exit"#;
    let test = subject_without_limit!("expects_the_stamp_of_the_second_test");

    let ran = run_to_the_end(&mut under_fake_nextest(&test, script)).passed();
    assert_eq!(ran.text().matches("1 passed").count(), 2);
}
