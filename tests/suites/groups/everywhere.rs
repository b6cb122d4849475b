//! Test bodies that run in every node, and fail, hang and crash there.

use std::future::Future;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use peer::prelude::*;

use super::trace;

async fn for_ever() {
    std::future::pending().await
}

/// Arrives at a barrier, reports that to the rank `to` on the same connection, and waits at the
/// barrier.
async fn arrives_at(barrier: peer::Barrier, rank: &Rank, to: usize) -> Result<(), peer::Error> {
    let mut barrier = pin!(barrier);
    let arrived = std::future::poll_fn(|cx| Poll::Ready(barrier.as_mut().poll(cx))).await;
    rank.send(to, "arrived", rank.rank());
    match arrived {
        Poll::Ready(met) => met,
        Poll::Pending => barrier.await,
    }
}

/// Arrives like `arrives_at`, ignores how the barrier ends, and then waits forever.
async fn waits_at(barrier: peer::Barrier, rank: &Rank, to: usize) {
    let _ = arrives_at(barrier, rank, to).await;
    for_ever().await;
}

/// Waits until all other ranks have reported that they arrived.
async fn others_have_arrived(rank: &Rank) -> peer::Result {
    let arrived = rank.mailbox::<usize>("arrived");
    for _ in 1..rank.size() {
        arrived.recv().await?;
    }
    Ok(())
}

#[peer_test(nodes = 3, everywhere)]
#[ignore = "run by tests/harness/groups.rs and tests/it/everywhere.rs"]
async fn passes(rank: Rank) -> peer::Result {
    rank.barrier("all").await?;
    Ok(())
}

#[peer_test(nodes = 3, everywhere)]
#[ignore = "run by tests/harness/groups.rs and tests/it/everywhere.rs"]
async fn fails_in_one_rank(rank: Rank) -> peer::Result {
    if rank.rank() != 1 {
        waits_at(rank.barrier("all"), &rank, 1).await;
    }
    others_have_arrived(&rank).await?;
    peer::comment("about to fail");
    let _: u32 = "one".parse()?;
    Ok(())
}

#[peer_test(nodes = 2, everywhere)]
#[ignore = "run by tests/harness/groups.rs and tests/it/everywhere.rs"]
async fn panics_in_one_rank(rank: Rank) {
    if rank.rank() == 0 {
        for_ever().await;
    }
    assert_eq!(rank.size(), 3, "three are a quorum");
}

#[peer_test(nodes = 3, everywhere)]
#[ignore = "run by tests/harness/groups.rs and tests/it/everywhere.rs"]
async fn aborts_in_one_rank(rank: Rank) -> peer::Result {
    if rank.rank() == 0 {
        others_have_arrived(&rank).await?;
        std::process::abort();
    }
    // The abort breaks the barrier, but the report must name the abort.
    waits_at(rank.barrier("all"), &rank, 0).await;
    Ok(())
}

/// A connection between two ranks. Dropping it closes it, and waits until the other rank has seen
/// that and failed.
struct Connection(TcpStream);

impl Drop for Connection {
    fn drop(&mut self) {
        self.0.shutdown(std::net::Shutdown::Write).unwrap();
        let _ = self.0.read_to_end(&mut Vec::new());
    }
}

/// Connects rank 1 to rank 0.
async fn connection(rank: &Rank) -> peer::Result<Connection> {
    if rank.rank() == 0 {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        rank.send(1, "address", listener.local_addr()?);
        Ok(Connection(listener.accept()?.0))
    } else {
        Ok(Connection(TcpStream::connect(
            rank.mailbox::<SocketAddr>("address").recv().await?,
        )?))
    }
}

/// Waits until the other rank closes the connection, and fails.
fn is_lost(connection: &mut Connection) -> peer::Result {
    connection.0.read_to_end(&mut Vec::new())?;
    lost()
}

fn lost() -> peer::Result {
    Err("the connection was lost")?
}

#[peer_test(nodes = 2, everywhere)]
#[ignore = "run by tests/harness/groups.rs and tests/it/everywhere.rs"]
async fn panics_first(rank: Rank) -> peer::Result {
    let mut connection = connection(&rank).await?;
    if rank.rank() == 0 {
        panic!("this is the cause");
    }
    is_lost(&mut connection)
}

#[peer_test(nodes = 2, everywhere)]
#[ignore = "run by tests/harness/groups.rs and tests/it/everywhere.rs"]
async fn returns_first(rank: Rank) -> peer::Result {
    let mut connection = connection(&rank).await?;
    if rank.rank() == 0 {
        Err("this is the cause")?;
    }
    is_lost(&mut connection)
}

#[peer_test(nodes = 2, everywhere)]
#[ignore = "run by tests/harness/groups.rs and tests/it/everywhere.rs"]
async fn aborts_first(rank: Rank) -> peer::Result {
    let mut connection = connection(&rank).await?;
    let mut word = [0];
    if rank.rank() == 0 {
        connection.0.write_all(&word)?;
        connection.0.read_exact(&mut word)?;
        std::process::abort();
    }
    // Creates the error before rank 0 aborts: an error that the abort causes could come after the
    // report of the abort.
    connection.0.read_exact(&mut word)?;
    let failed = lost();
    connection.0.write_all(&word)?;
    connection.0.read_to_end(&mut Vec::new())?;
    failed
}

