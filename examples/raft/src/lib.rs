//! A member of a raft cluster that stores keys and values: `openraft` with a store in memory and a network over TCP.
//!
//! Nothing here knows `peer`. `tests/cluster.rs` starts each member in a process of its own.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use openraft::error::{ClientWriteError, InitializeError, RaftError};
use openraft::storage::Adaptor;
use openraft::{Config, Raft};
use openraft_memstore::{ClientRequest, MemStore, TypeConfig};
use tokio::net::TcpListener;

mod network;

/// A running member.
#[derive(Clone)]
pub struct Member {
    raft: Raft<TypeConfig>,
    store: Arc<MemStore>,
    id: u64,
    writes: Arc<AtomicU64>,
    network: network::Network,
    /// The data of this and other members.
    copies: network::Copies,
}

impl std::fmt::Debug for Member {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Member").field("id", &self.id).finish_non_exhaustive()
    }
}

impl Member {
    /// Starts member `id` of a cluster whose members listen at `addresses`, in the order of their ids.
    pub async fn start(id: u64, addresses: &[SocketAddr]) -> Result<Self, Box<dyn std::error::Error + Send + Sync>> {
        let config = Config {
            heartbeat_interval: 100,
            election_timeout_min: 500,
            election_timeout_max: 1000,
            ..Config::default()
        };
        let own = *addresses.get(usize::try_from(id)?).ok_or("the list of addresses is too short")?;
        let listener = TcpListener::bind(own).await?;
        let store = MemStore::new_async().await;
        let (log, state_machine) = Adaptor::new(Arc::clone(&store));
        let (network, copies) = (network::Network(addresses.into()), network::Copies::default());
        let raft = Raft::new(id, Arc::new(config.validate()?), network.clone(), log, state_machine).await?;
        tokio::spawn(network::serve(listener, raft.clone(), Arc::clone(&copies)));
        Ok(Self { raft, store, id, writes: Arc::default(), network, copies })
    }

    /// Forms a cluster of the members 0 to `size - 1`. One member does this once.
    pub async fn initialize(&self, size: u64) -> Result<(), RaftError<u64, InitializeError<u64, ()>>> {
        self.raft.initialize((0..size).map(|id| (id, ())).collect::<BTreeMap<_, _>>()).await
    }

    /// The member that this one takes for the leader.
    pub async fn leader(&self) -> Option<u64> {
        self.raft.current_leader().await
    }

    /// Writes a value, and returns when a majority has it. Only the leader can write.
    pub async fn write(&self, key: &str, value: &str) -> Result<(), RaftError<u64, ClientWriteError<u64, ()>>> {
        // The store ignores a number that it has seen from this client.
        let serial = self.writes.fetch_add(1, Ordering::Relaxed) << 8 | self.id;
        let request = ClientRequest { client: key.to_owned(), serial, status: value.to_owned() };
        self.raft.client_write(request).await.map(drop)
    }

    /// The value that this member has stored, which may be older than that of the leader.
    pub async fn read(&self, key: &str) -> Option<String> {
        self.store.get_state_machine().await.client_status.remove(key)
    }

    /// Stores a copy of this member's data here and on another member.
    pub async fn back_up(&self, target: u64) -> io::Result<()> {
        let data = self.store.get_state_machine().await.client_status.clone();
        self.network.send_copy(target, self.id, &data).await?;
        self.copies.lock().await.insert(self.id, data);
        Ok(())
    }
}

/// How long one request to another member may take.
const REQUEST: Duration = Duration::from_secs(1);
