//! A client that finds the leader, and sends a request again if it gets no reply.

use std::hash::{BuildHasher, RandomState};
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::net::TcpStream;

use crate::network::{read_line, write_line};
use crate::server::{Reply, Request};
use crate::store::Change;

/// How long a member has for the first attempt, and for the second.
const ATTEMPTS: [Duration; 2] = [Duration::from_millis(300), Duration::from_millis(600)];

/// The addresses at which the members answer clients, in the order of their ids.
#[derive(Clone, Debug)]
pub struct Cluster(pub Vec<SocketAddr>);

impl Cluster {
    /// Returns the value of a key, which is empty at first.
    pub async fn get(&self, key: &str) -> io::Result<String> {
        Ok(self.send(&Request::Get(key.to_owned())).await?.1)
    }

    /// Appends to the value of a key. After an error, it may or may not be appended.
    pub async fn append(&self, key: &str, value: &str) -> io::Result<()> {
        let change = Change::Append {
            key: key.to_owned(),
            value: value.to_owned(),
            request: random(),
        };
        self.send(&Request::Change(change)).await.map(drop)
    }

    /// Returns the id of the member that a majority follows.
    pub async fn leader(&self) -> io::Result<usize> {
        Ok(self.send(&Request::Leads).await?.0)
    }

    /// Asks the members in turn, from a random one. Returns the id of the first that answers, and
    /// its answer.
    async fn send(&self, request: &Request) -> io::Result<(usize, String)> {
        let (size, mut errors) = (self.0.len(), Vec::new());
        for id in (0..size)
            .cycle()
            .skip(random() as usize % size.max(1))
            .take(size)
        {
            match ask(self.0[id], request).await {
                Ok(value) => return Ok((id, value)),
                Err(error) => errors.push(error.to_string()),
            }
        }
        errors.dedup();
        Err(io::Error::other(errors.join("; ")))
    }
}

async fn ask(member: SocketAddr, request: &Request) -> io::Result<String> {
    for limit in ATTEMPTS {
        let exchange = async {
            let mut stream = TcpStream::connect(member).await?;
            write_line(&mut stream, request).await?;
            read_line::<Reply>(&mut stream)
                .await?
                .map_err(io::Error::other)
        };
        if let Ok(reply) = tokio::time::timeout(limit, exchange).await {
            return reply;
        }
    }
    Err(io::ErrorKind::TimedOut.into())
}

fn random() -> u64 {
    RandomState::new().hash_one(())
}
