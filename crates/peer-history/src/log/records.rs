//! Compares what the replies say about the records of one log.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::fmt::Debug;
use std::hash::Hash;

use super::requests::{LogInput, LogOutput};
use crate::checker::Finding;
use crate::durability::Durability;
use crate::operation::Operation;

type LogOp<V> = Operation<LogInput<V>, LogOutput<V>>;

/// A successful poll or read.
struct Reply<'a, V> {
    operation: usize,
    from: u64,
    records: &'a [(u64, V)],
}

/// The statement of one operation that the log has `value` at `offset`.
struct Sighting<'a, V> {
    operation: usize,
    offset: u64,
    value: &'a V,
}

impl<V: Debug> Sighting<'_, V> {
    fn clue(&self) -> (usize, String) {
        (
            self.operation,
            format!("has {:?} at offset {}", self.value, self.offset),
        )
    }
}

pub(super) struct Records<'a, V> {
    operations: &'a [&'a LogOp<V>],
    allows_duplicates: bool,
    /// All appends, whatever their outcome.
    appends: Vec<(usize, &'a V)>,
    /// For each value, the appends that may have taken effect.
    writers: HashMap<&'a V, Vec<usize>>,
    replies: Vec<Reply<'a, V>>,
    /// The first sighting of each offset.
    offsets: BTreeMap<u64, Sighting<'a, V>>,
    /// The first sighting that contradicts `offsets`.
    conflict: Option<Sighting<'a, V>>,
}

fn invalid(what: impl Into<String>, clues: impl IntoIterator<Item = (usize, String)>) -> Finding {
    Finding::Invalid {
        what: what.into(),
        clues: clues.into_iter().collect(),
    }
}

