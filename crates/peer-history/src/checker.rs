//! The interface between a history and its checker.

use std::fmt;

use peer_base::diag::history_evidence::TransactionDependency;
use peer_base::diag::violation_kind::{ViolationKind, ViolationKinds};
use peer_base::util::timeouts::Deadline;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::operation::Operation;

/// The consistency rules that a `History` is checked against. To write your own, implement
/// [`Model`](super::Model), or use [`Custom`](super::Custom).
///
/// Needs the feature `faults`.
///
/// ```no_run
/// use peer::history::{Checker, History};
/// async fn check_again<C: Checker>(path: &str) -> peer::Result {
///     History::<C>::load(path)?.check().await
/// }
/// ```
pub trait Checker: Sized + 'static {
    /// A request.
    type Input: Clone + PartialEq + Send + Serialize + DeserializeOwned;
    /// A reply.
    type Output: Clone + PartialEq + Send + Serialize + DeserializeOwned;

    /// The options of the check, which are saved with a history.
    #[doc(hidden)]
    type Rules: Copy + Default + Send + Sync + Unpin + Serialize + DeserializeOwned;

    /// Whether operations are transactions over several keys. The checker then gets all operations
    /// at once.
    #[doc(hidden)]
    const SPANS_KEYS: bool = false;

    /// Returns the keys that an operation uses.
    #[doc(hidden)]
    fn keys(operation: &Op<Self>) -> Vec<&str> {
        vec![&operation.key]
    }

    /// Returns the keys that an operation changes, if it changes the state at all.
    #[doc(hidden)]
    fn written_keys(operation: &Op<Self>) -> Vec<&str> {
        Self::keys(operation)
    }

    /// Finds the `earlier` operations with an unknown outcome of which `reads` show only a part.
    /// Returns the keys of the missing parts.
    #[doc(hidden)]
    fn keys_of_missing_parts<'a>(_earlier: &'a [Op<Self>], _reads: &[Op<Self>]) -> Vec<&'a str> {
        Vec::new()
    }

    /// Formats an operation for a report.
    #[doc(hidden)]
    fn describe(input: &Self::Input, output: Option<&Self::Output>) -> String;

    /// Whether the reply to this request depends on the state of the key, as the reply to a read
    /// does.
    #[doc(hidden)]
    fn observes(_input: &Self::Input) -> bool {
        true
    }

    /// Whether the user's model says that this request never changes the state.
    #[doc(hidden)]
    fn only_reads(_input: &Self::Input) -> bool {
        false
    }

    /// Whether a request changes the state, if it gets this reply. Without a reply: whether it may
    /// do so.
    #[doc(hidden)]
    fn changes(input: &Self::Input, _output: Option<&Self::Output>) -> bool {
        !Self::only_reads(input)
    }

    /// Checks the operations of one key, which are sorted by start time.
    #[doc(hidden)]
    fn check(operations: &[&Op<Self>], rules: Self::Rules, budget: Budget) -> Finding;
}

/// An operation with the request and reply types of the checker `C`.
pub type Op<C> = Operation<<C as Checker>::Input, <C as Checker>::Output>;

/// Whether the operation succeeded, and changed the state.
pub(super) fn is_acknowledged_change<C: Checker>(operation: &Op<C>) -> bool {
    operation.is_ok() && C::changes(&operation.input, operation.output())
}

/// The step, memory and time limits for checking one key.
#[derive(Clone, Copy, Debug)]
pub struct Budget {
    pub(crate) steps: usize,
    pub(crate) bytes: usize,
    pub(crate) deadline: Deadline,
    /// Whether the test ended before its check. See `Limits::is_cut_short`.
    pub(crate) is_cut_short: bool,
    /// See `Limits::passed_over`.
    pub(crate) passed_over: ViolationKinds,
}

