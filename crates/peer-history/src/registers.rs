//! The linearizability checker for registers with compare-and-set.
//!
//! The state of a register is its value. Only the values that some operation read or expected get a
//! state of their own. No reply can tell the other values apart, so they share the state
//! [`UNSEEN`]. Each operation then becomes an action on those states:
//!
//! ```text
//! the states are 0 for empty, 1 for "a" and 2 for "c"
//!
//! write "a" → done                         Store(1)
//! write "b" → done                         Store(UNSEEN)
//! read → "a"                               Swap { from: 1, to: 1 }
//! compare-and-set "a" to "c" → done        Swap { from: 1, to: 2 }
//! compare-and-set "c" to "d" → mismatch    ExpectOtherThan(2)
//! ```
//!
//! The module `search` looks for an order of these actions in which each one is possible.

mod kinds;
mod requests;

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::hash::Hash;
use std::marker::PhantomData;

use serde::Serialize;
use serde::de::DeserializeOwned;

use self::kinds::RegisterClassifier;
use self::requests::RegisterInput::{CompareAndSet, Delete, Read, Write};
use self::requests::RegisterOutput::{Done, Empty, Mismatch, Value};
use self::requests::{Contents, RegisterOp, compared_contents, written_contents};
pub use self::requests::{RegisterInput, RegisterOutput};
use super::checker::{Budget, Checker, Clue, Finding, Op};
use super::linearizable::{self, Classifier, KeyMachine};
use super::numbering::Numbering;
use super::search::{ActionId, StateId, StateMachine};

/// Checks that each key is a linearizable register, which starts empty.
///
/// Needs the feature `faults`.
///
/// ```no_run
/// # use peer::history::{History, Registers};
/// # async fn get(key: &str) -> std::io::Result<Option<u64>> { Ok(None) }
/// # async fn swap(key: &str, old: Option<u64>, new: u64) -> std::io::Result<bool> { Ok(true) }
/// let history = History::<Registers<u64>>::new();
/// let workload = history.clients(5, async |client| {
///     let key = client.key();
///     let new = client.unique();
///     if let Some(old) = client.read(&key, get(&key)).await {
///         client
///             .compare_and_set(&key, old, new, swap(&key, old, new))
///             .await;
///     }
/// });
/// ```
#[derive(Debug)]
pub struct Registers<V>(PhantomData<V>);

impl<V: Clone + Debug + Eq + Hash + Send + Serialize + DeserializeOwned + 'static> Checker
    for Registers<V>
{
    type Input = RegisterInput<V>;
    type Output = RegisterOutput<V>;
    type Rules = ();

    fn describe(input: &Self::Input, output: Option<&Self::Output>) -> String {
        let request = match input {
            Read => "read".to_owned(),
            Write(value) => format!("write {value:?}"),
            Delete => "delete".to_owned(),
            CompareAndSet(Some(old), new) => format!("compare-and-set {old:?} to {new:?}"),
            CompareAndSet(None, new) => format!("compare-and-set empty to {new:?}"),
        };
        match output {
            Some(Value(value)) => format!("{request} → {value:?}"),
            Some(Empty) => format!("{request} → empty"),
            Some(Mismatch) => format!("{request} → mismatch"),
            Some(Done) | None => request,
        }
    }

    fn observes(input: &Self::Input) -> bool {
        matches!(input, Read | CompareAndSet(..))
    }

    fn changes(input: &Self::Input, output: Option<&Self::Output>) -> bool {
        *input != Read && output != Some(&Mismatch)
    }

    fn check(operations: &[&Op<Self>], (): (), budget: Budget) -> Finding {
        linearizable::check(operations, RegisterMachine::new(operations), budget)
    }
}

/// The one state that stands for all values that no operation has read, or expected in a
/// compare-and-set. No reply can distinguish between these values.
const UNSEEN: StateId = StateId::MAX;

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum RegisterAction {
    /// Leads from any state to this one.
    Store(StateId),
    /// Is possible only in the state `from`. A read is modelled as a swap of a state with itself.
    Swap { from: StateId, to: StateId },
    /// Is possible in any state but this one, and changes nothing.
    ExpectOtherThan(StateId),
    /// The recorded reply does not fit the kind of request, so no state can produce it.
    Impossible,
}