impl<'a, V: Debug + Eq + Hash> Records<'a, V> {
    /// Fails if a reply was recorded for another kind of request.
    pub(super) fn of(
        operations: &'a [&'a LogOp<V>],
        allows_duplicates: bool,
    ) -> Result<Self, String> {
        let (appends, writers, replies, offsets, conflict) = Default::default();
        let mut log = Self {
            operations,
            allows_duplicates,
            appends,
            writers,
            replies,
            offsets,
            conflict,
        };
        let mut by_end: Vec<usize> = (0..operations.len()).collect();
        by_end.sort_by_key(|index| operations[*index].end);
        for (index, operation) in operations.iter().enumerate() {
            match (&operation.input, operation.output()) {
                (LogInput::Append(value), None | Some(LogOutput::Appended(_))) => {
                    log.appends.push((index, value));
                    log.writers
                        .entry(value)
                        .or_default()
                        .extend((!operation.has_failed()).then_some(index));
                }
                (LogInput::Poll(from), Some(LogOutput::Records(records))) => {
                    log.replies.push(Reply {
                        operation: index,
                        from: *from,
                        records,
                    });
                }
                (LogInput::Read, Some(LogOutput::Records(records))) => {
                    log.replies.push(Reply {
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
        }
        by_end
            .into_iter()
            .for_each(|operation| log.add_sightings(operation));
        Ok(log)
    }

    fn add_sightings(&mut self, operation: usize) {
        let mut add = |offset, value| match self.offsets.get(&offset) {
            None => drop(self.offsets.insert(
                offset,
                Sighting {
                    operation,
                    offset,
                    value,
                },
            )),
            Some(first) if first.value == value => {}
            Some(_) => drop(self.conflict.get_or_insert(Sighting {
                operation,
                offset,
                value,
            })),
        };
        match (
            &self.operations[operation].input,
            self.operations[operation].output(),
        ) {
            (LogInput::Append(value), Some(LogOutput::Appended(Some(offset)))) => {
                add(*offset, value)
            }
            (_, Some(LogOutput::Records(records))) => records
                .iter()
                .for_each(|(offset, value)| add(*offset, value)),
            _ => {}
        }
    }

    /// Returns the finding. The error names an acknowledged value of which no reply shows whether
    /// it is lost.
    pub(super) fn check(&self, is_cut_short: bool) -> Result<Finding, String> {
        let mut replies = self.replies.iter();
        if let Some(finding) =
            replies.find_map(|reply| self.invented(reply).or_else(|| self.disordered(reply)))
        {
            return Ok(finding);
        }
        // A loss comes first, because a log that has lost its end also gives the same offsets to
        // new records.
        let durable = match self.durability().check(is_cut_short) {
            Some(loss @ Finding::Invalid { .. }) => return Ok(loss),
            durable => durable,
        };
        let wrong = self
            .disagreement()
            .or_else(|| self.duplicated())
            .or_else(|| self.skipped());
        if let Some(finding) = wrong.or_else(|| self.reordered()) {
            return Ok(finding);
        }
        if let Some(value) = self.repeated() {
            let why = format!(
                "{value:?} was appended twice, which could hide a loss; take values from \
                 `client.unique()`"
            );
            return Ok(Finding::Undecided(why));
        }
        let operation = |reply: &Reply<'a, V>| self.operations[reply.operation];
        let is_poll = |reply: &Reply<'a, V>| operation(reply).input != LogInput::Read;
        let finals = self
            .replies
            .iter()
            .filter(|reply| operation(reply).is_final);
        for client in finals
            .clone()
            .filter(|reply| is_poll(reply))
            .map(|reply| operation(reply).client)
            .collect::<BTreeSet<_>>()
        {
            if let Some(value) = self.unseen(
                finals
                    .clone()
                    .filter(|reply| operation(reply).client == client),
            ) {
                return Err(format!(
                    "the final polls of client {client} lack {value:?}, but a poll may end early"
                ));
            }
        }
        match (durable, self.unseen(self.replies.iter())) {
            (None, Some(value)) => Err(format!(
                "no `read` succeeded after the last append, and no poll returned {value:?}"
            )),
            (durable, _) => Ok(durable.unwrap_or(Finding::Valid)),
        }
    }

    /// Returns a value that was acknowledged as two records. A server may acknowledge a retry with
    /// the same offset.
    fn repeated(&self) -> Option<&'a V> {
        let mut first = HashMap::new();
        self.appends
            .iter()
            .filter(|_| !self.allows_duplicates)
            .find_map(|(append, value)| {
                let Some(LogOutput::Appended(offset)) = self.operations[*append].output() else {
                    return None;
                };
                first
                    .insert(*value, offset)
                    .filter(|other| offset.is_none() || *other != offset)
                    .map(|_| *value)
            })
    }

    /// Returns a value that none of the replies has, although it was acknowledged.
    fn unseen<'r>(&self, replies: impl Iterator<Item = &'r Reply<'a, V>>) -> Option<&'a V>
    where
        'a: 'r,
    {
        let seen: HashSet<&V> = replies
            .flat_map(|reply| reply.records)
            .map(|(_, value)| value)
            .collect();
        let mut due = self
            .appends
            .iter()
            .filter(|(append, _)| self.operations[*append].is_ok());
        due.find(|(_, value)| !seen.contains(value))
            .map(|(_, value)| *value)
    }

    fn invented(&self, reply: &Reply<'a, V>) -> Option<Finding> {
        let end = self.operations[reply.operation].end;
        let first_writer = |value| self.writers.get(value).and_then(|writers| writers.first());
        let is_invented =
            |value| first_writer(value).is_none_or(|first| self.operations[*first].begin > end);
        let (offset, value) = reply.records.iter().find(|(_, value)| is_invented(value))?;
        let wrong = Sighting {
            operation: reply.operation,
            offset: *offset,
            value,
        };
        let tried = self.appends.iter().find(|(_, tried)| *tried == value);
        let tried = tried.map(|(append, _)| (*append, "is in the reply".to_owned()));
        Some(invalid(
            "has an invented record, which was not appended",
            [wrong.clue()].into_iter().chain(tried),
        ))
    }

    /// Finds offsets that do not increase within a reply.
    fn disordered(
        &self,
        &Reply {
            operation,
            from,
            records,
        }: &Reply<'a, V>,
    ) -> Option<Finding> {
        if let Some((first, _)) = records.first().filter(|(first, _)| *first < from) {
            return Some(invalid(
                "has reordered records",
                [(operation, format!("goes back to offset {first}"))],
            ));
        }
        let is_allowed = |pair: &[(u64, V)]| {
            pair[0].0 < pair[1].0 || self.allows_duplicates && pair[0] == pair[1]
        };
        let [(earlier, one), (later, other)] = records.windows(2).find(|pair| !is_allowed(pair))?
        else {
            return None;
        };
        let (what, note) = match (earlier == later, one == other) {
            (true, true) => (
                "has a duplicated record",
                format!("has {one:?} at offset {later} twice"),
            ),
            (true, false) => (
                "has two records at one offset",
                format!("has {one:?} and {other:?} at offset {later}"),
            ),
            _ => (
                "has reordered records",
                format!("goes back from offset {earlier} to {later}"),
            ),
        };
        Some(invalid(what, [(operation, note)]))
    }

    fn durability(&self) -> Durability<'_, LogInput<V>, LogOutput<V>, V> {
        let values = |reply: &Reply<'a, V>| reply.records.iter().map(|(_, value)| value);
        let (reads, polls): (Vec<_>, Vec<_>) = self
            .replies
            .iter()
            .partition(|reply| self.operations[reply.operation].input == LogInput::Read);
        let reads = reads
            .into_iter()
            .map(|read| (read.operation, values(read).collect()))
            .collect();
        let mut durability = Durability::new(self.operations, "records", &self.appends, reads);
        for poll in polls {
            values(poll).for_each(|value| durability.confirm(poll.operation, value));
        }
        durability
    }

    fn disagreement(&self) -> Option<Finding> {
        let second = self.conflict.as_ref()?;
        let (first, offset) = (&self.offsets[&second.offset], second.offset);
        let records = |it: &Sighting<'_, V>| {
            self.replies
                .iter()
                .find(|reply| reply.operation == it.operation)
        };
        let what = match (records(first), records(second)) {
            (None, None) => format!("acknowledged two records at offset {offset}"),
            (None, Some(reply)) if reply.records.iter().any(|(_, value)| value == first.value) => {
                format!(
                    "has reordered records: the record that was acknowledged at offset {offset} \
                     has moved"
                )
            }
            _ => format!("has replicas that disagree about offset {offset}"),
        };
        Some(invalid(what, [second.clue(), first.clue()]))
    }

    /// Finds a value that has more offsets than appends.
    fn duplicated(&self) -> Option<Finding> {
        let mut places = HashMap::<&V, Vec<&Sighting<'_, V>>>::new();
        self.offsets
            .values()
            .filter(|_| !self.allows_duplicates)
            .find_map(|sighting| {
                let (places, writers) = (
                    places.entry(sighting.value).or_default(),
                    &self.writers[sighting.value],
                );
                places.push(sighting);
                (places.len() > writers.len()).then(|| {
                    let clues = [
                        sighting.clue(),
                        places[0].clue(),
                        (writers[0], "its append".to_owned()),
                    ];
                    invalid("has a duplicated record", clues)
                })
            })
    }

    /// Finds a reply that leaves out a record before its last one.
    fn skipped(&self) -> Option<Finding> {
        self.replies.iter().find_map(
            |&Reply {
                 operation,
                 from,
                 records,
             }| {
                let mut known = self.offsets.range(from..=records.last()?.0);
                let (offset, skipped) = known.find(|(offset, _)| {
                    records.binary_search_by_key(*offset, |it| it.0).is_err()
                })?;
                Some(invalid(
                    "lost or skipped a record",
                    [
                        (operation, format!("skips offset {offset}")),
                        skipped.clue(),
                    ],
                ))
            },
        )
    }

    /// Finds a record that precedes one whose append had been acknowledged before its own append
    /// began.
    fn reordered(&self) -> Option<Finding> {
        let (mut seen, mut latest) = (HashSet::new(), None::<(usize, &Sighting<'_, V>)>);
        self.offsets
            .values()
            .filter(|sighting| seen.insert(sighting.value))
            .find_map(|sighting| {
                let [writer] = self.writers[sighting.value][..] else {
                    return None;
                };
                let append = self.operations[writer];
                // Without an offset in the acknowledgement, this sighting may be a later copy of
                // the record.
                let may_be_copy =
                    self.allows_duplicates && append.output() == Some(&LogOutput::Appended(None));
                match latest {
                    Some((later, ahead))
                        if append.precedes(self.operations[later]) && !may_be_copy =>
                    {
                        let appends = [
                            (later, "began later".to_owned()),
                            (writer, "was acknowledged first".to_owned()),
                        ];
                        return Some(invalid(
                            "has reordered records",
                            [ahead.clue(), sighting.clue()].into_iter().chain(appends),
                        ));
                    }
                    Some((later, _)) if later > writer => {}
                    _ => latest = Some((writer, sighting)),
                }
                None
            })
    }
}
