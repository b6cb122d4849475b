//! The store as a library: a program embeds one member, and reads and writes through it.

use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;

use crate::bug::Bug;
use crate::member::{Error, Member};
use crate::network::Service;
use crate::request::Request;
use crate::store::Change;

/// How long a get or a put may take, including the wait for a leader.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(900);

/// One replica of a map from keys to numbers. Gets and puts are linearizable, and work on every
/// replica, because a follower forwards them to the leader.
#[derive(Clone, Debug)]
pub struct Replica {
    member: Member,
}

impl Replica {
    /// Starts replica `id` of a cluster whose members listen at `addresses`, in the order of their
    /// ids. It recovers from its log in `directory`, and forms the cluster unless that exists
    /// already. It runs as long as the current tokio runtime.
    pub async fn start(
        id: usize,
        addresses: &[SocketAddr],
        directory: impl AsRef<Path>,
    ) -> Result<Self, Error> {
        let bug = Bug::from_env()?;
        let member = Member::join_cluster(id as u64, addresses, directory.as_ref(), bug).await?;
        Ok(Self { member })
    }

    /// Returns the value of a key, or `None` if it has never been put.
    pub async fn get(&self, key: &str) -> Result<Option<u64>, Error> {
        let value = self.send(Request::Get(key.to_owned())).await?;
        if value.is_empty() {
            return Ok(None);
        }
        Ok(Some(value.parse()?))
    }

    /// Sets the value of a key. After an error, it may or may not be set.
    pub async fn put(&self, key: &str, value: u64) -> Result<(), Error> {
        let change = Change::Put {
            key: key.to_owned(),
            value: value.to_string(),
        };
        self.send(Request::Change(change)).await?;
        Ok(())
    }

    /// Returns the current term if this replica is the leader as far as it knows.
    pub fn leading_term(&self) -> Option<u64> {
        let metrics = self.member.raft.metrics();
        let now = metrics.borrow_watched();
        now.state.is_leader().then_some(now.current_term)
    }

    /// Sends a request to the leader. It is sent only once, because a repeated put could overwrite
    /// a newer value.
    async fn send(&self, request: Request) -> Result<String, Error> {
        let member = &self.member;
        let exchange = async {
            let leader = self.wait_for_leader().await?;
            let reply = if leader == member.id {
                member.reply_to(request).await
            } else {
                member.network.forward(leader, request).await?
            };
            Ok(reply?)
        };
        tokio::time::timeout(REQUEST_TIMEOUT, exchange).await?
    }

    async fn wait_for_leader(&self) -> Result<u64, Error> {
        let mut metrics = self.member.raft.metrics();
        loop {
            let leader = metrics.borrow_watched().current_leader;
            if let Some(leader) = leader {
                return Ok(leader);
            }
            metrics.changed().await?;
        }
    }
}
