//! Sorts the steps of all transactions by key, and derives the order of each key's values from its
//! longest read.

use std::collections::HashMap;

use super::transaction::{self, Step, Transaction};

/// How many transactions are indexed between two looks at the clock.
const BATCH: usize = 1024;

pub(super) struct Versions<'a> {
    pub(super) transactions: &'a [&'a Transaction],
    /// The keys, in the order of their first use.
    pub(super) lists: Vec<List<'a>>,
    /// For each transaction, the one whose reply first proved its commit: itself, or a reader of
    /// one of its values.
    pub(super) witnesses: Vec<Option<usize>>,
}

/// The steps on one key. Both `appends` and `reads` are in the order of the transactions and their
/// steps.
#[derive(Default)]
pub(super) struct List<'a> {
    pub(super) key: &'a str,
    pub(super) appends: Vec<Append>,
    /// The reads of the acknowledged transactions.
    pub(super) reads: Vec<Read<'a>>,
    /// The values of the longest read.
    pub(super) order: &'a [u64],
    /// The appends of aborted transactions whose values were appended again.
    pub(super) repeated: Vec<Append>,
    /// For each value, its index in `appends`.
    by_value: HashMap<u64, usize>,
}

#[derive(Clone, Copy)]
pub(super) struct Append {
    pub(super) transaction: usize,
    pub(super) step: usize,
    pub(super) value: u64,
    /// The index of the value in `List::order`, if a read returned the value.
    pub(super) position: Option<usize>,
}

#[derive(Clone, Copy)]
pub(super) struct Read<'a> {
    pub(super) transaction: usize,
    pub(super) step: usize,
    pub(super) values: &'a [u64],
}

impl<'a> Versions<'a> {
    /// Fails if the transactions break the rules of the workload, or if `in_time` fails.
    pub(super) fn of(
        transactions: &'a [&'a Transaction],
        in_time: &dyn Fn() -> Result<(), String>,
    ) -> Result<Self, String> {
        let witnesses = (0..transactions.len())
            .map(|index| transactions[index].is_ok().then_some(index))
            .collect();
        let (mut versions, mut numbers) = (
            Self {
                transactions,
                lists: Vec::new(),
                witnesses,
            },
            HashMap::new(),
        );
        for transaction in 0..transactions.len() {
            if transaction % BATCH == 0 {
                in_time()?;
            }
            versions.add(transaction, &mut numbers)?;
        }
        for list in &mut versions.lists {
            let earlier = |one: Option<usize>, other| {
                one.into_iter()
                    .chain(other)
                    .min_by_key(|it| transactions[*it].end)
            };
            let mut readers = vec![None; list.order.len() + 1];
            for read in list
                .reads
                .iter()
                .filter(|read| list.order.starts_with(read.values))
            {
                readers[read.values.len()] =
                    earlier(readers[read.values.len()], Some(read.transaction));
            }
            let mut reader = None;
            for (position, value) in list.order.iter().enumerate().rev() {
                reader = earlier(reader, readers[position + 1]);
                let Some(append) = list
                    .by_value
                    .get(value)
                    .map(|index| &mut list.appends[*index])
                else {
                    continue;
                };
                append.position = Some(position);
                versions.witnesses[append.transaction] =
                    earlier(versions.witnesses[append.transaction], reader);
            }
        }
        Ok(versions)
    }

    /// Whether the transaction was acknowledged, or a read returned one of its values.
    pub(super) fn is_committed(&self, transaction: usize) -> bool {
        self.witnesses[transaction].is_some()
    }

    fn add(
        &mut self,
        transaction: usize,
        numbers: &mut HashMap<&'a str, usize>,
    ) -> Result<(), String> {
        let (all, recorded) = (self.transactions, self.transactions[transaction]);
        let reads = recorded.input.iter().filter(|step| step.is_read()).count();
        if let Some(lists) = recorded.output().filter(|lists| lists.len() != reads) {
            let steps = transaction::describe(&recorded.input, &[]);
            return Err(format!(
                "the client returned {lists:?} for `{steps}`; return exactly one list for each read"
            ));
        }
        let mut replies = recorded.output().into_iter().flatten();
        for (step, action) in recorded.input.iter().enumerate() {
            let number = *numbers.entry(action.key()).or_insert_with(|| {
                self.lists.push(List {
                    key: action.key(),
                    ..List::default()
                });
                self.lists.len() - 1
            });
            let list = &mut self.lists[number];
            if let Step::Append(key, value) = action {
                // A client may try the steps of an aborted transaction again. The value then
                // belongs to the new attempt.
                let is_taken = list
                    .append_of(*value)
                    .is_some_and(|other| !all[other.transaction].has_failed());
                if !is_taken {
                    let aborted = list.by_value.insert(*value, list.appends.len());
                    list.repeated
                        .extend(aborted.map(|index| list.appends[index]));
                    list.appends.push(Append {
                        transaction,
                        step,
                        value: *value,
                        position: None,
                    });
                } else if !recorded.has_failed() {
                    return Err(format!(
                        "{value} was appended to {key:?} twice; take values from `client.unique()`"
                    ));
                }
            } else if let Some(values) = replies.next() {
                list.reads.push(Read {
                    transaction,
                    step,
                    values,
                });
                if values.len() > list.order.len() {
                    list.order = values;
                }
            }
        }
        Ok(())
    }
}

impl<'a> List<'a> {
    pub(super) fn append_of(&self, value: u64) -> Option<Append> {
        self.by_value.get(&value).map(|index| self.appends[*index])
    }

    /// Returns the appends of one transaction to this key.
    pub(super) fn appends_by(&self, transaction: usize) -> &[Append] {
        let rest = &self.appends[self
            .appends
            .partition_point(|append| append.transaction < transaction)..];
        &rest[..rest.partition_point(|append| append.transaction == transaction)]
    }

    /// Returns the values of a read, without those at its end that the reader itself has appended.
    pub(super) fn snapshot(&self, read: &Read<'a>) -> &'a [u64] {
        let is_own = |value: &&u64| {
            self.append_of(**value)
                .is_some_and(|append| append.transaction == read.transaction)
        };
        &read.values[..read.values.len() - read.values.iter().rev().take_while(is_own).count()]
    }
}
