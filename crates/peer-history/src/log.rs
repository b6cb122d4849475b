//! The checker for logs, such as queues and streams. The module `records` explains its algorithm.

mod records;
mod requests;
#[cfg(test)]
mod tests;

use std::fmt::Debug;
use std::hash::Hash;
use std::marker::PhantomData;

use serde::Serialize;
use serde::de::DeserializeOwned;

use self::records::{MissingRead, Records};
pub use self::requests::{LogInput, LogOutput};
use super::checker::{Budget, Checker, Finding, Op};
use super::durability;

/// How many records of a reply a report lists.
const MAX_SHOWN_RECORDS: usize = 3;

/// Checks that each key is an append-only log, such as a queue, a stream or one partition of a
/// topic.
///
/// Needs the feature `faults`.
///
/// No record may be lost, duplicated, reordered or invented, and all replies must agree about the
/// record at each offset. Offsets may have gaps. A reply may end early, unless it is a `read` that
/// counts by the rules of [`Set`](super::Set). Append unique values, and turn off retention and
/// compaction, which lose records on purpose.
///
/// ```no_run
/// # use peer::{history::{History, Log}, prelude::*};
/// # async fn publish(node: &Peer, topic: &str, value: u64) -> std::io::Result<u64> { Ok(0) }
/// # async fn drain(node: &Peer, topic: &str) -> std::io::Result<Vec<(u64, u64)>> { Ok(Vec::new()) }
/// # async fn test(nodes: Nodes) -> peer::Result {
/// let history = History::<Log<u64>>::new();
/// let workload = history.clients(nodes.len(), async |client| {
///     let value = client.unique();
///     client
///         .append(
///             "orders",
///             value,
///             publish(&nodes[client.rank()], "orders", value),
///         )
///         .await;
/// });
/// workload.lasting(Duration::from_secs(5)).await?;
/// history
///     .finally(nodes.len(), async |client, key| {
///         client.read(key, drain(&nodes[client.rank()], key)).await
///     })
///     .await?;
/// history.check().await
/// # }
/// ```
///
/// # What is checked
///
/// | a record is | if |
/// |---|---|
/// | lost | it was acknowledged or read, and a `read` that counts lacks it; or a reply skips it |
/// | duplicated | it has more offsets than appends, or a reply has it twice |
/// | reordered | a reply goes back, or the record follows one whose append began after its own was acknowledged |
/// | invented | no append has its value, or that append has failed |
/// | disputed | two replies or acknowledgements have different values at one offset: the replicas disagree |
///
/// Offsets must increase, and appends and reads must number them alike. Each log is checked on its
/// own, so the check does not cover transactions over several logs.
///
/// The verdict is `Undecided` if a value is acknowledged as two records, unless
/// `History::allow_duplicates` is set. Without a `read` after the last append, it is also
/// `Undecided` unless polls have returned every acknowledged record. In `History::finally`, use
/// `read`: only that shows whether a replica lacks the end of the log.
#[derive(Debug)]
pub struct Log<V>(PhantomData<V>);

impl<V: Clone + Debug + Eq + Hash + Send + Serialize + DeserializeOwned + 'static> Checker
    for Log<V>
{
    type Input = LogInput<V>;
    type Output = LogOutput<V>;
    /// Whether duplicates are allowed.
    type Rules = bool;

    fn describe(input: &LogInput<V>, output: Option<&LogOutput<V>>) -> String {
        let request = match input {
            LogInput::Append(value) => format!("append {value:?}"),
            LogInput::Poll(from) => format!("poll from offset {from}"),
            LogInput::Read => "read".to_owned(),
        };
        match output {
            Some(LogOutput::Appended(Some(offset))) => format!("{request} → offset {offset}"),
            Some(LogOutput::Records(records)) if records.len() <= MAX_SHOWN_RECORDS => {
                format!("{request} → {records:?}")
            }
            Some(LogOutput::Records(records)) => {
                let count = records.len();
                let (first_offset, _) = records[0];
                let (last_offset, _) = records[count - 1];
                format!("{request} → {count} records, offsets {first_offset} to {last_offset}")
            }
            Some(LogOutput::Appended(None)) | None => request,
        }
    }

    fn observes(input: &LogInput<V>) -> bool {
        !matches!(input, LogInput::Append(_))
    }

    fn changes(input: &LogInput<V>, _: Option<&LogOutput<V>>) -> bool {
        matches!(input, LogInput::Append(_))
    }

    fn check(operations: &[&Op<Self>], allows_duplicates: bool, budget: Budget) -> Finding {
        let records = match Records::new(operations, allows_duplicates) {
            Ok(records) => records,
            Err(why) => return Finding::Undecided(why),
        };

        match records.check(budget) {
            Ok(finding) => finding,
            Err(MissingRead(problem)) => durability::undecided_without_read::<Self>(
                operations,
                |input| *input == LogInput::Read,
                &problem,
            ),
        }
    }
}
