//! Computes the verdict for a whole history, one key at a time.
//!
//! The keys take turns, each with a limited number of search steps. Otherwise a key that is slow to
//! check could hide a wrong reply on another key. A key that uses up its steps goes to the end of
//! the queue, and starts again with more steps.

use std::collections::{HashSet, VecDeque};
use std::time::Duration;

use peer_base::diag::history_evidence::HistoryViolation;
use peer_base::diag::violation_kind::ViolationKinds;
use peer_base::util::timeouts::Deadline;

use super::checker::{Budget, Checker, CoverageGap, Finding, Op};
use super::explain::{self, Explanation};
use super::numbering::group_by_key;
use super::vacuous;

/// The number of search steps that a key gets for each of its operations in its first turn.
const FIRST_STEPS_PER_OPERATION: usize = 256;

/// Each further turn of a key gets this many times the steps of its previous turn.
const STEP_GROWTH_FACTOR: usize = 8;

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
    /// The check could not reach a result. For example, the search reached its time or memory
    /// limit, or nothing has read a set or a log after its last change. For a log, it is enough
    /// that polls have returned every acknowledged record.
    Undecided(String),
    /// No reply is wrong, but too few operations succeeded to prove anything. This is the verdict
    /// if no read succeeded, if no change was acknowledged, or if less than 5% of all operations
    /// succeeded. The 5% limit also applies separately to each kind of request that was tried at
    /// least 20 times. There, a failed *fallback* does not count: a request whose client has had no
    /// success since a request of another kind failed.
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
    /// A violation of these kinds is reported only if the check finds none of another kind. So a
    /// bug that a campaign already knows does not hide another one in the same history.
    pub passed_over: ViolationKinds,
}

/// A verdict with its details.
#[derive(Clone, Debug)]
pub struct CheckResult {
    /// The result.
    pub verdict: Verdict,
    /// The evidence for the verdict `Invalid`.
    pub violation: Option<HistoryViolation>,
    /// The reasons why the verdict `Valid` proves less than it seems to.
    pub coverage_gaps: Vec<CoverageGap>,
}

impl CheckResult {
    pub(super) fn invalid(explanation: Explanation) -> Self {
        Self {
            verdict: Verdict::Invalid(explanation.text),
            violation: Some(explanation.violation),
            coverage_gaps: Vec::new(),
        }
    }

    fn undecided(reason: String) -> Self {
        Self {
            verdict: Verdict::Undecided(reason),
            violation: None,
            coverage_gaps: Vec::new(),
        }
    }

    /// Returns the verdict for a history in which no reply is wrong.
    pub(super) fn valid_unless_vacuous<C: Checker>(
        operations: &[Op<C>],
        mut coverage_gaps: Vec<CoverageGap>,
    ) -> Self {
        let verdict = match vacuous::check::<C>(operations) {
            Err(reason) => Verdict::Vacuous(reason),
            Ok(gaps) => {
                coverage_gaps.extend(gaps);
                Verdict::Valid
            }
        };
        Self {
            verdict,
            violation: None,
            coverage_gaps,
        }
    }
}

/// The next attempt to check one key. A checker of transactions gets all keys in one turn.
struct Turn<'a, C: Checker> {
    operations: Vec<&'a Op<C>>,
    steps: usize,
}

impl<C: Checker> Turn<'_, C> {
    /// Returns what a report calls the operations of this turn.
    fn subject(&self) -> String {
        if C::SPANS_KEYS {
            "the history".to_owned()
        } else {
            format!("key {:?}", self.operations[0].key)
        }
    }
}

/// Checks a history, whose operations must be sorted by start time. `offset` is added to all times
/// in the result.
pub fn decide<C: Checker>(
    operations: &[Op<C>],
    rules: C::Rules,
    limits: Limits,
    offset: Duration,
) -> CheckResult {
    let deadline = Deadline::after(limits.time);
    let mut turns = first_turns::<C>(operations);
    let mut first_undecided = None;
    let mut first_passed_over = None;
    let mut coverage_gaps = Vec::new();

    while let Some(mut turn) = turns.pop_front() {
        let budget = Budget {
            steps: turn.steps,
            bytes: limits.bytes,
            deadline,
            is_cut_short: limits.is_cut_short,
            passed_over: limits.passed_over,
        };

        let mut explanation = None;
        match C::check(&turn.operations, rules, budget) {
            Finding::Valid => {}
            Finding::ValidWithGaps(gaps) => coverage_gaps.extend(gaps),
            // The verdict is certain, and another kind of violation is worth no long search.
            Finding::OutOfSteps if first_passed_over.is_some() => {}
            Finding::OutOfSteps => {
                turn.steps = turn.steps.saturating_mul(STEP_GROWTH_FACTOR);
                turns.push_back(turn);
            }
            // The other keys are still checked, because one of them may prove the history invalid.
            Finding::Undecided(reason) => {
                if first_undecided.is_none() {
                    first_undecided = Some(format!(
                        "{} is undecided, with {} operations: {reason}",
                        turn.subject(),
                        turn.operations.len()
                    ));
                }
            }
            Finding::Anomalous(anomaly) => {
                explanation = Some(explain::explain_anomaly::<C>(
                    &turn.operations,
                    anomaly,
                    offset,
                ));
            }
            Finding::Invalid {
                kind,
                problem,
                clues,
            } => {
                let headline = format!("{} {problem}", turn.subject());
                explanation = Some(explain::explain_wrong_reply::<C>(
                    &turn.operations,
                    kind,
                    headline,
                    &clues,
                    offset,
                ));
            }
        }

        if let Some(explanation) = explanation {
            if !limits.passed_over.contains(explanation.violation.kind) {
                return CheckResult::invalid(explanation);
            }
            first_passed_over.get_or_insert(explanation);
        }
    }

    if let Some(explanation) = first_passed_over {
        return CheckResult::invalid(explanation);
    }
    match first_undecided {
        Some(reason) => CheckResult::undecided(reason),
        None => {
            CheckResult::valid_unless_vacuous::<C>(operations, one_gap_per_client(coverage_gaps))
        }
    }
}

/// Returns the first turn of each key, in the order in which the keys were first used.
fn first_turns<C: Checker>(operations: &[Op<C>]) -> VecDeque<Turn<'_, C>> {
    let groups = group_by_key(operations, |operation| {
        if C::SPANS_KEYS {
            None
        } else {
            Some(&operation.key)
        }
    });

    groups
        .into_iter()
        .map(|operations| Turn {
            steps: operations.len() * FIRST_STEPS_PER_OPERATION,
            operations,
        })
        .collect()
}

/// Keeps only the first incomplete read of each client, which may have one for each of many keys.
fn one_gap_per_client(gaps: Vec<CoverageGap>) -> Vec<CoverageGap> {
    let mut reported_clients = HashSet::new();
    let mut kept = Vec::new();
    for gap in gaps {
        if let CoverageGap::IncompleteRead { client, .. } = gap {
            let is_first = reported_clients.insert(client);
            if !is_first {
                continue;
            }
        }
        kept.push(gap);
    }
    kept
}
