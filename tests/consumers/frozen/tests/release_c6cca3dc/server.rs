//! Starts `src/bin/server_c6cca3dc.rs`, or the build of it with an older `peer-node` that `SERVER_C6CCA3DC` names.

use std::ffi::OsString;
use std::net::{IpAddr, SocketAddr};

use peer::prelude::*;
use peer::Address;

use crate::support::LONG;

const MODULE: &str = "server_c6cca3dc";

fn server() -> String {
    std::env::var("SERVER_C6CCA3DC").unwrap_or_else(|_| env!("CARGO_BIN_EXE_server_c6cca3dc").to_owned())
}

#[peer_test]
fn runs_without_a_test() -> peer::Result {
    assert_eq!(std::process::Command::new(server()).output()?.stdout, b"not a node\n");
    Ok(())
}

#[peer_test(nodes = 1, exec = server(), args = ["a b", ""], env = [("PEER_IP", "127.0.0.2")], connection = "tcp")]
async fn knows_who_it_is(nodes: Nodes) -> peer::Result {
    let (name, origin, args, ip, address): (String, Option<String>, Vec<OsString>, IpAddr, SocketAddr) =
        nodes[0].apply(MODULE, "identity", ()).timeout(LONG).await?;
    assert_eq!((name, origin), (nodes[0].node().to_string(), Some(peer::node::name())));
    assert_eq!(args, ["a b", ""]);
    assert_eq!((ip, &*address.to_string()), (nodes[0].ip(), "127.0.0.2:7"));
    Ok(())
}

#[peer_test(nodes = 1, exec = server())]
async fn returns_values_errors_and_panics(nodes: Nodes) -> peer::Result {
    let parse = |text: &str| nodes[0].apply::<u32, _>(MODULE, "parse", (text.to_owned(),)).timeout(LONG);
    assert_eq!(parse("4711").await?, 4711);
    let error = parse("x").await.unwrap_err();
    assert!(error.is_returned(), "{error}");
    let error = nodes[0].apply::<(), _>(MODULE, "break_down", ()).timeout(LONG).await.unwrap_err();
    let panic = error.panic().ok_or("the error has no panic")?;
    assert!(
        panic.message() == "the server broke down" && panic.location().contains("server_c6cca3dc.rs:16"),
        "{error}"
    );
    assert!(nodes[0].apply::<(), _>(MODULE, "missing", ()).timeout(LONG).await.unwrap_err().is_undef());
    let error = nodes[0].apply::<(), _>(MODULE, "exit_with", (3,)).timeout(LONG).await.unwrap_err();
    assert_eq!(error.down_reason(), Some(&Reason::Exited(3)));
    Ok(())
}

#[peer_test(nodes = 1, exec = server())]
async fn exchanges_messages(nodes: Nodes) -> peer::Result {
    let (replies, doubled) = (mailbox::<u32>("replies"), mailbox::<u32>("doubled"));
    let inbox: Address<u32> = nodes[0].apply(MODULE, "inbox", ()).timeout(LONG).await?;
    nodes[0].send("numbers", 1_u32);
    nodes[0].send(&inbox, 2_u32);
    for expected in [2, 4] {
        let () = nodes[0].apply(MODULE, "double", (replies.address(),)).timeout(LONG).await?;
        assert_eq!([replies.recv_within(LONG).await?, doubled.recv_within(LONG).await?], [expected; 2]);
    }
    Ok(())
}

#[peer_test(nodes = 1, exec = server())]
async fn arrives_at_a_barrier(nodes: Nodes) -> peer::Result {
    let call = nodes[0].apply::<(), _>(MODULE, "meet", ()).timeout(LONG);
    let caller = std::thread::spawn(|| peer::block_on(call));
    barrier("met").parties(2).timeout(LONG).await?;
    Ok(caller.join().unwrap()?)
}

#[peer_test]
async fn stops_in_order() -> peer::Result {
    for (argument, line) in [("--hook", "the hook has run"), ("--stopping", "main has returned")] {
        let node = ct_peer!({ exec: server(), args: [argument], shutdown: Shutdown::Graceful(LONG) }).await?;
        node.stop().await?;
        assert_eq!(node.output(), [line]);
    }
    Ok(())
}

/// Without a tracer, the signal handler of the server tells the origin of the crash.
#[peer_test(nodes = 1, exec = server(), env = [("PEER_TRACE", "0")])]
async fn crashes_without_a_tracer(nodes: Nodes) {
    let error = nodes[0].apply::<(), _>(MODULE, "crash", ()).timeout(LONG).await.unwrap_err();
    assert_eq!(error.down_reason(), Some(&Reason::Killed(6)));
    assert_eq!(nodes[0].gone().await, Reason::Killed(6));
}

#[cfg(feature = "faults")]
#[peer_test]
async fn follows_its_clock() -> peer::Result {
    use std::time::SystemTime;

    crate::support::require_kernel().await?;
    let (node, hour) = (ct_peer!({ exec: server(), clock: true }).await?, Duration::from_secs(3600));
    node.clock().advance(2 * hour).await?;
    assert!(node.apply::<SystemTime, _>(MODULE, "now", ()).timeout(LONG).await? > SystemTime::now() + hour);
    Ok(())
}
