//! What reports show of a history: the operations that prove a consistency violation, and the pace
//! of the workload.

use serde::Serialize;

use std::ops::RangeInclusive;
use std::time::Duration;

use super::location::Location;
use super::violation_kind::ViolationKind;

/// The evidence that a history is invalid.
#[derive(Clone, Debug, Default, Serialize)]
pub struct HistoryViolation {
    #[serde(skip)]
    pub kind: ViolationKind,
    /// Where the user's own check has created its counterexample.
    #[serde(skip)]
    pub rule: Option<Location>,
    /// The first line of the explanation.
    pub headline: String,
    /// The operations that show the violation.
    pub rows: Vec<OperationSpan>,
    /// The dependencies between the transactions of `rows`, if they form a cycle.
    pub cycle: Vec<TransactionDependency>,
}

impl HistoryViolation {
    /// Estimates the period in which the system went wrong, so that a report can focus on the
    /// faults and the output of that time. Returns `None` if no operation has a wrong reply.
    ///
    /// The period ends with the wrong reply. It reaches back to cover the last two successful
    /// operations among those that began no later than the wrong one, or else to the start of the
    /// attempt.
    pub fn period(&self) -> Option<RangeInclusive<Duration>> {
        let wrong = self
            .rows
            .iter()
            .find(|row| row.kind == OperationSpanKind::Wrong)?;

        let mut good_rows: Vec<_> = self
            .rows
            .iter()
            .filter(|row| row.kind == OperationSpanKind::Ok && row.begin <= wrong.begin)
            .collect();
        good_rows.sort_by_key(|row| std::cmp::Reverse(row.end));

        // Taking two is a heuristic. The last one may be a write, whose success does not show that
        // the state was still right.
        let last_two = good_rows.iter().take(2);
        let begin = last_two.map(|row| row.begin).min().unwrap_or_default();
        Some(begin..=wrong.end)
    }
}

/// One edge of a cycle of transactions. `from` and `to` are labels of rows.
#[derive(Clone, Debug, Serialize)]
pub struct TransactionDependency {
    pub from: String,
    pub to: String,
    pub kind: &'static str,
    /// A sentence that says why `from` comes before `to`.
    pub text: String,
}

/// The operations that ended in one period of a workload.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct WorkloadPeriod {
    pub at: Duration,
    pub took: Duration,
    pub ok: usize,
    pub fail: usize,
    pub unknown: usize,
    /// The median latency of the successful operations.
    pub median: Option<Duration>,
    /// The highest latency of the successful operations.
    pub slowest: Option<Duration>,
}

/// One client operation in a counterexample. Its times are measured from the start of the test
/// attempt.
#[derive(Clone, Debug, Serialize)]
pub struct OperationSpan {
    pub kind: OperationSpanKind,
    pub begin: Duration,
    pub end: Duration,
    pub client: usize,
    /// The name by which the explanation refers to a transaction, such as `T1`.
    pub label: Option<String>,
    pub text: String,
    /// Explains how this operation relates to the wrong reply.
    pub note: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum OperationSpanKind {
    Ok,
    Fail,
    Unknown,
    /// The operation got a reply that a correct system cannot give.
    Wrong,
}

impl OperationSpanKind {
    pub fn name(self) -> &'static str {
        match self {
            Self::Ok => "ok",
            Self::Fail => "fail",
            Self::Unknown => "unknown",
            Self::Wrong => "wrong",
        }
    }
}
