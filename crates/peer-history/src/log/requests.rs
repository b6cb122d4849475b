//! The requests to a log, and their replies.

use serde::{Deserialize, Serialize};

/// A request to a [`Log`](crate::Log).
///
/// Needs the feature `faults`.
///
/// ```no_run
/// # use peer::history::{History, Log, LogInput, LogOutput};
/// let client = History::<Log<u64>>::new().client(0);
/// client
///     .invoke("orders", LogInput::Append(7))
///     .ok(LogOutput::Appended(Some(0)));
/// client
///     .invoke("orders", LogInput::Poll(0))
///     .ok(LogOutput::Records(vec![(0, 7)]));
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum LogInput<V> {
    /// Adds a record with this value to the end of the log.
    Append(V),
    /// Returns the records from this offset on. The reply may end before the log does.
    Poll(u64),
    /// Returns all records.
    Read,
}

/// The reply to a [`LogInput`], which has an example.
///
/// Needs the feature `faults`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum LogOutput<V> {
    /// An append took effect. The offset is `None` if the server does not reveal it.
    Appended(Option<u64>),
    /// A poll or a read returned these offsets and values, in this order.
    Records(Vec<(u64, V)>),
}
