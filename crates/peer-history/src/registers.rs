//! The linearizability checker for registers with compare-and-set.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::hash::Hash;
use std::marker::PhantomData;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::checker::{Budget, Checker, Clue, Finding, Op};
use super::linearizable::{self, Numbering, Translation};
use super::operation::Operation;
use super::search::{Machine, StateId};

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
///     let (key, new) = (client.key(), client.unique());
///     if let Some(old) = client.read(&key, get(&key)).await {
///         client
///             .compare_and_set(&key, old, new, swap(&key, old, new))
///             .await;
///     }
/// });
/// ```
#[derive(Debug)]
pub struct Registers<V>(PhantomData<V>);

/// A request to one of the [`Registers`]. See `peer::history::Invocation` for an example.
///
/// Needs the feature `faults`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum RegisterInput<V> {
    /// Returns the value.
    Read,
    /// Replaces the value.
    Write(V),
    /// Empties the register.
    Delete,
    /// Writes the second value if the register currently holds the first value.
    CompareAndSet(Option<V>, V),
}

/// The reply to a [`RegisterInput`]. See `peer::history::Invocation` for an example.
///
/// Needs the feature `faults`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum RegisterOutput<V> {
    /// A read returned this value.
    Value(V),
    /// A read found no value.
    Empty,
    /// A write, a delete or a compare-and-set took effect.
    Done,
    /// A compare-and-set found a value other than the expected one.
    Mismatch,
}

use RegisterInput::{CompareAndSet, Delete, Read, Write};
use RegisterOutput::{Done, Empty, Mismatch, Value};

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
        let mut values = Numbering::new();
        for value in [None].into_iter().chain(
            operations
                .iter()
                .filter_map(|operation| compared(operation)),
        ) {
            values.add(value);
        }
        let has_mismatch = operations
            .iter()
            .any(|operation| matches!(operation.output(), Some(Mismatch)));
        linearizable::check(
            operations,
            Register {
                operations,
                values,
                has_mismatch,
                actions: Numbering::new(),
            },
            budget,
        )
    }
}

type RegisterOp<V> = Operation<RegisterInput<V>, RegisterOutput<V>>;

/// The value that an operation read or expected.
fn compared<V>(operation: &RegisterOp<V>) -> Option<Option<&V>> {
    match (&operation.input, operation.output()) {
        (Read, Some(Value(value))) => Some(Some(value)),
        (Read, Some(Empty)) => Some(None),
        (CompareAndSet(old, _), _) => Some(old.as_ref()),
        _ => None,
    }
}

/// The value that an operation tried to store.
fn written<V>(operation: &RegisterOp<V>) -> Option<Option<&V>> {
    match &operation.input {
        Write(value) | CompareAndSet(_, value) => Some(Some(value)),
        Delete => Some(None),
        Read => None,
    }
}

/// The one state that stands for all values that no operation has read, or expected in a
/// compare-and-set. No reply can distinguish between these values.
const UNSEEN: StateId = StateId::MAX;

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum RegisterAction {
    Store(StateId),
    /// Changes the state from the first value to the second. The action is impossible if the
    /// current state is not the first value. A read is modelled as a swap of a value with itself.
    Swap(StateId, StateId),
    IsNot(StateId),
    /// The recorded reply does not fit the kind of request, so no state can produce it.
    Impossible,
}

struct Register<'a, V> {
    operations: &'a [&'a RegisterOp<V>],
    values: Numbering<Option<&'a V>>,
    has_mismatch: bool,
    actions: Numbering<RegisterAction>,
}

impl<V> Machine for Register<'_, V> {
    fn step(&mut self, state: StateId, action: usize) -> Option<StateId> {
        match self.actions.values[action] {
            RegisterAction::Store(new) => Some(new),
            RegisterAction::Swap(old, new) if state == old => Some(new),
            RegisterAction::IsNot(other) if state != other => Some(state),
            _ => None,
        }
    }
}

impl<V: Eq + Hash> Translation for Register<'_, V> {
    fn is_read(&self, operation: usize) -> bool {
        let operation = self.operations[operation];
        matches!(
            (&operation.input, operation.output()),
            (Read, _) | (_, Some(Mismatch))
        )
    }

    fn action(&mut self, operation: usize) -> Option<usize> {
        let operation = self.operations[operation];
        let state = |value: Option<_>| {
            value
                .and_then(|value| self.values.get(&value))
                .unwrap_or(UNSEEN)
        };
        let (old, new) = (state(compared(operation)), state(written(operation)));
        Some(
            self.actions
                .add(match (&operation.input, operation.output()) {
                    // Skip an operation that got no reply and wrote a value that no operation read
                    // or expected. Such a write could only explain a `Mismatch` reply, and this key
                    // has no such reply.
                    (_, None) if new == UNSEEN && !self.has_mismatch => return None,
                    (Read, Some(Value(_) | Empty)) => RegisterAction::Swap(old, old),
                    (Write(_) | Delete, Some(Done) | None) => RegisterAction::Store(new),
                    (CompareAndSet(..), Some(Done) | None) => RegisterAction::Swap(old, new),
                    (CompareAndSet(..), Some(Mismatch)) => RegisterAction::IsNot(old),
                    _ => RegisterAction::Impossible,
                }),
        )
    }

    fn clues(&self, wrong: usize, _: &BTreeSet<StateId>) -> Vec<Clue> {
        let (end, Some(value)) = (self.operations[wrong].end, compared(self.operations[wrong]))
        else {
            return Vec::new();
        };
        let is_source = |(index, other): &(usize, &&RegisterOp<V>)| {
            *index != wrong && other.begin <= end && written(other) == Some(value)
        };
        let sources = self.operations.iter().enumerate().filter(is_source);
        match sources
            .max_by_key(|(index, other)| (!other.has_failed() && !self.is_read(*index), *index))
        {
            Some((source, _)) => vec![(source, "the last write of that value".to_owned())],
            None if value.is_some() => {
                vec![(wrong, "no operation had written this value".to_owned())]
            }
            None => Vec::new(),
        }
    }
}
