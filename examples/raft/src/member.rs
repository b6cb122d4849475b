//! A member of the cluster.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use openraft::errors::{ClientWriteError, Fatal, ForwardReason, InitializeError, RaftError};
use openraft::{Config, LinearizerOption, ReadPolicy, SnapshotPolicy};
use tokio::net::TcpListener;

use crate::bug::Bug;
use crate::network::{self, Copies, Network, Service};
use crate::request::{Reply, Request};
use crate::store::{Change, Raft, Store, TypeConfig};

/// How long a leader waits for a majority to confirm it. This is shorter than a client waits, so
/// that the client soon asks another member.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_millis(200);
/// How long [`Bug::EarlyReply`] waits for a commit.
const EARLY_REPLY_DELAY: Duration = Duration::from_millis(150);

pub(crate) type Error = Box<dyn std::error::Error + Send + Sync>;
type WriteError = RaftError<TypeConfig, ClientWriteError<TypeConfig>>;

/// A running member.
#[derive(Clone)]
pub struct Member {
    pub(crate) raft: Raft,
    store: Store,
    pub(crate) id: u64,
    pub(crate) network: Network,
    /// The backups that this member keeps, of its own data and that of other members.
    copies: Copies,
    pub(crate) bug: Option<Bug>,
    /// Whether this member answers reads without asking a majority. Only [`Bug::EndlessLease`] sets
    /// it.
    pub(crate) has_lease: Arc<AtomicBool>,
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
        Self::with_store(id, addresses, Store::default(), None).await
    }

    /// Starts the member from its log in `directory`, and forms the cluster unless it exists
    /// already.
    pub(crate) async fn join_cluster(
        id: u64,
        addresses: &[SocketAddr],
        directory: &Path,
        bug: Option<Bug>,
    ) -> Result<Self, Error> {
        let store = Store::open(directory, bug)?;
        let member = Self::with_store(id, addresses, store, bug).await?;
        match member.initialize(addresses.len() as u64).await {
            Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Ok(member),
            Err(error) => Err(error.into()),
        }
    }

    async fn with_store(
        id: u64,
        addresses: &[SocketAddr],
        store: Store,
        bug: Option<Bug>,
    ) -> Result<Self, Error> {
        let config = Config {
            // All times are in milliseconds. This one is also the time limit for a batch of
            // entries, with its sync.
            heartbeat_interval: 200,
            max_payload_entries: 50,
            snapshot_policy: SnapshotPolicy::Never,
            election_timeout_min: 500,
            election_timeout_max: 1000,
            // A constant delay between the requests to an unreachable member.
            backoff: Some("500ms 500ms 500ms".to_owned()),
            ..Config::default()
        };

        let own_address = *addresses
            .get(usize::try_from(id)?)
            .ok_or("the list of addresses is too short")?;
        let listener = TcpListener::bind(own_address).await?;

        let network = Network::new(addresses);
        let config = Arc::new(config.validate()?);
        let raft = Raft::new(id, config, network.clone(), store.clone(), store.clone()).await?;

        let copies = Copies::default();
        let member = Self {
            raft: raft.clone(),
            store,
            id,
            network,
            copies: Arc::clone(&copies),
            bug,
            has_lease: Arc::default(),
        };
        tokio::spawn(network::serve(listener, raft, copies, member.clone()));
        Ok(member)
    }

    /// Forms a cluster of the members 0 to `size - 1`. One member does this once.
    pub async fn initialize(
        &self,
        size: u64,
    ) -> Result<(), RaftError<TypeConfig, InitializeError<TypeConfig>>> {
        // `openraft` stores nothing about a member but its id, because `Network` has the addresses.
        let members: BTreeMap<u64, ()> = (0..size).map(|id| (id, ())).collect();
        self.raft.initialize(members).await
    }

    /// The id of the member that this one believes to be the leader.
    pub async fn leader(&self) -> Option<u64> {
        self.raft.current_leader().await
    }

    /// Whether this member is the leader as far as it knows. A majority may have elected another one.
    pub(crate) async fn believes_it_leads(&self) -> bool {
        self.leader().await == Some(self.id)
    }

    /// Writes a value, and returns when a majority has it. Only the leader can write.
    pub async fn write(&self, key: &str, value: &str) -> Result<(), WriteError> {
        let change = Change::Put {
            key: key.to_owned(),
            value: value.to_owned(),
        };
        self.commit(change).await
    }

    /// Adds a change to the log, and returns when it is committed and applied.
    async fn commit(&self, change: Change) -> Result<(), WriteError> {
        let mut metrics = self.raft.metrics();
        loop {
            let last_acked = metrics.borrow_watched().last_quorum_acked;
            match self.raft.client_write(change.clone()).await {
                Ok(_) => return Ok(()),
                // A leader refuses writes while it has not heard from a majority, as just after its
                // election. The change is not in the log, so it is safe to try again when a
                // majority has answered.
                Err(RaftError::APIError(ClientWriteError::ForwardToLeader(refusal)))
                    if refusal.reason == ForwardReason::LeaseExpired =>
                {
                    metrics
                        .wait_until(|now| {
                            now.last_quorum_acked != last_acked || !now.state.is_leader()
                        })
                        .await
                        .map_err(|_| Fatal::Stopped)?;
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Asks a majority whether this member still leads, and waits until the member has applied all
    /// commits.
    pub(crate) async fn confirm_leadership(&self) -> Result<(), Error> {
        let option =
            LinearizerOption::from(ReadPolicy::ReadIndex).with_wait_timeout(CONFIRMATION_TIMEOUT);
        self.raft.ensure_linearizable(option).await?;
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

    /// Returns the value for a get, and an empty string for any other request.
    async fn answer(&self, request: Request) -> Result<String, Error> {
        if !self.believes_it_leads().await {
            return Err("not the leader".into());
        }
        match request {
            Request::Get(key) => self.answer_get(&key).await,
            Request::Change(change) => {
                self.answer_change(change).await?;
                Ok(String::new())
            }
            Request::Leads => {
                self.confirm_leadership().await?;
                Ok(String::new())
            }
        }
    }

    async fn answer_get(&self, key: &str) -> Result<String, Error> {
        let skips_confirmation =
            self.bug == Some(Bug::StaleRead) || self.has_lease.load(Ordering::Relaxed);
        if !skips_confirmation {
            self.confirm_leadership().await?;
        }
        Ok(self.read(key).await.unwrap_or_default())
    }

    async fn answer_change(&self, change: Change) -> Result<(), Error> {
        let commit = self.commit(change);
        if self.bug == Some(Bug::EarlyReply) {
            // The bug is that a time-out counts as a success.
            if let Ok(result) = tokio::time::timeout(EARLY_REPLY_DELAY, commit).await {
                result?;
            }
        } else {
            commit.await?;
        }
        Ok(())
    }
}

impl Service for Member {
    async fn reply_to(&self, request: Request) -> Reply {
        let answer = self.answer(request).await;
        answer.map_err(|error| error.to_string())
    }
}
