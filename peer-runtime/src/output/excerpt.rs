//! A reference to the output of one read in the journal of its peer.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use peer_base::util::mutex::Mutex;

use super::journal::{Journal, Loss, Source};

/// Consecutive records of one source.
#[derive(Clone)]
pub struct Excerpt {
    journal: Arc<Mutex<Journal>>,
    pub(crate) range: Range<u64>,
    pub(super) source: Source,
    /// Whether the first byte continues a line.
    pub(super) is_within_line: bool,
}

impl Excerpt {
    /// Appends `bytes` to `locked`, which is `journal`. Also returns a `Loss` if this call is the first to lose output.
    pub(crate) fn append(
        journal: &Arc<Mutex<Journal>>,
        locked: &mut Journal,
        source: Source,
        time: Duration,
        bytes: &[u8],
    ) -> (Self, Option<Loss>) {
        let (start, is_within_line) = (locked.end(), locked.is_within_line(source));
        let loss = locked.push(source, time, bytes);
        (Self { journal: Arc::clone(journal), range: start..locked.end(), source, is_within_line }, loss)
    }

    /// Stores `bytes` in a journal of their own.
    pub(crate) fn apart(source: Source, bytes: &[u8]) -> Self {
        let journal = Arc::<Mutex<Journal>>::default();
        Self::append(&journal, &mut journal.lock(), source, Duration::ZERO, bytes).0
    }

    pub(super) fn read(&self) -> Result<Vec<u8>, Loss> {
        let (mut bytes, mut rest) = (Vec::new(), self.range.clone());
        while !rest.is_empty() {
            let records = self.journal.lock().read(rest.clone())?;
            for record in records.iter() {
                rest.start += record.size();
                bytes.extend_from_slice(record.bytes);
            }
        }
        Ok(bytes)
    }
}
