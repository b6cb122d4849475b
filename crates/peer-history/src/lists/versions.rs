//! Sorts the steps of all transactions by key, and derives the order of each key's values from its
//! longest read.
//!
//! A list only grows, so each of its versions is a prefix of all later ones. The longest read
//! therefore shows the order of all appends that any read returned. A read also proves that the
//! writers of its values have committed, even if their clients got no reply.
//!
//! ```text
//! T1: append x 1 → ok
//! T2: append x 2 → timeout
//! T3: append x 3 → timeout
//! T4: read x → [2]
//! T5: read x → [2, 1]
//!
//! The order of x is [2, 1]. T4 is the witness of the commit of T2. T3 may not have committed.
//! ```

use std::collections::HashMap;

use super::transaction::{self, Step, Transaction};

/// How many transactions are indexed between two checks of the time limit.
const TRANSACTIONS_PER_TIME_CHECK: usize = 1024;

/// What the replies reveal about each key. All modules of this checker identify a transaction by
/// its index in `transactions`, and a key by its index in `lists`.
pub(super) struct Versions<'a> {
    /// The transactions, sorted by start time.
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
    pub(super) retried_appends: Vec<Append>,
    /// For each value, its index in `appends`.
    append_by_value: HashMap<u64, usize>,
}

#[derive(Clone, Copy)]
pub(super) struct Append {
    pub(super) transaction: usize,
    /// The index of the step within its transaction.
    pub(super) step: usize,
    pub(super) value: u64,
    /// The index of the value in `List::order`, if a read returned the value.
    pub(super) position: Option<usize>,
}

#[derive(Clone, Copy)]
pub(super) struct Read<'a> {
    pub(super) transaction: usize,
    /// The index of the step within its transaction.
    pub(super) step: usize,
    pub(super) values: &'a [u64],
}

impl<'a> Versions<'a> {
    /// Fails if the transactions break the rules of the workload, or if `check_time_limit` fails.
    pub(super) fn new(
        transactions: &'a [&'a Transaction],
        check_time_limit: &dyn Fn() -> Result<(), String>,
    ) -> Result<Self, String> {
        let witnesses = (0..transactions.len())
            .map(|index| transactions[index].is_ok().then_some(index))
            .collect();
        let mut versions = Self {
            transactions,
            lists: Vec::new(),
            witnesses,
        };

        let mut list_by_key = HashMap::new();
        for index in 0..transactions.len() {
            if index % TRANSACTIONS_PER_TIME_CHECK == 0 {
                check_time_limit()?;
            }
            versions.add_transaction(index, &mut list_by_key)?;
        }

        versions.record_positions_and_witnesses();
        Ok(versions)
    }

    /// Whether the transaction was acknowledged, or a read returned one of its values.
    pub(super) fn is_committed(&self, transaction: usize) -> bool {
        self.witnesses[transaction].is_some()
    }

    /// Whether the transaction `earlier` was acknowledged before `later` began.
    pub(super) fn precedes(&self, earlier: usize, later: usize) -> bool {
        self.transactions[earlier].precedes(self.transactions[later])
    }

    /// Adds each step of a transaction to the list of its key.
    fn add_transaction(
        &mut self,
        index: usize,
        list_by_key: &mut HashMap<&'a str, usize>,
    ) -> Result<(), String> {
        let transaction = self.transactions[index];
        check_reply_length(transaction)?;

        // A transaction without a reply has no lists, so its reads are left out.
        let mut returned_lists = transaction.output().into_iter().flatten();
        for (step_index, step) in transaction.input.iter().enumerate() {
            let next_free_index = self.lists.len();
            let list_index = *list_by_key.entry(step.key()).or_insert(next_free_index);
            if list_index == next_free_index {
                self.lists.push(List {
                    key: step.key(),
                    ..List::default()
                });
            }
            let list = &mut self.lists[list_index];

            match step {
                Step::Append(_, value) => {
                    let append = Append {
                        transaction: index,
                        step: step_index,
                        value: *value,
                        position: None,
                    };
                    list.add_append(append, self.transactions)?;
                }
                Step::Read(_) => {
                    if let Some(values) = returned_lists.next() {
                        list.add_read(Read {
                            transaction: index,
                            step: step_index,
                            values,
                        });
                    }
                }
            }
        }
        Ok(())
    }

    /// Gives each append that a read returned its position. The first reader of its value becomes
    /// the witness of its transaction, unless that has an earlier witness.
    fn record_positions_and_witnesses(&mut self) {
        let transactions = self.transactions;
        for list in &mut self.lists {
            let first_reader_by_length = list.first_reader_by_length(transactions);

            // A value is in all reads that are longer than its position. So going backwards adds
            // the reads of one more length for each value.
            let mut first_reader = None;
            for (position, value) in list.order.iter().enumerate().rev() {
                let reader_up_to_here = first_reader_by_length[position + 1];
                first_reader = first_to_end(transactions, first_reader, reader_up_to_here);

                // A value without an append is an anomaly, which the module `reads` reports.
                let Some(&index) = list.append_by_value.get(value) else {
                    continue;
                };
                let append = &mut list.appends[index];
                append.position = Some(position);

                let witness = &mut self.witnesses[append.transaction];
                *witness = first_to_end(transactions, *witness, first_reader);
            }
        }
    }
}