/// The result of checking one key.
#[derive(Debug)]
pub enum Finding {
    /// No reply is wrong.
    Valid,
    /// No reply is wrong, but the result proves less than it seems to.
    ValidWithGaps(Vec<CoverageGap>),
    /// A reply is wrong.
    Invalid {
        kind: ViolationKind,
        /// The text that follows the key in the report, such as "is not linearizable".
        problem: String,
        /// The operations to show, starting with the one that got the wrong reply.
        clues: Vec<Clue>,
    },
    /// Transactions show an anomaly.
    Anomalous(Anomaly),
    /// The search used up its steps. A search with more steps may reach a result.
    OutOfSteps,
    /// The check cannot reach a result. The text gives the reason and a remedy.
    Undecided(String),
}

impl Finding {
    pub(crate) fn invalid(
        kind: ViolationKind,
        problem: impl Into<String>,
        clues: Vec<Clue>,
    ) -> Self {
        Self::Invalid {
            kind,
            problem: problem.into(),
            clues,
        }
    }

    fn violation_kind(&self) -> Option<ViolationKind> {
        match self {
            Self::Invalid { kind, .. } => Some(*kind),
            Self::Anomalous(anomaly) => Some(anomaly.kind),
            _ => None,
        }
    }

    /// Returns this violation, unless its kind is passed over and `find_other` finds a violation
    /// whose kind is not.
    pub(crate) fn unless_passed_over(
        self,
        passed_over: ViolationKinds,
        find_other: impl FnOnce() -> Option<Self>,
    ) -> Self {
        let is_sought = |finding: &Self| {
            let kind = finding.violation_kind();
            kind.is_some_and(|kind| !passed_over.contains(kind))
        };
        if is_sought(&self) {
            return self;
        }
        find_other().filter(is_sought).unwrap_or(self)
    }
}

/// A reason why a valid history proves less than it seems to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CoverageGap {
    /// The last read of a client lacks elements. That read does not count, because it may have been
    /// stale.
    IncompleteRead {
        client: usize,
        key: String,
        missing: usize,
    },
    /// Every read of the transactions returned an empty list.
    NothingRead,
    /// Hardly any request of the same kind as `request` succeeded, but the clients sent many of
    /// them after a request of another kind had failed.
    FailedFallback {
        request: String,
        successes: usize,
        attempts: usize,
    },
}

impl CoverageGap {
    /// Whether a test that is right can have this gap, so that it must not fail a strict test.
    pub fn is_note(&self) -> bool {
        matches!(self, Self::FailedFallback { .. })
    }
}

impl fmt::Display for CoverageGap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::IncompleteRead {
                client,
                key,
                missing,
            } => write!(
                f,
                "the last read of client {client} lacks {missing} of the elements of key {key:?}, \
                 so its replica is stale or has diverged; read with `history.finally(..)` to make \
                 each client's read count"
            ),
            Self::NothingRead => f.write_str(
                "no transaction read an appended value, so no lost append could be noticed",
            ),
            Self::FailedFallback {
                request,
                successes,
                attempts,
            } => write!(
                f,
                "only {successes} of {attempts} requests like `{request}` succeeded, so the check \
                 says little about them; the history is not vacuous, because many of them followed \
                 the failure of another request"
            ),
        }
    }
}

/// An anomaly of transactions.
#[derive(Debug)]
pub struct Anomaly {
    pub(crate) kind: ViolationKind,
    /// The text that follows "the history" in the report.
    pub(crate) problem: String,
    /// The transactions to show. The explanation calls the first one `T1`, and so on.
    pub(crate) transactions: Vec<usize>,
    /// The transaction to mark as the one with the wrong reply.
    pub(crate) wrong: usize,
    /// The dependencies that contradict each other. The list is empty if the anomaly is no cycle.
    pub(crate) cycle: Vec<TransactionDependency>,
    /// The lines of the explanation that follow those of the cycle.
    pub(crate) sentences: Vec<String>,
}

/// An operation that a counterexample shows.
#[derive(Debug)]
pub struct Clue {
    /// The index of the operation.
    pub(crate) operation: usize,
    /// How the operation relates to the wrong reply.
    pub(crate) note: String,
}

impl Clue {
    pub(crate) fn new(operation: usize, note: impl Into<String>) -> Self {
        Self {
            operation,
            note: note.into(),
        }
    }
}
