//! A key-value server with tokio and clap. It writes its rows to a file when it gets SIGTERM.
//!
//! `cargo run -p kv-example -- --port 7000 --file rows.txt`
#![allow(clippy::print_stdout, reason = "a server writes to its terminal")]

use std::io;
use std::path::{Path, PathBuf};

use clap::Parser;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::signal::unix::{SignalKind, signal};

/// Stores keys and values.
#[derive(Parser)]
struct Arguments {
    /// The port to listen on
    #[arg(long)]
    port: u16,
    /// The file that keeps the rows while the server is down
    #[arg(long)]
    file: PathBuf,
}

#[tokio::main]
async fn main() -> io::Result<()> {
    let node = peer_node::enter_booting(); // does nothing unless a test started this process
    let arguments = Arguments::parse(); // clap sees the server's own arguments only
    kv::load(&arguments.file)?;
    let listener = TcpListener::bind(("127.0.0.1", arguments.port)).await?;
    node.started(); // now `ct_peer!` returns in the test
    serve(listener, &arguments.file).await
}

/// Serves clients until SIGTERM arrives, and then saves the rows.
async fn serve(listener: TcpListener, file: &Path) -> io::Result<()> {
    let mut terminate = signal(SignalKind::terminate())?;
    println!("listening on {}", listener.local_addr()?);

    loop {
        tokio::select! {
            accepted = listener.accept() => {
                let (client, _address) = accepted?;
                tokio::spawn(handle_client(client));
            }
            _ = terminate.recv() => break,
        }
    }

    kv::save(file)?;
    println!("saved {} rows", kv::count());
    Ok(())
}

async fn handle_client(mut client: TcpStream) -> io::Result<()> {
    let (reader, mut writer) = client.split();
    let mut lines = BufReader::new(reader).lines();
    while let Some(line) = lines.next_line().await? {
        let reply = format!("{}\n", kv::answer(&line));
        writer.write_all(reply.as_bytes()).await?;
    }
    Ok(())
}
