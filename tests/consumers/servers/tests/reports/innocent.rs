//! Healthy servers, and tests that are wrong. No report may name a node before the failure, not
//! even as a candidate.
//!
//! The ranking accuses more after a time-out than after an assertion, so each server has only one
//! case of the latter.

use peer::prelude::*;

use crate::clients::{PATIENT, Server};
use crate::report::{Head, Report, list};

async fn assertion() -> peer::Result {
    assert_eq!("ok", "OK", "the test is wrong");
    Ok(())
}

async fn time_out() -> peer::Result {
    let never = tokio::time::timeout(Duration::from_millis(300), std::future::pending::<()>());
    Ok(never
        .await
        .map_err(|error| format!("the test is wrong: {error}"))?)
}

/// Each row has a request, the server that answers it, and the ways in which the test then fails.
macro_rules! innocent {
    ($($name:ident: $server:ident [$($end:ident)*];)*) => {$(
        mod $name {$(
            mod $end {
                use super::super::*;

                #[peer_test]
                #[ignore = "fails; run by `accuses_no_node`"]
                async fn run() -> peer::Result {
                    let port = Server::$server.start("").await?;
                    let _idle_client = std::net::TcpStream::connect(("127.0.0.1", port))?;
                    Server::$server.request(port, stringify!($name), PATIENT).await?;
                    $end().await
                }

                #[test]
                fn accuses_no_node() {
                    let report = Report::of(module_path!());
                    report.assert_says("the test is wrong");
                    assert_eq!(report.head(), Head::Nothing);
                    for node in list(&report.summary["nodes"]) {
                        assert!(list(&node["stacks"]).any(|stack| stack["kind"] == "task"), "{node}");
                    }
                    assert!(!report.notes().contains("tasks are missing"), "{}", report.notes());
                }
            }
        )*}
    )*};
}

innocent! {
    order: Shop [assertion time_out];
    newsletter: Shop [time_out];
    reserve: Shop [time_out];
    image: Shop [time_out];
    cache: Shop [time_out];
    reload: Queue [assertion time_out];
    query: Queue [time_out];
    schedule: Queue [time_out];
    submit: Queue [time_out];
    export: Queue [time_out];
    feed: Queue [time_out];
    session: Store [assertion time_out];
    compact: Store [time_out];
    sync: Store [time_out];
    drain: Store [time_out];
}
