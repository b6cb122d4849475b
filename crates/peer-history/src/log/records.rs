//! Compares what the replies say about the records of one log.
//!
//! The check needs no search, because the offsets reveal the order of the records. Each
//! acknowledged offset and each returned record is a [`Sighting`]. The first sighting of each
//! offset goes into a table, which all appends and replies must then agree with.
//!
//! ```text
//! append a → offset 1            the table has a at 1
//! append b → offset 2            ... and b at 2
//! append c → timeout
//! poll from 2 → [2: b, 4: c]     ... and c at 4; offsets may have gaps
//!
//! Each of these later replies would be wrong:
//!
//! poll from 1 → [1: a, 4: c]     skips the record at offset 2
//! poll from 2 → [2: c]           disagrees about offset 2
//! poll from 4 → [4: c, 5: a]     has a duplicate: a has two offsets, but one append
//! poll from 4 → [4: c, 5: z]     has an invented record: z has no append
//! read → [1: a, 2: b]            has lost c, by the rules of the module `durability`
//! ```

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::fmt::Debug;
use std::hash::Hash;

use peer_base::diag::violation_kind::ViolationKind;

use super::requests::{LogInput, LogOutput};
use crate::checker::{Budget, Clue, Finding};
use crate::durability::{Addition, Durability, FullRead};
use crate::operation::Operation;

type LogOp<V> = Operation<LogInput<V>, LogOutput<V>>;

/// A successful poll or read.
struct Reply<'a, V> {
    operation: usize,
    /// The offset that the request asked for. It is 0 for a read.
    from: u64,
    records: &'a [(u64, V)],
}

impl<'a, V> Reply<'a, V> {
    fn values(&self) -> impl Iterator<Item = &'a V> + use<'a, V> {
        self.records.iter().map(|(_, value)| value)
    }

    /// Whether the reply has a record at `offset`. Its offsets must be in order.
    fn has_offset(&self, offset: u64) -> bool {
        self.records
            .binary_search_by_key(&offset, |(offset, _)| *offset)
            .is_ok()
    }
}

/// The statement of one operation that the log has `value` at `offset`.
struct Sighting<'a, V> {
    operation: usize,
    offset: u64,
    value: &'a V,
}

impl<V: Debug> Sighting<'_, V> {
    fn clue(&self) -> Clue {
        let note = format!("has {:?} at offset {}", self.value, self.offset);
        Clue::new(self.operation, note)
    }
}

/// No reply is wrong, but only a `read` could show whether an acknowledged value is lost. The text
/// names that value.
pub(super) struct MissingRead(pub(super) String);

/// What the operations of one log say about its records. Operations are identified by their index.
pub(super) struct Records<'a, V> {
    operations: &'a [&'a LogOp<V>],
    allows_duplicates: bool,
    /// All appends, whatever their outcome.
    appends: Vec<Addition<'a, V>>,
    /// For each value, the appends that may have taken effect.
    writers: HashMap<&'a V, Vec<usize>>,
    replies: Vec<Reply<'a, V>>,
    /// The first sighting of each offset.
    sightings: BTreeMap<u64, Sighting<'a, V>>,
    /// The first sighting that contradicts one of `sightings`.
    first_conflict: Option<Sighting<'a, V>>,
}

