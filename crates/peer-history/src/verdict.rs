//! Computes the verdict for a whole history, one key at a time.

use std::collections::{HashMap, HashSet, VecDeque};
use std::hash::Hash;
use std::mem::discriminant;
use std::time::Duration;

use peer_base::diag::history_evidence::HistoryViolation;
use peer_base::util::timeouts::Deadline;

use super::checker::{Budget, Checker, CoverageGap, Finding, Op};
use super::explain;
use super::operation::Operation;

/// The step budget per operation in the first search of a key. Each further search gets [`GROWTH`]
/// times as many steps.
const FIRST_STEPS: usize = 256;
const GROWTH: usize = 8;
/// At least one out of every `ONE_IN` operations must succeed. Otherwise the verdict is `Vacuous`.
const ONE_IN: usize = 20;

/// The result of a check. The string in a variant explains the result for a report. See
/// [`Model`](super::Model) for an example.
///
/// Needs the feature `faults`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Verdict {
    /// A correct system could have given these replies.
    Valid,
    /// No correct system gives these replies. The counterexample is an excerpt of the history: the
    /// first wrong reply, and the operations that bear on it.
    Invalid(String),
    /// The search reached its time or memory limit, or a set or a log was not read after its last
    /// change.
    Undecided(String),
    /// No reply is wrong, but too few operations succeeded to prove anything. This is the verdict
    /// if no read succeeded, if no change was acknowledged, or if less than 5% of all operations
    /// succeeded. The 5% limit also applies separately to each kind of request that was tried at
    /// least 20 times.
    Vacuous(String),
}

impl Verdict {
    /// Returns the explanation of any verdict except `Valid`.
    #[doc(hidden)]
    pub fn into_problem(self) -> Option<String> {
        match self {
            Self::Valid => None,
            Self::Invalid(why) | Self::Undecided(why) | Self::Vacuous(why) => Some(why),
        }
    }
}

/// The time and the memory that the check of one history may use, and what it may assume.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The time for all keys together.
    pub time: Duration,
    /// The estimated memory for the search of one key, in bytes.
    pub bytes: usize,
    /// Whether the test ended before its check. Its last read is then an ordinary one, which may be
    /// stale.
    pub is_cut_short: bool,
}

/// A verdict with its details.
#[derive(Clone, Debug)]
pub struct Checked {
    /// The result.
    pub verdict: Verdict,
    /// The evidence for the verdict `Invalid`.
    pub violation: Option<HistoryViolation>,
    /// The reasons why the verdict `Valid` proves less than it seems to.
    pub coverage_gaps: Vec<CoverageGap>,
}

impl Checked {
    pub(crate) fn invalid((text, violation): (String, HistoryViolation)) -> Self {
        Self {
            verdict: Verdict::Invalid(text),
            violation: Some(violation),
            coverage_gaps: Vec::new(),
        }
    }

    /// Returns the verdict for a history in which no reply is wrong.
    pub(crate) fn unless_vacuous<C: Checker>(all: &[Op<C>], doubts: Vec<CoverageGap>) -> Self {
        Self {
            verdict: vacuous::<C>(all).map_or(Verdict::Valid, Verdict::Vacuous),
            violation: None,
            coverage_gaps: doubts,
        }
    }
}

/// Checks a history, whose operations must be sorted by start time. `offset` is added to all times
/// in the result.
pub fn decide<C: Checker>(
    all: &[Op<C>],
    rules: C::Rules,
    limits: Limits,
    offset: Duration,
) -> Checked {
    let deadline = Deadline::after(limits.time);
    // Search the keys round-robin, with a limited number of steps per turn. Otherwise a key that is
    // slow to check could hide a wrong reply on another key.
    let keys = grouped(all, |operation| (!C::SPANS_KEYS).then_some(&operation.key)).into_iter();
    let mut turns: VecDeque<_> = keys
        .map(|operations| (operations.len() * FIRST_STEPS, operations))
        .collect();
    let (mut undecided, mut doubts) = (None, Vec::new());
    while let Some((steps, operations)) = turns.pop_front() {
        let count = operations.len();
        let subject = if C::SPANS_KEYS {
            "the history".to_owned()
        } else {
            format!("key {:?}", operations[0].key)
        };
        match C::check(
            &operations,
            rules,
            Budget {
                steps,
                bytes: limits.bytes,
                deadline,
                is_cut_short: limits.is_cut_short,
            },
        ) {
            Finding::Valid => {}
            Finding::ValidWithGaps(more) => doubts.extend(more),
            Finding::OutOfSteps => turns.push_back((steps.saturating_mul(GROWTH), operations)),
            Finding::Undecided(why) => {
                undecided.get_or_insert(format!(
                    "{subject} is undecided, with {count} operations: {why}"
                ));
            }
            Finding::Anomalous(anomaly) => {
                return Checked::invalid(explain::anomaly::<C>(&operations, anomaly, offset));
            }
            Finding::Invalid { what, clues } => {
                let rows = explain::counterexample::<C>(
                    &operations,
                    &clues,
                    |index| index == clues[0].0,
                    offset,
                );
                let headline = format!("{subject} {what}");
                let text = format!(
                    "{headline}\n{} of its {count} operations:{}",
                    rows.len(),
                    explain::table(&rows)
                );
                return Checked::invalid((
                    text,
                    HistoryViolation {
                        headline,
                        rows,
                        cycle: Vec::new(),
                    },
                ));
            }
        }
    }
    match undecided {
        Some(why) => Checked {
            verdict: Verdict::Undecided(why),
            violation: None,
            coverage_gaps: Vec::new(),
        },
        None => Checked::unless_vacuous::<C>(all, once_per_client(doubts)),
    }
}

