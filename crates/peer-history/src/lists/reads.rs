//! Finds the anomalies that show within one key, and need no graph of dependencies.
//!
//! Each read is compared with the appends to its key, and with the longest read. The method of each
//! anomaly has an example. As in a report, `T1` is the transaction with the wrong reply.

use std::collections::{HashMap, HashSet};

use super::anomaly::{Anomalies, AnomalyKind};
use super::transaction::Isolation;
use super::versions::{Append, List, Read, Versions};

/// Adds the anomalies of one key that `isolation` forbids to `anomalies`.
pub(super) fn check(
    versions: &Versions<'_>,
    list: &List<'_>,
    isolation: Isolation,
    anomalies: &mut Anomalies,
) {
    // The order of the list's values is that of its longest read.
    let is_longest = |read: &&Read<'_>| read.values.len() == list.order.len();
    let Some(longest) = list.reads.iter().find(is_longest) else {
        return;
    };
    let mut checker = ReadChecker {
        versions,
        list,
        key: list.key.escape_debug().to_string(),
        anomalies,
    };

    // The values of any other read are among those of the longest one, unless the two are
    // incompatible.
    checker.check_values(longest);
    checker.check_reads_before_retries();

    for read in &list.reads {
        if !list.order.starts_with(read.values) {
            checker.check_values(read);
            checker.report_incompatible_order(read, longest);
        }
        checker.check_future_read(read);
        checker.check_intermediate_read(read);
        if versions.transactions[read.transaction].is_final {
            checker.check_lost_append(read);
        }
    }

    if isolation >= Isolation::Snapshot {
        for reads in list.reads_by_transaction() {
            checker.check_internal_consistency(reads);
        }
        checker.check_lost_update();
    }
}

/// The transaction with the wrong reply, and a second one that may be the same transaction.
struct TransactionPair([usize; 2]);

impl TransactionPair {
    /// Returns the transactions that a counterexample shows.
    fn distinct(&self) -> &[usize] {
        if self.is_one_transaction() {
            &self.0[..1]
        } else {
            &self.0
        }
    }

    fn second_label(&self) -> &'static str {
        if self.is_one_transaction() {
            "T1"
        } else {
            "T2"
        }
    }

    fn is_one_transaction(&self) -> bool {
        self.0[0] == self.0[1]
    }
}

struct ReadChecker<'a, 'b> {
    versions: &'a Versions<'a>,
    list: &'a List<'a>,
    /// The key, escaped for a report.
    key: String,
    anomalies: &'b mut Anomalies,
}

impl ReadChecker<'_, '_> {
    /// Checks that each value of a read was appended once, by a transaction that may have
    /// committed, and that the values of one transaction keep their order.
    ///
    /// ```text
    /// T2: append x 1, append x 2
    ///
    /// T1: read x → [1, 2, 9]    garbage read
    /// T1: read x → [1, 2, 2]    duplicate append
    /// T1: read x → [1, 2]       aborted read, if T2 has failed
    /// T1: read x → [2, 1]       torn appends
    /// ```
    fn check_values(&mut self, read: &Read<'_>) {
        let key = &self.key;
        let reader = read.transaction;
        let mut earlier_values = HashSet::new();

        for &value in read.values {
            let Some(append) = self.list.append_of(value) else {
                self.anomalies.add(AnomalyKind::GarbageRead, &[reader], || {
                    format!("T1 read {value} from {key}, but no transaction appended that value")
                });
                return;
            };
            let pair = TransactionPair([reader, append.transaction]);
            let shown = pair.distinct();
            let writer = pair.second_label();

            let is_new = earlier_values.insert(value);
            if !is_new {
                self.anomalies.add(AnomalyKind::Duplicate, shown, || {
                    format!(
                        "T1 read {value} from {key} twice, but {writer} appended that value once"
                    )
                });
            } else if self.versions.transactions[append.transaction].has_failed() {
                self.anomalies.add(AnomalyKind::AbortedRead, shown, || {
                    describe_aborted_read(key, value)
                });
            } else if let Some(previous) = self.previous_value_of_writer(append)
                && !earlier_values.contains(&previous)
            {
                self.anomalies.add(AnomalyKind::TornAppends, shown, || {
                    format!(
                        "{writer} appended {previous} and then {value} to {key}, but T1 read \
                         {value} without {previous} before it"
                    )
                });
            }
        }
    }

