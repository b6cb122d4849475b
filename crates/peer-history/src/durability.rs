//! Finds the elements that a set or a log has lost.
//!
//! An element is *confirmed* from the moment at which its add was acknowledged, or a read returned
//! it. A read that *counts* must contain each element that was confirmed when that read began.
//!
//! ```text
//! add 1 → ok         confirms 1
//! add 2 → timeout    confirms nothing: the add may or may not take effect
//! add 3 → timeout
//! read → [2]         confirms 2; it lacks 1, but it does not count
//! read → [1]         the last read counts: 2 is lost, and 3 was never confirmed
//! ```
//!
//! Not every read counts, because a stale read is legal in an eventually consistent store, and a
//! history does not know which replica answered. So the test marks the reads that must be complete
//! with `History::finally`, and a saved history keeps that mark. The last read also counts, with
//! those that overlap it, if it began after all acknowledged adds. If the last read of some client
//! does not count and is incomplete, the history is valid, but has a [`CoverageGap`].

use std::collections::{BTreeMap, HashMap, HashSet};
use std::fmt::Debug;
use std::hash::Hash;

use peer_base::diag::violation_kind::ViolationKind;

use super::checker::{Checker, Clue, CoverageGap, Finding, Op, is_acknowledged_change};
use super::explain;
use super::operation::Operation;

/// How many lost elements a counterexample shows: half of them from each end of the loss.
const MAX_SHOWN_LOSSES: usize = 4;

/// An attempt to add an element to a set, or to append it to a log.
pub(super) struct Addition<'a, T> {
    /// The index of the operation.
    pub(super) operation: usize,
    pub(super) element: &'a T,
}

/// A successful read of all elements.
pub(super) struct FullRead<'a, T> {
    /// The index of the operation.
    pub(super) operation: usize,
    pub(super) elements: Vec<&'a T>,
}

/// What the operations of one key prove about its elements.
pub(super) struct Durability<'a, I, O, T> {
    operations: &'a [&'a Operation<I, O>],
    /// What a report calls the elements.
    noun: &'static str,
    /// For each confirmed element, the operation that confirmed it first.
    confirmed_by: HashMap<&'a T, usize>,
    /// For each acknowledged element, its first acknowledged add.
    acknowledged_by: HashMap<&'a T, usize>,
    adds: &'a [Addition<'a, T>],
    reads: Vec<FullRead<'a, T>>,
}

