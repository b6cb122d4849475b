//! Lists which transaction must come before which, and why.
//!
//! Some groups of transactions all come before other groups: many readers can precede many writers,
//! and real time orders almost all pairs. Those dependencies go through a *junction*, so that the
//! number of edges stays proportional to the number of steps.

use super::transaction::Isolation;
use super::versions::{Append, List, Versions};

/// One end of an edge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Vertex {
    Transaction(usize),
    Junction(usize),
}

/// Why one transaction comes before another one. `list` is an index into `Versions::lists`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reason {
    /// A read has the `later` value of the second transaction after the `earlier` value of the
    /// first one.
    Followed {
        list: usize,
        earlier: u64,
        later: u64,
    },
    /// The longest read ends with the `earlier` value of the first transaction, and lacks the
    /// `later` value.
    Unread {
        list: usize,
        earlier: u64,
        later: u64,
    },
    /// The first transaction appended its `earlier` value to a snapshot that lacks the `later`
    /// value.
    Extended {
        list: usize,
        earlier: u64,
        later: u64,
    },
    /// The second transaction read this value of the first one.
    Read { list: usize, value: u64 },
    /// The first transaction did not read this value of the second one.
    Missed { list: usize, value: u64 },
    /// The first transaction was acknowledged before the second one began.
    RealTime,
}

/// The classes of dependencies, as Adya's thesis "Weak Consistency" defines them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Class {
    WriteWrite,
    WriteRead,
    ReadWrite,
    RealTime,
}

impl Reason {
    pub(super) fn class(self) -> Class {
        match self {
            Self::Followed { .. } | Self::Unread { .. } | Self::Extended { .. } => {
                Class::WriteWrite
            }
            Self::Read { .. } => Class::WriteRead,
            Self::Missed { .. } => Class::ReadWrite,
            Self::RealTime => Class::RealTime,
        }
    }
}

/// A dependency, or a part of one. On a path through junctions, the last edge has the reason for
/// the whole path.
#[derive(Clone, Copy, Debug)]
pub(super) struct Edge {
    pub(super) from: Vertex,
    pub(super) to: Vertex,
    pub(super) reason: Reason,
}

pub(super) struct Dependencies {
    pub(super) transactions: usize,
    /// For each junction, a transaction that ran at about its time.
    pub(super) junctions: Vec<usize>,
    pub(super) edges: Vec<Edge>,
}

/// Returns the dependencies that matter at this level. The reads must have no anomaly.
pub(super) fn all(versions: &Versions<'_>, isolation: Isolation) -> Dependencies {
    let mut all = Dependencies {
        transactions: versions.transactions.len(),
        junctions: Vec::new(),
        edges: Vec::new(),
    };
    for (number, list) in versions.lists.iter().enumerate() {
        let order: Vec<Append> = list
            .order
            .iter()
            .filter_map(|value| list.append_of(*value))
            .collect();
        let is_unread = |append: &&Append| {
            append.position.is_none() && versions.is_committed(append.transaction)
        };
        let unread: Vec<Append> = list.appends.iter().filter(is_unread).copied().collect();
        let key = KeyDependencies {
            number,
            list,
            order,
            unread,
        };
        all.add_writes(&key);
        if isolation >= Isolation::Snapshot {
            all.add_missed_writes(&key);
        }
    }
    if isolation.has_real_time() {
        all.add_real_time(versions);
    }
    all
}

struct KeyDependencies<'a> {
    number: usize,
    list: &'a List<'a>,
    /// The appends of the longest read.
    order: Vec<Append>,
    /// The committed appends that no read returned. They follow `order`, in an order that is
    /// unknown.
    unread: Vec<Append>,
}

impl Dependencies {
    fn add(&mut self, from: usize, to: usize, reason: Reason) {
        if from != to {
            self.edges.push(Edge {
                from: Vertex::Transaction(from),
                to: Vertex::Transaction(to),
                reason,
            });
        }
    }

    fn junction(&mut self, near: usize) -> Vertex {
        self.junctions.push(near);
        Vertex::Junction(self.junctions.len() - 1)
    }

    /// Adds the dependencies on the writer of each value: those of the next writer, and those of
    /// its readers.
    fn add_writes(&mut self, key: &KeyDependencies<'_>) {
        let list = key.number;
        for (one, next) in key.order.iter().zip(key.order.iter().skip(1)) {
            let reason = Reason::Followed {
                list,
                earlier: one.value,
                later: next.value,
            };
            self.add(one.transaction, next.transaction, reason);
        }
        if let Some(last) = key.order.last() {
            for next in &key.unread {
                let reason = Reason::Unread {
                    list,
                    earlier: last.value,
                    later: next.value,
                };
                self.add(last.transaction, next.transaction, reason);
            }
        }
        for read in &key.list.reads {
            if let Some(seen) = key.order[..key.list.snapshot(read).len()].last() {
                self.add(
                    seen.transaction,
                    read.transaction,
                    Reason::Read {
                        list,
                        value: seen.value,
                    },
                );
            }
        }
    }

    /// Adds the dependencies from each reader to the writers of the next version.
    fn add_missed_writes(&mut self, key: &KeyDependencies<'_>) {
        let (list, mut latest_readers) = (key.number, Vec::new());
        let missed = |append: &Append| Reason::Missed {
            list,
            value: append.value,
        };
        for read in &key.list.reads {
            match key.order.get(key.list.snapshot(read).len()) {
                Some(next) => self.add(read.transaction, next.transaction, missed(next)),
                None => latest_readers.push(read.transaction),
            }
        }
        // At most one of these readers also appends. Two of them would be a lost update.
        if let Some(next) = latest_readers
            .iter()
            .find_map(|reader| key.list.appends_by(*reader).first())
        {
            latest_readers
                .iter()
                .for_each(|reader| self.add(*reader, next.transaction, missed(next)));
            for later in &key.unread {
                let reason = Reason::Extended {
                    list,
                    earlier: next.value,
                    later: later.value,
                };
                self.add(next.transaction, later.transaction, reason);
            }
        } else if let Some(first) = key.unread.first().filter(|_| !latest_readers.is_empty()) {
            let junction = self.junction(first.transaction);
            for reader in latest_readers {
                self.edges.push(Edge {
                    from: Vertex::Transaction(reader),
                    to: junction,
                    reason: missed(first),
                });
            }
            for next in &key.unread {
                self.edges.push(Edge {
                    from: junction,
                    to: Vertex::Transaction(next.transaction),
                    reason: missed(next),
                });
            }
        }
    }

    /// Adds a chain with a junction for each acknowledgement. A transaction follows the last one
    /// before its beginning.
    fn add_real_time(&mut self, versions: &Versions<'_>) {
        let all = versions.transactions;
        let mut acknowledged: Vec<usize> =
            (0..all.len()).filter(|index| all[*index].is_ok()).collect();
        acknowledged.sort_by_key(|index| all[*index].end);
        let (mut acknowledged, mut last) = (acknowledged.into_iter().peekable(), None);
        let edge = |from, to| Edge {
            from,
            to,
            reason: Reason::RealTime,
        };
        for index in (0..all.len()).filter(|index| versions.is_committed(*index)) {
            while let Some(earlier) =
                acknowledged.next_if(|earlier| all[*earlier].precedes(all[index]))
            {
                let junction = self.junction(earlier);
                self.edges
                    .push(edge(Vertex::Transaction(earlier), junction));
                self.edges.extend(
                    last.replace(junction)
                        .map(|previous| edge(previous, junction)),
                );
            }
            self.edges
                .extend(last.map(|junction| edge(junction, Vertex::Transaction(index))));
        }
    }
}
