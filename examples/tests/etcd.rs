//! A helper that gives each test its own etcd cluster. Needs `etcd`.

use std::io::{self, Write};
use std::net::TcpStream;

use peer::Member;
use peer::prelude::*;

async fn etcd(members: usize) -> Result<Nodes, peer::Error> {
    let url = |member: &Member, port| format!("http://{}", member.addr(member.port(port)));
    peer::cluster(members, ["client", "raft"], |member| {
        let all: Vec<_> = member
            .all()
            .map(|other| format!("m{}={}", other.rank(), url(&other, "raft")))
            .collect();
        let (client, raft) = (url(member, "client"), url(member, "raft"));
        let options = StartOptions::new().program("etcd").args([
            format!("--name=m{}", member.rank()),
            format!("--initial-cluster={}", all.join(",")),
            format!("--listen-client-urls={client}"),
            format!("--advertise-client-urls={client}"),
            format!("--listen-peer-urls={raft}"),
            format!("--initial-advertise-peer-urls={raft}"),
        ]);
        Ok(options
            .own_dir(true)
            .ready(Ready::Http(format!("{client}/health"))))
    })
    .await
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
    post(&nodes[0], "put", r#"{"key":"a2V5","value":"dGVh"}"#)?;
    let reply = post(&nodes[2], "range", r#"{"key":"a2V5"}"#)?;
    assert!(reply.contains(r#""value":"dGVh""#), "{reply}");
    Ok(())
}
