//! What a test body that runs in every node can use there.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use peer::prelude::*;
use support::outcomes::failed_summary;
use support::{driven, says};
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpStream};

#[peer_test(nodes = 3, everywhere)]
async fn each_rank_is_a_process_and_knows_the_others(rank: Rank) -> peer::Result {
    assert!(peer::node::is_node());
    assert_eq!((rank.size(), rank.names().len()), (3, 3));
    assert_eq!(rank.names()[rank.rank()], rank.name());
    assert_eq!(peer::node::name(), rank.name());
    let all = rank.mailbox::<(usize, String, u32)>("all");
    for to in 0..rank.size() {
        rank.send(
            to,
            "all",
            (rank.rank(), rank.name().to_owned(), std::process::id()),
        );
    }
    let (mut names, mut processes) = (vec![String::new(); 3], BTreeSet::new());
    for _ in 0..rank.size() {
        let (from, name, process) = all.recv().await?;
        names[from] = name;
        processes.insert(process);
    }
    assert_eq!(names, rank.names());
    assert_eq!(processes.len(), 3);
    let debugged = format!(
        "Rank {{ rank: {}, size: 3, name: {:?} }}",
        rank.rank(),
        rank.name()
    );
    assert_eq!(format!("{:?}", rank.clone()), debugged);
    Ok(())
}

#[peer_test(nodes = 3, everywhere, connection = "tcp")]
async fn messages_from_one_rank_to_another_keep_their_order(rank: Rank) -> peer::Result {
    const EACH: u32 = 500;
    for number in 0..EACH {
        for to in 0..rank.size() {
            rank.send(to, "numbers", (rank.rank(), number));
        }
    }
    let numbers = rank.mailbox::<(usize, u32)>("numbers");
    let mut next = [0; 3];
    for _ in 0..EACH * 3 {
        let (from, number) = numbers.recv().await?;
        assert_eq!(number, next[from], "from rank {from}");
        next[from] += 1;
    }
    // No rank ends before all ranks have received everything.
    rank.barrier("received").await?;
    Ok(())
}

#[peer_test(nodes = 2, everywhere)]
async fn a_barrier_is_passed_by_all_or_none_and_again(rank: Rank) -> peer::Result {
    for round in 0..20_u32 {
        rank.send(1 - rank.rank(), "round", round);
        rank.barrier("round").await?;
        // The other rank sent this before it arrived at the barrier.
        let received = rank
            .mailbox::<u32>("round")
            .recv_within(support::DEADLINE)
            .await?;
        assert_eq!(received, round);
        peer::barrier("the same participants").await?;
    }
    Ok(())
}

/// With `multi_thread` the body may block its thread, since the runtime has others. This also holds
/// in a node.
#[peer_test(nodes = 2, everywhere, flavor = "multi_thread", worker_threads = 2)]
async fn the_body_has_the_runtime_that_it_asks_for(rank: Rank) -> peer::Result {
    let (sender, receiver) = std::sync::mpsc::channel();
    tokio::spawn(async move { sender.send(7) });
    assert_eq!(receiver.recv_timeout(support::DEADLINE)?, 7);
    // Tasks on the other threads of the runtime see the same node and directory.
    let name = rank.name().to_owned();
    let task = tokio::spawn(async move { (peer::node::name() == name, peer::priv_dir()) });
    let (is_same, directory) = task.await?;
    assert!(is_same);
    assert_eq!(directory?, peer::priv_dir()?);
    Ok(())
}

#[peer_test(nodes = 2, everywhere)]
async fn each_rank_has_a_directory_in_that_of_the_test(rank: Rank) -> peer::Result {
    let own = peer::priv_dir()?;
    std::fs::write(own.join("rank"), rank.rank().to_string())?;
    rank.barrier("written").await?;
    let mut found = BTreeSet::new();
    for entry in std::fs::read_dir(own.parent().unwrap())? {
        found.insert(std::fs::read_to_string(entry?.path().join("rank"))?);
    }
    assert_eq!(found, ["0", "1"].map(str::to_owned).into());
    rank.barrier("read").await?;
    Ok(())
}

#[remote]
fn process() -> u32 {
    std::process::id()
}

