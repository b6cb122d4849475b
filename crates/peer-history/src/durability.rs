//! Finds the elements that a set, a log or a list has lost.
//!
//! An element is *certain* from the moment at which its add was acknowledged, or a read returned
//! it. A read that counts must contain each element that was certain when that read began.
//!
//! Not every read counts, because a stale read is legal in an eventually consistent store, and a
//! history does not know which replica answered. So the test marks the reads that must be complete
//! with `History::finally`, and a saved history keeps that mark. The last read also counts, with
//! those that overlap it, if it began after all acknowledged adds. If the last read of some client
//! does not count and is incomplete, that only raises a caveat.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::fmt::Debug;
use std::hash::Hash;

use super::checker::{Checker, Clue, CoverageGap, Finding, Op};
use super::explain;
use super::operation::Operation;

/// How many lost elements a counterexample shows: half of them from each end of the loss.
const LISTED: usize = 4;

/// The index of a successful read of all elements, and its elements.
pub(super) type FullRead<'a, T> = (usize, Vec<&'a T>);

pub(super) struct Durability<'a, I, O, T> {
    operations: &'a [&'a Operation<I, O>],
    /// What a report calls the elements.
    noun: &'static str,
    /// For each certain element, the operation that made it certain first.
    certain: HashMap<&'a T, usize>,
    /// For each acknowledged element, its first acknowledged add.
    acknowledged: HashMap<&'a T, usize>,
    adds: &'a [(usize, &'a T)],
    reads: Vec<FullRead<'a, T>>,
}

