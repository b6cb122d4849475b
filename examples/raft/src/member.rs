//! A member of the cluster.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use openraft::error::{ClientWriteError, InitializeError, RaftError};
use openraft::storage::Adaptor;
use openraft::{Config, Raft, SnapshotPolicy};
use tokio::net::TcpListener;

use crate::network::{self, Copies, Network};
use crate::store::{Change, Store, TypeConfig};

pub(crate) type Error = Box<dyn std::error::Error + Send + Sync>;

/// A running member.
#[derive(Clone)]
pub struct Member {
    pub(crate) raft: Raft<TypeConfig>,
    store: Store,
    pub(crate) id: u64,
    network: Network,
    /// The backups that this member keeps, of its own data and that of other members.
    copies: Copies,
}

impl std::fmt::Debug for Member {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Member")
            .field("id", &self.id)
            .finish_non_exhaustive()
    }
}

impl Member {
    /// Starts member `id` of a cluster whose members listen at `addresses`, in the order of their
    /// ids. Its log is in memory.
    pub async fn start(id: u64, addresses: &[SocketAddr]) -> Result<Self, Error> {
        Self::with_store(id, addresses, Store::default()).await
    }

    pub(crate) async fn with_store(
        id: u64,
        addresses: &[SocketAddr],
        store: Store,
    ) -> Result<Self, Error> {
        let config = Config {
            // All times are in milliseconds. This one is also the time limit for a batch of
            // entries, with its sync.
            heartbeat_interval: 200,
            max_payload_entries: 50,
            snapshot_policy: SnapshotPolicy::Never,
            election_timeout_min: 500,
            election_timeout_max: 1000,
            ..Config::default()
        };

        let own_address = *addresses
            .get(usize::try_from(id)?)
            .ok_or("the list of addresses is too short")?;
        let listener = TcpListener::bind(own_address).await?;

        let (log, state_machine) = Adaptor::new(store.clone());
        let network = Network::new(addresses);
        let config = Arc::new(config.validate()?);
        let raft = Raft::new(id, config, network.clone(), log, state_machine).await?;

        let copies = Copies::default();
        tokio::spawn(network::serve(listener, raft.clone(), Arc::clone(&copies)));
        Ok(Self {
            raft,
            store,
            id,
            network,
            copies,
        })
    }

    /// Forms a cluster of the members 0 to `size - 1`. One member does this once.
    pub async fn initialize(
        &self,
        size: u64,
    ) -> Result<(), RaftError<u64, InitializeError<u64, ()>>> {
        // `openraft` stores nothing about a member but its id, because `Network` has the addresses.
        let members: BTreeMap<u64, ()> = (0..size).map(|id| (id, ())).collect();
        self.raft.initialize(members).await
    }

    /// The id of the member that this one believes to be the leader.
    pub async fn leader(&self) -> Option<u64> {
        self.raft.current_leader().await
    }

    /// Writes a value, and returns when a majority has it. Only the leader can write.
    pub async fn write(
        &self,
        key: &str,
        value: &str,
    ) -> Result<(), RaftError<u64, ClientWriteError<u64, ()>>> {
        let change = Change::Put {
            key: key.to_owned(),
            value: value.to_owned(),
        };
        self.raft.client_write(change).await?;
        Ok(())
    }

    /// The value that this member has stored, which may be older than that of the leader.
    pub async fn read(&self, key: &str) -> Option<String> {
        self.store.lock().data.get(key).cloned()
    }

    /// Stores a copy of this member's data here and on another member.
    pub async fn back_up(&self, target: u64) -> io::Result<()> {
        let data = self.store.lock().data.clone();
        self.network.send_copy(target, self.id, &data).await?;
        self.copies.lock().await.insert(self.id, data);
        Ok(())
    }
}
