//! etcd 3.4 expires its leases by the wall clock: etcd-io/etcd#12291.

use peer::prelude::*;
use serde_json::Value;
use support::clocks::HOUR;
use support::installed::{installed, skip_unavailable};
use support::{DEADLINE, command, run};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

struct Lease {
    exists: bool,
    /// Negative if the lease is overdue.
    seconds_left: i64,
}

/// Sends a request about a lease of four seconds, and returns what the reply says about it.
async fn request_lease(port: u16, method: &str) -> peer::Result<Lease> {
    let request = format!(
        "POST /v3/lease/{method} HTTP/1.0\r\nContent-Length: 16\r\n\r\n{{\"ID\":1,\"TTL\":4}}"
    );
    let mut stream = tokio::net::TcpStream::connect(("127.0.0.1", port)).await?;
    stream.write_all(request.as_bytes()).await?;
    let mut reply = String::new();
    stream.read_to_string(&mut reply).await?;

    let (_, body) = reply.split_once("\r\n\r\n").ok_or("no body")?;
    let body: Value = serde_json::from_str(body)?;
    assert_eq!(body["ID"], "1", "{reply}");
    Ok(Lease {
        exists: body["grantedTTL"].is_string(),
        seconds_left: body["TTL"].as_str().unwrap_or("0").parse()?,
    })
}

async fn start_etcd_3_4(port: u16) -> peer::Result<Peer> {
    let etcd = installed("etcd", "etcd-server");
    let version = run(command(&etcd).arg("--version")).stdout;
    if !version.contains("Version: 3.4.") {
        skip_unavailable("etcd 3.4 is not installed; on Debian 12, apt-get install etcd-server");
    }

    let client = format!("http://127.0.0.1:{port}");
    let raft = format!("http://127.0.0.1:{}", free_port()?);
    let options = StartOptions::new()
        .program(etcd)
        .args([
            "--listen-client-urls",
            &client,
            "--advertise-client-urls",
            &client,
            "--listen-peer-urls",
            &raft,
        ])
        .ready(Ready::Line("ready to serve client requests"))
        .own_dir(true)
        .clock(true);
    Ok(ct_peer!(options).await?)
}

#[peer_test(strict, timetrap = "2m")]
async fn a_lease_outlives_its_time() -> peer::Result {
    let port = free_port()?;
    let member = start_etcd_3_4(port).await?;
    let is_revoked = || async {
        let lease = request_lease(port, "timetolive").await;
        lease.map(|lease| !lease.exists)
    };
    let is_overdue = || async {
        let lease = request_lease(port, "timetolive").await;
        lease.map(|lease| lease.exists && lease.seconds_left < -2)
    };

    // Without a fault, the lease expires.
    request_lease(port, "grant").await?;
    eventually(DEADLINE, is_revoked).await?;

    request_lease(port, "grant").await?;
    member.clock().set_back(HOUR).await?;
    eventually(DEADLINE, is_overdue).await?;

    member.clock().heal().await?;
    eventually(DEADLINE, is_revoked).await?;
    Ok(())
}
