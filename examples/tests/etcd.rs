//! A helper that gives each test its own etcd cluster. Needs `etcd`.

use std::io::{self, Write};
use std::net::TcpStream;

use peer::Member;
use peer::prelude::*;

/// Starts a cluster, and waits until all of its members are healthy.
async fn etcd(size: usize) -> Result<Nodes, peer::Error> {
    peer::cluster(size, ["client", "raft"], |member| Ok(options(member))).await
}

fn options(member: &Member) -> StartOptions {
    let initial_cluster: Vec<_> = member
        .all()
        .map(|other| format!("m{}={}", other.rank(), url(&other, "raft")))
        .collect();
    let client_url = url(member, "client");
    let raft_url = url(member, "raft");

    StartOptions::new()
        .program("etcd")
        .args([
            format!("--name=m{}", member.rank()),
            format!("--initial-cluster={}", initial_cluster.join(",")),
            format!("--listen-client-urls={client_url}"),
            format!("--advertise-client-urls={client_url}"),
            format!("--listen-peer-urls={raft_url}"),
            format!("--initial-advertise-peer-urls={raft_url}"),
        ])
        .own_dir(true)
        .ready(Ready::Http(format!("{client_url}/health")))
}

fn url(member: &Member, port_name: &str) -> String {
    format!("http://{}", member.addr_of(port_name))
}

/// Sends a request to the JSON gateway, whose keys and values are Base64.
fn post(node: &Peer, method: &str, body: &str) -> io::Result<String> {
    let mut stream = TcpStream::connect(node.addr(node.port("client")))?;
    write!(
        stream,
        "POST /v3/kv/{method} HTTP/1.0\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    )?;
    io::read_to_string(stream)
}

#[peer_test(weight = 3)]
async fn a_write_reaches_another_member() -> peer::Result {
    let nodes = etcd(3).await?;

    // In Base64, `a2V5` is "key" and `dGVh` is "tea".
    post(&nodes[0], "put", r#"{"key":"a2V5","value":"dGVh"}"#)?;
    let reply = post(&nodes[2], "range", r#"{"key":"a2V5"}"#)?;
    assert!(reply.contains(r#""value":"dGVh""#), "{reply}");
    Ok(())
}
