//! Finds the kind of a wrong reply of a register.

use std::collections::{HashMap, HashSet};
use std::hash::Hash;

use peer_base::diag::violation_kind::ViolationKind;

use super::requests::RegisterInput::CompareAndSet;
use super::requests::RegisterOutput::{Done, Mismatch};
use super::requests::{Contents, RegisterOp, compared_contents, written_contents};
use crate::checker::Clue;
use crate::linearizable::{Classifier, EvidentViolation, MIN_FINAL_READS_FOR_LOSS};

/// The operations of one register, indexed by the contents that they wrote and saw.
pub(super) struct RegisterClassifier<'a, V> {
    operations: &'a [&'a RegisterOp<V>],
    /// The operations that tried to store the contents, whatever their outcome.
    writers: HashMap<Contents<'a, V>, Vec<usize>>,
    /// The reads that returned the contents, and the compare-and-sets that replaced them.
    observers: HashMap<Contents<'a, V>, Vec<usize>>,
}

/// Returns the contents that the reply to an operation shows the register to have had.
fn observed_contents<V>(operation: &RegisterOp<V>) -> Option<Contents<'_, V>> {
    match operation.output()? {
        Mismatch => None,
        _ => compared_contents(operation),
    }
}

fn may_have_written<V>(operation: &RegisterOp<V>) -> bool {
    !operation.has_failed() && !matches!(operation.output(), Some(Mismatch))
}

fn is_successful_swap<V>(operation: &RegisterOp<V>) -> bool {
    matches!(
        (&operation.input, operation.output()),
        (CompareAndSet(..), Some(Done))
    )
}

impl<'a, V: Eq + Hash> RegisterClassifier<'a, V> {
    pub(super) fn new(operations: &'a [&'a RegisterOp<V>]) -> Self {
        let mut writers = HashMap::<_, Vec<usize>>::new();
        let mut observers = HashMap::<_, Vec<usize>>::new();
        for (index, operation) in operations.iter().enumerate() {
            if let Some(contents) = written_contents(operation) {
                writers.entry(contents).or_default().push(index);
            }
            if let Some(contents) = observed_contents(operation) {
                observers.entry(contents).or_default().push(index);
            }
        }

        Self {
            operations,
            writers,
            observers,
        }
    }

    /// Returns the operations that tried to store `contents`, and began before `observer` ended.
    fn attempts(
        &self,
        contents: Contents<'a, V>,
        observer: usize,
    ) -> impl Iterator<Item = &'a RegisterOp<V>> {
        let end = self.operations[observer].end;
        let writers = self.writers.get(&contents).into_iter().flatten();
        writers
            .filter(move |writer| **writer != observer)
            .map(|writer| self.operations[*writer])
            .filter(move |writer| writer.begin <= end)
    }

    /// Returns the operations from which `observer` may have got `contents`.
    fn sources(
        &self,
        contents: Contents<'a, V>,
        observer: usize,
    ) -> impl Iterator<Item = &'a RegisterOp<V>> {
        self.attempts(contents, observer)
            .filter(|source| may_have_written(source))
    }

    /// Returns 0 or 1 if `observer` has so many sources of `contents`, and 2 if it has more.
    fn count_sources(&self, contents: Contents<'a, V>, observer: usize) -> usize {
        self.sources(contents, observer).take(2).count()
    }

    fn observers_of(&self, contents: Contents<'a, V>) -> &[usize] {
        self.observers.get(&contents).map_or(&[], Vec::as_slice)
    }

    /// Finds a concurrent compare-and-set that replaced the same contents as `swap`, and did not
    /// end later.
    fn find_rival(&self, swap: usize) -> Option<usize> {
        let operation = self.operations[swap];
        if !is_successful_swap(operation) {
            return None;
        }

        let contents = observed_contents(operation)?;
        self.observers_of(contents).iter().copied().find(|&index| {
            let other = self.operations[index];
            index != swap
                && is_successful_swap(other)
                && written_contents(other) != Some(contents)
                && (operation.begin..=operation.end).contains(&other.end)
        })
    }

    /// Returns the acknowledged writes that had certainly replaced `contents` before `wrong` began.
    fn missed_writes(&self, contents: Contents<'a, V>, wrong: usize) -> Vec<&'a RegisterOp<V>> {
        let sources: Vec<_> = self.sources(contents, wrong).collect();
        let writes = self.operations.iter().copied().filter(|operation| {
            written_contents(operation).is_some() && may_have_written(operation)
        });
        writes
            .filter(|write| write.precedes(self.operations[wrong]))
            .filter(|write| sources.iter().all(|source| source.precedes(write)))
            .collect()
    }

    /// Whether an operation after `wrong` saw `contents`, which only one write can have stored.
    fn is_seen_after(&self, contents: Contents<'a, V>, wrong: usize) -> bool {
        self.observers_of(contents).iter().any(|&observer| {
            self.operations[wrong].precedes(self.operations[observer])
                && self.count_sources(contents, observer) == 1
        })
    }

    /// Whether the register has gone back to `contents` for good after `write`. That is so if a
    /// compare-and-set has built on them, or if the final reads agree on them.
    fn has_reverted(&self, contents: Contents<'a, V>, write: &RegisterOp<V>) -> bool {
        let mut final_reads = 0;
        for &index in self.observers_of(contents) {
            let observer = self.operations[index];
            let mut sources = self.sources(contents, index);
            let is_outdated =
                write.precedes(observer) && sources.all(|source| source.precedes(write));
            if !is_outdated {
                continue;
            }

            if is_successful_swap(observer) {
                return true;
            }
            if observer.is_final {
                final_reads += 1;
            }
        }

        let all_final_reads = self
            .operations
            .iter()
            .filter(|operation| operation.is_final && observed_contents(operation).is_some());
        final_reads >= MIN_FINAL_READS_FOR_LOSS && final_reads == all_final_reads.count()
    }
}

