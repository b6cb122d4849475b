//! What a test body that runs in every node can use there.

use std::collections::BTreeSet;

use peer::prelude::*;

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
