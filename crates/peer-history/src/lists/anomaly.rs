//! Names and explains the anomalies of transactions.

use std::collections::BTreeMap;

use peer_base::diag::history_evidence::TransactionDependency;

use super::cycles::Link;
use super::dependencies::{Class, Reason};
use super::transaction::Isolation;
use super::versions::Versions;
use crate::checker::Anomaly;
use crate::explain::label;

/// The kinds of anomalies. If a history has several, the report explains the first one in this
/// order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    GarbageRead,
    Duplicate,
    AbortedRead,
    FutureRead,
    // A list that has lost its end also has another order once it grows again.
    LostAppend,
    IncompatibleOrder,
    TornAppends,
    IntermediateRead,
    LostUpdate,
    Internal,
    Cycle {
        name: &'static str,
        meaning: &'static str,
        is_real_time: bool,
    },
}

impl Kind {
    fn of_cycle(cycle: &[Link]) -> Self {
        let classes: Vec<Class> = cycle.iter().map(|(_, reason)| reason.class()).collect();
        let is_read_write = |at: usize| classes[at % classes.len()] == Class::ReadWrite;
        let are_adjacent = (0..classes.len()).any(|at| is_read_write(at) && is_read_write(at + 1));
        let is_real_time = classes.contains(&Class::RealTime);
        let (name, meaning) = match (0..classes.len()).filter(|at| is_read_write(*at)).count() {
            0 if classes.contains(&Class::WriteRead) => ("G1c", "circular information flow"),
            0 => ("G0", "write cycle"),
            1 if is_real_time => ("G-single", "stale read"),
            1 if is_lost_update(cycle) => ("G-single", "lost update"),
            1 => ("G-single", "read skew"),
            _ if are_adjacent && classes.len() == 2 => ("G2-item", "write skew"),
            _ if are_adjacent => ("G2-item", "a cycle with adjacent read-write dependencies"),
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

    fn name(self) -> String {
        match self {
            Self::GarbageRead => "garbage read",
            Self::Duplicate => "duplicate append",
            Self::AbortedRead => "G1a (aborted read)",
            Self::FutureRead => "future read",
            Self::IncompatibleOrder => "incompatible order",
            Self::TornAppends => "torn appends",
            Self::IntermediateRead => "G1b (intermediate read)",
            Self::LostAppend => "lost append",
            Self::LostUpdate => "lost update",
            Self::Internal => "internal inconsistency",
            Self::Cycle {
                name,
                meaning,
                is_real_time: true,
            } => return format!("{name}-realtime ({meaning})"),
            Self::Cycle {
                name,
                meaning,
                is_real_time: false,
            } => return format!("{name} ({meaning})"),
        }
        .to_owned()
    }
}

/// Whether a transaction appended after a value that its read of the same key had missed.
fn is_lost_update(cycle: &[Link]) -> bool {
    let [(_, one), (_, other)] = *cycle else {
        return false;
    };
    [(one, other), (other, one)]
        .into_iter()
        .any(|reasons| match reasons {
            (
                Reason::Missed { list: read, .. },
                Reason::Followed { list, .. } | Reason::Unread { list, .. },
            ) => read == list,
            _ => false,
        })
}

/// The first example of each kind of anomaly. Their `what` is empty until one of them is chosen.
#[derive(Default)]
pub(super) struct Anomalies(BTreeMap<Kind, Anomaly>);

impl Anomalies {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds an anomaly. `sentence` calls the first of the `transactions` `T1`, and that one has the
    /// wrong reply.
    pub(super) fn add(
        &mut self,
        kind: Kind,
        transactions: &[usize],
        sentence: impl FnOnce() -> String,
    ) {
        self.0.entry(kind).or_insert_with(|| Anomaly {
            what: String::new(),
            transactions: transactions.to_vec(),
            wrong: transactions[0],
            cycle: Vec::new(),
            sentences: vec![sentence()],
        });
    }

    pub(super) fn add_cycle(&mut self, versions: &Versions<'_>, links: Vec<Link>) {
        let transactions: Vec<usize> = links.iter().map(|(transaction, _)| *transaction).collect();
        // No single transaction is to blame. The cycle became certain with the last reply.
        let last = transactions
            .iter()
            .max_by_key(|index| versions.transactions[**index].end);
        let dependency = |(at, (_, reason)): (usize, &Link)| {
            dependency(versions, label(at), label((at + 1) % links.len()), *reason)
        };
        let anomaly = Anomaly {
            what: String::new(),
            wrong: last.copied().unwrap_or_default(),
            cycle: links.iter().enumerate().map(dependency).collect(),
            sentences: vec!["so T1 would have to come before itself".to_owned()],
            transactions,
        };
        self.0.insert(Kind::of_cycle(&links), anomaly);
    }

    pub(super) fn into_first(mut self, isolation: Isolation) -> Option<Anomaly> {
        let (kind, mut anomaly) = self.0.pop_first()?;
        anomaly.what = match kind {
            Kind::LostAppend => format!("violates durability: {}", kind.name()),
            _ => format!("violates {isolation}: {}", kind.name()),
        };
        if !self.is_empty() {
            let others: Vec<String> = self.0.into_keys().map(Kind::name).collect();
            anomaly.sentences.push(format!(
                "other anomalies in this history: {}",
                others.join(", ")
            ));
        }
        Some(anomaly)
    }
}

fn dependency(
    versions: &Versions<'_>,
    from: String,
    to: String,
    reason: Reason,
) -> TransactionDependency {
    let key = |list: usize| versions.lists[list].key.escape_debug();
    let because = match reason {
        Reason::Followed {
            list,
            earlier,
            later,
        } => {
            format!(
                "{to} appended {later} to {} after the {earlier} of {from}",
                key(list)
            )
        }
        Reason::Unread {
            list,
            earlier,
            later,
        } => {
            format!(
                "a read of {} has the {earlier} of {from}, but not yet the {later} that {to} \
                 appended",
                key(list)
            )
        }
        Reason::Extended {
            list,
            earlier,
            later,
        } => {
            format!(
                "{from} appended {earlier} to {}, which it saw without the {later} that {to} \
                 appended",
                key(list)
            )
        }
        Reason::Read { list, value } => format!(
            "{to} read the {value} that {from} appended to {}",
            key(list)
        ),
        Reason::Missed { list, value } => format!(
            "{from} read {} without the {value} that {to} appended",
            key(list)
        ),
        Reason::RealTime => format!("{from} was acknowledged before {to} began"),
    };
    let kind = match reason.class() {
        Class::WriteWrite => "ww",
        Class::WriteRead => "wr",
        Class::ReadWrite => "rw",
        Class::RealTime => "real-time",
    };
    TransactionDependency {
        text: format!("{from} comes before {to}, because {because}"),
        from,
        to,
        kind,
    }
}
