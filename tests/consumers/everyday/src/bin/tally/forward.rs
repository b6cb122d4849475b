//! The requests that a follower passes on to the leader.

use std::time::Duration;

use anyhow::{Context, bail};
use tokio::io::{AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tracing::warn;

use crate::config::bug;
use crate::server::{Server, read_line};

const ATTEMPTS: u32 = 10;
const PATIENCE: Duration = Duration::from_millis(500);

pub async fn to_leader(server: &Server, request: &str) -> anyhow::Result<String> {
    let request = match request.split(' ').collect::<Vec<_>>()[..] {
        ["incr", key, _] if bug("resend") => format!("incr {key}"), // planted: resend
        _ => request.to_owned(),
    };
    for attempt in 1..=ATTEMPTS {
        match timeout(PATIENCE, exchange(server.config.ports[0], &request)).await {
            Ok(reply) => return reply,
            Err(_) => warn!(
                attempt,
                request, "no reply from the leader, sending the request again"
            ),
        }
    }
    bail!("the leader does not reply")
}

async fn exchange(port: u16, request: &str) -> anyhow::Result<String> {
    let mut stream = BufReader::new(
        TcpStream::connect(("127.0.0.1", port))
            .await
            .context("no leader")?,
    );
    stream.write_all(format!("{request}\n").as_bytes()).await?;
    read_line(&mut stream)
        .await?
        .context("the leader closed the connection")
}
