//! Names and explains the anomalies of transactions.

use std::collections::BTreeMap;
use std::fmt;

use peer_base::diag::history_evidence::TransactionDependency;
use peer_base::diag::violation_kind::{ViolationKind, ViolationKinds};

use super::cycles::CycleLink;
use super::dependencies::{DependencyKind, Reason};
use super::transaction::Isolation;
use super::versions::Versions;
use crate::checker::Anomaly;
use crate::explain::transaction_label;

/// The kinds of anomalies. If a history has several, the report explains the first one in this
/// order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum AnomalyKind {
    GarbageRead,
    Duplicate,
    AbortedRead,
    FutureRead,
    // This kind comes before `IncompatibleOrder`, because a list that has lost its end also has
    // another order once it grows again.
    LostAppend,
    IncompatibleOrder,
    TornAppends,
    IntermediateRead,
    LostUpdate,
    InternalInconsistency,
    Cycle {
        /// The name in the literature, such as "G1c".
        name: &'static str,
        meaning: &'static str,
        is_real_time: bool,
    },
}

impl AnomalyKind {
    /// Names a cycle by the number of its read-write dependencies, and by their places.
    fn of_cycle(cycle: &[CycleLink]) -> Self {
        let has_dependency = |kind| cycle.iter().any(|link| link.reason.kind() == kind);
        let is_real_time = has_dependency(DependencyKind::RealTime);
        let read_write_count = cycle.iter().filter(|link| link.is_read_write()).count();
        let has_adjacent_read_writes = has_adjacent_read_writes(cycle);

        let (name, meaning) = match read_write_count {
            0 if has_dependency(DependencyKind::WriteRead) => ("G1c", "circular information flow"),
            0 => ("G0", "write cycle"),
            1 if is_real_time => ("G-single", "stale read"),
            1 if is_lost_update(cycle) => ("G-single", "lost update"),
            1 => ("G-single", "read skew"),
            _ if has_adjacent_read_writes && cycle.len() == 2 => ("G2-item", "write skew"),
            _ if has_adjacent_read_writes => {
                ("G2-item", "a cycle with adjacent read-write dependencies")
            }
            _ => (
                "G-nonadjacent",
                "a cycle with separate read-write dependencies, such as a long fork",
            ),
        };
        Self::Cycle {
            name,
            meaning,
            is_real_time,
        }
    }

    /// Returns the coarser kind by which a campaign groups its failures. That of a cycle depends on
    /// its dependencies, which `cycle` must have.
    fn violation_kind(self, cycle: &[CycleLink]) -> ViolationKind {
        match self {
            Self::GarbageRead | Self::FutureRead => ViolationKind::InventedValue,
            Self::Duplicate => ViolationKind::Duplicate,
            Self::AbortedRead => ViolationKind::AbortedValue,
            Self::LostAppend => ViolationKind::LostWrite,
            Self::IncompatibleOrder => ViolationKind::WrongOrder,
            Self::TornAppends | Self::IntermediateRead | Self::InternalInconsistency => {
                ViolationKind::PartialTransaction
            }
            Self::LostUpdate => ViolationKind::ConflictingUpdates,
            Self::Cycle { is_real_time, .. } => {
                if !cycle.iter().any(CycleLink::is_read_write) {
                    ViolationKind::CircularFlow
                } else if is_real_time {
                    ViolationKind::StaleRead
                } else if is_lost_update(cycle) {
                    ViolationKind::ConflictingUpdates
                } else if has_adjacent_read_writes(cycle) {
                    ViolationKind::WriteSkew
                } else {
                    ViolationKind::ReadSkew
                }
            }
        }
    }
}

fn has_adjacent_read_writes(cycle: &[CycleLink]) -> bool {
    (0..cycle.len()).any(|index| {
        let next = (index + 1) % cycle.len();
        cycle[index].is_read_write() && cycle[next].is_read_write()
    })
}

impl fmt::Display for AnomalyKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::GarbageRead => f.write_str("garbage read"),
            Self::Duplicate => f.write_str("duplicate append"),
            Self::AbortedRead => f.write_str("G1a (aborted read)"),
            Self::FutureRead => f.write_str("future read"),
            Self::LostAppend => f.write_str("lost append"),
            Self::IncompatibleOrder => f.write_str("incompatible order"),
            Self::TornAppends => f.write_str("torn appends"),
            Self::IntermediateRead => f.write_str("G1b (intermediate read)"),
            Self::LostUpdate => f.write_str("lost update"),
            Self::InternalInconsistency => f.write_str("internal inconsistency"),
            Self::Cycle {
                name,
                meaning,
                is_real_time,
            } => {
                let suffix = if is_real_time { "-realtime" } else { "" };
                write!(f, "{name}{suffix} ({meaning})")
            }
        }
    }
}

/// Whether the cycle has two transactions, of which one appended after a value that its read of the
/// same key had missed.
fn is_lost_update(cycle: &[CycleLink]) -> bool {
    let [one, other] = cycle else {
        return false;
    };
    is_read_and_append_of_one_key(one.reason, other.reason)
        || is_read_and_append_of_one_key(other.reason, one.reason)
}

