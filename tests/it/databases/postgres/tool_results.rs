//! A failure that a migration function returns inside `Ok`.

use std::fmt::Debug;
use std::io;
use std::process::{ExitStatus, Output};

use peer::prelude::*;
use peer::servers::{ErrorKind, Postgres};
use support::databases::{needs_postgres, postgres, psql};
use support::runs::assert_has_line;
use support::{DEADLINE, says};

use crate::databases::{run_to_the_end, subject_without_limit};

/// The error type of a library.
#[derive(Debug)]
struct WrongChecksum;

fn status(sql: &str, url: &str) -> io::Result<ExitStatus> {
    Ok(output(sql, url)?.status)
}

fn output(sql: &str, url: &str) -> io::Result<Output> {
    psql(sql).arg(url).output()
}

/// A user's helper that requires nothing of the value.
fn with_any_value<T, E: Debug + 'static>(
    migrate: impl Fn(&str) -> Result<T, E> + Send + Sync + 'static,
) -> Postgres {
    postgres().migrate_with(migrate)
}

#[peer_test(strict)]
async fn a_failure_inside_ok_fails_the_database() {
    let in_task = async |_: &str| tokio::spawn(async { Err::<u8, _>(WrongChecksum) }).await;
    let with_limit = async |url: String| {
        tokio::time::timeout(DEADLINE, async move { status("typo", &url) }).await
    };

    for (builder, expected) in [
        (with_any_value(|url| status("typo", url)), "exit status: 1"),
        (with_any_value(|url| output("typo", url)), "syntax error"),
        (postgres().migrate_with(with_limit), "exit status: 1"),
        (postgres().migrate_with(in_task), "WrongChecksum"),
    ] {
        let error = builder.database().await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Migration);
        says(error, &[expected]);
    }
}

#[peer_test(strict)]
async fn a_success_inside_ok_is_silent() -> peer::Result {
    let in_task = async |url: String| {
        let create = move || status("CREATE TABLE t ()", &url).map(|status| status.success());
        tokio::task::spawn_blocking(create).await
    };

    for builder in [
        with_any_value(|url| status("CREATE TABLE t ()", url)),
        postgres().migrate_with(in_task),
    ] {
        builder.database().await?.sql("TABLE t").await?;
    }
    Ok(())
}

#[peer_test(timetrap = "off")]
async fn a_value_that_cannot_be_examined_warns() {
    needs_postgres();
    let mut test = subject_without_limit!("returns_a_list_of_statuses");
    let text = run_to_the_end(&mut test).passed().text();
    assert_has_line(&text, &["warning (setup)", "ExitStatus"]);
}
