//! A step waits for work in progress, or the test says that it did not.
#![allow(
    clippy::disallowed_methods,
    reason = "the sleeps belong to the programs under test"
)]

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::thread;

use peer::Clocks;
use peer::prelude::*;
use support::clocks::jobs::{
    Answer, Job, LONG_PATIENCE, Outcome, outcomes, outcomes_of_hourly, outcomes_over_delayed_link,
    repeat, tcp_server, udp_server, unix_server,
};
use support::clocks::{HOUR, MINUTE, SECOND, hours_ahead};
use support::{DEADLINE, needs, run, says, under_main};

use crate::clocks::notes::{only_note_or_warning, only_warning};

const LATENCY: Duration = Duration::from_millis(30);

#[peer_test(nodes = 5, clocks, strict, timetrap = "3m")]
async fn a_run_waits_for_a_server_outside_of_its_clocks(nodes: Nodes) -> peer::Result {
    let jobs = [
        Job::AskTcp(tcp_server(Answer::After(LATENCY))),
        Job::ConnectAndAsk(tcp_server(Answer::After(LATENCY))),
        Job::ConnectAndAsk(tcp_server(Answer::InTwoParts(LATENCY))),
        Job::AskUnix(unix_server(Answer::After(LATENCY))),
        Job::AskUdp(udp_server((Ipv4Addr::LOCALHOST, 0).into(), LATENCY)),
    ];
    let mut runs = Vec::new();
    for (node, job) in nodes.iter().cloned().zip(jobs) {
        let hourly = async move { outcomes_of_hourly(&node, job, LONG_PATIENCE).await };
        runs.push(tokio::spawn(hourly));
    }

    for (index, run) in runs.into_iter().enumerate() {
        assert_eq!(run.await??, [Outcome::Completed; 3], "job {index}");
    }
    Ok(())
}

#[peer_test(nodes = 1, clocks, strict)]
async fn a_skip_waits_for_the_request_of_the_timer_that_it_ends(nodes: Nodes) -> peer::Result {
    let job = Job::ConnectAndAsk(tcp_server(Answer::After(LATENCY)));
    nodes[0].call(repeat, (job, HOUR)).await?;

    for count in 1..=3 {
        Clocks::of(&nodes)
            .patience(LONG_PATIENCE)
            .skip(HOUR + SECOND)
            .await?;
        let outcomes_so_far = nodes[0].call(outcomes, ()).await?;
        assert_eq!(outcomes_so_far, vec![Outcome::Completed; count]);
    }
    Ok(())
}

#[peer_test(nodes = 1, clocks, strict, timetrap = "3m")]
async fn a_run_waits_for_a_computation(nodes: Nodes) -> peer::Result {
    let job = Job::Compute(Duration::from_millis(300));
    nodes[0].call(repeat, (job, HOUR)).await?;

    nodes[0].clock().run_for(2 * HOUR + 30 * MINUTE).await?;
    assert_eq!(nodes[0].call(outcomes, ()).await?, [Outcome::Completed; 2]);
    Ok(())
}

#[peer_test(strict)]
async fn a_run_waits_for_a_delayed_link() -> peer::Result {
    needs::networks().await;

    let outcomes = outcomes_over_delayed_link(LATENCY).await?;
    assert_eq!(outcomes, [Outcome::Completed; 3]);
    Ok(())
}

#[peer_test]
async fn a_link_that_outlasts_the_patience_warns_once() {
    needs::networks().await;

    let text = run(&mut under_main!("outlasts_a_link")).passed().text();
    says(only_warning(&text), &["delayed link", "heal the link"]);
}

#[remote]
async fn sleep_an_hour() {
    tokio::time::sleep(HOUR).await;
}

#[peer_test(nodes = 1, clocks, strict, timetrap = "3m")]
async fn a_skip_waits_for_the_calls_that_the_test_has_begun(nodes: Nodes) -> peer::Result {
    let other_runtime = tokio::runtime::Runtime::new()?;
    for _ in 0..20 {
        for runtime in [&tokio::runtime::Handle::current(), other_runtime.handle()] {
            let node = nodes[0].clone();
            let task =
                runtime.spawn(async move { node.call(sleep_an_hour, ()).timeout(DEADLINE).await });
            nodes[0].clock().skip(HOUR + SECOND).await?;
            task.await??;
        }
    }
    other_runtime.shutdown_background();
    Ok(())
}

#[peer_test(timetrap = "4m")]
async fn a_long_computation_warns_once_and_fails_a_strict_test() {
    let mut subject = under_main!("outlasts_the_patience");
    subject.env("CASE", "computes");
    let text = run(&mut subject).passed().text();
    says(only_warning(&text), &["still computing", ".patience(time)"]);

    let mut strict_subject = under_main!("outlasts_the_patience");
    strict_subject
        .env("CASE", "computes")
        .env("PEER_STRICT", "1");
    run(&mut strict_subject)
        .failed()
        .says(&["still computing", "allow = [\"clock\"]"]);
}

#[peer_test]
async fn a_long_poll_has_one_note_and_passes_a_strict_test() {
    let mut subject = under_main!("outlasts_the_patience");
    subject.env("CASE", "polls").env("PEER_STRICT", "1");

    let text = run(&mut subject).passed().text();
    says(
        only_note_or_warning(&text),
        &[
            "note (clock)",
            "127.0.0.1:",
            "for a reply from",
            ".patience(time)",
        ],
    );
}

#[peer_test(timetrap = "2m")]
async fn a_run_that_has_no_time_left_for_replies_says_so() {
    run(&mut under_main!("has_many_replies"))
        .passed()
        .says(&["for replies in all", "use shorter runs"]);
}

#[peer_test(timetrap = "2m")]
async fn steps_that_are_too_coarse_for_heartbeats_warn_once() {
    let text = run(&mut under_main!("has_heartbeats")).passed().text();
    says(only_warning(&text), &["steps of 21.6s", "runs of at most"]);
}

/// Keeps four connections busy.
#[remote]
fn ask_without_pause(server: SocketAddr) {
    for _ in 0..4 {
        let mut stream = TcpStream::connect(server).unwrap();
        thread::spawn(move || -> io::Result<()> {
            loop {
                stream.write_all(b"?")?;
                stream.read_exact(&mut [0; 2])?;
            }
        });
    }
}

#[peer_test(nodes = 1, clocks, strict)]
async fn a_constant_workload_stalls_neither_a_skip_nor_a_run(nodes: Nodes) -> peer::Result {
    let server = tcp_server(Answer::After(LATENCY / 10));
    nodes[0].call(ask_without_pause, (server,)).await?;

    let clocks = Clocks::of(&nodes).patience(SECOND / 5);
    clocks.skip(HOUR).await?;
    clocks.run_for(HOUR).await?;
    assert_eq!(hours_ahead(&nodes[0]).await, 2);
    Ok(())
}

#[peer_test]
async fn a_test_without_patience_gets_no_note_about_a_request() {
    let text = run(under_main!("outlasts_the_patience").env("CASE", "is impatient"))
        .passed()
        .text();
    assert!(!text.contains("(clock)"), "{text}");
}

#[peer_test]
async fn answered_requests_and_a_control_connection_cause_no_note() {
    let text = run(&mut under_main!("has_nothing_to_say")).passed().text();
    assert!(!text.contains("(clock)"), "{text}");
}
