//! Finds the anomalies of one key that need no graph.

use std::collections::{HashMap, HashSet};

use super::anomaly::{Anomalies, Kind};
use super::transaction::Isolation;
use super::versions::{Append, List, Read, Versions};

pub(super) fn check(
    versions: &Versions<'_>,
    list: &List<'_>,
    isolation: Isolation,
    anomalies: &mut Anomalies,
) {
    let Some(longest) = list
        .reads
        .iter()
        .find(|read| read.values.len() == list.order.len())
    else {
        return;
    };
    let mut key = KeyReads {
        versions,
        list,
        name: list.key.escape_debug().to_string(),
        anomalies,
    };
    // The values of any other read are among those of the longest one, unless the two are
    // incompatible.
    key.values(longest);
    key.read_before_repetition();
    for read in &list.reads {
        if !list.order.starts_with(read.values) {
            key.values(read);
            key.incompatible(read, longest);
        }
        key.future(read);
        key.intermediate(read);
        if versions.transactions[read.transaction].is_final {
            key.lost_append(read);
        }
    }
    if isolation >= Isolation::Snapshot {
        list.reads
            .chunk_by(|one, other| one.transaction == other.transaction)
            .for_each(|reads| key.internal(reads));
        key.lost_update();
    }
}

struct KeyReads<'a, 'b> {
    versions: &'a Versions<'a>,
    list: &'a List<'a>,
    name: String,
    anomalies: &'b mut Anomalies,
}

impl KeyReads<'_, '_> {
    /// Checks that each value of a read was appended once, by a transaction that may have
    /// committed, and in its order.
    fn values(&mut self, read: &Read<'_>) {
        let (name, reader, mut seen) = (&self.name, read.transaction, HashSet::new());
        for &value in read.values {
            let Some(append) = self.list.append_of(value) else {
                let sentence = || {
                    format!("T1 read {value} from {name}, but no transaction appended that value")
                };
                return self.anomalies.add(Kind::GarbageRead, &[reader], sentence);
            };
            let both =
                &[reader, append.transaction][..if reader == append.transaction { 1 } else { 2 }];
            let writer = format_args!("T{}", both.len()).to_string();
            let own = self.list.appends_by(append.transaction);
            if !seen.insert(value) {
                let sentence = || {
                    format!(
                        "T1 read {value} from {name} twice, but {writer} appended that value once"
                    )
                };
                self.anomalies.add(Kind::Duplicate, both, sentence);
            } else if self.versions.transactions[append.transaction].has_failed() {
                self.anomalies
                    .add(Kind::AbortedRead, both, || aborted_read(name, value));
            } else if let Some(earlier) =
                own[..own.partition_point(|other| other.step < append.step)].last()
                && !seen.contains(&earlier.value)
            {
                let earlier = earlier.value;
                let sentence = || {
                    format!(
                        "{writer} appended {earlier} and then {value} to {name}, but T1 read \
                         {value} without {earlier} before it"
                    )
                };
                self.anomalies.add(Kind::TornAppends, both, sentence);
            }
        }
    }

    /// Finds a read of an aborted value that ended before the value was appended again.
    fn read_before_repetition(&mut self) {
        let all = self.versions.transactions;
        for aborted in &self.list.repeated {
            let Some(Append {
                transaction,
                position: Some(position),
                value,
                ..
            }) = self.list.append_of(aborted.value)
            else {
                continue;
            };
            let mut reads = self
                .list
                .reads
                .iter()
                .filter(|read| read.values.len() > position);
            if let Some(read) = reads.find(|read| all[read.transaction].precedes(all[transaction]))
            {
                self.anomalies.add(
                    Kind::AbortedRead,
                    &[read.transaction, aborted.transaction],
                    || aborted_read(&self.name, value),
                );
            }
        }
    }

    fn incompatible(&mut self, read: &Read<'_>, longest: &Read<'_>) {
        let pairs = (1..).zip(read.values.iter().zip(longest.values));
        let Some((place, (one, other))) = pairs.into_iter().find(|(_, (one, other))| one != other)
        else {
            return;
        };
        let both =
            &[read.transaction, longest.transaction][..if read.transaction == longest.transaction {
                1
            } else {
                2
            }];
        let name = &self.name;
        let sentence = || {
            format!(
                "T1 read {one} as value number {place} of {name}, but T{} read {other} there",
                both.len()
            )
        };
        self.anomalies.add(Kind::IncompatibleOrder, both, sentence);
    }

