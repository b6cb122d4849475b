//! What a history needs from its checker.

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::operation::Operation;
use crate::util::timeouts::Deadline;

/// The rules of a [`History`](super::History). To write your own, implement [`Model`](super::Model).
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

    /// The operation as a report shows it.
    #[doc(hidden)]
    fn describe(input: &Self::Input, output: Option<&Self::Output>) -> String;

    /// Whether the reply to this request depends on the state.
    #[doc(hidden)]
    fn observes(_input: &Self::Input) -> bool {
        true
    }

    /// Whether the user's model says that this request never changes the state.
    #[doc(hidden)]
    fn only_reads(_input: &Self::Input) -> bool {
        false
    }

    /// Checks the operations of one key, which are sorted by their beginning.
    #[doc(hidden)]
    fn check(operations: &[&Op<Self>], budget: Budget) -> Finding;
}

pub(super) type Op<C> = Operation<<C as Checker>::Input, <C as Checker>::Output>;

/// What the check of one key may use.
#[derive(Clone, Copy, Debug)]
pub struct Budget {
    pub(super) steps: usize,
    pub(super) bytes: usize,
    pub(super) deadline: Deadline,
}

/// The result for one key.
#[derive(Debug)]
pub enum Finding {
    Valid,
    /// `what` completes a sentence about the key. The first clue is the wrong reply.
    Invalid {
        what: String,
        clues: Vec<Clue>,
    },
    /// More steps may decide it.
    OutOfSteps,
    Undecided(&'static str),
}

/// The index of an operation, and what the operation has to do with the wrong reply.
pub(super) type Clue = (usize, String);