fn is_read_and_append_of_one_key(read: Reason, append: Reason) -> bool {
    let Reason::Missed {
        list: read_list, ..
    } = read
    else {
        return false;
    };
    match append {
        Reason::Followed { list, .. } | Reason::Unread { list, .. } => list == read_list,
        _ => false,
    }
}

/// The first example of each kind of anomaly. The `problem` of an example stays empty until
/// `into_first` chooses it.
#[derive(Default)]
pub(super) struct Anomalies {
    examples: BTreeMap<AnomalyKind, Anomaly>,
}

impl Anomalies {
    pub(super) fn is_empty(&self) -> bool {
        self.examples.is_empty()
    }

    /// Adds an anomaly, unless its kind already has an example. The first of the `transactions` has
    /// the wrong reply. `sentence` calls them `T1`, `T2` and so on.
    pub(super) fn add(
        &mut self,
        kind: AnomalyKind,
        transactions: &[usize],
        sentence: impl FnOnce() -> String,
    ) {
        self.examples.entry(kind).or_insert_with(|| Anomaly {
            kind: kind.violation_kind(&[]),
            problem: String::new(),
            transactions: transactions.to_vec(),
            wrong: transactions[0],
            cycle: Vec::new(),
            sentences: vec![sentence()],
        });
    }

    pub(super) fn add_cycle(&mut self, versions: &Versions<'_>, cycle: &[CycleLink]) {
        let transactions: Vec<usize> = cycle.iter().map(|link| link.transaction).collect();
        // No single transaction is to blame. The cycle became certain with the last reply.
        let last_to_end = transactions
            .iter()
            .copied()
            .max_by_key(|index| versions.transactions[*index].end)
            .unwrap_or_default();

        let mut dependencies = Vec::new();
        for (position, link) in cycle.iter().enumerate() {
            let from = transaction_label(position);
            let to = transaction_label((position + 1) % cycle.len());
            let reason = describe_reason(versions, &from, &to, link.reason);
            dependencies.push(TransactionDependency {
                text: format!("{from} comes before {to}, because {reason}"),
                from,
                to,
                kind: short_name(link.reason.kind()),
            });
        }

        let kind = AnomalyKind::of_cycle(cycle);
        let anomaly = Anomaly {
            kind: kind.violation_kind(cycle),
            problem: String::new(),
            transactions,
            wrong: last_to_end,
            cycle: dependencies,
            sentences: vec!["so T1 would have to come before itself".to_owned()],
        };
        self.examples.insert(kind, anomaly);
    }

    /// Returns the example of the first kind, with a sentence that names the other kinds.
    ///
    /// If that kind is passed over, a kind up to `LostAppend` may take its place. The later kinds
    /// may not, because they often follow from an earlier one.
    pub(super) fn into_first(
        mut self,
        isolation: Isolation,
        passed_over: ViolationKinds,
    ) -> Option<Anomaly> {
        let mut independent = self.examples.range(..=AnomalyKind::LostAppend);
        let sought = independent.find(|(_, example)| !passed_over.contains(example.kind));
        let (&kind, _) = sought.or(self.examples.first_key_value())?;

        let mut anomaly = self.examples.remove(&kind)?;
        anomaly.problem = match kind {
            AnomalyKind::LostAppend => format!("violates durability: {kind}"),
            _ => format!("violates {isolation}: {kind}"),
        };

        if !self.examples.is_empty() {
            let other_kinds: Vec<String> = self.examples.keys().map(ToString::to_string).collect();
            anomaly.sentences.push(format!(
                "other anomalies in this history: {}",
                other_kinds.join(", ")
            ));
        }
        Some(anomaly)
    }
}

/// Says why the transaction with the label `from` comes before that with the label `to`.
fn describe_reason(versions: &Versions<'_>, from: &str, to: &str, reason: Reason) -> String {
    let key = |list: usize| versions.lists[list].key.escape_debug();
    match reason {
        Reason::Followed {
            list,
            earlier,
            later,
        } => format!(
            "{to} appended {later} to {} after the {earlier} of {from}",
            key(list)
        ),
        Reason::Unread {
            list,
            earlier,
            later,
        } => format!(
            "a read of {} has the {earlier} of {from}, but not yet the {later} that {to} appended",
            key(list)
        ),
        Reason::Extended {
            list,
            earlier,
            later,
        } => format!(
            "{from} appended {earlier} to {}, which it saw without the {later} that {to} appended",
            key(list)
        ),
        Reason::Read { list, value } => format!(
            "{to} read the {value} that {from} appended to {}",
            key(list)
        ),
        Reason::Missed { list, value } => format!(
            "{from} read {} without the {value} that {to} appended",
            key(list)
        ),
        Reason::RealTime => format!("{from} was acknowledged before {to} began"),
    }
}

fn short_name(kind: DependencyKind) -> &'static str {
    match kind {
        DependencyKind::WriteWrite => "ww",
        DependencyKind::WriteRead => "wr",
        DependencyKind::ReadWrite => "rw",
        DependencyKind::RealTime => "real-time",
    }
}