/// Keeps only the first doubt about each client, which may have many keys.
fn once_per_client(mut doubts: Vec<CoverageGap>) -> Vec<CoverageGap> {
    let mut named = HashSet::new();
    doubts.retain(
        |doubt| !matches!(doubt, CoverageGap::IncompleteRead { client, .. } if !named.insert(*client)),
    );
    doubts
}

/// Returns an explanation if the history proves nothing because too few operations succeeded.
fn vacuous<C: Checker>(all: &[Op<C>]) -> Option<String> {
    if all.is_empty() {
        return Some("the history has no operations".to_owned());
    }
    let too_few = |operations: Vec<&Op<C>>, which: &str| {
        let (ok, count) = (
            operations
                .iter()
                .filter(|operation| operation.is_ok())
                .count(),
            operations.len(),
        );
        // Take the example from the middle of the history. The last operations are not typical,
        // because the end of the workload cut them off.
        let example = operations[count / 2..]
            .iter()
            .find(|operation| !operation.is_ok());
        let example = explain::in_full::<C>(example.filter(|_| ok * ONE_IN < count)?);
        Some(format!(
            "the history proves nothing: {ok} of {count} {which} succeeded\nfor example: {example}"
        ))
    };
    // The final phase reads every key until it succeeds, so its operations say nothing about the
    // workload.
    let workload: Vec<&Op<C>> = all.iter().filter(|operation| !operation.is_final).collect();
    let kinds = grouped(workload.iter().copied(), |Operation { input, .. }| {
        (discriminant(input), C::changes(input, None))
    })
    .into_iter();
    let has_reads = all.iter().any(|operation| C::only_reads(&operation.input));
    let observes = if has_reads {
        C::only_reads
    } else {
        C::observes
    };
    let is_observed = all
        .iter()
        .any(|operation| operation.is_ok() && observes(&operation.input));
    too_few(workload.clone(), "operations")
        .or_else(|| {
            kinds
                .filter(|kind| kind.len() >= ONE_IN)
                .find_map(|kind| too_few(kind, "operations of one kind"))
        })
        .or_else(|| {
            (!is_observed).then(|| "the history proves nothing: no read succeeded".to_owned())
        })
        .or_else(|| unchanged::<C>(all))
}

/// Returns an explanation if no change was acknowledged. Such a history is vacuous: even an empty
/// store would pass.
fn unchanged<C: Checker>(all: &[Op<C>]) -> Option<String> {
    if all
        .iter()
        .any(|operation| operation.is_ok() && C::changes(&operation.input, operation.output()))
    {
        return None;
    }
    let tried = all
        .iter()
        .find(|operation| C::changes(&operation.input, None));
    let example =
        tried.map(|operation| format!("\nfor example: {}", explain::in_full::<C>(operation)));
    Some(format!(
        "the history proves nothing: no change was acknowledged{}",
        example.unwrap_or_default()
    ))
}

/// Groups items by key. Both the groups and the items within a group keep the order of `all`.
fn grouped<'a, T, K: Eq + Hash>(
    all: impl IntoIterator<Item = &'a T>,
    key: impl Fn(&'a T) -> K,
) -> Vec<Vec<&'a T>> {
    let (mut numbers, mut groups) = (HashMap::new(), Vec::new());
    for item in all {
        let number = *numbers.entry(key(item)).or_insert_with(|| {
            groups.push(Vec::new());
            groups.len() - 1
        });
        groups[number].push(item);
    }
    groups
}
