//! Appends to a JetStream stream and reads its replicas, in the text protocol of NATS.

use std::sync::atomic::{AtomicU64, Ordering};

use peer::prelude::*;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio::time::timeout;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

/// How long a request waits for a reply. A cluster without a leader drops requests.
const SILENCE: Duration = Duration::from_secs(2);

/// Creates a stream with a replica on each of three servers. Its subject is its name.
///
/// A server divides a stream into files of 8 MB, which a short test would never fill. A stream that
/// begins with a low limit has files of 32 kB, also after the limit is lifted.
pub async fn create(node: &Peer, stream: &str) -> Result<()> {
    let configure = async |verb: &str, limit: i64| {
        let config = json!({ "name": stream, "num_replicas": 3, "max_bytes": limit });
        Connection::open(node)
            .await?
            .request(&format!("$JS.API.STREAM.{verb}.{stream}"), config)
            .await
    };
    // The creation fails if an earlier attempt has succeeded. The update fails if there is still no
    // stream.
    let _ = configure("CREATE", 100_000).await;
    configure("UPDATE", -1).await.map(drop)
}

/// Returns the sequence number of the new message. Spaces pad it to 4 kB, so that 7 messages fill a
/// file.
pub async fn append(node: &Peer, stream: &str, value: u64) -> Result<u64> {
    let reply = Connection::open(node)
        .await?
        .request(stream, format!("{value:4000}"))
        .await?;
    Ok(reply["seq"].as_u64().ok_or("no sequence number")?)
}

/// Returns the sequence numbers and values in this node's replica.
pub async fn read(node: &Peer, stream: &str) -> Result<Vec<(u64, u64)>> {
    let mut connection = Connection::open(node).await?;
    // A replica may lag. Once it delivers this marker, it has applied all earlier messages.
    let marker = Value::from(unique_subject());
    connection.request(stream, &marker).await?;
    let deliveries = connection.consume_locally(stream).await?;
    connection.send(&format!("SUB {deliveries} 2")).await?;
    let mut records = Vec::new();
    loop {
        let (reply_to, body) = connection.receive().await?;
        if body == marker {
            return Ok(records);
        }
        // The subject is `$JS.ACK.<stream>.<consumer>.<deliveries>.<sequence number>` and more.
        let sequence = reply_to
            .split('.')
            .nth(5)
            .ok_or("no sequence number")?
            .parse()?;
        if let Some(value) = body.as_u64() {
            records.push((sequence, value));
        }
    }
}

fn unique_subject() -> String {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    format!("inbox.{}", NEXT.fetch_add(1, Ordering::Relaxed))
}

struct Connection {
    socket: BufReader<TcpStream>,
    server: Value,
    inbox: String,
}

impl Connection {
    async fn open(node: &Peer) -> Result<Self> {
        let socket = TcpStream::connect(node.addr(4222)).await?;
        socket.set_nodelay(true)?;
        let mut this = Self {
            socket: BufReader::new(socket),
            server: Value::Null,
            inbox: unique_subject(),
        };
        let info: Value = serde_json::from_str(this.line().await?.trim_start_matches("INFO"))?;
        this.server = info["server_name"].clone();
        let options = json!({ "verbose": false, "headers": true, "no_responders": true });
        this.send(&format!("CONNECT {options}\r\nSUB {} 1", this.inbox))
            .await?;
        Ok(this)
    }

    /// Creates a consumer on the connected server, and returns the subject to which it delivers.
    /// The cluster places each consumer on a random replica, and removes the unused ones.
    async fn consume_locally(&mut self, stream: &str) -> Result<String> {
        loop {
            let subject = unique_subject();
            let config = json!({ "deliver_subject": subject, "ack_policy": "none", "num_replicas": 1, "mem_storage": true });
            let create = json!({ "stream_name": stream, "config": config });
            let consumer = self
                .request(&format!("$JS.API.CONSUMER.CREATE.{stream}"), create)
                .await?;
            if consumer["cluster"]["leader"] == self.server {
                return Ok(subject);
            }
        }
    }

    async fn request(&mut self, subject: &str, body: impl ToString) -> Result<Value> {
        let body = body.to_string();
        self.send(&format!(
            "PUB {subject} {} {}\r\n{body}",
            self.inbox,
            body.len()
        ))
        .await?;
        let (_, reply) = self.receive().await?;
        if reply["error"].is_null() {
            Ok(reply)
        } else {
            Err(reply["error"].to_string().into())
        }
    }

    /// Returns the reply subject and the body of the next message.
    async fn receive(&mut self) -> Result<(String, Value)> {
        loop {
            let line = self.line().await?;
            match line.split_whitespace().collect::<Vec<_>>()[..] {
                ["MSG", _, _, ref reply_to @ .., length] => {
                    let mut body = vec![0; length.parse::<usize>()? + "\r\n".len()];
                    self.socket.read_exact(&mut body).await?;
                    return Ok((reply_to.concat(), serde_json::from_slice(&body)?));
                }
                // Only a status has headers here.
                ["HMSG", ..] => return Err(self.line().await?.into()),
                ["PING"] => self.send("PONG").await?,
                ["INFO", ..] => {}
                _ => return Err(line.into()),
            }
        }
    }

    async fn send(&mut self, text: &str) -> Result<()> {
        Ok(self
            .socket
            .write_all(format!("{text}\r\n").as_bytes())
            .await?)
    }

    async fn line(&mut self) -> Result<String> {
        let mut line = String::new();
        let length = timeout(SILENCE, self.socket.read_line(&mut line)).await??;
        if length == 0 {
            Err("the server closed the connection".into())
        } else {
            Ok(line)
        }
    }
}
