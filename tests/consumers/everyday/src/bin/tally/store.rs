//! The data of one member, and its recovery.

use std::collections::BTreeMap;
use std::{fmt, io};

use tracing::info;

use crate::config::bug;
use crate::snapshot;
use crate::wal::Wal;

const SNAPSHOT_INTERVAL: u64 = 8;

/// A change of one key. A deletion has no value.
#[derive(Clone)]
pub struct Entry {
    pub index: u64,
    pub key: String,
    pub value: Option<String>,
}

impl Entry {
    pub fn parse(text: &str) -> io::Result<Self> {
        let mut words = text.splitn(3, ' ');
        let index = words
            .next()
            .unwrap_or_default()
            .parse()
            .map_err(io::Error::other)?;
        let key = words.next().ok_or(io::ErrorKind::InvalidData)?.to_owned();
        Ok(Self {
            index,
            key,
            value: words.next().map(str::to_owned),
        })
    }
}

impl fmt::Display for Entry {
    fn fmt(&self, out: &mut fmt::Formatter) -> fmt::Result {
        write!(out, "{} {}", self.index, self.key)?;
        self.value
            .iter()
            .try_for_each(|value| write!(out, " {value}"))
    }
}

pub struct Store {
    /// The last change of each key.
    entries: BTreeMap<String, Entry>,
    pub index: u64,
    wal: Wal,
}

impl Store {
    pub fn open() -> io::Result<Self> {
        let (wal, journal) = Wal::open()?;
        let mut store = Self {
            entries: BTreeMap::new(),
            index: 0,
            wal,
        };
        for entry in snapshot::load()?.into_iter().chain(journal) {
            store.index = store.index.max(entry.index);
            let is_skipped = bug("tombstone") && entry.value.is_none(); // planted: tombstone
            if !is_skipped {
                store.entries.insert(entry.key.clone(), entry);
            }
        }
        info!(
            index = store.index,
            keys = store.keys().len(),
            "recovery finished"
        );
        Ok(store)
    }

    pub fn get(&self, key: &str) -> Option<&str> {
        self.entries.get(key)?.value.as_deref()
    }

    pub fn keys(&self) -> Vec<String> {
        self.entries
            .values()
            .filter(|entry| entry.value.is_some())
            .map(|entry| entry.key.clone())
            .collect()
    }

    /// The changes after `index`, in their order.
    pub fn since(&self, index: u64) -> Vec<Entry> {
        let mut entries: Vec<_> = self
            .entries
            .values()
            .filter(|entry| entry.index > index)
            .cloned()
            .collect();
        entries.sort_by_key(|entry| entry.index);
        entries
    }

    pub fn apply(&mut self, entry: Entry) -> io::Result<()> {
        self.wal.append(&entry)?;
        self.index = entry.index;
        self.entries.insert(entry.key.clone(), entry);
        if self.index.is_multiple_of(SNAPSHOT_INTERVAL) {
            snapshot::save(self.index, self.entries.values())?;
            self.wal.clear()?;
        }
        Ok(())
    }
}
