//! The raft log, and the keys and values that result from it. The log is never compacted, so there
//! are no snapshots.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::ops::RangeBounds;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard};
use std::{fmt, io};

use futures_util::{Stream, TryStreamExt};
use openraft::storage::{EntryResponder, IOFlushed, RaftLogStorage, RaftStateMachine};
use openraft::type_config::alias::{
    EntryOf, LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf, VoteOf,
};
use openraft::{EntryPayload, LogIdOptionExt, LogState, RaftLogReader, RaftSnapshotBuilder};
use serde::{Deserialize, Serialize};

use crate::bug::Bug;
use crate::journal::Journal;

openraft::declare_raft_types!(
    /// The types that `openraft` works with. The errors of a [`Member`](crate::Member) name it.
    pub TypeConfig: D = Change, R = (), Node = ()
);

pub(crate) type Raft = openraft::Raft<TypeConfig, Store>;
pub(crate) type Snapshot = SnapshotOf<TypeConfig, ()>;
pub(crate) type Vote = VoteOf<TypeConfig>;
type Entry = EntryOf<TypeConfig>;
type LogId = LogIdOf<TypeConfig>;
type StoredMembership = StoredMembershipOf<TypeConfig>;

/// A write of a client. Each becomes an entry of the raft log.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Change {
    Put {
        key: String,
        value: String,
    },
    /// `request` is a random id. A client that gets no reply sends the same id again, so that the
    /// value is appended only once.
    Append {
        key: String,
        value: String,
        request: u64,
    },
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Put { key, value } => write!(f, "put {value:?} at {key:?}"),
            Self::Append { key, value, .. } => write!(f, "append {value:?} to {key:?}"),
        }
    }
}

/// What must survive a power loss.
#[derive(Serialize, Deserialize)]
enum Record {
    Vote(Vote),
    Entries(Vec<Entry>),
    TruncateFrom(u64),
}

/// The storage of a member, which `openraft` shares among its tasks. The default is in memory only.
#[derive(Clone, Default)]
pub(crate) struct Store(Arc<Mutex<State>>);

#[derive(Default)]
pub(crate) struct State {
    /// `None` for a store that is in memory only.
    journal: Option<Journal>,
    bug: Option<Bug>,
    vote: Option<Vote>,
    /// The entries by their indices.
    log: BTreeMap<u64, Entry>,
    /// The last entry that was applied. The fields below are the result of the applied entries.
    last_applied: Option<LogId>,
    membership: StoredMembership,
    /// The ids of all appends.
    applied_requests: HashSet<u64>,
    pub(crate) data: HashMap<String, String>,
}

impl Store {
    /// Opens the journal in `directory`, and restores the vote and the log from it.
    pub(crate) fn open(directory: &Path, bug: Option<Bug>) -> io::Result<Self> {
        let (journal, records) = Journal::open(directory)?;
        let mut state = State {
            journal: Some(journal),
            bug,
            ..State::default()
        };
        for record in records {
            state.update_memory(record);
        }

        // A restarted member forgets who has won the last election. Otherwise it would refuse to
        // vote until the lease of that leader has ended, although no read relies on that lease.
        if let Some(vote) = &mut state.vote {
            vote.committed = false;
        }
        Ok(Self(Arc::new(Mutex::new(state))))
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("no thread has panicked")
    }
}

impl State {
    /// Makes a record durable, and then updates the state in memory.
    fn save(&mut self, record: Record) -> io::Result<()> {
        if let Some(journal) = &mut self.journal {
            journal.append(&record)?;
            let skips_sync = self.bug == Some(Bug::NoFsync) && matches!(record, Record::Entries(_));
            if !skips_sync {
                journal.sync()?;
            }
        }
        self.update_memory(record);
        Ok(())
    }

    fn update_memory(&mut self, record: Record) {
        match record {
            Record::Vote(vote) => self.vote = Some(vote),
            Record::Entries(entries) => {
                for entry in entries {
                    self.log.insert(entry.log_id.index, entry);
                }
            }
            Record::TruncateFrom(index) => {
                let _removed_entries = self.log.split_off(&index);
            }
        }
    }

    /// Applies a committed entry to the state machine.
    fn apply(&mut self, entry: Entry) {
        self.last_applied = Some(entry.log_id);
        match entry.payload {
            EntryPayload::Blank => {}
            EntryPayload::Membership(members) => {
                self.membership = StoredMembership::new(self.last_applied, members);
            }
            EntryPayload::Normal(change) => self.apply_change(change),
        }
    }

    fn apply_change(&mut self, change: Change) {
        match change {
            Change::Put { key, value } => {
                self.data.insert(key, value);
            }
            Change::Append {
                key,
                value,
                request,
            } => {
                let is_new = self.applied_requests.insert(request);
                if is_new || self.bug == Some(Bug::AppliedTwice) {
                    self.data.entry(key).or_default().push_str(&value);
                }
            }
        }
    }
}

pub(crate) fn no_snapshots() -> io::Error {
    io::Error::new(io::ErrorKind::Unsupported, "this store takes no snapshots")
}

impl RaftLogReader<TypeConfig> for Store {
    async fn try_get_log_entries<R: RangeBounds<u64> + Send>(
        &mut self,
        range: R,
    ) -> io::Result<Vec<Entry>> {
        let state = self.lock();
        let entries = state.log.range(range).map(|(_, entry)| entry.clone());
        Ok(entries.collect())
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.lock().vote)
    }
}

impl RaftLogStorage<TypeConfig> for Store {
    type LogReader = Self;

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        self.lock().save(Record::Vote(*vote))
    }

    async fn append<I: IntoIterator<Item = Entry> + Send>(
        &mut self,
        entries: I,
        flushed: IOFlushed<TypeConfig>,
    ) -> io::Result<()> {
        let record = Record::Entries(entries.into_iter().collect());
        self.lock().save(record)?;
        flushed.io_completed(Ok(()));
        Ok(())
    }

    async fn truncate_after(&mut self, last_kept: Option<LogId>) -> io::Result<()> {
        let record = Record::TruncateFrom(last_kept.next_index());
        self.lock().save(record)
    }

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        let state = self.lock();
        let last_entry = state.log.values().next_back();
        Ok(LogState {
            last_purged_log_id: None,
            last_log_id: last_entry.map(|entry| entry.log_id),
        })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn purge(&mut self, _: LogId) -> io::Result<()> {
        Err(no_snapshots())
    }
}

impl RaftStateMachine<TypeConfig> for Store {
    type SnapshotData = ();
    type SnapshotBuilder = Self;

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + Send,
    {
        while let Some((entry, responder)) = entries.try_next().await? {
            self.lock().apply(entry);
            // An entry has a responder only on the member where a client waits for it.
            if let Some(responder) = responder {
                responder.send(());
            }
        }
        Ok(())
    }

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        let state = self.lock();
        Ok((state.last_applied, state.membership.clone()))
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        Ok(None)
    }

    async fn install_snapshot(&mut self, _: &SnapshotMetaOf<TypeConfig>, (): ()) -> io::Result<()> {
        Err(no_snapshots())
    }
}

impl RaftSnapshotBuilder<TypeConfig> for Store {
    type SnapshotData = ();

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        Err(no_snapshots())
    }
}
