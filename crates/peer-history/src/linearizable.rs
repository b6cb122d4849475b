//! Code shared by all linearizability checkers: it prepares the search, and picks the operations of
//! a counterexample. The module `search` explains the algorithm.

use std::collections::BTreeSet;

use peer_base::diag::violation_kind::ViolationKind;

use super::checker::{Budget, Clue, Finding};
use super::operation::Operation;
use super::search::{ActionId, Call, NO_REPLY, SearchResult, StateId, StateMachine, search};

/// How many concurrent operations a counterexample shows.
const MAX_CONCURRENT_CLUES: usize = 3;

/// So many final reads must agree before a write counts as lost. A single one may be stale.
pub(super) const MIN_FINAL_READS_FOR_LOSS: usize = 2;

/// Telling a stale read from a lost write takes quadratic time. So on a key with more operations than
/// this, a wrong reply whose violation is not evident gets the vague kind.
const MAX_CLASSIFIED_OPERATIONS: usize = 5000;

/// A state machine for the operations of one key. Its methods identify operations by index.
pub(super) trait KeyMachine: StateMachine {
    /// Whether the operation leaves the state unchanged whenever its reply is correct.
    fn is_read(&self, operation: usize) -> bool;

    /// Returns the action that models an operation. Returns `None` if the search can ignore the
    /// operation, because it got no reply and cannot explain any other reply.
    fn add_action(&mut self, operation: usize) -> Option<ActionId>;

    /// Returns the operations that show why the reply of operation `wrong` is impossible in all of
    /// `states`.
    fn clues(&self, wrong: usize, states: &BTreeSet<StateId>) -> Vec<Clue>;

    /// Prepares to classify wrong replies, after the search has failed.
    fn classifier(&self) -> impl Classifier;
}

/// Finds the kinds of the wrong replies of one key.
pub(super) trait Classifier {
    /// Returns what is wrong with the reply to an operation, if that needs no search. The result
    /// must be certain, because a report may show it in place of the result of the search.
    fn find_evident_violation(&self, _operation: usize) -> Option<EvidentViolation> {
        None
    }

    /// Returns the kind of the reply that the search has blamed, if its violation is not evident.
    fn classify(&self, wrong: usize) -> ViolationKind;
}

/// A reply that is wrong in any order of the operations.
pub(super) struct EvidentViolation {
    pub(super) kind: ViolationKind,
    /// An operation that the counterexample needs, besides the clues of the state machine.
    pub(super) clue: Option<Clue>,
}

impl From<ViolationKind> for EvidentViolation {
    fn from(kind: ViolationKind) -> Self {
        Self { kind, clue: None }
    }
}

/// Checks that the operations of one key are linearizable.
pub(super) fn check<I, O>(
    operations: &[&Operation<I, O>],
    mut machine: impl KeyMachine,
    budget: Budget,
) -> Finding {
    let mut calls = prepare_calls(operations, &mut machine);

    match search(&mut machine, &mut calls, budget) {
        SearchResult::Linearizable => Finding::Valid,
        SearchResult::OutOfSteps => Finding::OutOfSteps,
        SearchResult::OutOfTime => Finding::Undecided(
            "the linearizability search ran out of time; use more keys, fewer clients and unique \
             values, or raise `time_limit`"
                .to_owned(),
        ),
        SearchResult::OutOfMemory => Finding::Undecided(
            "the linearizability search ran out of memory; use more keys, fewer clients and unique \
             values, or raise `memory_limit`"
                .to_owned(),
        ),
        SearchResult::NotLinearizable { wrong, states } => {
            explain_failed_search(operations, &calls, &machine, wrong, &states, budget)
        }
    }
}

/// Returns the finding for the operation `wrong`, whose reply is impossible in all of `states`.
///
/// The search cannot go on after a wrong reply. So if the kind of this one is passed over, only an
/// evident violation can take its place.
fn explain_failed_search<I, O>(
    operations: &[&Operation<I, O>],
    calls: &[Call],
    machine: &impl KeyMachine,
    wrong: usize,
    states: &BTreeSet<StateId>,
    budget: Budget,
) -> Finding {
    let explain = |wrong, violation: EvidentViolation| {
        let mut clues = vec![Clue::new(wrong, "impossible")];
        clues.extend(machine.clues(wrong, states));
        clues.extend(violation.clue);
        clues.extend(context_clues(operations, calls, wrong));
        Finding::invalid(violation.kind, "is not linearizable", clues)
    };

    let classifier = machine.classifier();
    let violation = match classifier.find_evident_violation(wrong) {
        Some(violation) => violation,
        None if operations.len() > MAX_CLASSIFIED_OPERATIONS => ViolationKind::StaleOrLost.into(),
        None => classifier.classify(wrong).into(),
    };

    explain(wrong, violation).unless_passed_over(budget.passed_over, || {
        (0..operations.len())
            .take_while(|_| !budget.deadline.remaining().is_zero())
            .filter_map(|index| Some((index, classifier.find_evident_violation(index)?)))
            .find(|(_, violation)| !budget.passed_over.contains(violation.kind))
            .map(|(index, violation)| explain(index, violation))
    })
}

/// Returns a call for each operation that has a reply, or that may explain another one's reply.
fn prepare_calls<I, O>(
    operations: &[&Operation<I, O>],
    machine: &mut impl KeyMachine,
) -> Vec<Call> {
    let mut calls = Vec::new();
    for (index, operation) in operations.iter().enumerate() {
        let is_read = machine.is_read(index);
        let may_have_changed_state = !is_read && !operation.has_failed();
        if !operation.is_ok() && !may_have_changed_state {
            continue;
        }
        let Some(action) = machine.add_action(index) else {
            continue;
        };

        let end = if operation.is_ok() {
            operation.end
        } else {
            NO_REPLY
        };
        calls.push(Call {
            operation: index,
            action,
            is_read,
            begin: operation.begin,
            end,
        });
    }
    calls
}

/// Returns the operations that give context for the wrong reply: the last write and the last read
/// that ended before the wrong operation began, and some concurrent writes. `calls` must be sorted
/// by end time.
fn context_clues<I, O>(operations: &[&Operation<I, O>], calls: &[Call], wrong: usize) -> Vec<Clue> {
    let Operation { begin, end, .. } = *operations[wrong];
    let (earlier, others) = calls.split_at(calls.partition_point(|call| call.end < begin));
    let mut clues = Vec::new();

    let earlier_changes = earlier.iter().filter(|call| !call.is_read);
    if let Some(change) = earlier_changes.max_by_key(|call| call.begin) {
        clues.push(Clue::new(change.operation, "the last acknowledged change"));
    }

    let earlier_reads = earlier.iter().filter(|call| call.is_read);
    if let Some(read) = earlier_reads.max_by_key(|call| call.begin) {
        clues.push(Clue::new(read.operation, "the previous read"));
    }

    let concurrent_changes = others
        .iter()
        .filter(|call| !call.is_read && call.operation != wrong && call.begin <= end);
    for change in concurrent_changes.take(MAX_CONCURRENT_CLUES) {
        clues.push(Clue::new(change.operation, "concurrent"));
    }
    clues
}