    fn future(&mut self, read: &Read<'_>) {
        let mut later = self
            .list
            .appends_by(read.transaction)
            .iter()
            .filter(|append| append.step > read.step);
        if let Some(append) = later.find(|append| read.values.contains(&append.value)) {
            let sentence = || {
                format!(
                    "T1 read {} from {} before it appended that value",
                    append.value, self.name
                )
            };
            self.anomalies
                .add(Kind::FutureRead, &[read.transaction], sentence);
        }
    }

    fn intermediate(&mut self, read: &Read<'_>) {
        let Some(seen) = self
            .list
            .snapshot(read)
            .last()
            .and_then(|value| self.list.append_of(*value))
        else {
            return;
        };
        let mut later = self
            .list
            .appends_by(seen.transaction)
            .iter()
            .filter(|append| append.step > seen.step);
        if let Some(next) = later.find(|append| !read.values.contains(&append.value)) {
            let (name, seen_value, next) = (&self.name, seen.value, next.value);
            let sentence = || {
                format!(
                    "T1 read {name} up to the {seen_value} of T2, without the {next} that T2 \
                     appended next"
                )
            };
            self.anomalies.add(
                Kind::IntermediateRead,
                &[read.transaction, seen.transaction],
                sentence,
            );
        }
    }

    /// Checks that a final read has the values of each transaction whose commit was certain when
    /// that read began.
    fn lost_append(&mut self, read: &Read<'_>) {
        let (all, name) = (self.versions.transactions, &self.name);
        let present: HashSet<u64> = read.values.iter().copied().collect();
        for &Append {
            transaction: writer,
            value,
            ..
        } in self
            .list
            .appends
            .iter()
            .filter(|it| !present.contains(&it.value))
        {
            let witness = self.versions.witnesses[writer]
                .filter(|witness| all[*witness].precedes(all[read.transaction]));
            let Some(witness) = witness else { continue };
            let (shown, proof) = match all[writer].precedes(all[read.transaction]) {
                true => (&[read.transaction, writer][..], "T2 had been acknowledged"),
                false => (
                    &[read.transaction, writer, witness][..],
                    "T3 had read a value of T2",
                ),
            };
            let sentence = || {
                format!(
                    "T1 is a final read of {name} without the {value} of T2, although {proof} \
                     before"
                )
            };
            return self.anomalies.add(Kind::LostAppend, shown, sentence);
        }
    }

    /// Checks that the reads of one transaction return one snapshot, followed by the transaction's
    /// own appends.
    fn internal(&mut self, reads: &[Read<'_>]) {
        let (reader, name, mut first) = (reads[0].transaction, &self.name, None);
        for &Read { step, values, .. } in reads {
            let own = self
                .list
                .appends_by(reader)
                .iter()
                .take_while(|append| append.step < step);
            let own: Vec<u64> = own.map(|append| append.value).collect();
            let sentence = match values
                .strip_suffix(&own[..])
                .map(|snapshot| (*first.get_or_insert(snapshot), snapshot))
            {
                Some((first, snapshot)) if first == snapshot => continue,
                Some((first, snapshot)) => {
                    format!(
                        "T1 saw {name} as {first:?} and then as {snapshot:?}, apart from its own \
                         appends"
                    )
                }
                None => format!(
                    "T1 read {values:?} from {name}, which does not end with its own appends \
                     {own:?}"
                ),
            };
            return self.anomalies.add(Kind::Internal, &[reader], || sentence);
        }
    }

    /// Finds two transactions that read the same version of the key, and both append to it.
    fn lost_update(&mut self) {
        let mut updaters = HashMap::new();
        for reads in self
            .list
            .reads
            .chunk_by(|one, other| one.transaction == other.transaction)
        {
            let (second, snapshot) = (reads[0].transaction, self.list.snapshot(&reads[0]));
            // A snapshot that includes the transaction's own append is an internal inconsistency
            // instead.
            let is_later = |append: &&Append| {
                append
                    .position
                    .is_none_or(|position| position >= snapshot.len())
            };
            let Some(append) = self.list.appends_by(second).first().filter(is_later) else {
                continue;
            };
            if let Some((first, value)) =
                updaters.insert((snapshot.len(), snapshot.last()), (second, append.value))
            {
                let (name, other) = (&self.name, append.value);
                let version = snapshot
                    .last()
                    .map_or_else(|| "as empty".to_owned(), |last| format!("up to {last}"));
                let sentence = || {
                    format!(
                        "T1 and T2 both saw {name} {version}, and both committed an append to it: \
                         T1 without the {value} of T2, and T2 without the {other} of T1"
                    )
                };
                return self
                    .anomalies
                    .add(Kind::LostUpdate, &[second, first], sentence);
            }
        }
    }
}

fn aborted_read(key: &str, value: u64) -> String {
    format!("T1 read {value} from {key}, but T2, which appended that value, was aborted")
}