impl<'a, I, O, T: Debug + Eq + Hash> Durability<'a, I, O, T> {
    /// `adds` has all adds, whatever their outcome. `adds` and `reads` are sorted by start time.
    pub(super) fn new(
        operations: &'a [&'a Operation<I, O>],
        noun: &'static str,
        adds: &'a [Addition<'a, T>],
        reads: Vec<FullRead<'a, T>>,
    ) -> Self {
        let mut durability = Self {
            operations,
            noun,
            confirmed_by: HashMap::new(),
            acknowledged_by: HashMap::new(),
            adds,
            reads: Vec::new(),
        };

        for &Addition { operation, element } in adds {
            if operations[operation].is_ok() {
                durability
                    .acknowledged_by
                    .entry(element)
                    .or_insert(operation);
                durability.confirm(operation, element);
            }
        }
        for read in &reads {
            for element in &read.elements {
                durability.confirm(read.operation, element);
            }
        }

        durability.reads = reads;
        durability
    }

    /// Records that `element` is confirmed once `operation` has ended.
    pub(super) fn confirm(&mut self, operation: usize, element: &'a T) {
        let first = self.confirmed_by.entry(element).or_insert(operation);
        if self.operations[operation].end < self.operations[*first].end {
            *first = operation;
        }
    }

    /// Checks the reads that count: the final ones, the last one, and those that overlap the last
    /// one. If the test `is_cut_short`, only the final reads count.
    ///
    /// Returns `None` if nothing is lost, but no read began after the last acknowledged add.
    pub(super) fn check(&self, is_cut_short: bool) -> Option<Finding> {
        let last_read = self
            .reads
            .last()
            .map(|read| self.operations[read.operation])
            .filter(|read| self.follows_all_acknowledged_adds(read));

        let counts = |read: &&FullRead<'a, T>| {
            let read = self.operations[read.operation];
            let overlaps_last_read = last_read.is_some_and(|last| !read.precedes(last));
            read.is_final || (overlaps_last_read && !is_cut_short)
        };
        let counted_reads: Vec<_> = self.reads.iter().filter(counts).collect();

        for read in &counted_reads {
            let lost = self.missing_elements(read);
            if !lost.is_empty() {
                return Some(self.explain_loss(read, &lost, &counted_reads));
            }
        }

        last_read
            .is_some()
            .then(|| Finding::ValidWithGaps(self.incomplete_last_reads()))
    }

    fn follows_all_acknowledged_adds(&self, read: &Operation<I, O>) -> bool {
        self.adds
            .iter()
            .map(|add| self.operations[add.operation])
            .all(|add| !add.is_ok() || add.precedes(read))
    }

    /// Whether the operation with the index `earlier` succeeded before `read` began.
    fn precedes(&self, earlier: usize, read: &FullRead<'a, T>) -> bool {
        self.operations[earlier].precedes(self.operations[read.operation])
    }

    /// Returns the elements that `read` lacks although they were confirmed before it began, in the
    /// order of their confirmation.
    fn missing_elements(&self, read: &FullRead<'a, T>) -> Vec<&'a T> {
        let present: HashSet<&T> = read.elements.iter().copied().collect();

        let mut missing = Vec::new();
        // An element may have several adds, but is listed once.
        let mut listed = HashSet::new();
        for &Addition { element, .. } in self.adds {
            if present.contains(element) {
                continue;
            }
            let confirmation = self.confirmed_by.get(element);
            let is_due = confirmation.is_some_and(|operation| self.precedes(*operation, read));
            if is_due && !listed.contains(element) {
                listed.insert(element);
                missing.push(element);
            }
        }

        missing.sort_by_key(|element| self.operations[self.confirmed_by[element]].end);
        missing
    }

    /// Returns the add of `element`, if it was acknowledged before `read` began.
    fn acknowledged_add(&self, element: &T, read: &FullRead<'a, T>) -> Option<usize> {
        let add = *self.acknowledged_by.get(element)?;
        self.precedes(add, read).then_some(add)
    }

    /// Returns the finding for a read that lacks the elements `lost`, of which there is at least
    /// one.
    fn explain_loss(
        &self,
        read: &FullRead<'a, T>,
        lost: &[&'a T],
        counted_reads: &[&FullRead<'a, T>],
    ) -> Finding {
        let wrong = self.operations[read.operation];
        let mut problem = self.describe_loss(read, lost);

        let read_note = if wrong.is_final {
            "a final read"
        } else {
            "the last read"
        };
        let mut clues = vec![Clue::new(read.operation, read_note)];
        clues.extend(self.lost_element_clues(read, lost));

        let first_lost = lost[0];
        let disagreeing_read = counted_reads.iter().find(|other_read| {
            let other = self.operations[other_read.operation];
            // An earlier read proves no disagreement, because all replicas may have lost the
            // element since.
            other.client != wrong.client
                && !other.precedes(wrong)
                && other_read.elements.contains(&first_lost)
        });
        if let Some(other_read) = disagreeing_read {
            problem += &format!(
                "; the replicas of clients {} and {} disagree",
                wrong.client, self.operations[other_read.operation].client
            );
            clues.push(Clue::new(
                other_read.operation,
                format!("has {first_lost:?}"),
            ));
            clues.push(Clue::new(
                read.operation,
                "if its replica only lags, wait for it before this read",
            ));
        }
        Finding::invalid(ViolationKind::LostWrite, problem, clues)
    }

    /// Says how many of the lost elements were acknowledged, and how many were only read.
    fn describe_loss(&self, read: &FullRead<'a, T>, lost: &[&'a T]) -> String {
        let noun = self.noun;
        let total = self.acknowledged_by.len();
        let acknowledged = lost
            .iter()
            .filter(|element| self.acknowledged_add(element, read).is_some())
            .count();
        let only_read = lost.len() - acknowledged;

        if acknowledged == 0 {
            format!("lost {only_read} of the {noun} that reads had returned")
        } else if only_read == 0 {
            format!("lost {acknowledged} of {total} acknowledged {noun}")
        } else {
            format!(
                "lost {acknowledged} of {total} acknowledged {noun}, and {only_read} that reads \
                 had returned"
            )
        }
    }

    /// Returns the operations that confirmed the first and the last few of the lost elements.
    fn lost_element_clues(&self, read: &FullRead<'a, T>, lost: &[&'a T]) -> Vec<Clue> {
        let shown_at_each_end = MAX_SHOWN_LOSSES / 2;

        let mut clues = Vec::new();
        for (index, element) in lost.iter().enumerate() {
            let is_shown = index < shown_at_each_end || index + shown_at_each_end >= lost.len();
            if !is_shown {
                continue;
            }

            let ordinal = if lost.len() > MAX_SHOWN_LOSSES {
                format!(" ({} of {})", index + 1, lost.len())
            } else {
                String::new()
            };
            let clue = match self.acknowledged_add(element, read) {
                Some(add) => Clue::new(add, format!("lost{ordinal}")),
                None => Clue::new(
                    self.confirmed_by[element],
                    format!("has the lost {element:?}{ordinal}"),
                ),
            };
            clues.push(clue);
        }
        clues
    }

    /// Returns a coverage gap for each client whose last read lacks confirmed elements.
    fn incomplete_last_reads(&self) -> Vec<CoverageGap> {
        let mut last_read_by_client = BTreeMap::new();
        for read in &self.reads {
            last_read_by_client.insert(self.operations[read.operation].client, read);
        }

        let mut gaps = Vec::new();
        for (client, read) in last_read_by_client {
            let missing = self.missing_elements(read).len();
            if missing > 0 {
                gaps.push(CoverageGap::IncompleteRead {
                    client,
                    key: self.operations[read.operation].key.clone(),
                    missing,
                });
            }
        }
        gaps
    }
}

/// Returns the finding for a key that was not read after its last acknowledged change. Its text
/// begins with `problem`. It then quotes a read that was tried since that change, or else says how
/// to add one.
pub(super) fn undecided_without_read<C: Checker>(
    operations: &[&Op<C>],
    is_read: impl Fn(&C::Input) -> bool,
    problem: &str,
) -> Finding {
    let last_attempt = operations
        .iter()
        .rev()
        .take_while(|operation| !is_acknowledged_change::<C>(operation))
        .find(|operation| is_read(&operation.input) && operation.is_error());

    let reason = match last_attempt {
        Some(read) => format!(
            "{problem}\nthe last attempt, by client {}: {}",
            read.client,
            explain::describe_in_full::<C>(read)
        ),
        None => {
            format!("{problem}; `read` it in `history.finally(..)` when the workload has ended")
        }
    };
    Finding::Undecided(reason)
}