impl<'a, I, O, T: Debug + Eq + Hash> Durability<'a, I, O, T> {
    /// `adds` has all adds, whatever their outcome. `adds` and `reads` are sorted by start time.
    pub(super) fn new(
        operations: &'a [&'a Operation<I, O>],
        noun: &'static str,
        adds: &'a [(usize, &'a T)],
        reads: Vec<FullRead<'a, T>>,
    ) -> Self {
        let mut durability = Self {
            operations,
            noun,
            certain: HashMap::new(),
            acknowledged: HashMap::new(),
            adds,
            reads: Vec::new(),
        };
        for (add, element) in adds.iter().filter(|(add, _)| operations[*add].is_ok()) {
            durability.acknowledged.entry(element).or_insert(*add);
            durability.confirm(*add, element);
        }
        for (read, elements) in &reads {
            elements
                .iter()
                .for_each(|element| durability.confirm(*read, element));
        }
        Self {
            reads,
            ..durability
        }
    }

    /// Notes that `element` is certain once `operation` has ended.
    pub(super) fn confirm(&mut self, operation: usize, element: &'a T) {
        let first = self.certain.entry(element).or_insert(operation);
        if self.operations[operation].end < self.operations[*first].end {
            *first = operation;
        }
    }

    /// Checks the reads that count: the final ones, the last one, and those that overlap the last
    /// one. Returns `None` if nothing is lost, but no read began after the last acknowledged add.
    /// If the test `is_cut_short`, only the final reads count.
    pub(super) fn check(&self, is_cut_short: bool) -> Option<Finding> {
        let is_after_all = |read: &Operation<I, O>| {
            self.adds
                .iter()
                .map(|(add, _)| self.operations[*add])
                .all(|add| !add.is_ok() || add.precedes(read))
        };
        let last = self
            .reads
            .last()
            .map(|(read, _)| self.operations[*read])
            .filter(|last| is_after_all(last));
        let counts = |read: &Operation<I, O>| {
            read.is_final || !is_cut_short && last.is_some_and(|last| !read.precedes(last))
        };
        let counted: Vec<_> = self
            .reads
            .iter()
            .filter(|(read, _)| counts(self.operations[*read]))
            .collect();
        let loss = counted.iter().find_map(|read| self.loss(read, &counted));
        loss.or_else(|| last.map(|_| Finding::ValidWithGaps(self.incomplete_clients())))
    }

    /// Returns the elements that `read` should have, in the order in which they became certain.
    fn missing(&self, (read, elements): &FullRead<'a, T>) -> Vec<&'a T> {
        let present: HashSet<&T> = elements.iter().copied().collect();
        let is_due = |first: &usize| self.operations[*first].precedes(self.operations[*read]);
        let mut seen = HashSet::new();
        let all = self
            .adds
            .iter()
            .map(|(_, element)| *element)
            .filter(|element| !present.contains(element));
        let mut missing: Vec<_> = all
            .filter(|element| {
                self.certain.get(element).is_some_and(is_due) && seen.insert(*element)
            })
            .collect();
        missing.sort_by_key(|element| self.operations[self.certain[element]].end);
        missing
    }

    fn loss(&self, read: &FullRead<'a, T>, counted: &[&FullRead<'a, T>]) -> Option<Finding> {
        let (lost, noun) = (self.missing(read), self.noun);
        let first = *lost.first()?;
        let was_acknowledged = |element: &T| {
            self.acknowledged
                .get(element)
                .filter(|add| self.operations[**add].precedes(self.operations[read.0]))
        };
        let all = self.acknowledged.len();
        let mut what = match lost
            .iter()
            .filter(|element| was_acknowledged(element).is_some())
            .count()
        {
            0 => format!("lost {} of the {noun} that reads had returned", lost.len()),
            count if count == lost.len() => format!("lost {count} of {all} acknowledged {noun}"),
            count => {
                format!(
                    "lost {count} of {all} acknowledged {noun}, and {} that reads had returned",
                    lost.len() - count
                )
            }
        };
        let note = if self.operations[read.0].is_final {
            "a final read"
        } else {
            "the last read"
        };
        let mut clues: Vec<Clue> = vec![(read.0, note.to_owned())];
        let is_shown = |at: &usize| *at < LISTED / 2 || *at + LISTED / 2 >= lost.len();
        for at in (0..lost.len()).filter(is_shown) {
            let place = if lost.len() > LISTED {
                format!(" ({} of {})", at + 1, lost.len())
            } else {
                String::new()
            };
            clues.push(match was_acknowledged(lost[at]) {
                Some(add) => (*add, format!("lost{place}")),
                None => (
                    self.certain[lost[at]],
                    format!("has the lost {:?}{place}", lost[at]),
                ),
            });
        }
        let client = self.operations[read.0].client;
        let wrong = self.operations[read.0];
        // An earlier read proves no disagreement, because all replicas may have lost the element
        // since.
        let is_other = |other: &Operation<I, O>| other.client != client && !other.precedes(wrong);
        let mut others = counted
            .iter()
            .filter(|(other, _)| is_other(self.operations[*other]));
        if let Some((other, _)) = others.find(|(_, elements)| elements.contains(&first)) {
            what += &format!(
                "; the replicas of clients {client} and {} disagree",
                self.operations[*other].client
            );
            clues.push((*other, format!("has {first:?}")));
            clues.push((
                read.0,
                "if its replica only lags, wait for it before this read".to_owned(),
            ));
        }
        Some(Finding::Invalid { what, clues })
    }

    fn incomplete_clients(&self) -> Vec<CoverageGap> {
        let last: BTreeMap<_, _> = self
            .reads
            .iter()
            .map(|read| (self.operations[read.0].client, read))
            .collect();
        let doubt = |(client, read): (usize, &FullRead<'a, T>)| {
            let missing = Some(self.missing(read).len()).filter(|missing| *missing > 0)?;
            Some(CoverageGap::IncompleteRead {
                client,
                key: self.operations[read.0].key.clone(),
                missing,
            })
        };
        last.into_iter().filter_map(doubt).collect()
    }
}

/// Returns the finding for a key that was not read after its last acknowledged change. `problem`
/// says so.
pub(super) fn unread<C: Checker>(
    operations: &[&Op<C>],
    is_read: impl Fn(&C::Input) -> bool,
    problem: &str,
) -> Finding {
    let since_change = operations
        .iter()
        .rev()
        .take_while(|it| !(it.is_ok() && C::changes(&it.input, it.output())));
    let remedy = "`read` it in `history.finally(..)` when the workload has ended";
    Finding::Undecided(
        match since_change
            .into_iter()
            .find(|it| is_read(&it.input) && it.is_error())
        {
            Some(read) => {
                format!(
                    "{problem}\nthe last attempt, by client {}: {}",
                    read.client,
                    explain::in_full::<C>(read)
                )
            }
            None => format!("{problem}; {remedy}"),
        },
    )
}
