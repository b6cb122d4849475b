//! Ordinary mistakes, whose symptom is often somewhere else.

use std::fs::File;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::sync::{Mutex, RwLock};
use std::thread;
use std::time::Duration;

use peer::prelude::*;
use rustix::process::{Resource, Rlimit, setrlimit};
use tokio::sync::Semaphore;

use crate::waits::{HOPELESS, hangs};

static ROWS: Mutex<Vec<u64>> = Mutex::new(Vec::new());

/// Poisons the lock, in a thread whose end is ignored.
#[remote]
fn repair() {
    let repair = thread::spawn(|| {
        let rows = ROWS.lock().unwrap();
        assert!(!rows.is_empty(), "there is nothing to repair"); // <- poisoned_lock
    });
    drop(repair.join());
}

#[remote]
fn count_rows() -> usize {
    ROWS.lock().unwrap().len()
}

#[peer_test(nodes = 2)]
#[ignore = "run by score.rs"]
async fn poisoned_lock(nodes: Nodes) -> peer::Result {
    nodes[1].call(repair, ()).await?;
    nodes[1].call(count_rows, ()).await?;
    Ok(())
}

static TURNS: Semaphore = Semaphore::const_new(1);

/// Does not give its permit back.
#[remote]
async fn take_a_turn() {
    TURNS.acquire().await.unwrap().forget(); // <- lost_permit
}

#[peer_test(nodes = 2)]
#[ignore = "run by score.rs"]
async fn lost_permit(nodes: Nodes) -> peer::Result {
    nodes[1].call(take_a_turn, ()).await?;
    hangs(&nodes[1], nodes[1].call(take_a_turn, ()).timeout(HOPELESS)).await
}

#[remote]
fn open_all_segments() -> usize {
    setrlimit(
        Resource::Nofile,
        Rlimit {
            current: Some(64),
            maximum: Some(64),
        },
    )
    .unwrap();
    let open = |_| File::open("/dev/null").expect("segments can be opened"); // <- no_descriptors
    (0..100).map(open).collect::<Vec<_>>().len()
}

#[peer_test(nodes = 2)]
#[ignore = "run by score.rs"]
async fn no_descriptors(nodes: Nodes) -> peer::Result {
    nodes[1].call(open_all_segments, ()).await?;
    Ok(())
}

/// A server that accepts no connection, and whose queue is full.
#[remote]
fn busy_server() -> SocketAddr {
    let server = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    rustix::net::listen(&server, 0).unwrap();
    let address = server.local_addr().unwrap();
    let clients: Vec<_> = (0..2)
        .map_while(|_| TcpStream::connect_timeout(&address, Duration::from_millis(100)).ok())
        .collect();
    // Both stay open as long as the node.
    std::mem::forget((server, clients));
    address
}

#[remote]
fn ask_the_leader(address: SocketAddr) -> peer::Result {
    TcpStream::connect(address)?; // <- server_that_accepts_nobody
    Ok(())
}

#[peer_test(nodes = 2)]
#[ignore = "run by score.rs"]
async fn server_that_accepts_nobody(nodes: Nodes) -> peer::Result {
    let address = nodes[0].call(busy_server, ()).await?;
    hangs(
        &nodes[1],
        nodes[1].call(ask_the_leader, (address,)).timeout(HOPELESS),
    )
    .await
}

struct Session;

impl Drop for Session {
    #[expect(clippy::disallowed_methods, reason = "some libraries do this")]
    fn drop(&mut self) {
        eprintln!("the session is still open");
        std::process::exit(7); // <- exit_in_a_destructor
    }
}

#[remote]
fn use_a_session() {
    thread_local!(static SESSION: Session = const { Session });
    thread::spawn(|| SESSION.with(|_| {})).join().unwrap();
}

#[peer_test(nodes = 2)]
#[ignore = "run by score.rs"]
async fn exit_in_a_destructor(nodes: Nodes) -> peer::Result {
    Ok(nodes[1].call(use_a_session, ()).await?)
}

/// Waits for a vote before it sends its own.
#[remote]
async fn vote() -> peer::Result {
    let votes = peer::mailbox::<u64>("votes");
    votes.recv_within(peer::UNLIMITED).await?; // <- nodes_that_wait_for_each_other
    peer::node::origin().unwrap().send("votes", 1_u64);
    Ok(())
}

#[peer_test(nodes = 2)]
#[ignore = "run by score.rs"]
async fn nodes_that_wait_for_each_other(nodes: Nodes) -> peer::Result {
    nodes[0].cast(vote, ());
    hangs(&nodes[1], nodes[1].call(vote, ()).timeout(HOPELESS)).await
}

static CONFIG: RwLock<u64> = RwLock::new(0);

#[remote]
fn reload() {
    let config = CONFIG.read().unwrap();
    if *config == 0 {
        *CONFIG.write().unwrap() = 1; // <- lock_taken_twice
    }
}

#[peer_test(nodes = 2)]
#[ignore = "run by score.rs"]
async fn lock_taken_twice(nodes: Nodes) -> peer::Result {
    hangs(&nodes[1], nodes[1].call(reload, ()).timeout(HOPELESS)).await
}
