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
type Stored<T = ()> = Result<T, StorageError<u64>>;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Change {
    Put {
        key: String,
        value: String,
    },
    /// A client sends the same `request` again if it gets no reply.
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

#[derive(Clone, Default)]
pub(crate) struct Store(Arc<Mutex<State>>);

#[derive(Default)]
pub(crate) struct State {
    journal: Option<Journal>,
    bug: Option<Bug>,
    vote: Option<Vote<u64>>,
    log: BTreeMap<u64, Entry>,
    applied: Option<LogId<u64>>,
    membership: StoredMembership<u64, ()>,
    requests: HashSet<u64>,
    pub(crate) data: HashMap<String, String>,
}

impl Store {
    pub(crate) fn open(directory: &Path, bug: Option<Bug>) -> io::Result<Self> {
        let (journal, records) = Journal::open(directory)?;
        let mut state = State {
            journal: Some(journal),
            bug,
            ..State::default()
        };
        records
            .into_iter()
            .for_each(|record| state.remember(record));
        // A restarted leader does not know what it had committed, so it must win an election before
        // it answers reads.
        state.vote = state.vote.map(|vote| Vote {
            committed: false,
            ..vote
        });
        Ok(Self(Arc::new(Mutex::new(state))))
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("no thread has panicked")
    }
}

impl State {
    fn save(&mut self, record: Record) -> io::Result<()> {
        if let Some(journal) = &mut self.journal {
            journal.append(&record)?;
            if self.bug != Some(Bug::NoFsync) || !matches!(record, Record::Entries(_)) {
                journal.sync()?;
            }
        }
        self.remember(record);
        Ok(())
    }

    fn remember(&mut self, record: Record) {
        match record {
            Record::Vote(vote) => self.vote = Some(vote),
            Record::Entries(entries) => self
                .log
                .extend(entries.into_iter().map(|entry| (entry.log_id.index, entry))),
            Record::TruncateFrom(index) => drop(self.log.split_off(&index)),
        }
    }

    fn apply(&mut self, entry: &Entry) {
        self.applied = Some(entry.log_id);
        match entry.payload.clone() {
            EntryPayload::Blank => {}
            EntryPayload::Membership(members) => {
                self.membership = StoredMembership::new(self.applied, members)
            }
            EntryPayload::Normal(Change::Put { key, value }) => drop(self.data.insert(key, value)),
            EntryPayload::Normal(Change::Append {
                key,
                value,
                request,
            }) => {
                if self.requests.insert(request) || self.bug == Some(Bug::AppliedTwice) {
                    self.data.entry(key).or_default().push_str(&value);
                }
            }
        }
    }
}

fn failed(error: io::Error) -> StorageError<u64> {
    StorageIOError::write(&error).into()
}

fn no_snapshots() -> StorageError<u64> {
    StorageIOError::write(AnyError::error("this store takes no snapshots")).into()
}

impl RaftLogReader<TypeConfig> for Store {
    async fn try_get_log_entries<R: RangeBounds<u64> + Send>(
        &mut self,
        range: R,
    ) -> Stored<Vec<Entry>> {
        Ok(self
            .lock()
            .log
            .range(range)
            .map(|(_, entry)| entry.clone())
            .collect())
    }
}

impl RaftSnapshotBuilder<TypeConfig> for Store {
    async fn build_snapshot(&mut self) -> Stored<Snapshot<TypeConfig>> {
        Err(no_snapshots())
    }
}

impl RaftStorage<TypeConfig> for Store {
    type LogReader = Self;
    type SnapshotBuilder = Self;

    async fn save_vote(&mut self, vote: &Vote<u64>) -> Stored {
        self.lock().save(Record::Vote(*vote)).map_err(failed)
    }

    async fn append_to_log<I: IntoIterator<Item = Entry> + Send>(&mut self, entries: I) -> Stored {
        self.lock()
            .save(Record::Entries(entries.into_iter().collect()))
            .map_err(failed)
    }

    async fn delete_conflict_logs_since(&mut self, first: LogId<u64>) -> Stored {
        self.lock()
            .save(Record::TruncateFrom(first.index))
            .map_err(failed)
    }

    async fn apply_to_state_machine(&mut self, entries: &[Entry]) -> Stored<Vec<()>> {
        Ok(entries
            .iter()
            .map(|entry| self.lock().apply(entry))
            .collect())
    }

    async fn read_vote(&mut self) -> Stored<Option<Vote<u64>>> {
        Ok(self.lock().vote)
    }

    async fn get_log_state(&mut self) -> Stored<LogState<TypeConfig>> {
        let last_log_id = self
            .lock()
            .log
            .last_key_value()
            .map(|(_, entry)| entry.log_id);
        Ok(LogState {
            last_purged_log_id: None,
            last_log_id,
        })
    }

    async fn last_applied_state(
        &mut self,
    ) -> Stored<(Option<LogId<u64>>, StoredMembership<u64, ()>)> {
        let state = self.lock();
        Ok((state.applied, state.membership.clone()))
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn get_current_snapshot(&mut self) -> Stored<Option<Snapshot<TypeConfig>>> {
        Ok(None)
    }

    async fn purge_logs_upto(&mut self, _: LogId<u64>) -> Stored {
        Err(no_snapshots())
    }

    async fn begin_receiving_snapshot(&mut self) -> Stored<Box<Cursor<Vec<u8>>>> {
        Err(no_snapshots())
    }

    async fn install_snapshot(
        &mut self,
        _: &SnapshotMeta<u64, ()>,
        _: Box<Cursor<Vec<u8>>>,
    ) -> Stored {
        Err(no_snapshots())
    }
}
