//! The reports of tests with clocks.

use peer::prelude::*;
use support::dumps::{bundles, dumping, text};
use support::{Folder, driven, run, says};

use crate::subject::HOUR;

fn line(marker: &str) -> String {
    format!(
        "reports.rs:{}",
        1 + include_str!("reports.rs")
            .lines()
            .position(|line| line.ends_with(marker))
            .unwrap()
    )
}

#[remote]
fn crash() {
    std::process::abort(); // the crash
}

#[peer_test(nodes = 1, clocks, disks)]
#[ignore = "another test runs it"]
async fn crashes(nodes: Nodes) -> peer::Result {
    nodes[0].clock().advance(HOUR).await?;
    nodes[0].clock().heal().await?;
    nodes[0].clock().set_back(2 * HOUR).await?;
    Ok(nodes[0].call(crash, ()).await?)
}

#[peer_test]
async fn a_crash_has_its_line_and_the_timeline_has_each_jump() {
    for trace in ["0", "1"] {
        let folder = Folder::new();
        run(dumping(driven!("crashes"), &folder).env("PEER_TRACE", trace))
            .failed()
            .says(&["SIGABRT", &line("// the crash")]);
        let [(bundle, _)] = bundles(&folder);
        let jumps = [
            "nodes[0]: advance_clock 1h",
            "healed: the clock now shows the true time",
            "is now 2h behind",
        ];
        says(text(bundle.join("timeline.jsonl")), &jumps);
    }
}

#[remote]
fn sleep_until_tomorrow() {
    use rustix::thread::{ClockId, clock_nanosleep_absolute};
    let tomorrow = (std::time::UNIX_EPOCH.elapsed().unwrap() + 24 * HOUR)
        .try_into()
        .unwrap();
    clock_nanosleep_absolute(ClockId::Realtime, &tomorrow).unwrap(); // the hang
}

#[peer_test(nodes = 1, clocks)]
#[ignore = "another test runs it"]
async fn hangs(nodes: Nodes) -> peer::Result {
    Ok(nodes[0]
        .call(sleep_until_tomorrow, ())
        .timeout(Duration::from_secs(1))
        .await?)
}

#[peer_test]
async fn a_thread_that_waits_for_the_clock_has_a_stack() {
    run(&mut driven!("hangs"))
        .failed()
        .says(&[&line("// the hang")]);
}

async fn skew(node: Peer, rank: usize) -> peer::Result {
    Ok(node.clock().advance(HOUR * (1 + rank as u32)).await?)
}

/// Rank 1 fails first, but its clock is further ahead.
#[peer_test(nodes = 2, clocks, everywhere, each = skew)]
#[ignore = "another test runs it"]
async fn fails_twice(rank: Rank) -> peer::Result {
    let first = (rank.rank() == 1).then(|| peer::Failure::from("the earlier error"));
    rank.barrier("one has failed").await?;
    let failure = first.unwrap_or_else(|| "the later error".into());
    rank.barrier("both have failed").await?;
    Err(failure)
}

#[peer_test]
async fn failures_are_ordered_by_the_true_time() {
    let report = run(&mut driven!("fails_twice")).failed().text();
    assert!(
        report.find("the earlier error").unwrap() < report.find("the later error").unwrap(),
        "{report}"
    );
}
