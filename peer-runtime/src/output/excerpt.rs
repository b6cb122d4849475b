//! A reference to the output of one read in the journal of its peer.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use peer_base::util::mutex::Mutex;

use super::journal::{Journal, Loss, Source};

/// The bytes of one read from a peer's output.
#[derive(Clone)]
pub struct Excerpt {
    storage: Storage,
    pub(super) source: Source,
    /// Whether the first byte continues a line.
    pub(super) is_within_line: bool,
}

#[derive(Clone)]
enum Storage {
    Journal(Arc<Mutex<Journal>>, Range<u64>),
    /// For output that no journal keeps.
    Own(Arc<[u8]>),
    Lost,
}

impl Excerpt {
    /// Appends `bytes` to `locked`, which is `journal`. Also returns a `Loss` if this call is the
    /// first to lose output.
    pub(crate) fn append(
        journal: &Arc<Mutex<Journal>>,
        locked: &mut Journal,
        source: Source,
        time: Duration,
        bytes: &[u8],
    ) -> (Self, Option<Loss>) {
        let (start, is_within_line) = (locked.end(), locked.is_within_line(source));
        let loss = locked.push(source, time, bytes);
        let storage = if locked.is_whole() {
            Storage::Journal(Arc::clone(journal), start..locked.end())
        } else {
            Storage::Own(bytes.into())
        };
        (
            Self {
                storage,
                source,
                is_within_line,
            },
            loss,
        )
    }

    /// Keeps `bytes` without a journal.
    pub(crate) fn apart(source: Source, bytes: &[u8]) -> Self {
        Self {
            storage: Storage::Own(bytes.into()),
            source,
            is_within_line: false,
        }
    }

    /// Copies the bytes, so that this excerpt no longer keeps its journal and the file of that
    /// journal alive.
    pub(super) fn detach(&mut self) {
        self.storage = self
            .read()
            .map_or(Storage::Lost, |bytes| Storage::Own(bytes.into()));
    }

    /// Returns `None` if the journal has lost the bytes.
    pub(super) fn read(&self) -> Option<Vec<u8>> {
        let (journal, mut rest) = match &self.storage {
            Storage::Journal(journal, range) => (journal, range.clone()),
            Storage::Own(bytes) => return Some(bytes.to_vec()),
            Storage::Lost => return None,
        };
        let mut bytes = Vec::new();
        while !rest.is_empty() {
            let records = journal.lock().read(rest.clone()).ok()?;
            for record in records.iter() {
                rest.start += record.size();
                bytes.extend_from_slice(record.bytes);
            }
        }
        Some(bytes)
    }
}