struct RegisterMachine<'a, V> {
    operations: &'a [&'a RegisterOp<V>],
    /// The contents of the states other than `UNSEEN`.
    states: Numbering<Contents<'a, V>>,
    /// Whether any compare-and-set got the reply `Mismatch`.
    has_mismatch: bool,
    actions: Numbering<RegisterAction>,
}

impl<'a, V: Eq + Hash> RegisterMachine<'a, V> {
    fn new(operations: &'a [&'a RegisterOp<V>]) -> Self {
        let mut states = Numbering::new();
        // The empty register comes first, because the search starts in state 0.
        states.add(None);
        for operation in operations {
            if let Some(contents) = compared_contents(operation) {
                states.add(contents);
            }
        }

        let has_mismatch = operations
            .iter()
            .any(|operation| matches!(operation.output(), Some(Mismatch)));
        Self {
            operations,
            states,
            has_mismatch,
            actions: Numbering::new(),
        }
    }

    /// Returns the state that stands for `contents`, or `UNSEEN` if there are no contents.
    fn state_of(&self, contents: Option<Contents<'a, V>>) -> StateId {
        contents
            .and_then(|contents| self.states.get(&contents))
            .unwrap_or(UNSEEN)
    }
}

impl<V> StateMachine for RegisterMachine<'_, V> {
    fn step(&mut self, state: StateId, action: ActionId) -> Option<StateId> {
        match self.actions.values[action] {
            RegisterAction::Store(next_state) => Some(next_state),
            RegisterAction::Swap { from, to } => (state == from).then_some(to),
            RegisterAction::ExpectOtherThan(other) => (state != other).then_some(state),
            RegisterAction::Impossible => None,
        }
    }
}

impl<V: Eq + Hash> KeyMachine for RegisterMachine<'_, V> {
    fn is_read(&self, operation: usize) -> bool {
        let operation = self.operations[operation];
        matches!(operation.input, Read) || matches!(operation.output(), Some(Mismatch))
    }

    fn add_action(&mut self, operation: usize) -> Option<ActionId> {
        let operation = self.operations[operation];
        let compared = self.state_of(compared_contents(operation));
        let written = self.state_of(written_contents(operation));

        // An operation that got no reply, and wrote a value that no operation read or expected,
        // could only explain a `Mismatch` reply. Without such a reply, the search can leave it out.
        if !operation.is_ok() && written == UNSEEN && !self.has_mismatch {
            return None;
        }

        let action = match (&operation.input, operation.output()) {
            (Read, Some(Value(_) | Empty)) => RegisterAction::Swap {
                from: compared,
                to: compared,
            },
            (Write(_) | Delete, Some(Done) | None) => RegisterAction::Store(written),
            (CompareAndSet(..), Some(Done) | None) => RegisterAction::Swap {
                from: compared,
                to: written,
            },
            (CompareAndSet(..), Some(Mismatch)) => RegisterAction::ExpectOtherThan(compared),
            _ => RegisterAction::Impossible,
        };
        Some(self.actions.add(action))
    }

    fn clues(&self, wrong: usize, _: &BTreeSet<StateId>) -> Vec<Clue> {
        let wrong_operation = self.operations[wrong];
        let Some(contents) = compared_contents(wrong_operation) else {
            return Vec::new();
        };

        let writes = (0..self.operations.len()).filter(|&index| {
            let other = self.operations[index];
            index != wrong
                && other.begin <= wrong_operation.end
                && written_contents(other) == Some(contents)
        });
        // A write that failed or mismatched is shown only if no other write has these contents.
        let last_write = writes.max_by_key(|&index| {
            let may_have_written = !self.operations[index].has_failed() && !self.is_read(index);
            (may_have_written, index)
        });

        match last_write {
            Some(write) => vec![Clue::new(write, "the last write of that value")],
            None if contents.is_some() => {
                vec![Clue::new(wrong, "no operation had written this value")]
            }
            // A register starts empty, so those contents need no write.
            None => Vec::new(),
        }
    }

    fn classifier(&self) -> impl Classifier {
        RegisterClassifier::new(self.operations)
    }
}
