//! A tokio server that shuts down cleanly, with each of the ways in which a node can learn that it
//! is stopped.
//!
//! The first argument chooses the way. Copy `sigterm`, with which a test runs the same shutdown as
//! production. `stopping` is for a server that has no signal handler, and `hook` for one whose main
//! loop cannot be interrupted.
//!
//! Run `cargo run --example daemon -- sigterm`, and end it with `kill` from another terminal.
//! `tests/it/nodes/stop/graceful.rs` runs it as a node and stops it with `Shutdown::Graceful`,
//! before the server has chosen how it ends.
#![allow(clippy::print_stdout, reason = "a server prints to its terminal")]

use std::fs::File;
use std::io;

use tokio::net::TcpListener;
#[cfg(unix)]
use tokio::signal::unix::{SignalKind, signal};

#[tokio::main]
async fn main() -> io::Result<()> {
    let node = peer_node::enter_booting();
    let stop_method = std::env::args().nth(1).unwrap_or_default();
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    println!("listening on {}", listener.local_addr()?);
    let go_ahead_file = match std::env::args().nth(2) {
        Some(path) => Some(File::open(path)?),
        None => None,
    };
    node.started();

    if let Some(file) = go_ahead_file {
        stay_busy_until_written(&file)?;
    }

    match stop_method.as_str() {
        // A service manager sends SIGTERM in production, and so does the test. On Windows, the
        // test presses Ctrl-C.
        "sigterm" => {
            #[cfg(unix)]
            let mut terminate = signal(SignalKind::terminate())?;
            #[cfg(windows)]
            let mut terminate = tokio::signal::windows::ctrl_c()?;
            tokio::select! {
                served = serve(&listener) => served?,
                _ = terminate.recv() => {}
            }
        }
        // The server awaits the stop of its node.
        "stopping" => {
            tokio::select! {
                served = serve(&listener) => served?,
                () = peer_node::stopping() => {}
            }
        }
        // The node runs the hook when it stops, and then ends the process.
        "hook" => {
            peer_node::on_stop(|| println!("flushed"));
            serve(&listener).await?;
        }
        // The server does not handle the stop.
        _ => serve(&listener).await?,
    }
    println!("closed");
    Ok(())
}

/// Simulates work of `main`, during which the test sends its stop. A real server needs no such
/// function.
///
/// It spins and never waits, because a graceful stop gives `main` only a limited time after its
/// first wait.
fn stay_busy_until_written(file: &File) -> io::Result<()> {
    while file.metadata()?.len() == 0 {}
    Ok(())
}

async fn serve(listener: &TcpListener) -> io::Result<()> {
    loop {
        let (client, _) = listener.accept().await?;
        drop(client); // a real server would serve the client here
    }
}
