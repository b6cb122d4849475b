//! Starts `src/bin/server_64f5adeb.rs`, or the build of it with an older `peer` that `SERVER_64F5ADEB` names.

use std::net::SocketAddr;

use peer::prelude::*;

use crate::support::LONG;

const MODULE: &str = "server_64f5adeb";

fn server() -> String {
    std::env::var("SERVER_64F5ADEB").unwrap_or_else(|_| env!("CARGO_BIN_EXE_server_64f5adeb").to_owned())
}

#[peer_test(nodes = 1, exec = server(), env = [("PEER_IP", "127.0.0.2")])]
async fn knows_its_address(nodes: Nodes) -> peer::Result {
    let address: SocketAddr = nodes[0].apply(MODULE, "address", (7,)).timeout(LONG).await?;
    assert_eq!((address, &*address.to_string()), (nodes[0].addr(7), "127.0.0.2:7"));
    Ok(())
}

/// Without a tracer, the signal handler of the server sends its registers to the origin, which finds the line.
#[peer_test(nodes = 1, exec = server(), env = [("PEER_TRACE", "0")])]
async fn reports_the_line_of_its_crash(nodes: Nodes) {
    let error = nodes[0].apply::<(), _>(MODULE, "crash", ()).timeout(LONG).await.unwrap_err();
    assert_eq!(error.down_reason(), Some(&Reason::Killed(6)));
    assert!(error.to_string().contains("server_64f5adeb.rs:10"), "{error}");
}