#[peer_test(nodes = 2, everywhere)]
async fn peers_of_a_rank_end_with_it(rank: Rank) -> peer::Result {
    let processes = rank.mailbox::<u32>("processes");
    if rank.rank() == 1 {
        let peer = ct_peer!().await?;
        rank.send(0, "processes", peer.call(process, ()).await?);
        rank.barrier("both live").await?;
        return Ok(());
    }
    let process = processes.recv().await?;
    let process = rustix::process::Pid::from_raw(i32::try_from(process)?).unwrap();
    let end = rustix::process::pidfd_open(process, rustix::process::PidfdFlags::empty())?;
    rank.barrier("both live").await?;
    let mut ends = [rustix::event::PollFd::new(
        &end,
        rustix::event::PollFlags::IN,
    )];
    let deadline = rustix::event::Timespec {
        tv_sec: i64::try_from(support::DEADLINE.as_secs())?,
        tv_nsec: 0,
    };
    assert_eq!(
        rustix::event::poll(&mut ends, Some(&deadline))?,
        1,
        "it lives on"
    );
    Ok(())
}

#[peer_test(nodes = 2, everywhere)]
#[should_panic(expected = "rank 2 does not exist: the test has 2 ranks, from 0 to 1")]
async fn ranks_out_of_range_are_refused(rank: Rank) {
    rank.send(2, "anything", 1);
}

/// A part of the hint about a rank that returned too early.
const HAD_RETURNED: &str = "had already returned";

/// Spawns a server that keeps one connection open, and waits until rank 1 has connected.
async fn spawn_server(rank: &Rank) -> peer::Result {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    rank.send(1, "server", listener.local_addr()?);
    let connection = listener.accept().await?;
    tokio::spawn(async move {
        let _open = (listener, connection);
        std::future::pending::<()>().await
    });
    Ok(())
}

/// Connects to the server of rank 0, and waits until that has ended.
async fn outlive_server(rank: &Rank) -> peer::Result {
    let address = rank.mailbox::<SocketAddr>("server").recv().await?;
    let mut connection = TcpStream::connect(address).await?;
    connection.read_to_end(&mut Vec::new()).await?;
    Ok(())
}

fn refused() -> peer::Result {
    Err(std::io::Error::from(std::io::ErrorKind::ConnectionRefused))?
}

#[peer_test(nodes = 2, everywhere)]
#[ignore = "fails; run by `a_report_says_that_the_rank_of_a_server_had_returned`"]
async fn driven_refused(rank: Rank) -> peer::Result {
    if rank.rank() == 0 {
        return spawn_server(&rank).await;
    }
    outlive_server(&rank).await?;
    refused()
}

#[peer_test(nodes = 2, everywhere, timetrap = "3s")]
#[ignore = "fails; run by `a_report_says_that_the_rank_of_a_server_had_returned`"]
async fn driven_waits_for_ever(rank: Rank) {
    if rank.rank() == 1 {
        std::future::pending().await
    }
}

#[peer_test(nodes = 2, everywhere)]
#[ignore = "fails; run by `other_failures_are_not_blamed_on_a_rank_that_returned`"]
async fn driven_wrong_answer(rank: Rank) -> peer::Result {
    if rank.rank() == 0 {
        return spawn_server(&rank).await;
    }
    outlive_server(&rank).await?;
    Err("a wrong answer")?
}

#[peer_test(nodes = 2, everywhere)]
#[ignore = "fails; run by `other_failures_are_not_blamed_on_a_rank_that_returned`"]
async fn driven_returns_later(rank: Rank) -> peer::Result {
    if rank.rank() == 1 {
        rank.mailbox::<()>("waits").recv().await?;
        let failure = refused();
        rank.send(0, "failed", ());
        // The origin learns of the return before it learns of the earlier failure.
        let _broken = rank.barrier("never").await;
        return failure;
    }
    rank.send(1, "waits", ());
    Ok(rank.mailbox::<()>("failed").recv().await?)
}

#[peer_test(nodes = 2, everywhere)]
#[ignore = "fails; run by `other_failures_are_not_blamed_on_a_rank_that_returned`"]
async fn driven_still_runs(rank: Rank) -> peer::Result {
    if rank.rank() == 0 {
        std::future::pending::<()>().await;
    }
    refused()
}

#[test]
fn a_report_says_that_the_rank_of_a_server_had_returned() {
    for test in ["driven_refused", "driven_waits_for_ever"] {
        let summary = failed_summary(&mut driven!(test));
        says(
            &summary["comments"],
            &[&format!("rank 0 {HAD_RETURNED}"), "`rank.barrier("],
        );
        let cause = summary["cause"].to_string();
        assert!(!cause.contains("had not finished"), "{cause}");
    }
}

#[test]
fn other_failures_are_not_blamed_on_a_rank_that_returned() {
    for test in [
        "driven_wrong_answer",
        "driven_returns_later",
        "driven_still_runs",
    ] {
        let comments = failed_summary(&mut driven!(test))["comments"].to_string();
        assert!(!comments.contains(HAD_RETURNED), "{test}: {comments}");
    }
}
