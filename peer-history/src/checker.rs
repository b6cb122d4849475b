//! The interface between a history and its checker.

use peer_base::util::timeouts::Deadline;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::operation::Operation;

/// The consistency rules that a `History` is checked against. To write your own, implement [`Model`](super::Model).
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

    /// Formats an operation for a report.
    #[doc(hidden)]
    fn describe(input: &Self::Input, output: Option<&Self::Output>) -> String;

    /// Whether the reply to this request depends on the state of the key, as the reply to a read does.
    #[doc(hidden)]
    fn observes(_input: &Self::Input) -> bool {
        true
    }

    /// Whether the user's model says that this request never changes the state.
    #[doc(hidden)]
    fn only_reads(_input: &Self::Input) -> bool {
        false
    }

    /// Checks the operations of one key, which are sorted by start time.
    #[doc(hidden)]
    fn check(operations: &[&Op<Self>], budget: Budget) -> Finding;
}

/// An operation with the request and reply types of the checker `C`.
pub type Op<C> = Operation<<C as Checker>::Input, <C as Checker>::Output>;

/// The step, memory and time limits for checking one key.
#[derive(Clone, Copy, Debug)]
pub struct Budget {
    pub(crate) steps: usize,
    pub(crate) bytes: usize,
    pub(crate) deadline: Deadline,
}

/// The result of checking one key.
#[derive(Debug)]
pub enum Finding {
    /// No reply is wrong.
    Valid,
    /// A reply is wrong. `what` is the text that follows the key in the report, such as "is not linearizable". `clues`
    /// lists the operations to show, starting with the one that got the wrong reply.
    Invalid { what: String, clues: Vec<Clue> },
    /// The search used up its steps. A search with more steps may reach a result.
    OutOfSteps,
    /// The check cannot reach a result. The text gives the reason and a remedy.
    Undecided(&'static str),
}

/// The index of an operation, and a note on how that operation relates to the wrong reply.
pub(super) type Clue = (usize, String);
