//! The steps of a transaction, and the levels of isolation.

use std::cmp::Ordering;
use std::collections::HashSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::operation::Operation;

/// A recorded transaction. Its reply has one list for each read.
pub(super) type Transaction = Operation<Vec<Step>, Vec<Vec<u64>>>;

/// One step of a transaction on [`Lists`](crate::Lists).
///
/// Needs the feature `faults`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Step {
    /// Returns the list of this key. A key that does not exist has an empty list.
    Read(String),
    /// Adds the value to the end of the list of this key, and creates the key if necessary.
    Append(String, u64),
}

impl Step {
    /// Returns the key that the step reads or appends to.
    pub fn key(&self) -> &str {
        let (Self::Read(key) | Self::Append(key, _)) = self;
        key
    }

    pub(super) fn is_read(&self) -> bool {
        matches!(self, Self::Read(_))
    }
}

/// The isolation level that the transactions on [`Lists`](crate::Lists) must meet. Each level also
/// forbids the anomalies of the levels to its left:
///
/// ```text
///                          ┌─ StrongSnapshot ─┐
/// ReadCommitted ─ Snapshot ┤                  ├ StrictSerializable
///                          └── Serializable ──┘
/// ```
///
/// A level compares as greater than those to its left. `StrongSnapshot` also sorts before
/// `Serializable`, although neither includes the other.
///
/// Needs the feature `faults`.
///
/// # Anomalies
///
/// | from level | anomaly | meaning |
/// |---|---|---|
/// | `ReadCommitted` | garbage read, duplicate append | a list has a value that was never appended, or has it twice |
/// | | G1a | a read has a value of an aborted transaction |
/// | | G1b | a read has only the first of a transaction's appends |
/// | | future read | a transaction reads a value that it appends later |
/// | | incompatible order | two reads of a key disagree |
/// | | torn appends | a read has a transaction's appends in another order |
/// | | lost append | a final read lacks a value of a transaction that was acknowledged, or seen by a read, before |
/// | | G0, G1c | a cycle of write-write dependencies, or of those and write-read dependencies |
/// | `Snapshot` | lost update | two transactions see the same version of a key, and both append to it |
/// | | internal inconsistency | a read contradicts the earlier steps of its transaction |
/// | | G-single | a cycle with one read-write dependency, such as read skew |
/// | | G-nonadjacent | a cycle with several read-write dependencies that are not adjacent, such as a long fork |
/// | `StrongSnapshot` | G0, G1c, G-single and G-nonadjacent with `-realtime` | such a cycle with a `real-time` dependency, such as a stale read |
/// | `Serializable` | G2-item | a cycle with adjacent read-write dependencies, such as write skew |
/// | `StrictSerializable` | G2-item-realtime | such a cycle with a `real-time` dependency |
///
/// | dependency | T1 comes before T2, because |
/// |---|---|
/// | write-write (`ww`) | T2 appended to a list after T1 |
/// | write-read (`wr`) | T2 read a value of T1 |
/// | read-write (`rw`) | T1 read a list without a value of T2 |
/// | `real-time` | T1 was acknowledged before T2 began |
///
/// `ReadCommitted` does not check that a transaction reads its own appends:
/// `append x 1, read x → []` passes, as it does in Elle. Adya's definitions, which name the
/// anomalies G0 to G2, require that at every level. `Snapshot` and the stronger levels report an
/// internal inconsistency.
///
/// No level finds phantom reads, because each step names its key, and none reads by a predicate.
/// Only `StrongSnapshot` and `StrictSerializable` check the order of one client's transactions: at
/// the other levels, a transaction may miss what the same client has committed before.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Isolation {
    /// Transactions read only committed values, and their writes do not interleave. Forbids G0,
    /// G1a, G1b and G1c.
    ReadCommitted,
    /// Each transaction reads from one snapshot, and concurrent transactions do not change the same
    /// key. Forbids lost updates, G-single and G-nonadjacent, but allows write skew. PostgreSQL
    /// calls this level `repeatable read`.
    Snapshot,
    /// The transactions seem to run one at a time, in any order. Forbids G2-item, such as write
    /// skew.
    #[default]
    Serializable,
    /// The transactions seem to run one at a time, and each after all those that had committed
    /// before it began.
    StrictSerializable,
    // New levels come last, because casts and some serde formats expose the position of a variant.
    /// Snapshot isolation in which each snapshot has all transactions that were acknowledged before
    /// its transaction began. Forbids stale reads, but allows write skew. Elle calls this level
    /// `strong-snapshot-isolation`.
    StrongSnapshot,
}

impl Isolation {
    /// Whether a transaction must come after those that were acknowledged before it began.
    pub(super) fn has_real_time(self) -> bool {
        matches!(self, Self::StrongSnapshot | Self::StrictSerializable)
    }
}

impl Ord for Isolation {
    fn cmp(&self, other: &Self) -> Ordering {
        let rank = |level: &Self| match level {
            Self::ReadCommitted => 0,
            Self::Snapshot => 1,
            Self::StrongSnapshot => 2,
            Self::Serializable => 3,
            Self::StrictSerializable => 4,
        };
        rank(self).cmp(&rank(other))
    }
}

impl PartialOrd for Isolation {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl fmt::Display for Isolation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::ReadCommitted => "read committed",
            Self::Snapshot => "snapshot isolation",
            Self::StrongSnapshot => "strong snapshot isolation",
            Self::Serializable => "serializability",
            Self::StrictSerializable => "strict serializability",
        })
    }
}

/// Formats a whole transaction. `lists` has the replies to its reads, or is empty.
pub(super) fn describe(steps: &[Step], lists: &[Vec<u64>]) -> String {
    let mut lists = lists.iter();
    let mut parts = Vec::new();
    for step in steps {
        let key = step.key().escape_debug();
        let part = match step {
            Step::Append(_, value) => format!("append {key} {value}"),
            Step::Read(_) => match lists.next() {
                Some(list) => format!("read {key} → {list:?}"),
                None => format!("read {key}"),
            },
        };
        parts.push(part);
    }
    parts.join(", ")
}

/// Finds the `earlier` transactions with an unknown outcome of whose appends `reads` show some, but
/// not all. Returns the keys of the missing appends.
pub(super) fn keys_of_missing_appends<'a>(
    earlier: &'a [Transaction],
    reads: &[Transaction],
) -> Vec<&'a str> {
    let returned = returned_values(reads);
    let unknown_transactions = earlier
        .iter()
        .filter(|transaction| !transaction.is_ok() && !transaction.has_failed());

    let mut keys = Vec::new();
    for transaction in unknown_transactions {
        let mut has_returned_append = false;
        let mut missing_keys = Vec::new();
        for step in &transaction.input {
            let Step::Append(key, value) = step else {
                continue;
            };
            if returned.contains(&(key.as_str(), *value)) {
                has_returned_append = true;
            } else {
                missing_keys.push(key.as_str());
            }
        }

        if has_returned_append {
            keys.extend(missing_keys);
        }
    }
    keys
}

/// Returns each value that a read of the transactions returned, with its key.
fn returned_values(transactions: &[Transaction]) -> HashSet<(&str, u64)> {
    let mut returned = HashSet::new();
    for transaction in transactions {
        let Some(lists) = transaction.output() else {
            continue;
        };
        let reads = transaction.input.iter().filter(|step| step.is_read());
        for (read, list) in reads.zip(lists) {
            returned.extend(list.iter().map(|value| (read.key(), *value)));
        }
    }
    returned
}
