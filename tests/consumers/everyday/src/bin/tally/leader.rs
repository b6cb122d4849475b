//! The leader's side of replication. It sends frames of entries, and a follower answers each with
//! its last index.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use tokio::io::{AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use tracing::{error, info, warn};

use crate::config::bug;
use crate::follower::MAX_FRAME;
use crate::server::{Server, read_line};

const HEARTBEAT: Duration = Duration::from_millis(250);

pub fn start(server: &Arc<Server>) {
    for member in 1..server.config.ports.len() {
        tokio::spawn(keep_feeding(server.clone(), member));
    }
}

/// Waits until two members have stored `index`.
pub async fn committed(server: &Server, index: u64) -> anyhow::Result<()> {
    let has_quorum = |stored: &Vec<u64>| {
        let followers = stored[1..].iter();
        #[rustfmt::skip]
        let reached = if bug("quorum") { followers.min() } else { followers.max() }; // planted: quorum
        reached.is_some_and(|&reached| reached >= index)
    };
    server.stored.subscribe().wait_for(has_quorum).await?; // waits: quorum
    Ok(())
}

async fn keep_feeding(server: Arc<Server>, member: usize) {
    loop {
        match TcpStream::connect(("127.0.0.1", server.config.ports[member])).await {
            Ok(stream) => {
                info!(member, "connected to follower");
                let Err(error) = feed(&server, member, BufReader::new(stream)).await;
                error!(member, %error, "lost the connection to a follower");
            }
            Err(error) => warn!(member, %error, "follower is unreachable, will retry"),
        }
        sleep(HEARTBEAT).await;
    }
}

async fn feed(
    server: &Server,
    member: usize,
    mut stream: BufReader<TcpStream>,
) -> anyhow::Result<Infallible> {
    stream.get_ref().set_nodelay(true)?;
    stream.write_all(b"replicate\n").await?;
    loop {
        let index: u64 = read_line(&mut stream)
            .await?
            .context("closed by the other side")?
            .parse()?;
        server.stored.send_modify(|stored| stored[member] = index);
        let _ = timeout(
            HEARTBEAT,
            server
                .stored
                .subscribe()
                .wait_for(|stored| stored[0] > index),
        )
        .await;
        let frame = frame(server, index);
        if !server.config.linger.is_zero() && frame != "\n" {
            sleep(server.config.linger).await;
        }
        stream.write_all(frame.as_bytes()).await?;
    }
}

/// One line with entries after `index`. An empty line is a heartbeat.
fn frame(server: &Server, index: u64) -> String {
    let limit = if bug("frame") { usize::MAX } else { MAX_FRAME }; // planted: frame
    let mut frame = String::new();
    for entry in server.store.read().unwrap().since(index) {
        let text = format!("{entry}\t");
        if frame.len() + text.len() > limit {
            break;
        }
        frame += &text;
    }
    frame + "\n"
}
