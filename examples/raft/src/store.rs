//! The raft log, and the keys and values that result from it. The log is never compacted, so there
//! are no snapshots.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::io::{self, Cursor};
use std::ops::RangeBounds;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard};

use openraft::{
    AnyError, EntryPayload, LogId, LogState, RaftLogReader, RaftSnapshotBuilder, RaftStorage,
    Snapshot, SnapshotMeta, StorageError, StorageIOError, StoredMembership, Vote,
};
use serde::{Deserialize, Serialize};

use crate::bug::Bug;
use crate::journal::Journal;

openraft::declare_raft_types!(pub(crate) TypeConfig: D = Change, R = (), Node = ());

type Entry = openraft::Entry<TypeConfig>;
type StorageResult<T = ()> = Result<T, StorageError<u64>>;

/// A write of a client. Each becomes an entry of the raft log.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Change {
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

/// What must survive a power loss.
#[derive(Serialize, Deserialize)]
enum Record {
    Vote(Vote<u64>),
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
    vote: Option<Vote<u64>>,
    /// The entries by their indices.
    log: BTreeMap<u64, Entry>,
    /// The last entry that was applied. The fields below are the result of the applied entries.
    last_applied: Option<LogId<u64>>,
    membership: StoredMembership<u64, ()>,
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

        // A restarted leader does not know what it had committed, so it must win an election before
        // it answers reads.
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
    fn apply(&mut self, entry: &Entry) {
        self.last_applied = Some(entry.log_id);
        match entry.payload.clone() {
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

fn write_error(error: io::Error) -> StorageError<u64> {
    StorageIOError::write(&error).into()
}

fn no_snapshots() -> StorageError<u64> {
    StorageIOError::write(AnyError::error("this store takes no snapshots")).into()
}

impl RaftLogReader<TypeConfig> for Store {
    async fn try_get_log_entries<R: RangeBounds<u64> + Send>(
        &mut self,
        range: R,
    ) -> StorageResult<Vec<Entry>> {
        let state = self.lock();
        let entries = state.log.range(range).map(|(_, entry)| entry.clone());
        Ok(entries.collect())
    }
}

impl RaftSnapshotBuilder<TypeConfig> for Store {
    async fn build_snapshot(&mut self) -> StorageResult<Snapshot<TypeConfig>> {
        Err(no_snapshots())
    }
}

impl RaftStorage<TypeConfig> for Store {
    type LogReader = Self;
    type SnapshotBuilder = Self;

    async fn save_vote(&mut self, vote: &Vote<u64>) -> StorageResult {
        self.lock().save(Record::Vote(*vote)).map_err(write_error)
    }

    async fn append_to_log<I: IntoIterator<Item = Entry> + Send>(
        &mut self,
        entries: I,
    ) -> StorageResult {
        let record = Record::Entries(entries.into_iter().collect());
        self.lock().save(record).map_err(write_error)
    }

    async fn delete_conflict_logs_since(&mut self, first: LogId<u64>) -> StorageResult {
        let record = Record::TruncateFrom(first.index);
        self.lock().save(record).map_err(write_error)
    }

    async fn apply_to_state_machine(&mut self, entries: &[Entry]) -> StorageResult<Vec<()>> {
        for entry in entries {
            self.lock().apply(entry);
        }
        // `openraft` expects a response for each entry.
        Ok(vec![(); entries.len()])
    }

    async fn read_vote(&mut self) -> StorageResult<Option<Vote<u64>>> {
        Ok(self.lock().vote)
    }

    async fn get_log_state(&mut self) -> StorageResult<LogState<TypeConfig>> {
        let state = self.lock();
        let last_entry = state.log.values().next_back();
        Ok(LogState {
            last_purged_log_id: None,
            last_log_id: last_entry.map(|entry| entry.log_id),
        })
    }

    async fn last_applied_state(
        &mut self,
    ) -> StorageResult<(Option<LogId<u64>>, StoredMembership<u64, ()>)> {
        let state = self.lock();
        Ok((state.last_applied, state.membership.clone()))
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn get_current_snapshot(&mut self) -> StorageResult<Option<Snapshot<TypeConfig>>> {
        Ok(None)
    }

    async fn purge_logs_upto(&mut self, _: LogId<u64>) -> StorageResult {
        Err(no_snapshots())
    }

    async fn begin_receiving_snapshot(&mut self) -> StorageResult<Box<Cursor<Vec<u8>>>> {
        Err(no_snapshots())
    }

    async fn install_snapshot(
        &mut self,
        _: &SnapshotMeta<u64, ()>,
        _: Box<Cursor<Vec<u8>>>,
    ) -> StorageResult {
        Err(no_snapshots())
    }
}
