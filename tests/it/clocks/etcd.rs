//! etcd 3.4 expires its leases by the wall clock: etcd-io/etcd#12291.

use peer::prelude::*;
use support::installed::{installed, skip_unavailable};
use support::{DEADLINE, command, run};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// Returns whether the lease of four seconds exists, and how many it has left.
async fn lease(port: u16, method: &str) -> peer::Result<(bool, i64)> {
    let (mut stream, mut reply) = (
        tokio::net::TcpStream::connect(("127.0.0.1", port)).await?,
        String::new(),
    );
    let request = format!(
        "POST /v3/lease/{method} HTTP/1.0\r\nContent-Length: 16\r\n\r\n{{\"ID\":1,\"TTL\":4}}"
    );
    stream.write_all(request.as_bytes()).await?;
    stream.read_to_string(&mut reply).await?;
    let body: serde_json::Value =
        serde_json::from_str(reply.split_once("\r\n\r\n").ok_or("no body")?.1)?;
    assert_eq!(body["ID"], "1", "{reply}");
    Ok((
        body["grantedTTL"].is_string(),
        body["TTL"].as_str().unwrap_or("0").parse()?,
    ))
}

#[peer_test(strict, timetrap = "2m")]
async fn a_lease_outlives_its_time() -> peer::Result {
    let (etcd, port) = (installed("etcd", "etcd-server"), free_port()?);
    if !run(command(&etcd).arg("--version"))
        .stdout
        .contains("Version: 3.4.")
    {
        skip_unavailable("etcd 3.4 is not installed; on Debian 12, apt-get install etcd-server");
    }
    let [client, raft] = [port, free_port()?].map(|port| format!("http://127.0.0.1:{port}"));
    let args = [
        "--listen-client-urls",
        &client,
        "--advertise-client-urls",
        &client,
        "--listen-peer-urls",
        &raft,
    ];
    let ready = Ready::Line("ready to serve client requests");
    let member =
        ct_peer!({ program: etcd, args: args, ready: ready, own_dir: true, clock: true }).await?;
    let is_revoked = || async { lease(port, "timetolive").await.map(|(exists, _)| !exists) };
    lease(port, "grant").await?;
    eventually(DEADLINE, is_revoked).await?; // the control

    lease(port, "grant").await?;
    member.clock().set_back(Duration::from_secs(3600)).await?;
    eventually(DEADLINE, || async {
        lease(port, "timetolive")
            .await
            .map(|(exists, left)| exists && left < -2)
    })
    .await?;
    member.clock().heal().await?;
    eventually(DEADLINE, is_revoked).await?;
    Ok(())
}
