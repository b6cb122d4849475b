//! Turns operations into the rows of a report.

use std::collections::BTreeMap;
use std::time::Duration;

use peer_base::diag::span::{Span, SpanKind};

use super::checker::{Checker, Clue, Op};
use super::operation::Outcome;

/// The maximum number of characters shown for a request and its reply.
const LONGEST: usize = 60;

/// Returns a row for each operation that the clues refer to, ordered by start time. `offset` is added to all times.
pub(super) fn counterexample<C: Checker>(operations: &[&Op<C>], clues: &[Clue], offset: Duration) -> Vec<Span> {
    let mut notes = BTreeMap::<usize, Vec<&str>>::new();
    clues.iter().for_each(|(index, note)| notes.entry(*index).or_default().push(note));
    let row = |(index, notes): (usize, Vec<&str>)| {
        let operation = operations[index];
        let kind = match operation.outcome {
            _ if index == clues[0].0 => SpanKind::Wrong,
            Outcome::Ok(_) => SpanKind::Ok,
            Outcome::Fail(_) => SpanKind::Fail,
            Outcome::Unknown(_) => SpanKind::Unknown,
        };
        Span {
            kind,
            begin: operation.begin + offset,
            end: operation.end + offset,
            client: operation.client,
            text: shortened(&C::describe(&operation.input, operation.output()))
                + &shortened(&problem(&operation.outcome)),
            note: notes.join("; "),
        }
    };
    notes.into_iter().map(row).collect()
}

/// Formats the request with its reply or error, without shortening.
pub fn in_full<C: Checker>(operation: &Op<C>) -> String {
    C::describe(&operation.input, operation.output()) + &problem(&operation.outcome)
}

fn problem<O>(outcome: &Outcome<O>) -> String {
    match outcome {
        Outcome::Ok(_) => String::new(),
        Outcome::Fail(why) => format!(" (failed: {why})"),
        Outcome::Unknown(why) if why.is_empty() => " (unknown)".to_owned(),
        Outcome::Unknown(why) => format!(" (unknown: {why})"),
    }
}

/// Removes the middle of a long text.
fn shortened(text: &str) -> String {
    let all: Vec<char> = text.chars().collect();
    if all.len() <= LONGEST {
        return text.to_owned();
    }
    all[..LONGEST / 3].iter().chain(&['…']).chain(&all[all.len() - LONGEST * 2 / 3..]).collect()
}

/// Formats the start and end times of an operation in seconds, padded to line up in a table.
pub fn times(begin: Duration, end: Duration) -> String {
    format!("{:>8.4}s to {:>7.4}s", begin.as_secs_f64(), end.as_secs_f64())
}

/// Formats the rows as a table. Each row is one line, preceded by a line break.
pub(crate) fn table(rows: &[Span]) -> String {
    let width = rows.iter().map(|row| row.text.chars().count()).max().unwrap_or_default();
    let line = |Span { kind, begin, end, client, text, note }: &Span| {
        let mark = if *kind == SpanKind::Wrong { '>' } else { ' ' };
        format!("\n{mark}{}  client {client:<2} {text:<width$}  {note}", times(*begin, *end))
    };
    rows.iter().map(line).collect()
}
