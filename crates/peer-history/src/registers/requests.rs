//! The requests and replies of a register.

use serde::{Deserialize, Serialize};

use self::RegisterInput::{CompareAndSet, Delete, Read, Write};
use self::RegisterOutput::{Empty, Value};
use crate::operation::Operation;

/// A request to one of the [`Registers`](crate::Registers). See `peer::history::Invocation` for an
/// example.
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

pub(super) type RegisterOp<V> = Operation<RegisterInput<V>, RegisterOutput<V>>;

/// What a register holds. `None` is an empty register.
pub(super) type Contents<'a, V> = Option<&'a V>;

/// Returns the contents that an operation read or expected.
pub(super) fn compared_contents<V>(operation: &RegisterOp<V>) -> Option<Contents<'_, V>> {
    match (&operation.input, operation.output()) {
        (Read, Some(Value(value))) => Some(Some(value)),
        (Read, Some(Empty)) => Some(None),
        (CompareAndSet(old, _), _) => Some(old.as_ref()),
        _ => None,
    }
}

/// Returns the contents that an operation tried to store.
pub(super) fn written_contents<V>(operation: &RegisterOp<V>) -> Option<Contents<'_, V>> {
    match &operation.input {
        Write(value) | CompareAndSet(_, value) => Some(Some(value)),
        Delete => Some(None),
        Read => None,
    }
}
