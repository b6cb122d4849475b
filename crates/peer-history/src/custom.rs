//! Checks that the user writes as a function over all operations.

use std::fmt::{Debug, Display};
use std::marker::PhantomData;
use std::time::Duration;

use peer_base::diag::history_evidence::HistoryViolation;
use peer_base::diag::location::Location;
use peer_base::diag::violation_kind::ViolationKind;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::checker::{Budget, Checker, Clue, Finding, Op};
use super::explain::{self, Explanation};
use super::operation::Operation;
use super::verdict::CheckResult;

/// The maximum number of operations that a counterexample shows.
const MAX_SHOWN_NOTES: usize = 50;

/// Records requests of type `I` with replies of type `O`, and has no rules of its own. Check such a
/// history with `History::check_with`. See [`Counterexample`] for an example.
///
/// This checker cannot tell a read from a change. So of the rules for a
/// [`Vacuous`](super::Verdict::Vacuous) history, only the limit of 5% applies.
///
/// Needs the feature `faults`.
#[derive(Debug)]
pub struct Custom<I, O>(PhantomData<(I, O)>);

impl<I, O> Checker for Custom<I, O>
where
    I: Clone + Debug + PartialEq + Send + Serialize + DeserializeOwned + 'static,
    O: Clone + Debug + PartialEq + Send + Serialize + DeserializeOwned + 'static,
{
    type Input = I;
    type Output = O;
    type Rules = ();

    fn describe(input: &I, output: Option<&O>) -> String {
        match output {
            Some(output) => format!("{input:?} → {output:?}"),
            None => format!("{input:?}"),
        }
    }

    fn check(_: &[&Op<Self>], (): (), _: Budget) -> Finding {
        Finding::Undecided(
            "`Custom` has no rules of its own; call `check_with` instead of `check`".to_owned(),
        )
    }
}

/// What your own check has found: a message, and the operations that prove it. The report and the
/// page show the operations with their notes.
///
/// Needs the feature `faults`.
///
/// ```
/// use peer::history::{Counterexample, Custom, History};
///
/// let history = History::<Custom<String, Vec<i64>>>::new();
/// history
///     .client(0)
///     .invoke("bank", "balances".into())
///     .ok(vec![70, 20]);
/// let result = history.check_with(|operations| {
///     for operation in operations {
///         let total = operation
///             .output()
///             .map_or(100, |balances| balances.iter().sum());
///         if total != 100 {
///             return Err(Counterexample::new("money has vanished")
///                 .wrong(operation, format!("the total is {total}")));
///         }
///     }
///     Ok(())
/// });
/// assert!(result.unwrap_err().to_string().contains("the total is 90"));
/// ```
#[derive(Clone, Debug)]
#[must_use]
pub struct Counterexample {
    message: String,
    notes: Vec<Note>,
    rule: &'static std::panic::Location<'static>,
}

/// A note on the operation that `client` began at `begin`.
#[derive(Clone, Debug)]
struct Note {
    client: usize,
    begin: Duration,
    text: String,
    is_wrong: bool,
}

impl Note {
    fn new<I, O>(operation: &Operation<I, O>, text: impl Display) -> Self {
        Self {
            client: operation.client,
            begin: operation.begin,
            text: text.to_string(),
            is_wrong: false,
        }
    }

    fn is_about<I, O>(&self, operation: &Operation<I, O>) -> bool {
        operation.client == self.client && operation.begin == self.begin
    }
}

impl Counterexample {
    /// Creates a counterexample without operations. `message` says which rule is violated.
    ///
    /// A campaign reports one finding for each place in your code that calls this function.
    #[track_caller]
    pub fn new(message: impl Display) -> Self {
        Self {
            message: message.to_string(),
            notes: Vec::new(),
            rule: std::panic::Location::caller(),
        }
    }

    /// Adds an operation, and marks its reply as wrong. The report shows the first 50 operations
    /// that were added.
    pub fn wrong<I, O>(mut self, operation: &Operation<I, O>, note: impl Display) -> Self {
        self.notes.push(Note {
            is_wrong: true,
            ..Note::new(operation, note)
        });
        self
    }

    /// Adds an operation that helps to explain the wrong reply.
    pub fn context<I, O>(mut self, operation: &Operation<I, O>, note: impl Display) -> Self {
        self.notes.push(Note::new(operation, note));
        self
    }
}

/// Turns the result of the user's check of `operations` into a verdict. `offset` is added to all
/// times in the result.
pub fn decide_with<C: Checker>(
    operations: &[Op<C>],
    result: Result<(), Counterexample>,
    offset: Duration,
) -> CheckResult {
    let Err(Counterexample {
        message,
        notes,
        rule,
    }) = result
    else {
        return CheckResult::valid_unless_vacuous::<C>(operations, Vec::new());
    };

    let mut clues = Vec::new();
    let mut wrong_operations = Vec::new();
    for note in notes.iter().take(MAX_SHOWN_NOTES) {
        let Some(index) = operations.iter().position(|other| note.is_about(other)) else {
            continue;
        };
        clues.push(Clue::new(index, &note.text));
        if note.is_wrong {
            wrong_operations.push(index);
        }
    }

    let operations: Vec<&Op<C>> = operations.iter().collect();
    let is_wrong = |index| wrong_operations.contains(&index);
    let rows = explain::clue_rows::<C>(&operations, &clues, is_wrong, offset);

    let mut text = format!("{message}{}", explain::format_table(&rows));
    let left_out = notes.len() - clues.len();
    if left_out > 0 {
        text += &format!("\n{left_out} more are left out");
    }

    let violation = HistoryViolation {
        kind: ViolationKind::CustomRule,
        rule: Some(Location::from(rule)),
        headline: message.lines().next().unwrap_or_default().to_owned(),
        rows,
        cycle: Vec::new(),
    };
    CheckResult::invalid(Explanation { text, violation })
}
