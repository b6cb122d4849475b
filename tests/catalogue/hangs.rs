//! Nodes and tests that never go on.

use std::future::{pending, poll_fn};
use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::process::{Command, Stdio};
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Barrier, Mutex};
use std::task::Poll;
use std::thread;

use peer::prelude::*;

use crate::waits::{HOPELESS, at_rest, hangs};

static ACCOUNTS: Mutex<u64> = Mutex::new(0);
static JOURNAL: Mutex<u64> = Mutex::new(0);

/// Two threads take two locks in different orders.
#[remote]
pub(crate) fn transfer() -> u64 {
    static BOTH: Barrier = Barrier::new(2);
    thread::spawn(|| {
        let journal = JOURNAL.lock().unwrap();
        BOTH.wait();
        *journal + *ACCOUNTS.lock().unwrap()
    });
    let accounts = ACCOUNTS.lock().unwrap();
    BOTH.wait();
    *accounts + *JOURNAL.lock().unwrap() // <- deadlock deadlock_elsewhere
}

/// Answers each request with the balance.
#[remote]
fn serve_balance() -> u16 {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let port = listener.local_addr().unwrap().port();
    thread::spawn(move || {
        let (mut client, _) = listener.accept().unwrap();
        client.write_all(&transfer().to_be_bytes())
    });
    port
}

#[remote]
fn ask_for_balance(port: u16) -> peer::Result<u64> {
    let mut balance = [0; 8];
    TcpStream::connect((Ipv4Addr::LOCALHOST, port))?.read_exact(&mut balance)?;
    Ok(u64::from_be_bytes(balance))
}

#[peer_test(nodes = 2)]
#[ignore = "run by score.rs"]
async fn deadlock_elsewhere(nodes: Nodes) -> peer::Result {
    let port = nodes[1].call(serve_balance, ()).await?;
    let result = nodes[0]
        .call(ask_for_balance, (port,))
        .timeout(HOPELESS)
        .await;
    at_rest(&nodes[0]).await?;
    hangs(&nodes[1], async { result }).await
}

#[remote]
async fn transfer_later() -> u64 {
    let accounts = tokio::sync::Mutex::new(1_u64);
    let balance = accounts.lock().await;
    *balance + *accounts.lock().await // <- deadlock_async
}

#[peer_test(nodes = 2)]
#[ignore = "run by score.rs"]
async fn deadlock_async(nodes: Nodes) -> peer::Result {
    hangs(
        &nodes[1],
        nodes[1].call(transfer_later, ()).timeout(HOPELESS),
    )
    .await
}

/// Blocks all threads of the runtime in which it runs.
#[remote]
async fn block_the_runtime() {
    for _ in 0..tokio::runtime::Handle::current().metrics().num_workers() {
        tokio::spawn(async {
            thread::park(); // <- blocked_runtime
        });
    }
    tokio::task::yield_now().await;
    pending().await
}

#[peer_test(nodes = 2)]
#[ignore = "run by score.rs"]
async fn blocked_runtime(nodes: Nodes) -> peer::Result {
    hangs(
        &nodes[1],
        nodes[1].call(block_the_runtime, ()).timeout(HOPELESS),
    )
    .await
}

/// Waits for a future that has lost its waker.
#[remote]
async fn await_a_row() -> u32 {
    poll_fn(|cx| {
        drop(cx.waker().clone()); // <- lost_wakeup
        Poll::Pending
    })
    .await
}

#[peer_test(nodes = 2)]
#[ignore = "run by score.rs"]
async fn lost_wakeup(nodes: Nodes) -> peer::Result {
    hangs(&nodes[1], nodes[1].call(await_a_row, ()).timeout(HOPELESS)).await
}

static IS_COMPACTING: AtomicBool = AtomicBool::new(false);

#[remote]
fn is_compacting() -> bool {
    IS_COMPACTING.load(Relaxed)
}

/// Reads the clock, so that a sample usually begins outside of the executable.
#[remote]
#[rustfmt::skip]
fn compact() -> u64 {
    let mut rows = std::hint::black_box(1_u64);
    while rows != 0 { rows = rows.wrapping_add(2); IS_COMPACTING.store(true, Relaxed); _ = std::time::Instant::now(); } // <- spinning
    rows
}

#[peer_test(nodes = 2)]
#[ignore = "run by score.rs"]
async fn spinning(nodes: Nodes) -> peer::Result {
    let result = nodes[1].call(compact, ()).timeout(HOPELESS).await;
    support::until("the loop", async || {
        nodes[1].call(is_compacting, ()).await.unwrap()
    })
    .await;
    Ok(result.map(drop)?)
}

#[remote]
fn export() -> peer::Result {
    let mut exporter = Command::new("sh")
        .args(["-c", "yes | head -c 1000000"])
        .stdout(Stdio::piped())
        .spawn()?;
    exporter.wait()?; // <- full_pipe
    Ok(())
}

#[peer_test(nodes = 2)]
#[ignore = "run by score.rs"]
async fn full_pipe(nodes: Nodes) -> peer::Result {
    hangs(&nodes[1], nodes[1].call(export, ()).timeout(HOPELESS)).await
}

#[remote]
async fn load_and_meet() -> peer::Result {
    thread::park(); // <- barrier_never_reached
    peer::barrier("loaded").await?;
    Ok(())
}

#[peer_test(nodes = 2)]
#[ignore = "run by score.rs"]
async fn barrier_never_reached(nodes: Nodes) -> peer::Result {
    nodes[1].cast(load_and_meet, ());
    at_rest(&nodes[1]).await?;
    peer::barrier("loaded").timeout(HOPELESS).await?;
    Ok(())
}

#[peer_test(nodes = 2, timetrap = "1s")]
#[ignore = "run by score.rs"]
async fn test_awaits_for_ever(nodes: Nodes) {
    let replies = tokio::sync::Semaphore::new(0);
    let _ = replies.acquire().await; // <- test_awaits_for_ever
    drop(nodes);
}

#[peer_test(nodes = 2, timetrap = "1s")]
#[ignore = "run by score.rs"]
async fn test_blocks_its_thread(nodes: Nodes) {
    thread::park(); // <- test_blocks_its_thread
    drop(nodes);
}

#[remote]
fn write_a_snapshot() {
    thread::park(); // <- timetrap_in_call
}

#[peer_test(nodes = 2, timetrap = "1s")]
#[ignore = "run by score.rs"]
async fn timetrap_in_call(nodes: Nodes) -> peer::Result {
    Ok(nodes[1]
        .call(write_a_snapshot, ())
        .timeout(peer::UNLIMITED)
        .await?)
}
