//! The options of a database, and the errors for wrong ones.

use std::error::Error as _;

use peer::prelude::*;
use peer::servers::{Database, ErrorKind, Postgres};
use support::databases::{create_stamp, directory, postgres, psql};
use support::installed::installed;
use support::{command, run, says};

#[peer_test]
async fn only_the_own_rules_of_a_suite_admit_clients_without_a_password() -> peer::Result {
    let log_in_with_wrong_password = |db: &Database| {
        let url = db.url().replace(db.password(), "wrong");
        run(command(installed("psql", "postgresql")).args(["-Xwc", "", &url]))
    };
    let db = postgres().database().await?;
    log_in_with_wrong_password(&db).says(&["password authentication failed"]);

    let files = directory(&[("pg_hba.conf", "host all all 127.0.0.1/32 trust\n")]);
    let db = postgres()
        .files([files.join("pg_hba.conf")])
        .setting("shop.motto", "it's a-b=c")
        .database()
        .await?;
    log_in_with_wrong_password(&db).passed();
    assert_eq!(db.sql("SHOW shop.motto").await?, "it's a-b=c");

    let mode = "CREATE TABLE m (m int); COPY m FROM PROGRAM 'stat -c %a pg_hba.conf'; TABLE m";
    assert_eq!(db.sql(mode).await?, "600");
    Ok(())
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
async fn mistakes_are_named() {
    async fn assert_refused(builder: Postgres, expected: &[&str]) {
        says(builder.database().await.unwrap_err(), expected);
    }

    let missing_version = [
        "version 99",
        "postgres` has version",
        "apt-get install postgresql-99",
    ];
    assert_refused(postgres().version(99), &missing_version).await;

    let missing_folder = postgres().migrations("nowhere");
    assert_refused(missing_folder, &["`migrations`", "/nowhere"]).await;

    let empty_folder = postgres().migrations(directory(&[]));
    assert_refused(empty_folder, &["has no migrations"]).await;

    let files = directory(&[("1.sql", "typo"), ("2.sql", r"\c app")]);
    assert_refused(postgres().migrations(files), &["2.sql", r"`\connect`"]).await;

    let reserved_setting = postgres().setting("Listen-Addresses", "localhost");
    assert_refused(reserved_setting, &["`listen_addresses` is refused"]).await;

    let unknown_setting = postgres().setting("work_men", 1);
    assert_refused(unknown_setting, &["unrecognized configuration parameter"]).await;

    let with_start_options = postgres().options(|options| options);
    assert_refused(with_start_options, &["`options`", "`start()`"]).await;
}

#[peer_test]
async fn an_error_has_its_kind_and_its_source() -> peer::Result {
    async fn assert_fails(builder: Postgres, kind: ErrorKind, expected: &str) {
        let error = builder.database().await.unwrap_err();
        says(&error, &[expected]);
        assert_eq!(error.kind(), kind, "{error}");
        assert!(error.source().unwrap().is::<peer::Error>());
    }

    fn panics(_: &str) {
        panic!("no such column");
    }

    let missing_version = postgres().version(98);
    assert_fails(missing_version, ErrorKind::NotInstalled, "version 98").await;
    let unknown_locale = postgres().locale("xx_XX.UTF-8");
    assert_fails(unknown_locale, ErrorKind::Start, "`en-US`").await;

    let failing_function = postgres().migrate_with(|_: &str| Err::<(), _>("wrong checksum"));
    assert_fails(failing_function, ErrorKind::Migration, "wrong checksum").await;
    let panicking_function = postgres().migrate_with(panics);
    assert_fails(panicking_function, ErrorKind::Migration, "no such column").await;
    let failing_command = postgres().migrate_with(psql("typo"));
    assert_fails(failing_command, ErrorKind::Migration, "syntax error").await;

    let typo = directory(&[("1.sql", "typo")]);
    let broken_migration = postgres().migrations(&typo);
    assert_fails(broken_migration, ErrorKind::Migration, "the migration").await;
    let broken_fixture = postgres().fixtures([&typo]);
    assert_fails(broken_fixture, ErrorKind::Fixture, "the fixture").await;

    let error = postgres()
        .fixtures(["nowhere"])
        .database()
        .await
        .unwrap_err();
    assert_eq!(error.kind(), ErrorKind::InvalidInput);
    assert!(error.source().unwrap().is::<std::io::Error>());

    let unknown_setting = postgres()
        .setting("nonsense", 1)
        .migrate_with(|url: &str| create_stamp(url, "unused"));
    let error = unknown_setting.start().await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Start);

    let server = postgres().start().await?;
    let error = server.sql("typo").await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Statement);

    server.stop().await?;
    let error = server.sql("").await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Connection);
    Ok(())
}
