//! Healthy servers, and tests that are wrong. No report may name a node before the failure, not even as a candidate.

use peer::prelude::*;

use crate::clients::{PATIENT, Server};
use crate::report::Report;

async fn assertion() -> peer::Result {
    assert_eq!("ok", "OK", "the test is wrong");
    Ok(())
}

async fn time_out() -> peer::Result {
    let never = tokio::time::timeout(Duration::from_millis(300), std::future::pending::<()>());
    Ok(never.await.map_err(|error| format!("the test is wrong: {error}"))?)
}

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
                    assert!(report.0.contains("the test is wrong") && !report.0.contains("tasks are missing"));
                    assert_eq!(report.first_block(), "");
                }
            }
        )*}
    )*};
}

innocent! {
    order: Shop [assertion time_out];
    newsletter: Shop [assertion time_out];
    reserve: Shop [assertion time_out];
    image: Shop [assertion time_out];
    cache: Shop [assertion time_out];
    reload: Queue [assertion time_out];
    query: Queue [assertion time_out];
    schedule: Queue [assertion time_out];
    submit: Queue [assertion time_out];
    export: Queue [assertion time_out];
    feed: Queue [assertion time_out];
    session: Store [assertion time_out];
    compact: Store [assertion time_out];
    sync: Store [assertion time_out];
    drain: Store [assertion time_out];
}
