//! The requests and replies of a key-value store.

use serde::{Deserialize, Serialize};

use self::KeyValueInput::{Append, Get, Put};
use crate::operation::Operation;

/// A request to a [`KeyValue`](crate::KeyValue) store. The reply to a get is `Some(value)`; the
/// reply to a put or an append is `None`.
///
/// Needs the feature `faults`.
///
/// ```no_run
/// # use peer::history::{History, KeyValue, KeyValueInput};
/// let client = History::<KeyValue>::new().client(0);
/// client
///     .invoke("colour", KeyValueInput::Put("blue".into()))
///     .ok(None);
/// client
///     .invoke("colour", KeyValueInput::Get)
///     .ok(Some("blue".into()));
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum KeyValueInput {
    /// Returns the value.
    Get,
    /// Replaces the value.
    Put(String),
    /// Adds to the end of the value.
    Append(String),
}

pub(super) type KeyValueOp = Operation<KeyValueInput, Option<String>>;

/// Returns the string that an operation wrote or read. It is empty for a get without a reply.
pub(super) fn value_of(operation: &KeyValueOp) -> &str {
    match &operation.input {
        Put(value) | Append(value) => value,
        Get => operation
            .output()
            .and_then(Option::as_deref)
            .unwrap_or_default(),
    }
}
