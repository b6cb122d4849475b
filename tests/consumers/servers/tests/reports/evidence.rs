//! Evidence that a report must keep, and defects that must not head it.

use peer::prelude::*;

use crate::clients::{IMPATIENT, Server};
use crate::report::{PACKAGE, Report, case};

async fn cleans_up_before_it_fails(server: Server, bug: &str, operation: &str) -> peer::Result {
    let result = server.request(server.start(bug).await?, operation, IMPATIENT).await.map_err(|it| it.to_string());
    servers::work(6000).await;
    Ok(result?)
}

case!(
    a_cancelled_request_outlasts_any_delay,
    cleans_up_before_it_fails(Server::Shop, "forgotten_notify", "reserve"),
    |report: Report| {
        report.follows("`Notified`", "forgotten_notify");
        report.follows("s before the failure", "forgotten_notify");
    }
);

case!(
    so_does_one_that_still_hangs,
    cleans_up_before_it_fails(Server::Store, "lost_reply", "sync"),
    |report: Report| {
        report.follows("s, until ", "lost_reply");
    }
);

async fn polls_until_an_attempt_hangs() -> peer::Result {
    let mut attempts = 0;
    let look = || {
        attempts += 1;
        async move { if attempts == 1 { Err::<(), _>("the term went from 2 to 4") } else { std::future::pending().await } }
    };
    Ok(eventually(IMPATIENT, look).await?)
}

case!(eventually_shows_its_last_finished_result, polls_until_an_attempt_hangs(), |report: Report| {
    report.says("the last of 2 attempts: it did not finish; the one before it: the term went from 2 to 4");
    let row = report.file("../../index.html");
    assert!(row.contains("`eventually` failed: no success") && row.contains("the term went from 2 to 4"));
});

#[remote]
fn checksum() {
    std::thread::spawn(|| {
        loop {
            std::hint::spin_loop(); // <- checksum
        }
    });
}

async fn is_wrong_beside_a_spin() -> peer::Result {
    ct_peer!().await?;
    ct_peer!().await?.call(checksum, ()).await?;
    Err("a wrong value")?
}

case!(a_spin_on_a_bystander_follows_the_failure, is_wrong_beside_a_spin(), |report: Report| {
    assert_eq!(report.first_block(), "");
    let fact = report.0.split_once("\nperhaps unrelated: `").unwrap().1.split("\n\n").next().unwrap();
    assert!(fact.contains("spins") && Report::has_line(fact, "checksum"));
});

#[remote]
async fn meet(is_late: bool) -> peer::Result {
    if is_late {
        tokio::sync::Notify::new().notified().await; // <- is_late
    }
    Ok(peer::barrier("loaded").among_nodes().timeout(Duration::from_secs(1)).await?)
}

async fn meets_in_a_call(is_called: bool) -> peer::Result {
    let [first, second] = [ct_peer!().await?, ct_peer!().await?];
    is_called.then(|| second.cast(meet, (true,)));
    first.call(meet, (false,)).timeout(crate::clients::PATIENT).await?;
    Ok(())
}

case!(a_barrier_names_the_missing_node_and_its_line, meets_in_a_call(true), |report: Report| {
    report.blames("did not arrive at the barrier `loaded`", "is_late");
    assert!(!report.file("summary.json").contains("::  ") && !report.0.contains("arrived::"));
});

case!(a_barrier_names_an_idle_node, meets_in_a_call(false), |report: Report| {
    assert!(report.proof().contains("-2-") && report.proof().contains("did not arrive at the barrier `loaded`"));
});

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
        assert!(report.first_block().starts_with("the test was still waiting at "));
        assert!(Report::has_line(report.first_block(), "never_woken"));
        report.says(" | std::future::pending::<()>().await;");
    }
}
