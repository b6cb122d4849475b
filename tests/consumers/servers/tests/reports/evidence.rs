//! Evidence that a report must keep.

use peer::prelude::*;

use crate::clients::{IMPATIENT, Server};
use crate::report::{Head, PACKAGE, Report, case};

async fn cleans_up_before_it_fails(server: Server, bug: &str, operation: &str) -> peer::Result {
    let result = server
        .request(server.start(bug).await?, operation, IMPATIENT)
        .await
        .map_err(|it| it.to_string());
    servers::work(6000).await;
    Ok(result?)
}

case!(
    a_cancelled_request_outlasts_any_delay,
    cleans_up_before_it_fails(Server::Shop, "forgotten_notify", "reserve"),
    |report: Report| {
        report.follows("`Notified`", "forgotten_notify");
        assert_eq!(
            report.durations(),
            3,
            "the wait, its end, and the age of its chain"
        );
    }
);

case!(
    so_does_one_that_still_hangs,
    cleans_up_before_it_fails(Server::Store, "lost_reply", "sync"),
    |report: Report| {
        report.begins_with(Head::Request, "lost_reply");
        assert!(report.durations() >= 2, "the wait and its end");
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
        report.says("the one before it: the term went from 2 to 4");
        let row = report.file("../../index.html");
        assert!(row.contains("`eventually`") && row.contains("the term went from 2 to 4"));
        assert_eq!(
            report
                .field("/headline")
                .matches(report.field("/location"))
                .count(),
            1
        );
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
    let [first, second] = [ct_peer!().await?, ct_peer!().await?];
    is_called.then(|| second.cast(meet, (true,)));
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
        report.begins_with(Head::Node, "is_late");
        report.names("`loaded`");
        assert!(
            !report.file("summary.json").contains("::  ")
                && ![":: ", "::\n"].iter().any(|it| report.text.contains(it))
        );
    }
);

case!(
    a_barrier_names_an_idle_node,
    meets_in_a_call(false),
    |report: Report| {
        assert_eq!(
            (report.head(), report.field("/first_cause/node")),
            (Head::Node, report.node(1))
        );
        report.names("`loaded`");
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
        report.says("std::future::pending::<()>().await;");
    }
}

async fn gets_a_late_error() -> peer::Result {
    let mut client = std::net::TcpStream::connect(("127.0.0.1", Server::Shop.start("").await?))?;
    std::io::Write::write_all(&mut client, b"GET /slow HTTP/1.1\r\nhost: shop\r\n\r\n")?;
    client.peek(&mut [0])?;
    // A client with a pool keeps its connection.
    std::mem::forget(client);
    Err("the status is 503".into())
}

case!(
    an_answered_request_was_slow,
    gets_a_late_error(),
    |report: Report| report.follows("was slow", "slow_answer")
);

async fn waits_for_a_child_process() -> peer::Result {
    let (shop, bank) = (Server::Shop.start("").await?, free_port()?);
    let script = format!(
        "cd '{}'; ./webshop {bank}; exit",
        env!("CARGO_BIN_EXE_webshop").trim_end_matches("webshop")
    );
    ct_peer!({ program: ("sh", ["-c", &script]), ready: Ready::Tcp(bank) }).await?;
    // The request stays open, so that the server keeps its handler.
    let mut client = std::net::TcpStream::connect(("127.0.0.1", shop))?;
    std::io::Write::write_all(
        &mut client,
        format!("GET /rate/{bank} HTTP/1.1\r\nhost: shop\r\n\r\n").as_bytes(),
    )?;
    client.set_read_timeout(Some(Duration::from_secs(1)))?;
    Box::leak(Box::new(client)).peek(&mut [0])?;
    Ok(())
}

case!(
    a_connection_leads_into_a_child_process,
    waits_for_a_child_process(),
    |report: Report| {
        report.follows("the connection leads to `sh`: `./webshop ", "asks_bank");
    }
);

async fn waits_for_a_computation() -> peer::Result {
    Server::Shop
        .request(
            Server::Shop.start("busy_loop").await?,
            "pages",
            Duration::from_secs(1),
        )
        .await
}

case!(
    a_computation_has_its_duration,
    waits_for_a_computation(),
    |report: Report| report.names(" has computed for ")
);
