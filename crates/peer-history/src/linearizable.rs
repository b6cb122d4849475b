//! Code shared by all linearizability checkers: it prepares the search, and picks the operations of
//! a counterexample.

use std::collections::{BTreeSet, HashMap};
use std::hash::Hash;
use std::time::Duration;

use super::checker::{Budget, Clue, Finding};
use super::operation::Operation;
use super::search::{Call, Machine, Searched, StateId, search};

/// How many concurrent operations a counterexample shows.
const CONCURRENT: usize = 3;

/// Assigns consecutive numbers to distinct values, starting at 0.
pub(super) struct Numbering<T> {
    numbers: HashMap<T, usize>,
    pub(super) values: Vec<T>,
}

impl<T: Clone + Eq + Hash> Numbering<T> {
    pub(super) fn new() -> Self {
        Self {
            numbers: HashMap::new(),
            values: Vec::new(),
        }
    }

    pub(super) fn add(&mut self, value: T) -> usize {
        *self.numbers.entry(value).or_insert_with_key(|value| {
            self.values.push(value.clone());
            self.values.len() - 1
        })
    }

    pub(super) fn get(&self, value: &T) -> Option<usize> {
        self.numbers.get(value).copied()
    }
}

/// A state machine for the operations of one key. Its methods identify operations by index.
pub(super) trait Translation: Machine {
    fn is_read(&self, operation: usize) -> bool;

    /// Returns the number of the state machine action that models an operation. Returns `None` if
    /// the search can ignore the operation, because it got no reply and cannot explain any other
    /// reply.
    fn action(&mut self, operation: usize) -> Option<usize>;

    /// Returns the operations that show why the reply of operation `wrong` is impossible in all of
    /// `states`.
    fn clues(&self, wrong: usize, states: &BTreeSet<StateId>) -> Vec<Clue>;
}

pub(super) fn check<I, O>(
    operations: &[&Operation<I, O>],
    mut machine: impl Translation,
    budget: Budget,
) -> Finding {
    let mut calls = Vec::new();
    for (index, operation) in operations.iter().enumerate() {
        let is_read = machine.is_read(index);
        let matters = operation.is_ok() || !is_read && !operation.has_failed();
        if matters && let Some(action) = machine.action(index) {
            let end = if operation.is_ok() {
                operation.end
            } else {
                Duration::MAX
            };
            calls.push(Call {
                operation: index,
                action,
                is_read,
                begin: operation.begin,
                end,
            });
        }
    }
    match search(&mut machine, &mut calls, budget) {
        Searched::Found => Finding::Valid,
        Searched::OutOfSteps => Finding::OutOfSteps,
        Searched::OutOfTime => Finding::Undecided(
            "the linearizability search ran out of time; use more keys, fewer clients and unique \
             values, or raise `time_limit`"
                .to_owned(),
        ),
        Searched::OutOfMemory => Finding::Undecided(
            "the linearizability search ran out of memory; use more keys, fewer clients and unique \
             values, or raise `memory_limit`"
                .to_owned(),
        ),
        Searched::Impossible(wrong, states) => {
            let mut clues = vec![(wrong, "impossible".to_owned())];
            clues.extend(machine.clues(wrong, &states));
            clues.extend(neighbors(operations, &calls, wrong));
            Finding::Invalid {
                what: "is not linearizable".to_owned(),
                clues,
            }
        }
    }
}

/// Returns the operations that give context for the wrong reply: the last write and the last read
/// that ended before the wrong operation began, and some concurrent writes. `calls` must be sorted
/// by end time.
fn neighbors<I, O>(operations: &[&Operation<I, O>], calls: &[Call], wrong: usize) -> Vec<Clue> {
    let Operation { begin, end, .. } = *operations[wrong];
    let (before, rest) = calls.split_at(calls.partition_point(|call| call.end < begin));
    let last = |is_read| {
        before
            .iter()
            .filter(|call| call.is_read == is_read)
            .max_by_key(|call| call.begin)
    };
    let last = [
        (last(false), "the last acknowledged change"),
        (last(true), "the previous read"),
    ];
    let concurrent = rest
        .iter()
        .filter(|call| !call.is_read && call.operation != wrong && call.begin <= end);
    let all = last.into_iter().chain(
        concurrent
            .take(CONCURRENT)
            .map(|call| (Some(call), "concurrent")),
    );
    all.filter_map(|(call, note)| Some((call?.operation, note.to_owned())))
        .collect()
}
