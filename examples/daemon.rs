//! A tokio server that shuts down cleanly, with each of the ways in which a node can learn that it
//! is stopped.
//!
//! Run `cargo run --example daemon -- sigterm`, and end it with `kill` from another terminal.
//! `tests/it/stop/graceful.rs` runs it as a node and stops it with `Shutdown::Graceful`, before the
//! server has chosen how it ends.
#![allow(clippy::print_stdout, reason = "a server prints to its terminal")]

use std::io;

use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};

#[tokio::main]
async fn main() -> io::Result<()> {
    let node = peer::node::enter_booting();
    let way = std::env::args().nth(1).unwrap_or_default();
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    println!("listening on {}", listener.local_addr()?);
    let plan = std::env::args()
        .nth(2)
        .map(std::fs::File::open)
        .transpose()?;
    node.started();
    // busy: main works before it chooses how it ends, until this file has content. A stop arrives
    // in that time. Nothing here waits, since a graceful stop gives main a limited time after its
    // first wait.
    if let Some(file) = plan {
        while file.metadata()?.len() == 0 {}
    }
    match way.as_str() {
        // A service manager sends SIGTERM in production, and so does the test.
        "sigterm" => {
            let mut terminate = signal(SignalKind::terminate())?;
            tokio::select! {
                served = serve(&listener) => served?,
                _ = terminate.recv() => {}
            }
        }
        "stopping" => {
            tokio::select! {
                served = serve(&listener) => served?,
                () = peer::node::stopping() => {}
            }
        }
        "hook" => {
            peer::node::on_stop(|| println!("flushed"));
            serve(&listener).await?;
        }
        _ => serve(&listener).await?,
    }
    println!("closed");
    Ok(())
}

async fn serve(listener: &TcpListener) -> io::Result<()> {
    loop {
        let (client, _) = listener.accept().await?;
        drop(client); // a real server would serve the client here
    }
}
