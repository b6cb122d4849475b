//! A helper that gives each test its own NATS server with JetStream. Needs `nats-server`.

use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpStream};

use peer::prelude::*;

async fn nats() -> peer::Result<SocketAddr> {
    let port = free_port()?;
    let server = ct_peer!({
        program: "nats-server",
        args: ["--addr", "127.0.0.1", "--port", port, "--jetstream", "--store_dir", "."],
        own_dir: true,
        ready: Ready::Line("Server is ready"),
    })
    .await?;
    Ok(server.addr(port))
}

#[peer_test]
async fn a_subscriber_gets_a_message() -> peer::Result {
    let mut client = TcpStream::connect(nats().await?)?;
    client.write_all(b"CONNECT {\"verbose\":false}\r\nSUB orders 1\r\nPUB orders 3\r\ntea\r\n")?;

    let after_greeting: Vec<_> = BufReader::new(client)
        .lines()
        .skip(1)
        .take(2)
        .collect::<Result<_, _>>()?;
    assert_eq!(after_greeting, ["MSG orders 1 3", "tea"]);
    Ok(())
}
