//! A server that finds its port and its files again after a crash: it has a leased port and a
//! directory of its own.
//!
//! Run it with `cargo run --example place`. With `PEER_KEEP_DIRS=1` the directory remains
//! afterwards. `tests/it/nodes/resources` has tests that do the same, and more.
#![expect(clippy::print_stdout, reason = "an example is read on a terminal")]

use std::fs::{self, OpenOptions};
use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::thread;

use peer::prelude::*;

/// Serves its log at `port`. The log is in the working directory, and each start adds a line to it.
fn serve(port: u16) -> peer::Result {
    log_start(port)?;
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port))?;

    thread::spawn(move || {
        for mut client in listener.incoming().flatten() {
            let log = fs::read("log").unwrap_or_default();
            // The write fails only if the client has disconnected.
            let _ = client.write_all(&log);
        }
    });
    Ok(())
}

fn log_start(port: u16) -> std::io::Result<()> {
    let mut log = OpenOptions::new().create(true).append(true).open("log")?;
    writeln!(log, "started on {port}")
}

fn fetch_log(port: u16) -> std::io::Result<String> {
    let mut text = String::new();
    TcpStream::connect((Ipv4Addr::LOCALHOST, port))?.read_to_string(&mut text)?;
    Ok(text)
}

#[tokio::main]
async fn main() -> peer::Result {
    println!("directory: {}", priv_dir()?.display());

    let port = free_port()?;
    let server = ct_peer!({ own_dir: true }).await?;
    server.call(serve, (port,)).await?;
    print!("{}", fetch_log(port)?);

    server.kill().await?;
    println!("killed");

    server.restart().await?;
    server.call(serve, (port,)).await?;
    print!("{}", fetch_log(port)?);

    server.stop().await?;
    Ok(())
}