impl<V: Eq + Hash> Classifier for RegisterClassifier<'_, V> {
    fn find_evident_violation(&self, operation: usize) -> Option<EvidentViolation> {
        let contents = observed_contents(self.operations[operation])?;
        // A register starts empty, so those contents need no write.
        let times_stored =
            self.count_sources(contents, operation) + usize::from(contents.is_none());

        match times_stored {
            0 if self.attempts(contents, operation).next().is_none() => {
                Some(ViolationKind::InventedValue.into())
            }
            0 => Some(ViolationKind::AbortedValue.into()),
            1 if written_contents(self.operations[operation]) != Some(contents) => {
                let rival = self.find_rival(operation)?;
                Some(EvidentViolation {
                    kind: ViolationKind::ConflictingUpdates,
                    clue: Some(Clue::new(rival, "has replaced the same value")),
                })
            }
            _ => None,
        }
    }

    fn classify(&self, wrong: usize) -> ViolationKind {
        let operation = self.operations[wrong];
        if matches!(operation.output(), Some(Mismatch)) {
            return ViolationKind::StaleOrLost;
        }
        let Some(contents) = observed_contents(operation) else {
            return ViolationKind::ImpossibleReply;
        };
        if self.find_rival(wrong).is_some() {
            return ViolationKind::ConflictingUpdates;
        }

        let missed = self.missed_writes(contents, wrong);
        let missed_contents: HashSet<_> = missed
            .iter()
            .filter_map(|write| written_contents(write))
            .collect();
        if missed_contents
            .into_iter()
            .any(|contents| self.is_seen_after(contents, wrong))
        {
            return ViolationKind::StaleRead;
        }
        match missed.first() {
            Some(write) if self.has_reverted(contents, write) => ViolationKind::LostWrite,
            _ => ViolationKind::StaleOrLost,
        }
    }
}