/// Fails unless the reply, if there is one, has one list for each read.
fn check_reply_length(transaction: &Transaction) -> Result<(), String> {
    let Some(lists) = transaction.output() else {
        return Ok(());
    };
    let reads = transaction.input.iter().filter(|step| step.is_read());
    if lists.len() == reads.count() {
        return Ok(());
    }

    let steps = transaction::describe(&transaction.input, &[]);
    Err(format!(
        "the client returned {lists:?} for `{steps}`; return exactly one list for each read"
    ))
}

/// Returns whichever of two transactions ended first. In a tie, that is `one`.
fn first_to_end(
    transactions: &[&Transaction],
    one: Option<usize>,
    other: Option<usize>,
) -> Option<usize> {
    one.into_iter()
        .chain(other)
        .min_by_key(|index| transactions[*index].end)
}

impl<'a> List<'a> {
    /// Fails if two transactions that may both have committed append the same value.
    fn add_append(&mut self, append: Append, transactions: &[&Transaction]) -> Result<(), String> {
        if let Some(earlier) = self.append_of(append.value) {
            if transactions[earlier.transaction].has_failed() {
                // A client may try the steps of an aborted transaction again. The value then
                // belongs to the new attempt.
                self.retried_appends.push(earlier);
            } else if transactions[append.transaction].has_failed() {
                return Ok(());
            } else {
                return Err(format!(
                    "{} was appended to {:?} twice; take values from `client.unique()`",
                    append.value, self.key
                ));
            }
        }

        self.append_by_value
            .insert(append.value, self.appends.len());
        self.appends.push(append);
        Ok(())
    }

    fn add_read(&mut self, read: Read<'a>) {
        self.reads.push(read);
        if read.values.len() > self.order.len() {
            self.order = read.values;
        }
    }

    /// Returns, for each length of a prefix of `order`, the transaction that ended first among
    /// those that read exactly this prefix.
    fn first_reader_by_length(&self, transactions: &[&Transaction]) -> Vec<Option<usize>> {
        let mut first_readers = vec![None; self.order.len() + 1];
        for read in &self.reads {
            if self.order.starts_with(read.values) {
                let first_reader = &mut first_readers[read.values.len()];
                *first_reader = first_to_end(transactions, *first_reader, Some(read.transaction));
            }
        }
        first_readers
    }

    pub(super) fn append_of(&self, value: u64) -> Option<Append> {
        let index = *self.append_by_value.get(&value)?;
        Some(self.appends[index])
    }

    /// Returns the appends of one transaction to this key.
    pub(super) fn appends_by(&self, transaction: usize) -> &[Append] {
        let start = self
            .appends
            .partition_point(|append| append.transaction < transaction);
        let from_start = &self.appends[start..];
        let count = from_start.partition_point(|append| append.transaction == transaction);
        &from_start[..count]
    }

    /// Returns the reads of this key in one slice for each transaction.
    pub(super) fn reads_by_transaction(&self) -> impl Iterator<Item = &[Read<'a>]> {
        self.reads
            .chunk_by(|one, other| one.transaction == other.transaction)
    }

    /// Returns the values of a read, without those at its end that the reader itself has appended.
    pub(super) fn snapshot(&self, read: &Read<'a>) -> &'a [u64] {
        let is_own = |value: &&u64| {
            self.append_of(**value)
                .is_some_and(|append| append.transaction == read.transaction)
        };
        let own_count = read.values.iter().rev().take_while(is_own).count();
        &read.values[..read.values.len() - own_count]
    }
}
