//! The follower's side of replication.

use std::io;

use tokio::io::{AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tracing::{error, info, warn};

use crate::server::{Server, read_line};
use crate::store::Entry;

pub const MAX_FRAME: usize = 16 * 1024;

pub async fn follow(server: &Server, stream: BufReader<TcpStream>) {
    info!("following member 0");
    if let Err(error) = receive(server, stream).await {
        error!(%error, "lost the connection to the leader");
    }
}

async fn receive(server: &Server, mut stream: BufReader<TcpStream>) -> io::Result<()> {
    loop {
        let index = server.store.read().unwrap().index;
        stream.write_all(format!("{index}\n").as_bytes()).await?;
        let frame = read_line(&mut stream)
            .await?
            .ok_or(io::ErrorKind::UnexpectedEof)?;
        if frame.len() > MAX_FRAME {
            warn!(
                bytes = frame.len(),
                limit = MAX_FRAME,
                "discarding an oversized frame"
            );
            return Ok(());
        }
        for text in frame.split_terminator('\t') {
            server.store.write().unwrap().apply(Entry::parse(text)?)?;
        }
    }
}
