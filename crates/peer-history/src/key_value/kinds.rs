//! Finds the kind of a wrong reply of a key-value store.
//!
//! A right reply consists of the value of a put, or of `""`, and then of appended values. A reply
//! that cannot be split in this way is wrong in any order of the operations.

use std::collections::{BTreeSet, HashMap};

use peer_base::diag::violation_kind::ViolationKind;

use super::requests::KeyValueInput::{Append, Get, Put};
use super::requests::{KeyValueOp, value_of};
use crate::linearizable::{Classifier, EvidentViolation, MIN_FINAL_READS_FOR_LOSS};

/// The operations of one key, with an index of the changes.
pub(super) struct KeyValueClassifier<'a> {
    operations: &'a [&'a KeyValueOp],
    /// The puts and appends of each value, whatever their outcome.
    changes: HashMap<&'a str, Vec<&'a KeyValueOp>>,
    /// The lengths of those values, except zero.
    lengths: BTreeSet<usize>,
}

/// In how many ways a reply can be split into written values.
enum Split<'a> {
    Impossible,
    Unique(Vec<&'a str>),
    Ambiguous,
}

/// How the splitting of a reply has reached a position.
#[derive(Clone, Copy)]
struct Boundary {
    /// Where the last value begins.
    previous: usize,
    is_ambiguous: bool,
}

impl<'a> KeyValueClassifier<'a> {
    pub(super) fn new(operations: &'a [&'a KeyValueOp]) -> Self {
        let mut changes = HashMap::<_, Vec<_>>::new();
        for &operation in operations {
            let value = value_of(operation);
            if operation.input != Get && !value.is_empty() {
                changes.entry(value).or_default().push(operation);
            }
        }

        let lengths = changes.keys().map(|value| value.len()).collect();
        Self {
            operations,
            changes,
            lengths,
        }
    }

    fn changes_of(&self, value: &str) -> impl Iterator<Item = &'a KeyValueOp> {
        self.changes.get(value).into_iter().flatten().copied()
    }

    /// Splits `reply` into the values of the changes for which `counts` is true.
    fn split(&self, reply: &'a str, counts: impl Fn(&KeyValueOp) -> bool) -> Split<'a> {
        let mut boundaries = vec![None; reply.len() + 1];
        boundaries[0] = Some(Boundary {
            previous: 0,
            is_ambiguous: false,
        });

        for start in 0..reply.len() {
            let Some(Boundary { is_ambiguous, .. }) = boundaries[start] else {
                continue;
            };
            let fits = |change: &KeyValueOp| {
                counts(change) && (start == 0 || matches!(change.input, Append(_)))
            };

            for length in self.lengths.range(..=reply.len() - start) {
                let end = start + length;
                if let Some(value) = reply.get(start..end)
                    && self.changes_of(value).any(fits)
                {
                    boundaries[end] = Some(Boundary {
                        previous: start,
                        is_ambiguous: is_ambiguous || boundaries[end].is_some(),
                    });
                }
            }
        }

        let mut values = Vec::new();
        let mut end = reply.len();
        while end > 0 {
            match boundaries[end] {
                None => return Split::Impossible,
                Some(boundary) if boundary.is_ambiguous => return Split::Ambiguous,
                Some(boundary) => {
                    values.push(&reply[boundary.previous..end]);
                    end = boundary.previous;
                }
            }
        }
        Split::Unique(values)
    }

    /// Whether the reply to `get` lacks `change`, although no put can have replaced its value.
    fn misses(&self, get: &KeyValueOp, change: &KeyValueOp) -> bool {
        let may_replace_it = |other: &&KeyValueOp| {
            matches!(other.input, Put(_))
                && other.input != change.input
                && !other.precedes(change)
                && other.begin <= get.end
        };
        change.precedes(get)
            && !value_of(get).contains(value_of(change))
            && !self.operations.iter().any(may_replace_it)
    }

    fn successful_gets(&self) -> impl Iterator<Item = &'a KeyValueOp> {
        let operations = self.operations.iter().copied();
        operations.filter(|operation| operation.input == Get && operation.is_ok())
    }

    /// Whether the store has gone on without `change`. That is so if a reply without it has a later
    /// append, or if the final reads agree that it is missing.
    fn is_lost(&self, change: &KeyValueOp) -> bool {
        let later_appends: Vec<&str> = self
            .operations
            .iter()
            .filter(|other| matches!(other.input, Append(_)) && change.precedes(other))
            .map(|append| value_of(append))
            .collect();
        let has_gone_on = self.successful_gets().any(|get| {
            let reply = value_of(get);
            self.misses(get, change) && later_appends.iter().any(|value| reply.contains(value))
        });

        let final_gets: Vec<_> = self.successful_gets().filter(|get| get.is_final).collect();
        let is_finally_missing = final_gets.len() >= MIN_FINAL_READS_FOR_LOSS
            && final_gets.iter().all(|get| self.misses(get, change));
        has_gone_on || is_finally_missing
    }
}

impl Classifier for KeyValueClassifier<'_> {
    fn find_evident_violation(&self, operation: usize) -> Option<EvidentViolation> {
        let get = self.operations[operation];
        if get.input != Get {
            return None;
        }
        let reply = value_of(get);
        let is_in_time = |change: &KeyValueOp| change.begin <= get.end;
        let may_be_visible = |change: &KeyValueOp| is_in_time(change) && !change.has_failed();

        let kind = match self.split(reply, may_be_visible) {
            Split::Impossible => match self.split(reply, is_in_time) {
                Split::Impossible => ViolationKind::InventedValue,
                _ => ViolationKind::AbortedValue,
            },
            Split::Unique(mut values) => {
                values.sort_unstable();
                let has_duplicate = values.chunk_by(PartialEq::eq).any(|copies| {
                    let changes = self.changes_of(copies[0]);
                    copies.len() > changes.filter(|change| may_be_visible(change)).count()
                });
                has_duplicate.then_some(ViolationKind::Duplicate)?
            }
            Split::Ambiguous => return None,
        };
        Some(kind.into())
    }

    fn classify(&self, wrong: usize) -> ViolationKind {
        let get = self.operations[wrong];
        let mut changes = self.operations.iter().filter(|other| other.input != Get);
        let Some(missed) = changes.rfind(|change| self.misses(get, change)) else {
            return ViolationKind::StaleOrLost;
        };

        let is_seen_later = self
            .successful_gets()
            .any(|later| get.precedes(later) && value_of(later).contains(value_of(missed)));
        if is_seen_later {
            ViolationKind::StaleRead
        } else if self.is_lost(missed) {
            ViolationKind::LostWrite
        } else {
            ViolationKind::StaleOrLost
        }
    }
}