#[peer_test(nodes = 2, everywhere)]
#[ignore = "run by tests/harness/groups.rs and tests/it/everywhere.rs"]
async fn exits_in_one_rank(rank: Rank) {
    if rank.rank() == 0 {
        for_ever().await;
    }
    #[expect(clippy::disallowed_methods, reason = "the test needs an exit")]
    std::process::exit(0);
}

#[peer_test(nodes = 3, everywhere, timetrap = "2s", flavor = "multi_thread")]
#[ignore = "run by tests/harness/groups.rs and tests/it/everywhere.rs"]
async fn hangs_in_one_rank(rank: Rank) -> peer::Result {
    match rank.rank() {
        0 => return Ok(()),
        // Without `block_in_place`, the report would sometimes add that this rank blocks its
        // runtime. That depends on whether the query for its location wakes the thread in time.
        1 => tokio::task::block_in_place(|| {
            loop {
                std::thread::park();
            }
        }),
        // Not all ranks have to arrive at this barrier.
        _ => waits_at(rank.barrier("end").parties(2), &rank, 1).await,
    }
    Ok(())
}

#[peer_test(nodes = 2, everywhere)]
#[ignore = "run by tests/harness/groups.rs and tests/it/everywhere.rs"]
async fn skips_in_one_rank(rank: Rank) {
    if rank.rank() == 1 {
        peer::skip("there is no tun device here");
    }
    for_ever().await;
}

#[peer_test(nodes = 3, everywhere)]
#[ignore = "run by tests/harness/groups.rs and tests/it/everywhere.rs"]
async fn waits_at_the_wrong_barrier(rank: Rank) -> peer::Result {
    if rank.rank() == 0 {
        others_have_arrived(&rank).await?;
        rank.barrier("left")
            .timeout(Duration::from_millis(100))
            .await?;
    }
    arrives_at(rank.barrier("right"), &rank, 0).await?;
    Ok(())
}

/// Rank 1 passes, so it never arrives at the barrier.
#[peer_test(nodes = 2, everywhere)]
#[ignore = "run by tests/harness/groups.rs and tests/it/everywhere.rs"]
async fn waits_for_one_that_has_passed(rank: Rank) -> peer::Result {
    if rank.rank() == 0 {
        rank.barrier("both").timeout(peer::UNLIMITED).await?;
    }
    Ok(())
}

#[peer_test(nodes = 2, everywhere)]
#[ignore = "run by tests/harness/groups.rs and tests/it/everywhere.rs"]
#[should_panic(expected = "no quorum")]
async fn panics_as_expected(rank: Rank) {
    assert_eq!(rank.rank(), 0, "no quorum");
    for_ever().await;
}

#[peer_test(nodes = 2, everywhere)]
#[ignore = "run by tests/harness/groups.rs and tests/it/everywhere.rs"]
#[should_panic(expected = "no quorum")]
async fn panics_otherwise(rank: Rank) {
    assert_eq!(rank.rank(), 0, "no leader");
    for_ever().await;
}

#[peer_test(nodes = 2, everywhere)]
#[ignore = "run by tests/harness/groups.rs and tests/it/everywhere.rs"]
#[should_panic]
async fn does_not_panic(_rank: Rank) {}

/// Passes at its second attempt, which runs in new nodes.
#[peer_test(nodes = 2, everywhere, retries = 1)]
#[ignore = "run by tests/harness/groups.rs and tests/it/everywhere.rs"]
async fn passes_when_it_is_tried_again(rank: Rank) -> peer::Result {
    if let Some(path) = std::env::var_os("TRACE").filter(|_| rank.rank() == 1)
        && !std::fs::read_to_string(path)?.contains("first attempt")
    {
        trace("first attempt");
        Err("not yet")?;
    }
    rank.barrier("both").await?;
    Ok(())
}

#[peer_group]
mod hooks {
    use super::*;

    #[init_per_testcase]
    async fn init_per_testcase() -> peer::Result<()> {
        trace(&format!("init in a node: {}", peer::node::is_node()));
        // This peer takes no part in the barriers of the ranks.
        ct_peer!().await?;
        Ok(())
    }

    #[end_per_testcase]
    async fn end_per_testcase(status: peer::TestStatus) {
        trace(&format!(
            "end in a node: {}: {status:?}",
            peer::node::is_node()
        ));
    }

    #[peer_test(nodes = 2, everywhere)]
    #[ignore = "run by tests/harness/groups.rs"]
    async fn passes(rank: Rank) -> peer::Result {
        rank.barrier("both").await?;
        if rank.rank() == 0 {
            trace(&format!("body in a node: {}", peer::node::is_node()));
        }
        Ok(())
    }

    #[peer_test(nodes = 2, everywhere)]
    #[ignore = "run by tests/harness/groups.rs"]
    async fn fails(rank: Rank) -> peer::Result {
        if rank.rank() == 0 {
            for_ever().await;
        }
        Err("no leader")?
    }
}