impl<'a, V: Debug + Eq + Hash> Records<'a, V> {
    /// Fails if a reply was recorded for another kind of request.
    pub(super) fn new(
        operations: &'a [&'a LogOp<V>],
        allows_duplicates: bool,
    ) -> Result<Self, String> {
        let mut records = Self {
            operations,
            allows_duplicates,
            appends: Vec::new(),
            writers: HashMap::new(),
            replies: Vec::new(),
            sightings: BTreeMap::new(),
            first_conflict: None,
        };
        for index in 0..operations.len() {
            records.add_operation(index)?;
        }

        // Of two replies that contradict each other, the one that arrived later counts as wrong.
        let mut by_end: Vec<usize> = (0..operations.len()).collect();
        by_end.sort_by_key(|index| operations[*index].end);
        for index in by_end {
            records.add_sightings(index);
        }
        Ok(records)
    }

    fn add_operation(&mut self, index: usize) -> Result<(), String> {
        let operation = self.operations[index];
        match (&operation.input, operation.output()) {
            (LogInput::Append(value), None | Some(LogOutput::Appended(_))) => {
                self.appends.push(Addition {
                    operation: index,
                    element: value,
                });
                let writers = self.writers.entry(value).or_default();
                if !operation.has_failed() {
                    writers.push(index);
                }
            }
            (LogInput::Poll(from), Some(LogOutput::Records(records))) => {
                self.replies.push(Reply {
                    operation: index,
                    from: *from,
                    records,
                });
            }
            (LogInput::Read, Some(LogOutput::Records(records))) => {
                self.replies.push(Reply {
                    operation: index,
                    from: 0,
                    records,
                });
            }
            (_, None) => {}
            (input, Some(_)) => {
                return Err(format!(
                    "{input:?} was recorded with the reply to another request"
                ));
            }
        }
        Ok(())
    }

    fn add_sightings(&mut self, index: usize) {
        let operation = self.operations[index];
        match (&operation.input, operation.output()) {
            (LogInput::Append(value), Some(LogOutput::Appended(Some(offset)))) => {
                self.add_sighting(index, *offset, value);
            }
            (_, Some(LogOutput::Records(records))) => {
                for (offset, value) in records {
                    self.add_sighting(index, *offset, value);
                }
            }
            _ => {}
        }
    }

    fn add_sighting(&mut self, operation: usize, offset: u64, value: &'a V) {
        let sighting = Sighting {
            operation,
            offset,
            value,
        };
        match self.sightings.entry(offset) {
            Entry::Vacant(entry) => {
                entry.insert(sighting);
            }
            Entry::Occupied(first) => {
                if first.get().value != value && self.first_conflict.is_none() {
                    self.first_conflict = Some(sighting);
                }
            }
        }
    }

    pub(super) fn check(&self, budget: Budget) -> Result<Finding, MissingRead> {
        // The later checks rely on these two: each returned value has an append, and the offsets of
        // each reply are in order.
        for reply in &self.replies {
            let finding = self
                .find_invented_record(reply)
                .or_else(|| self.find_disorder_in_reply(reply));
            if let Some(finding) = finding {
                return Ok(finding);
            }
        }

        // A loss comes first, because a log that has lost its end also gives the same offsets to
        // new records.
        let durability_finding = self.durability().check(budget.is_cut_short);
        if let Some(loss @ Finding::Invalid { .. }) = durability_finding {
            return Ok(
                loss.unless_passed_over(budget.passed_over, || self.find_duplicated_record())
            );
        }

        let contradiction = self
            .find_disagreement()
            .or_else(|| self.find_duplicated_record())
            .or_else(|| self.find_skipped_record())
            .or_else(|| self.find_reordered_appends());
        if let Some(finding) = contradiction {
            return Ok(finding);
        }

        // No reply is wrong. The rest checks that the history could have shown a loss.
        if let Some(value) = self.find_value_acknowledged_twice() {
            return Ok(Finding::Undecided(format!(
                "{value:?} was appended twice, which could hide a loss; take values from \
                 `client.unique()`"
            )));
        }
        self.check_final_polls()?;
        if let Some(finding) = durability_finding {
            return Ok(finding);
        }

        // Without a read after the last append, the polls must show that nothing is lost.
        match self.find_unreturned_value(&self.replies) {
            Some(value) => Err(MissingRead(format!(
                "no `read` succeeded after the last append, and no poll returned {value:?}"
            ))),
            None => Ok(Finding::Valid),
        }
    }

    fn is_poll(&self, reply: &Reply<'a, V>) -> bool {
        self.operations[reply.operation].input != LogInput::Read
    }

    /// Finds a record whose value has no append that may have taken effect before the reply.
    fn find_invented_record(&self, reply: &Reply<'a, V>) -> Option<Finding> {
        let reply_end = self.operations[reply.operation].end;
        let is_invented = |value| {
            let first_writer = self.writers.get(value).and_then(|writers| writers.first());
            first_writer.is_none_or(|writer| self.operations[*writer].begin > reply_end)
        };
        let (offset, value) = reply.records.iter().find(|(_, value)| is_invented(value))?;

        let invented = Sighting {
            operation: reply.operation,
            offset: *offset,
            value,
        };
        let mut clues = vec![invented.clue()];
        let mut kind = ViolationKind::InventedValue;
        // Such an append has failed, or began after the reply.
        if let Some(attempt) = self.appends.iter().find(|append| append.element == value) {
            clues.push(Clue::new(attempt.operation, "is in the reply"));
            if self.operations[attempt.operation].has_failed() {
                kind = ViolationKind::AbortedValue;
            }
        }
        Some(Finding::invalid(
            kind,
            "has an invented record, which was not appended",
            clues,
        ))
    }

    /// Finds offsets that do not increase within a reply, or that precede the requested one.
    fn find_disorder_in_reply(&self, reply: &Reply<'a, V>) -> Option<Finding> {
        let invalid = |kind, problem: &str, note: String| {
            Finding::invalid(kind, problem, vec![Clue::new(reply.operation, note)])
        };

        let (first_offset, _) = reply.records.first()?;
        if *first_offset < reply.from {
            let note = format!("goes back to offset {first_offset}");
            return Some(invalid(
                ViolationKind::WrongOrder,
                "has reordered records",
                note,
            ));
        }

        for pair in reply.records.windows(2) {
            let (offset, value) = &pair[0];
            let (next_offset, next_value) = &pair[1];
            if next_offset > offset {
                continue;
            }

            if next_offset < offset {
                let note = format!("goes back from offset {offset} to {next_offset}");
                return Some(invalid(
                    ViolationKind::WrongOrder,
                    "has reordered records",
                    note,
                ));
            }
            if value != next_value {
                let note = format!("has {value:?} and {next_value:?} at offset {offset}");
                return Some(invalid(
                    ViolationKind::WrongOrder,
                    "has two records at one offset",
                    note,
                ));
            }
            if !self.allows_duplicates {
                let note = format!("has {value:?} at offset {offset} twice");
                return Some(invalid(
                    ViolationKind::Duplicate,
                    "has a duplicated record",
                    note,
                ));
            }
        }
        None
    }

    /// Prepares the search for lost records. A poll confirms the records that it returns. But it
    /// may end early, so only a read can show that a record is lost.
    fn durability(&self) -> Durability<'_, LogInput<V>, LogOutput<V>, V> {
        let reads = self
            .replies
            .iter()
            .filter(|reply| !self.is_poll(reply))
            .map(|read| FullRead {
                operation: read.operation,
                elements: read.values().collect(),
            })
            .collect();
        let mut durability = Durability::new(self.operations, "records", &self.appends, reads);

        for poll in self.replies.iter().filter(|reply| self.is_poll(reply)) {
            for value in poll.values() {
                durability.confirm(poll.operation, value);
            }
        }
        durability
    }

    /// Finds two operations that saw different values at one offset.
    fn find_disagreement(&self) -> Option<Finding> {
        let second = self.first_conflict.as_ref()?;
        let offset = second.offset;
        let first = &self.sightings[&offset];

        let problem = match (self.reply_with(first), self.reply_with(second)) {
            (None, None) => format!("acknowledged two records at offset {offset}"),
            (None, Some(reply)) if reply.values().any(|value| value == first.value) => format!(
                "has reordered records: the record that was acknowledged at offset {offset} has \
                 moved"
            ),
            _ => format!("has replicas that disagree about offset {offset}"),
        };
        let clues = vec![second.clue(), first.clue()];
        Some(Finding::invalid(ViolationKind::WrongOrder, problem, clues))
    }

    /// Returns the reply that has this sighting, or `None` if the sighting is that of an append.
    fn reply_with(&self, sighting: &Sighting<'a, V>) -> Option<&Reply<'a, V>> {
        self.replies
            .iter()
            .find(|reply| reply.operation == sighting.operation)
    }

    /// Finds a value that has more offsets than appends.
    fn find_duplicated_record(&self) -> Option<Finding> {
        if self.allows_duplicates {
            return None;
        }

        let mut copies_by_value = HashMap::<&V, Vec<&Sighting<'_, V>>>::new();
        for sighting in self.sightings.values() {
            let copies = copies_by_value.entry(sighting.value).or_default();
            copies.push(sighting);

            let writers = &self.writers[sighting.value];
            if copies.len() > writers.len() {
                let clues = vec![
                    sighting.clue(),
                    copies[0].clue(),
                    Clue::new(writers[0], "its append"),
                ];
                return Some(Finding::invalid(
                    ViolationKind::Duplicate,
                    "has a duplicated record",
                    clues,
                ));
            }
        }
        None
    }

    /// Finds a reply that leaves out a record before its last one.
    fn find_skipped_record(&self) -> Option<Finding> {
        for reply in &self.replies {
            let Some(&(last_offset, _)) = reply.records.last() else {
                continue;
            };

            for (&offset, sighting) in self.sightings.range(reply.from..=last_offset) {
                if !reply.has_offset(offset) {
                    let clues = vec![
                        Clue::new(reply.operation, format!("skips offset {offset}")),
                        sighting.clue(),
                    ];
                    return Some(Finding::invalid(
                        ViolationKind::LostWrite,
                        "lost or skipped a record",
                        clues,
                    ));
                }
            }
        }
        None
    }

    /// Finds a record that precedes one whose append had been acknowledged before its own append
    /// began.
    fn find_reordered_appends(&self) -> Option<Finding> {
        let mut seen_values = HashSet::new();
        // Of the records at lower offsets, the one whose append began last, with that append. If
        // any of those records is out of order with the next one, then this one is.
        let mut latest: Option<(usize, &Sighting<'_, V>)> = None;

        for sighting in self.sightings.values() {
            let is_first_copy = seen_values.insert(sighting.value);
            if !is_first_copy {
                continue;
            }
            // If a value has several appends, it is unknown which of them made this record.
            let [writer] = self.writers[sighting.value][..] else {
                continue;
            };
            let append = self.operations[writer];

            // Without an offset in the acknowledgement, this sighting may be a later copy of the
            // record.
            let may_be_copy =
                self.allows_duplicates && append.output() == Some(&LogOutput::Appended(None));
            if let Some((latest_writer, latest_sighting)) = latest
                && append.precedes(self.operations[latest_writer])
                && !may_be_copy
            {
                let clues = vec![
                    latest_sighting.clue(),
                    sighting.clue(),
                    Clue::new(latest_writer, "began later"),
                    Clue::new(writer, "was acknowledged first"),
                ];
                return Some(Finding::invalid(
                    ViolationKind::WrongOrder,
                    "has reordered records",
                    clues,
                ));
            }

            // The operations are sorted by start time, so a greater index began later.
            if latest.is_none_or(|(latest_writer, _)| writer >= latest_writer) {
                latest = Some((writer, sighting));
            }
        }
        None
    }

    /// Returns a value that was acknowledged as two records. Two acknowledgements with the same
    /// offset are one record, because a server may acknowledge a retry that way.
    fn find_value_acknowledged_twice(&self) -> Option<&'a V> {
        if self.allows_duplicates {
            return None;
        }

        let mut offset_by_value = HashMap::new();
        for append in &self.appends {
            let Some(LogOutput::Appended(offset)) = self.operations[append.operation].output()
            else {
                continue;
            };
            let Some(earlier_offset) = offset_by_value.insert(append.element, offset) else {
                continue;
            };

            let is_same_record = offset.is_some() && offset == earlier_offset;
            if !is_same_record {
                return Some(append.element);
            }
        }
        None
    }

    /// Checks that each client that polls in the final phase gets every acknowledged value in that
    /// phase. Otherwise its replica may have lost the end of the log.
    fn check_final_polls(&self) -> Result<(), MissingRead> {
        let client_of = |reply: &Reply<'a, V>| self.operations[reply.operation].client;
        let final_replies = self
            .replies
            .iter()
            .filter(|reply| self.operations[reply.operation].is_final);
        let polling_clients: BTreeSet<usize> = final_replies
            .clone()
            .filter(|reply| self.is_poll(reply))
            .map(client_of)
            .collect();

        for client in polling_clients {
            let replies = final_replies
                .clone()
                .filter(|reply| client_of(reply) == client);
            if let Some(value) = self.find_unreturned_value(replies) {
                return Err(MissingRead(format!(
                    "the final polls of client {client} lack {value:?}, but a poll may end early"
                )));
            }
        }
        Ok(())
    }

    /// Returns a value that none of the replies has, although it was acknowledged.
    fn find_unreturned_value<'r>(
        &self,
        replies: impl IntoIterator<Item = &'r Reply<'a, V>>,
    ) -> Option<&'a V>
    where
        'a: 'r,
    {
        let returned: HashSet<&V> = replies.into_iter().flat_map(Reply::values).collect();
        self.appends
            .iter()
            .filter(|append| self.operations[append.operation].is_ok())
            .map(|append| append.element)
            .find(|value| !returned.contains(value))
    }
}
