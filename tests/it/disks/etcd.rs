//! A single member of etcd before 3.4.21 acknowledges a write before it has synced its log.

use std::path::{Path, PathBuf};

use peer::prelude::*;
use support::installed::skip_unavailable;
use support::{DEADLINE, command, run, says};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::disks::rounds::seeds;
use crate::disks::torn::cut_during_a_sync;

/// Finds an etcd in `PATH` with or without the bug, which 3.4.21 and 3.5.5 fixed.
fn etcd(is_fixed: bool, install: &str) -> PathBuf {
    let has_fix = |etcd: &PathBuf| {
        let text = run(command(etcd).arg("--version")).passed().stdout;
        let version: Vec<u32> = text
            .split([' ', '.', '\n'])
            .filter_map(|word| word.parse().ok())
            .take(3)
            .collect();
        matches!(version[..], [3, 4, (21..)] | [3, 5, (5..)] | [3, (6..), _])
    };
    let path = std::env::var_os("PATH").unwrap_or_default();
    let mut all = std::env::split_paths(&path)
        .map(|folder| folder.join("etcd"))
        .filter(|etcd| etcd.is_file());
    all.find(|etcd| has_fix(etcd) == is_fixed)
        .unwrap_or_else(|| {
            let why = format!("that release of etcd is not installed; {install}");
            skip_unavailable(why)
        })
}

async fn start(etcd: &Path, more_flags: &str) -> peer::Result<Peer> {
    let (client, raft) = (free_port()?, free_port()?);
    let flags = format!(
        "--data-dir=data --heartbeat-interval=20 --election-timeout=100 {more_flags} \
         --listen-client-urls=http://127.0.0.1:{client} \
         --advertise-client-urls=http://127.0.0.1:{client} \
         --listen-peer-urls=http://127.0.0.1:{raft} \
         --initial-advertise-peer-urls=http://127.0.0.1:{raft} \
         --initial-cluster=default=http://127.0.0.1:{raft}"
    );
    let options = StartOptions::new()
        .program(etcd)
        .args(flags.split(' '))
        .ports([("client", client)])
        .disk(true);
    let member = ct_peer!(options.ready(Ready::Line("ready to serve client requests"))).await?;
    // Its last write of its own.
    member
        .wait_for_line(|line: &str| {
            line.replace("the ", "")
                .contains("set initial cluster version")
        })
        .timeout(DEADLINE)
        .await?;
    Ok(member)
}

/// Sends a request. Keys and values are in base64.
async fn post(port: u16, method: &str, body: String) -> std::io::Result<String> {
    let mut stream = tokio::net::TcpStream::connect(("127.0.0.1", port)).await?;
    let request = format!(
        "POST /v3/kv/{method} HTTP/1.0\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    stream.write_all(request.as_bytes()).await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    Ok(response)
}

/// Returns whether the write was acknowledged.
async fn put(port: u16, value: &str) -> bool {
    post(
        port,
        "put",
        format!(r#"{{"key":"akey","value":"{value}"}}"#),
    )
    .await
    .is_ok_and(|reply| reply.contains("200 OK"))
}

/// Overwrites a value while syncs are held, and cuts the power. Returns whether the lost write was
/// acknowledged.
async fn acknowledges_a_lost_write(etcd: &Path) -> peer::Result<bool> {
    // The database file is not synced meanwhile: a held sync of it would block the write.
    let member = start(etcd, "--backend-batch-interval=1h").await?;
    let port = member.port("client");
    // etcd writes its log in order, so the first write is synced once the second one is
    // acknowledged.
    assert!(put(port, "old0").await && put(port, "old0").await);
    // A linearizable read waits for the sync of the second one.
    let get = async || post(port, "range", r#"{"key":"akey"}"#.to_owned()).await;
    says(get().await?, &["old0"]);
    member.disk().hold_syncs().await?;
    // A fixed release answers with its own time-out, after 5 s.
    let is_acknowledged = put(port, "new0").await;
    assert!(member.disk().held().await?.starts_with("data/member/wal"));
    member.power_off().await?;
    member.restart().await?;
    says(get().await?, &["old0"]);
    member.kill().await?;
    Ok(is_acknowledged)
}

#[peer_test(timetrap = "20m")]
async fn etcd_3_4_16_loses_an_acknowledged_write() -> peer::Result {
    let etcd = etcd(
        false,
        "micromamba install --channel conda-forge etcd=3.4.16",
    );
    for _ in seeds(1) {
        assert!(acknowledges_a_lost_write(&etcd).await?);
    }
    Ok(())
}

#[peer_test(timetrap = "20m")]
async fn a_fixed_etcd_waits_for_its_sync() -> peer::Result {
    let etcd = etcd(true, "apt-get install etcd-server");
    for _ in seeds(1) {
        assert!(!acknowledges_a_lost_write(&etcd).await?);
    }
    Ok(())
}

#[peer_test(timetrap = "20m")]
async fn a_fixed_etcd_survives_torn_power_losses() -> peer::Result {
    let member = start(
        &etcd(true, "apt-get install etcd-server"),
        "--backend-batch-interval=5ms --snapshot-count=50",
    )
    .await?;
    // Each value spans several pages.
    let (port, value, mut stored) = (
        member.port("client"),
        |n: u64| format!("{n:08}").repeat(1500),
        0,
    );
    for seed in seeds(2) {
        for _ in 0..=seed % 20 {
            stored += 1;
            assert!(put(port, &value(stored)).await);
        }
        let writes = async {
            while put(port, &value(stored + 1)).await {
                stored += 1;
            }
        };
        let loss = tokio::join!(cut_during_a_sync(&member, seed), writes).0?;
        member.restart().await?;
        let reply = post(port, "range", r#"{"key":"akey"}"#.to_owned()).await?;
        stored += u64::from(reply.contains(&value(stored + 1)));
        assert!(
            reply.contains(&value(stored)) && reply.contains(&format!(r#""version":"{stored}""#)),
            "{stored}: {reply:.600}\n{loss}"
        );
    }
    Ok(member.kill().await?)
}
