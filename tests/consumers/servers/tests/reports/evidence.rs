//! Evidence that a report must keep.

use std::io::Write;

use peer::prelude::*;

use crate::clients::{IMPATIENT, Server};
use crate::report::{Head, PACKAGE, Report, case};

async fn cleans_up_before_it_fails(server: Server, bug: &str, operation: &str) -> peer::Result {
    let port = server.start(bug).await?;
    let result = server
        .request(port, operation, IMPATIENT)
        .await
        .map_err(|error| error.to_string());
    servers::work(6000).await;
    Ok(result?)
}

case!(
    a_cancelled_request_outlasts_any_delay,
    cleans_up_before_it_fails(Server::Shop, "forgotten_notify", "reserve"),
    |report: Report| {
        report.assert_follows_request("`Notified`", "forgotten_notify");
        assert_eq!(
            report.duration_count(),
            3,
            "the wait, its end, and the age of its chain"
        );
    }
);

case!(
    so_does_one_that_still_hangs,
    cleans_up_before_it_fails(Server::Store, "lost_reply", "sync"),
    |report: Report| {
        report.assert_begins_with(Head::Request, "lost_reply");
        assert!(report.duration_count() >= 2, "the wait and its end");
    }
);

async fn polls_until_an_attempt_hangs() -> peer::Result {
    let mut attempts = 0;
    let look = || {
        attempts += 1;
        async move {
            if attempts == 1 {
                Err::<(), _>("the term went from 2 to 4")
            } else {
                std::future::pending().await
            }
        }
    };
    Ok(eventually(IMPATIENT, look).await?)
}

case!(
    eventually_shows_its_last_finished_result,
    polls_until_an_attempt_hangs(),
    |report: Report| {
        report.assert_says("the one before it: the term went from 2 to 4");
        let row = report.file("../../index.html");
        assert!(row.contains("`eventually`"));
        assert!(row.contains("the term went from 2 to 4"));
        let headline = report.field("/headline");
        assert_eq!(headline.matches(report.field("/location")).count(), 1);
    }
);

#[remote]
async fn meet(is_late: bool) -> peer::Result {
    if is_late {
        tokio::sync::Notify::new().notified().await; // <- is_late
    }
    Ok(peer::barrier("loaded")
        .among_nodes()
        .timeout(Duration::from_secs(1))
        .await?)
}

async fn meets_in_a_call(is_called: bool) -> peer::Result {
    let first = ct_peer!().await?;
    let second = ct_peer!().await?;
    if is_called {
        second.cast(meet, (true,));
    }
    first
        .call(meet, (false,))
        .timeout(crate::clients::PATIENT)
        .await?;
    Ok(())
}

case!(
    a_barrier_names_the_missing_node_and_its_line,
    meets_in_a_call(true),
    |report: Report| {
        report.assert_begins_with(Head::Node, "is_late");
        report.assert_finding_names("`loaded`");
        // No path of a function ends with `::`.
        assert!(!report.file("summary.json").contains("::  "));
        report.assert_lacks(":: ");
        report.assert_lacks("::\n");
    }
);

case!(
    a_barrier_names_an_idle_node,
    meets_in_a_call(false),
    |report: Report| {
        assert_eq!(report.head(), Head::Node);
        assert_eq!(report.field("/first_cause/node"), report.node(1));
        report.assert_finding_names("`loaded`");
    }
);

mod an_await_that_nothing_can_wake_has_its_line {
    use super::*;

    async fn helper() {
        std::future::pending::<()>().await; // <- never_woken
    }

    #[peer_test(timetrap = "500ms")]
    #[ignore = "fails; run by `holds`"]
    async fn run() {
        helper().await;
    }

    #[test]
    fn holds() {
        let report = Report::with(module_path!(), &[PACKAGE]);
        assert_eq!(report.head(), Head::Test);
        assert!(Report::has_line(report.first_block(), "never_woken"));
        report.assert_says("std::future::pending::<()>().await;");
    }
}

async fn gets_a_late_error() -> peer::Result {
    let port = Server::Shop.start("").await?;
    let mut client = std::net::TcpStream::connect(("127.0.0.1", port))?;
    client.write_all(b"GET /slow HTTP/1.1\r\nhost: shop\r\n\r\n")?;
    client.peek(&mut [0])?;
    // A client with a pool keeps its connection.
    std::mem::forget(client);
    Err("the status is 503".into())
}

case!(
    an_answered_request_was_slow,
    gets_a_late_error(),
    |report: Report| report.assert_follows_request("was slow", "slow_answer")
);

async fn waits_for_a_child_process() -> peer::Result {
    let shop = Server::Shop.start("").await?;
    let bank = free_port()?;
    let script = format!(
        "cd '{}'; ./webshop {bank}; exit",
        env!("CARGO_BIN_EXE_webshop").trim_end_matches("webshop")
    );
    ct_peer!({ program: ("sh", ["-c", &script]), ready: Ready::Tcp(bank) }).await?;
    // The request stays open, so that the server keeps its handler.
    let mut client = std::net::TcpStream::connect(("127.0.0.1", shop))?;
    let request = format!("GET /rate/{bank} HTTP/1.1\r\nhost: shop\r\n\r\n");
    client.write_all(request.as_bytes())?;
    client.set_read_timeout(Some(Duration::from_secs(1)))?;
    Box::leak(Box::new(client)).peek(&mut [0])?;
    Ok(())
}

case!(
    a_connection_leads_into_a_child_process,
    waits_for_a_child_process(),
    |report: Report| {
        report.assert_follows_request("the connection leads to `sh`: `./webshop ", "asks_bank");
    }
);

async fn waits_for_a_computation() -> peer::Result {
    let port = Server::Shop.start("busy_loop").await?;
    Server::Shop
        .request(port, "pages", Duration::from_secs(1))
        .await
}

case!(
    a_computation_has_its_duration,
    waits_for_a_computation(),
    |report: Report| report.assert_finding_names(" has computed for ")
);
