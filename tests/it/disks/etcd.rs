//! A single member of etcd before 3.4.21 acknowledges a write before it has synced its log.

use std::io;
use std::path::{Path, PathBuf};

use peer::prelude::*;
use support::installed::skip_unavailable;
use support::{DEADLINE, command, run, says};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::disks::rounds::{cut_during_a_sync, seeds};

/// Whether this etcd has the fix of 3.4.21 and 3.5.5.
fn has_fix(etcd: &Path) -> bool {
    let text = run(command(etcd).arg("--version")).passed().stdout;
    let version: Vec<u32> = text
        .split([' ', '.', '\n'])
        .filter_map(|word| word.parse().ok())
        .take(3)
        .collect();
    matches!(version[..], [3, 4, (21..)] | [3, 5, (5..)] | [3, (6..), _])
}

/// Finds an etcd in `PATH`, or ignores the test and recommends the command `install`.
fn find_etcd(is_wanted: fn(&Path) -> bool, install: &str) -> PathBuf {
    let path = std::env::var_os("PATH").unwrap_or_default();
    for folder in std::env::split_paths(&path) {
        let etcd = folder.join("etcd");
        if etcd.is_file() && is_wanted(&etcd) {
            return etcd;
        }
    }
    skip_unavailable(format!("that release of etcd is not installed; {install}"))
}

fn fixed_etcd() -> PathBuf {
    find_etcd(has_fix, "apt-get install etcd-server")
}

fn etcd_with_the_bug() -> PathBuf {
    let install = "micromamba install --channel conda-forge etcd=3.4.16";
    find_etcd(|etcd| !has_fix(etcd), install)
}

async fn start(etcd: &Path, more_flags: &str) -> peer::Result<Peer> {
    let client = free_port()?;
    let raft = free_port()?;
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
        .disk(true)
        .ready(Ready::Line("ready to serve client requests"));
    let member = ct_peer!(options).await?;

    // After this line, the member writes only for its clients. Releases word it differently.
    let is_last_own_write = |line: &str| {
        line.replace("the ", "")
            .contains("set initial cluster version")
    };
    member
        .wait_for_line(is_last_own_write)
        .timeout(DEADLINE)
        .await?;
    Ok(member)
}

/// Sends a request. Keys and values are in base64.
async fn post(port: u16, method: &str, body: &str) -> io::Result<String> {
    let request = format!(
        "POST /v3/kv/{method} HTTP/1.0\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    let mut stream = tokio::net::TcpStream::connect(("127.0.0.1", port)).await?;
    stream.write_all(request.as_bytes()).await?;

    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    Ok(response)
}

async fn get(port: u16) -> io::Result<String> {
    post(port, "range", r#"{"key":"akey"}"#).await
}

/// Returns whether the write was acknowledged.
async fn put(port: u16, value: &str) -> bool {
    let body = format!(r#"{{"key":"akey","value":"{value}"}}"#);
    let reply = post(port, "put", &body).await;
    reply.is_ok_and(|reply| reply.contains("200 OK"))
}

/// Overwrites a value while syncs are held, and cuts the power. Returns whether the lost write was
/// acknowledged.
async fn acknowledges_a_lost_write(etcd: &Path) -> peer::Result<bool> {
    // The database file is not synced meanwhile: a held sync of it would block the write.
    let member = start(etcd, "--backend-batch-interval=1h").await?;
    let port = member.port("client");

    // etcd writes its log in order, so the first write is synced once the second one is
    // acknowledged. A linearizable read then waits for the sync of the second one.
    assert!(put(port, "old0").await);
    assert!(put(port, "old0").await);
    says(get(port).await?, &["old0"]);

    // A fixed release answers with its own time-out, after 5 s.
    member.disk().hold_syncs().await?;
    let is_acknowledged = put(port, "new0").await;
    let held_file = member.disk().held().await?;
    assert!(held_file.starts_with("data/member/wal"), "{held_file:?}");

    member.power_off().await?;
    member.restart().await?;
    says(get(port).await?, &["old0"]);
    member.kill().await?;
    Ok(is_acknowledged)
}

#[peer_test(timetrap = "20m")]
async fn etcd_3_4_16_loses_an_acknowledged_write() -> peer::Result {
    let etcd = etcd_with_the_bug();
    for _ in seeds(1) {
        assert!(acknowledges_a_lost_write(&etcd).await?);
    }
    Ok(())
}

#[peer_test(timetrap = "20m")]
async fn a_fixed_etcd_waits_for_its_sync() -> peer::Result {
    let etcd = fixed_etcd();
    for _ in seeds(1) {
        assert!(!acknowledges_a_lost_write(&etcd).await?);
    }
    Ok(())
}

#[peer_test(timetrap = "20m")]
async fn a_fixed_etcd_survives_torn_power_losses() -> peer::Result {
    let flags = "--backend-batch-interval=5ms --snapshot-count=50";
    let member = start(&fixed_etcd(), flags).await?;
    let port = member.port("client");
    // Each value spans several pages.
    let value = |version: u64| format!("{version:08}").repeat(1500);

    let mut stored = 0;
    for seed in seeds(2) {
        for _ in 0..=seed % 20 {
            stored += 1;
            assert!(put(port, &value(stored)).await);
        }

        let write_until_the_cut = async {
            while put(port, &value(stored + 1)).await {
                stored += 1;
            }
        };
        let (loss, ()) = tokio::join!(cut_during_a_sync(&member, seed), write_until_the_cut);
        let loss = loss?;

        member.restart().await?;
        let reply = get(port).await?;
        // The write that the power loss interrupted may have survived.
        if reply.contains(&value(stored + 1)) {
            stored += 1;
        }
        let version = format!(r#""version":"{stored}""#);
        assert!(
            reply.contains(&value(stored)),
            "{stored}: {reply:.600}\n{loss}"
        );
        assert!(reply.contains(&version), "{stored}: {reply:.600}\n{loss}");
    }
    Ok(member.kill().await?)
}
