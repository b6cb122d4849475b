//! Makes the test and its nodes wait at barriers.

use std::pin::Pin;

use peer::prelude::*;
use peer::{Barrier, Call};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use support::{DEADLINE, sent};
use tokio::task::JoinHandle;

/// Who takes part in a barrier.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) enum Among {
    All,
    Nodes,
    Parties(usize),
}

impl Among {
    fn barrier(self, name: &str) -> Barrier {
        let barrier = peer::barrier(name);
        match self {
            Self::All => barrier,
            Self::Nodes => barrier.among_nodes(),
            Self::Parties(parties) => barrier.parties(parties),
        }
    }
}

/// The parts of an error that a node returns to the test.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct BarrierError {
    pub(super) text: String,
    pub(super) is_barrier: bool,
    pub(super) is_timeout: bool,
    pub(super) is_noconnection: bool,
    pub(super) reason: Option<Reason>,
    pub(super) node: Option<String>,
}

impl From<peer::Error> for BarrierError {
    fn from(error: peer::Error) -> Self {
        Self {
            text: error.to_string(),
            is_barrier: error.is_barrier(),
            is_timeout: error.is_timeout(),
            is_noconnection: error.is_noconnection(),
            reason: error.down_reason().cloned(),
            node: error.node().map(str::to_owned),
        }
    }
}

pub(super) type BarrierResult = Result<(), BarrierError>;

/// A call that runs concurrently with the test.
pub(super) type SpawnedCall<R> = JoinHandle<Result<R, peer::Error>>;

pub(super) fn spawn_call<R: DeserializeOwned + Send + 'static>(call: Call<R>) -> SpawnedCall<R> {
    tokio::spawn(call.timeout(DEADLINE))
}

/// Arrives at a barrier, and returns the unfinished wait. Panics if the wait ends at once.
#[track_caller]
pub(super) fn arrive(barrier: Barrier) -> Pin<Box<Barrier>> {
    sent(Box::pin(barrier))
}

#[remote]
async fn wait(name: String, among: Among) -> BarrierResult {
    Ok(among.barrier(&name).timeout(DEADLINE).await?)
}

#[remote]
async fn announce_and_wait(name: String, among: Among, timeout: Duration) -> BarrierResult {
    let barrier = arrive(among.barrier(&name).timeout(timeout));
    // The origin gets this message after the arrival: both use the same connection.
    let origin = peer::node::origin().unwrap();
    origin.send("arrived", peer::node::name());
    Ok(barrier.await?)
}

/// The wait of a node at a barrier.
pub(super) struct NodeWait(SpawnedCall<BarrierResult>);

impl NodeWait {
    /// Sends the node to a barrier, without waiting for its arrival.
    pub(super) fn spawn(node: &Peer, name: &str, among: Among) -> Self {
        Self::of_call(node.call(wait, (name.to_owned(), among)))
    }

    /// Does what [`Self::spawn`] does, for each node.
    pub(super) fn spawn_all(nodes: &[Peer], name: &str, among: Among) -> Vec<Self> {
        let mut waits = Vec::new();
        for node in nodes {
            waits.push(Self::spawn(node, name, among));
        }
        waits
    }

    /// Spawns a call whose function waits at a barrier.
    pub(super) fn of_call(call: Call<BarrierResult>) -> Self {
        Self(spawn_call(call))
    }

    /// Sends the node to a barrier, and returns when it has arrived.
    pub(super) async fn arrive(node: &Peer, name: &str, among: Among) -> peer::Result<Self> {
        Self::arrive_with_timeout(node, name, among, DEADLINE).await
    }

    pub(super) async fn arrive_with_timeout(
        node: &Peer,
        name: &str,
        among: Among,
        timeout: Duration,
    ) -> peer::Result<Self> {
        let wait = Self::of_call(node.call(announce_and_wait, (name.to_owned(), among, timeout)));
        let arrived = mailbox::<String>("arrived").recv_within(DEADLINE).await?;
        assert_eq!(arrived, node.node());
        Ok(wait)
    }

    pub(super) fn is_finished(&self) -> bool {
        self.0.is_finished()
    }

    /// Fails unless the node passes the barrier.
    pub(super) async fn passed(self) -> peer::Result {
        match self.0.await?? {
            Ok(()) => Ok(()),
            Err(error) => Err(error.text.into()),
        }
    }

    /// Returns the node's error. Fails if the node passes the barrier.
    pub(super) async fn error(self) -> peer::Result<BarrierError> {
        match self.0.await?? {
            Ok(()) => Err("the node has passed the barrier".into()),
            Err(error) => Ok(error),
        }
    }
}

/// Fails unless all nodes pass their barriers.
pub(super) async fn all_passed(waits: impl IntoIterator<Item = NodeWait>) -> peer::Result {
    for wait in waits {
        wait.passed().await?;
    }
    Ok(())
}
