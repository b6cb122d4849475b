//! A log with an upper bound, for output that may never end.

use std::collections::VecDeque;

/// Keeps the newest entries up to a number of bytes, and counts those that it dropped.
#[derive(Debug)]
pub(crate) struct BoundedLog<T> {
    max_bytes: usize,
    bytes: usize,
    entries: VecDeque<SizedEntry<T>>,
    dropped: usize,
}

#[derive(Debug)]
struct SizedEntry<T> {
    entry: T,
    bytes: usize,
}

impl<T> BoundedLog<T> {
    pub(crate) fn new(max_bytes: usize) -> Self {
        Self {
            max_bytes,
            bytes: 0,
            entries: VecDeque::new(),
            dropped: 0,
        }
    }

    /// Appends an entry of `bytes` bytes, and drops the oldest entries beyond the limit.
    pub(crate) fn push(&mut self, entry: T, bytes: usize) {
        self.entries.push_back(SizedEntry { entry, bytes });
        self.bytes = self.bytes.saturating_add(bytes);

        while self.bytes > self.max_bytes {
            let Some(oldest) = self.entries.pop_front() else {
                break;
            };
            self.bytes -= oldest.bytes;
            self.dropped += 1;
        }
    }

    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = &T> {
        self.entries.iter().map(|sized| &sized.entry)
    }

    /// How many entries were dropped since the last [`take`](Self::take).
    pub(crate) fn dropped(&self) -> usize {
        self.dropped
    }
}

// Methods that a test's report uses to remove entries from a log.
impl<T> BoundedLog<T> {
    /// Removes the entries for which `keep` is false. They do not count as dropped.
    pub(crate) fn retain(&mut self, keep: impl Fn(&T) -> bool) {
        self.entries.retain(|sized| keep(&sized.entry));
        self.bytes = self.entries.iter().map(|sized| sized.bytes).sum();
    }

    /// Empties the log. Returns its entries, and the number of entries that were dropped.
    pub(crate) fn take(&mut self) -> (Vec<T>, usize) {
        let log = std::mem::replace(self, Self::new(self.max_bytes));
        let entries = log.entries.into_iter().map(|sized| sized.entry).collect();
        (entries, log.dropped)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_entries_up_to_the_limit_are_kept() {
        let mut log = BoundedLog::new(10);
        for (entry, bytes) in [("a", 4), ("b", 4), ("c", 2)] {
            log.push(entry, bytes);
        }
        assert_eq!(
            (log.iter().copied().collect::<Vec<_>>(), log.dropped()),
            (vec!["a", "b", "c"], 0)
        );

        log.push("d", 1);
        log.retain(|entry| *entry != "c");
        log.push("e", 5);
        assert_eq!(log.take(), (vec!["b", "d", "e"], 1));

        log.push("too long", 11);
        assert_eq!(log.take(), (vec![], 1));
        assert_eq!(log.take(), (vec![], 0));
    }
}
