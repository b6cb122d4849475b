//! Tests whose output on the terminal is the subject.
#![expect(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "the output is the subject"
)]

use std::io::Read;
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::sync::LazyLock;

use peer::prelude::*;
use tokio::sync::Barrier;

#[derive(Debug, PartialEq)]
struct Replica {
    term: u32,
    log: Vec<u32>,
}

impl Replica {
    fn new(term: u32, entries: u32) -> Self {
        let log = (0..entries).map(|index| term * 1000 + index).collect();
        Self { term, log }
    }
}

#[remote]
fn log(line: String) {
    println!("{line}");
}

#[remote]
#[allow(clippy::dbg_macro, reason = "the output is the subject")]
fn show_replicas() {
    for beat in 0..20 {
        eprintln!("INFO heartbeat {beat}");
    }
    dbg!(Replica::new(7, 3), Replica::new(8, 4));
}

/// The options of a program that prints `line` and waits.
pub(crate) fn printing(line: &str) -> StartOptions {
    let script = format!("echo {line}; exec sleep 600");
    StartOptions::new()
        .program(("sh", ["-c", &script]))
        .ready(Ready::Line(line))
}

/// The options of a program that prints `leaking`, and leaves a process behind when it stops.
pub(crate) fn leaking() -> StartOptions {
    let script = "trap 'exit 0' TERM; setsid sh -c 'echo leaking; exec sleep 600' & wait";
    StartOptions::new()
        .program(("sh", ["-c", script]))
        .ready(Ready::Line("leaking"))
}

#[peer_test(nodes = 1)]
async fn fails_after_dbg(nodes: Nodes) -> peer::Result {
    nodes[0].call(show_replicas, ()).await?;
    nodes[0].wait_for_line("8003").await?;
    Err("the replicas differ".into())
}

#[peer_test]
async fn fails_with_a_long_value() {
    let replica = Replica::new(7, 60);
    assert!(replica.log.is_empty(), "{replica:#?}");
}

#[peer_test(nodes = 1)]
async fn starts_every_kind(nodes: Nodes) -> peer::Result {
    let node = ct_peer!().await?;
    node.call(log, ("of a node".into(),)).await?;
    ct_peer!(printing("of a name").name(peer::random_name("cache"))).await?;
    ct_peer!(printing("of a program")).await?;
    ct_peer!(leaking()).await?;

    nodes[0].restart().await?;
    nodes[0].call(log, ("after a restart".into(),)).await?;
    Ok(())
}

/// Prints `line` in a node while the other test of the pair runs.
async fn log_beside_the_other(line: &str) -> peer::Result {
    static BOTH: LazyLock<Barrier> = LazyLock::new(|| Barrier::new(2));
    BOTH.wait().await;
    ct_peer!(printing(line)).await?;
    BOTH.wait().await;
    Ok(())
}

#[peer_test]
#[ignore = "needs the other test of the pair"]
async fn pair_left() -> peer::Result {
    log_beside_the_other("left").await
}

#[peer_test]
#[ignore = "needs the other test of the pair"]
async fn pair_right() -> peer::Result {
    log_beside_the_other("right").await
}

#[remote]
fn survive_a_panic() {
    let worker = std::thread::spawn(|| panic!("no disk"));
    assert!(worker.join().is_err());
}

#[peer::shared]
async fn shared_node() -> peer::Result<()> {
    ct_peer!().await?.call(survive_a_panic, ()).await?;
    Ok(())
}

#[peer_test]
async fn uses_a_shared_namesake() -> peer::Result {
    ct_peer!().await?;
    shared_node().await?;
    Ok(())
}

#[peer::shared]
async fn shared_quiet_node() -> peer::Result<()> {
    // This node has ended before the test gets the other one, so it takes no number.
    ct_peer!().await?.stop().await?;
    ct_peer!().await?;
    Ok(())
}

#[peer::shared]
async fn shared_loud_node() -> peer::Result<()> {
    ct_peer!().await?.call(survive_a_panic, ()).await?;
    Ok(())
}

#[peer_test]
#[ignore = "run by another test"]
async fn passes_with_two_shared_namesakes() -> peer::Result {
    shared_quiet_node().await?;
    shared_loud_node().await?;
    Ok(())
}

#[peer_test]
#[ignore = "run by another test"]
async fn gives_up_with_two_shared_namesakes() -> peer::Result {
    shared_quiet_node().await?;
    shared_loud_node().await?;
    Err("no reply".into())
}

#[peer_test(nodes = 1)]
#[ignore = "run by another test"]
async fn compares_names(nodes: Nodes) {
    let name = nodes[0].name();
    assert_eq!(format!("<`{name}`>"), format!("< {name}: up>"));
}

/// Returns a port. Its first connection starts a node, and closes after the panic of that node.
#[peer::shared]
async fn shared_late_node() -> peer::Result<u16> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let port = listener.local_addr()?.port();
    let scope = peer::scope().unwrap();
    std::thread::spawn(move || {
        let _entered = scope.enter();
        let _connection = listener.accept().unwrap();
        let node = peer::block_on(ct_peer!()).unwrap();
        peer::block_on(node.call(survive_a_panic, ())).unwrap();
    });
    Ok(port)
}

#[peer_test]
#[ignore = "run by another test"]
async fn uses_a_late_shared_node() -> peer::Result {
    let port = shared_late_node().await?;
    TcpStream::connect((Ipv4Addr::LOCALHOST, port))?.read_to_end(&mut Vec::new())?;
    Ok(())
}

#[peer_group]
mod group {
    use super::*;

    #[init_per_group]
    async fn init() -> peer::Result {
        ct_peer!(printing("of a group")).await?;
        Ok(())
    }

    #[peer_test]
    async fn starts_a_namesake() -> peer::Result {
        ct_peer!(printing("of its test")).await?;
        Ok(())
    }
}
