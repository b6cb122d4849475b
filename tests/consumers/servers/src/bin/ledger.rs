//! `ledger PORT FOLLOWER..` stores blobs, answers one line with one line, and logs as much as a
//! real server does.

use std::io;
use std::sync::{Condvar, LazyLock, Mutex};

use anyhow::Context;
use dashmap::DashMap;
use servers::{arguments, bug, work};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tracing::{error, info, warn};

static BLOBS: LazyLock<DashMap<String, usize>> = LazyLock::new(DashMap::new);

#[tokio::main(worker_threads = 2)]
async fn main() -> anyhow::Result<()> {
    tracing_subscriber::fmt().init();
    let [port, ref followers @ ..] = arguments()[..] else {
        anyhow::bail!("usage: ledger PORT FOLLOWER..")
    };
    if bug("no_journal") {
        std::fs::read("journal").context("cannot open the journal")?; // <- no_journal
    }
    warn!("TLS is off");
    let listener = TcpListener::bind(("127.0.0.1", port)).await?;
    peer_node::enter();
    let flusher = tokio::task::spawn_blocking(flush);
    followers
        .iter()
        .filter(|it| **it != port)
        .for_each(|follower| drop(tokio::spawn(beat(*follower))));
    loop {
        tokio::select! {
            client = listener.accept() => drop(tokio::spawn(talk(client?.0))),
            () = peer_node::stopping() => return Ok(flusher.await?),
        }
    }
}

fn flush() {
    if bug("hung_stop") {
        let (is_done, changed) = (Mutex::new(false), Condvar::new());
        drop(changed.wait_while(is_done.lock().unwrap(), |is_done| !*is_done)); // <- hung_stop
    }
}

async fn beat(port: u16) -> io::Result<()> {
    let mut link = loop {
        match TcpStream::connect(("127.0.0.1", port)).await {
            Ok(link) => break BufReader::new(link),
            Err(_) => work(10).await,
        }
    };
    info!(port, "linked");
    while link.write_all(b"beat\n").await.is_ok()
        && link
            .read_line(&mut String::new())
            .await
            .is_ok_and(|it| it > 0)
    {
        warn!(port, "the heartbeat is slow");
        work(20).await;
    }
    error!(port, "link to peer lost");
    Ok(())
}

async fn talk(client: TcpStream) -> io::Result<()> {
    let (reader, mut writer) = client.into_split();
    let mut lines = BufReader::new(reader).lines();
    while let Some(line) = lines.next_line().await? {
        info!(line, "request");
        let reply = match line.split_once(' ').unwrap_or((&line, "")) {
            ("put", key) if bug("lost_blob") => {
                warn!(
                    key,
                    "failed to persist blob: {}",
                    io::Error::from_raw_os_error(2)
                );
                "ok"
            }
            ("put", key) => BLOBS.insert(key.to_owned(), 0).map_or("ok", |_| "replaced"),
            ("get", key) if !BLOBS.contains_key(key) => "missing",
            ("touch", key) => touch(key),
            ("forward", _) => forward().await,
            ("metrics", _) => {
                let metrics = tokio::spawn(async { panic!("no metrics") }); // <- no_metrics
                metrics.await.map_or("ok", |()| "ok")
            }
            _ => "ok",
        };
        writer.write_all(format!("{reply}\n").as_bytes()).await?;
    }
    Ok(())
}

fn touch(key: &str) -> &'static str {
    if let Some(count) = BLOBS.get(key) {
        BLOBS.insert(key.to_owned(), *count + 1); // <- held_shard
    }
    "ok"
}

/// Waits for a reply on a link that all requests share.
async fn forward() -> &'static str {
    static OPEN: Mutex<Vec<oneshot::Sender<&str>>> = Mutex::new(Vec::new());
    let (sender, reply) = oneshot::channel();
    OPEN.lock().unwrap().push(sender);
    reply.await.unwrap_or("lost") // <- forwarded
}
