//! A reference to the output of one read in the *journal*, which stores all output of a peer. A
//! journal loses output if its file is full or cannot be written.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use peer_base::util::mutex::Mutex;

use super::journal::{Journal, OutputLoss, OutputSource};

/// The bytes of one read, or of consecutive reads, from a peer's output.
#[derive(Clone)]
pub struct JournalExcerpt {
    storage: ExcerptStorage,
    pub(super) source: OutputSource,
    /// Whether the first byte continues a line.
    pub(super) is_within_line: bool,
}

#[derive(Clone)]
enum ExcerptStorage {
    Journal(Arc<Mutex<Journal>>, Range<u64>),
    /// For output that no journal keeps.
    Owned(Arc<[u8]>),
    Lost,
}

impl JournalExcerpt {
    /// Appends `bytes` to `journal`, whose lock the caller holds as `locked`. Also returns an
    /// `OutputLoss` if this call is the first to lose output.
    pub(crate) fn append(
        journal: &Arc<Mutex<Journal>>,
        locked: &mut Journal,
        source: OutputSource,
        time: Duration,
        bytes: &[u8],
    ) -> (Self, Option<OutputLoss>) {
        let start = locked.end_position();
        let is_within_line = locked.is_within_line(source);
        let loss = locked.push(source, time, bytes);

        // After a loss, the journal keeps new output only briefly, so the excerpt needs a copy.
        let storage = if locked.is_intact() {
            ExcerptStorage::Journal(Arc::clone(journal), start..locked.end_position())
        } else {
            ExcerptStorage::Owned(bytes.into())
        };
        let excerpt = Self {
            storage,
            source,
            is_within_line,
        };
        (excerpt, loss)
    }

    /// Keeps `bytes` without a journal.
    pub(crate) fn without_journal(source: OutputSource, bytes: &[u8]) -> Self {
        Self {
            storage: ExcerptStorage::Owned(bytes.into()),
            source,
            is_within_line: false,
        }
    }

    /// Extends this excerpt by `next`, if that directly follows it in the same stream of the same
    /// journal. Returns whether it did.
    pub(super) fn try_extend(&mut self, next: &Self) -> bool {
        if let ExcerptStorage::Journal(journal, range) = &mut self.storage
            && let ExcerptStorage::Journal(next_journal, next_range) = &next.storage
            && Arc::ptr_eq(journal, next_journal)
            && range.end == next_range.start
            && self.source == next.source
        {
            range.end = next_range.end;
            return true;
        }
        false
    }

    /// Copies the bytes, so that this excerpt no longer keeps its journal and the file of that
    /// journal alive.
    pub(super) fn detach(&mut self) {
        self.storage = match self.read() {
            Some(bytes) => ExcerptStorage::Owned(bytes.into()),
            None => ExcerptStorage::Lost,
        };
    }

    /// Returns `None` if the journal has lost the bytes.
    pub(super) fn read(&self) -> Option<Vec<u8>> {
        let (journal, mut unread) = match &self.storage {
            ExcerptStorage::Journal(journal, range) => (journal, range.clone()),
            ExcerptStorage::Owned(bytes) => return Some(bytes.to_vec()),
            ExcerptStorage::Lost => return None,
        };

        let mut bytes = Vec::new();
        while !unread.is_empty() {
            let records = journal.lock().read(unread.clone()).ok()?;
            for record in records.iter() {
                unread.start += record.size();
                bytes.extend_from_slice(record.bytes);
            }
        }
        Some(bytes)
    }
}
