//! A client that finds the leader, and sends a request again if it gets no reply.

use std::hash::{BuildHasher, RandomState};
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::net::TcpStream;

use crate::network::{read_line, write_line};
use crate::request::{Reply, Request};
use crate::store::Change;

/// How long a member has for its reply to the first attempt, and to the second.
const ATTEMPT_TIMEOUTS: [Duration; 2] = [Duration::from_millis(300), Duration::from_millis(600)];

/// The addresses at which the members answer clients, in the order of their ids.
#[derive(Clone, Debug)]
pub struct Cluster(pub Vec<SocketAddr>);

/// The reply of the member that has accepted a request.
struct Answer {
    member_id: usize,
    value: String,
}

impl Cluster {
    /// Returns the value of a key, which is empty at first.
    pub async fn get(&self, key: &str) -> io::Result<String> {
        let answer = self.send(&Request::Get(key.to_owned())).await?;
        Ok(answer.value)
    }

    /// Appends to the value of a key. After an error, it may or may not be appended.
    pub async fn append(&self, key: &str, value: &str) -> io::Result<()> {
        let change = Change::Append {
            key: key.to_owned(),
            value: value.to_owned(),
            request: random_number(),
        };
        self.send(&Request::Change(change)).await?;
        Ok(())
    }

    /// Returns the id of the member that a majority follows.
    pub async fn leader(&self) -> io::Result<usize> {
        let answer = self.send(&Request::Leads).await?;
        Ok(answer.member_id)
    }

    /// Asks the members in turn, beginning with a random one, until one accepts the request.
    async fn send(&self, request: &Request) -> io::Result<Answer> {
        let addresses = &self.0;
        let first_id = random_number() as usize % addresses.len().max(1);

        let mut errors = Vec::new();
        for offset in 0..addresses.len() {
            let member_id = (first_id + offset) % addresses.len();
            match ask_member(addresses[member_id], request).await {
                Ok(value) => return Ok(Answer { member_id, value }),
                Err(error) => errors.push(error.to_string()),
            }
        }

        errors.dedup();
        Err(io::Error::other(errors.join("; ")))
    }
}

/// Sends a request to one member, and sends it again if the reply takes too long.
async fn ask_member(address: SocketAddr, request: &Request) -> io::Result<String> {
    for timeout in ATTEMPT_TIMEOUTS {
        if let Ok(result) = tokio::time::timeout(timeout, ask_once(address, request)).await {
            return result;
        }
    }
    Err(io::ErrorKind::TimedOut.into())
}

async fn ask_once(address: SocketAddr, request: &Request) -> io::Result<String> {
    let mut stream = TcpStream::connect(address).await?;
    write_line(&mut stream, request).await?;
    let reply: Reply = read_line(&mut stream).await?;
    reply.map_err(io::Error::other)
}

/// Each `RandomState` has other keys, so this needs no crate for random numbers.
fn random_number() -> u64 {
    RandomState::new().hash_one(())
}