    /// Returns the value that the transaction of `append` appended to this key just before.
    fn previous_value_of_writer(&self, append: Append) -> Option<u64> {
        let appends = self.list.appends_by(append.transaction);
        let earlier_count = appends.partition_point(|other| other.step < append.step);
        let previous = appends[..earlier_count].last()?;
        Some(previous.value)
    }

    /// Finds a read of an aborted value that ended before the value was appended again.
    /// `check_values` misses such a read, because it attributes the value to the retry.
    ///
    /// ```text
    /// T2: append x 1 → failed
    /// T1: read x → [1]
    /// T3: append x 1 → ok
    /// ```
    fn check_reads_before_retries(&mut self) {
        for aborted in &self.list.retried_appends {
            let Some(retry) = self.list.append_of(aborted.value) else {
                continue;
            };
            let Some(position) = retry.position else {
                continue;
            };

            let early_read = self.list.reads.iter().find(|read| {
                let has_value = read.values.len() > position;
                has_value && self.versions.precedes(read.transaction, retry.transaction)
            });
            if let Some(read) = early_read {
                let shown = [read.transaction, aborted.transaction];
                self.anomalies.add(AnomalyKind::AbortedRead, &shown, || {
                    describe_aborted_read(&self.key, retry.value)
                });
            }
        }
    }

    /// Reports the first value in which `read` differs from the longest read.
    ///
    /// ```text
    /// T1: read x → [2]
    /// T2: read x → [1, 2]
    /// ```
    fn report_incompatible_order(&mut self, read: &Read<'_>, longest: &Read<'_>) {
        let mut value_pairs = read.values.iter().zip(longest.values);
        let Some(index) = value_pairs.position(|(one, other)| one != other) else {
            return;
        };

        let pair = TransactionPair([read.transaction, longest.transaction]);
        let sentence = || {
            format!(
                "T1 read {} as value number {} of {}, but {} read {} there",
                read.values[index],
                index + 1,
                self.key,
                pair.second_label(),
                longest.values[index]
            )
        };
        self.anomalies
            .add(AnomalyKind::IncompatibleOrder, pair.distinct(), sentence);
    }

    /// Checks that a read has no value that its own transaction appends later.
    ///
    /// ```text
    /// T1: read x → [1], append x 1
    /// ```
    fn check_future_read(&mut self, read: &Read<'_>) {
        let future_append = self
            .list
            .appends_by(read.transaction)
            .iter()
            .find(|append| append.step > read.step && read.values.contains(&append.value));
        let Some(append) = future_append else {
            return;
        };

        let shown = [read.transaction];
        self.anomalies.add(AnomalyKind::FutureRead, &shown, || {
            format!(
                "T1 read {} from {} before it appended that value",
                append.value, self.key
            )
        });
    }

    /// Checks that a read does not end in the middle of another transaction's appends.
    ///
    /// ```text
    /// T2: append x 1, append x 2
    /// T1: read x → [1]
    /// ```
    fn check_intermediate_read(&mut self, read: &Read<'_>) {
        let last_value = self.list.snapshot(read).last();
        let Some(last_seen) = last_value.and_then(|value| self.list.append_of(*value)) else {
            return;
        };

        let missed_append = self
            .list
            .appends_by(last_seen.transaction)
            .iter()
            .find(|append| append.step > last_seen.step && !read.values.contains(&append.value));
        let Some(missed) = missed_append else {
            return;
        };

        let shown = [read.transaction, last_seen.transaction];
        let sentence = || {
            format!(
                "T1 read {} up to the {} of T2, without the {} that T2 appended next",
                self.key, last_seen.value, missed.value
            )
        };
        self.anomalies
            .add(AnomalyKind::IntermediateRead, &shown, sentence);
    }

