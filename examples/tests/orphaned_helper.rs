//! Kills a node but not its child, to check that the child has not inherited the node's port.

use std::net::TcpListener;
use std::process::Command;

use peer::prelude::*;

fn listen_and_start_helper(port: u16) -> peer::Result {
    let listener = TcpListener::bind(("127.0.0.1", port))?;
    Command::new("sleep").arg("1000").spawn()?;
    std::mem::forget(listener);
    Ok(())
}

#[peer_test(nodes = 1, keep_children)]
async fn a_helper_does_not_inherit_the_port(nodes: Nodes) -> peer::Result {
    let port = free_port()?;
    nodes[0].call(listen_and_start_helper, (port,)).await?;
    nodes[0].kill().await?; // the helper runs on
    TcpListener::bind(("127.0.0.1", port))?;
    Ok(())
}
