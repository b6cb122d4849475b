//! `PEER_POSTGRES_URL`, which names a server that the driving test has started.

use peer::prelude::*;
use support::*;

use super::databases::{connect, schema};
use super::{directory, postgres, whole_run};

#[peer_test]
#[ignore = "run by another test"]
async fn driven() -> peer::Result {
    let db = schema().await?.database().await?;
    assert_eq!((db.user(), db.password()), ("ci", "hush/@"));
    assert!(db.url().ends_with("?application_name=shop"));
    says(postgres().version(99).database().await.unwrap_err(), &["PEER_POSTGRES_URL", "version 99"]);
    says(postgres().setting("work_mem", 64).database().await.unwrap_err(), &["`setting`", "PEER_POSTGRES_URL"]);
    says(postgres().migrations(directory(&[("1.sql", "typo")])).database().await.unwrap_err(), &["1.sql"]);
    connect(&db).await?;
    db.sql(variable("SQL")).await?;
    Ok(())
}

#[peer_test(timetrap = "off")]
async fn only_the_database_of_a_failed_test_is_added() -> peer::Result {
    let server = postgres().setting("fsync", "off").start().await?;
    server.sql("CREATE USER ci CREATEDB PASSWORD 'hush/@'; CREATE DATABASE peer_foreign OWNER ci").await?;
    let start = |password: &str, sql: &str| {
        let url = format!("postgres://ci:{password}@127.0.0.1:{}?application_name=shop", server.port("db"));
        let mut tests = driven!("driven", unhurried);
        tests.env("PEER_POSTGRES_URL", url).env("SQL", sql);
        std::thread::spawn(move || whole_run(&mut tests))
    };
    let runs = [start("hush%2F%40", "TABLE orders"), start("hush%2F%40", "TABLE missing"), start("hush", "")];
    let [passed, failed, refused] = runs.map(|run| run.join().unwrap());
    for ran in [&passed, &failed, &refused] {
        assert!(!ran.text().contains("hush"), "{}", ran.text());
    }
    passed.passed();
    refused.failed().says(&["PEER_POSTGRES_URL", "password authentication failed"]);
    let left = server.sql("SELECT datname FROM pg_database WHERE datname ~ '^peer_' ORDER BY 1").await?;
    let ["peer_foreign", kept] = Vec::from_iter(left.lines())[..] else { panic!("{left}") };
    failed.failed().says(&[kept, r#"relation "missing""#]);
    Ok(())
}