    /// Checks that a final read has the values of each transaction whose commit was proven when
    /// that read began.
    ///
    /// ```text
    /// T2: append x 1, append y 2 → timeout
    /// T3: read y → [2]
    /// T1: read x → [], in the final phase
    /// ```
    fn check_lost_append(&mut self, read: &Read<'_>) {
        let reader = read.transaction;
        let present: HashSet<u64> = read.values.iter().copied().collect();

        for append in &self.list.appends {
            if present.contains(&append.value) {
                continue;
            }
            let writer = append.transaction;
            // A read of an aborted append is an anomaly of its own, and that value cannot be lost.
            if self.versions.transactions[writer].has_failed() {
                continue;
            }
            let Some(witness) = self.versions.witnesses[writer] else {
                continue;
            };
            if !self.versions.precedes(witness, reader) {
                continue;
            }

            let mut shown = vec![reader, writer];
            let proof = if self.versions.precedes(writer, reader) {
                "T2 had been acknowledged"
            } else {
                shown.push(witness);
                "T3 had read a value of T2"
            };
            self.anomalies.add(AnomalyKind::LostAppend, &shown, || {
                format!(
                    "T1 is a final read of {} without the {} of T2, although {proof} before",
                    self.key, append.value
                )
            });
            return;
        }
    }

    /// Checks that the reads of one transaction return one snapshot, followed by the transaction's
    /// own appends.
    ///
    /// ```text
    /// T1: append x 2, read x → [1]     the read lacks the transaction's own append
    /// T1: read x → [], read x → [1]    the snapshot has changed
    /// ```
    fn check_internal_consistency(&mut self, reads: &[Read<'_>]) {
        if let Some(sentence) = self.describe_internal_inconsistency(reads) {
            let shown = [reads[0].transaction];
            self.anomalies
                .add(AnomalyKind::InternalInconsistency, &shown, || sentence);
        }
    }

    fn describe_internal_inconsistency(&self, reads: &[Read<'_>]) -> Option<String> {
        let key = &self.key;
        let mut first_snapshot = None;

        for read in reads {
            let own_values: Vec<u64> = self
                .list
                .appends_by(read.transaction)
                .iter()
                .take_while(|append| append.step < read.step)
                .map(|append| append.value)
                .collect();
            let Some(snapshot) = read.values.strip_suffix(own_values.as_slice()) else {
                return Some(format!(
                    "T1 read {:?} from {key}, which does not end with its own appends \
                     {own_values:?}",
                    read.values
                ));
            };

            let first = *first_snapshot.get_or_insert(snapshot);
            if snapshot != first {
                return Some(format!(
                    "T1 saw {key} as {first:?} and then as {snapshot:?}, apart from its own appends"
                ));
            }
        }
        None
    }

    /// Finds two transactions that read the same version of the key, and both append to it.
    ///
    /// ```text
    /// T2: read x → [1], append x 2
    /// T1: read x → [1], append x 3
    /// ```
    fn check_lost_update(&mut self) {
        let mut append_by_version = HashMap::new();

        for reads in self.list.reads_by_transaction() {
            let snapshot = self.list.snapshot(&reads[0]);
            let Some(append) = self.list.appends_by(reads[0].transaction).first() else {
                continue;
            };
            // A snapshot that includes the transaction's own append is an internal inconsistency
            // instead.
            if let Some(position) = append.position
                && position < snapshot.len()
            {
                continue;
            }

            // Values are unique, so the length and the last value identify a version.
            let version = (snapshot.len(), snapshot.last());
            let earlier_append = append_by_version.insert(version, append);
            if let Some(earlier) = earlier_append {
                self.report_lost_update(snapshot, earlier, append);
                return;
            }
        }
    }

    fn report_lost_update(&mut self, snapshot: &[u64], earlier: &Append, later: &Append) {
        let version = match snapshot.last() {
            Some(last) => format!("up to {last}"),
            None => "as empty".to_owned(),
        };
        let shown = [later.transaction, earlier.transaction];
        self.anomalies.add(AnomalyKind::LostUpdate, &shown, || {
            format!(
                "T1 and T2 both saw {} {version}, and both committed an append to it: T1 without \
                 the {} of T2, and T2 without the {} of T1",
                self.key, earlier.value, later.value
            )
        });
    }
}

fn describe_aborted_read(key: &str, value: u64) -> String {
    format!("T1 read {value} from {key}, but T2, which appended that value, was aborted")
}
