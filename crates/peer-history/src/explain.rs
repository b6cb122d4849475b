//! Turns operations into the rows of a report.

use std::collections::BTreeMap;
use std::time::Duration;

use peer_base::diag::span::{Span, SpanKind, Violation};

use super::checker::{Anomaly, Checker, Clue, Op};
use super::operation::Outcome;

/// The maximum number of characters shown for a request and its reply. Transactions are shown whole.
const LONGEST: usize = 60;

/// Returns a row for each operation that the clues refer to, ordered by start time. `offset` is added to all times.
pub(super) fn counterexample<C: Checker>(
    operations: &[&Op<C>],
    clues: &[Clue],
    is_wrong: impl Fn(usize) -> bool,
    offset: Duration,
) -> Vec<Span> {
    let mut notes = BTreeMap::<usize, Vec<&str>>::new();
    clues.iter().for_each(|(index, note)| notes.entry(*index).or_default().push(note));
    let noted = |(index, notes): (usize, Vec<&str>)| Span {
        note: notes.join("; "),
        ..row::<C>(operations[index], is_wrong(index), offset)
    };
    notes.into_iter().map(noted).collect()
}

/// Returns the explanation of an anomaly, and its evidence.
pub(super) fn anomaly<C: Checker>(operations: &[&Op<C>], anomaly: Anomaly, offset: Duration) -> (String, Violation) {
    let Anomaly { what, transactions, wrong, cycle, sentences } = anomaly;
    let labelled = |(at, index): (usize, &usize)| Span {
        label: Some(label(at)),
        ..row::<C>(operations[*index], *index == wrong, offset)
    };
    let mut rows: Vec<Span> = transactions.iter().enumerate().map(labelled).collect();
    let headline = format!("the history {what}");
    let lines = cycle.iter().map(|dependency| &dependency.text).chain(&sentences);
    let text = lines.fold(format!("{headline}{}", table(&rows)), |text, line| text + "\n" + line);
    if cycle.is_empty() {
        let wrong = rows.iter_mut().filter(|row| row.kind == SpanKind::Wrong);
        wrong.zip(sentences).for_each(|(row, sentence)| row.note = sentence);
    }
    rows.sort_by_key(|row| row.begin);
    (text, Violation { headline, rows, cycle })
}

/// Returns the name of the transaction with this index in a counterexample.
pub(super) fn label(index: usize) -> String {
    format!("T{}", index + 1)
}

fn row<C: Checker>(operation: &Op<C>, is_wrong: bool, offset: Duration) -> Span {
    let kind = match operation.outcome {
        _ if is_wrong => SpanKind::Wrong,
        Outcome::Ok(_) => SpanKind::Ok,
        Outcome::Fail(_) => SpanKind::Fail,
        Outcome::Unknown(_) => SpanKind::Unknown,
    };
    let request = C::describe(&operation.input, operation.output());
    Span {
        kind,
        begin: operation.begin + offset,
        end: operation.end + offset,
        client: operation.client,
        label: None,
        text: if C::SPANS_KEYS { request } else { shortened(&request) } + &shortened(&problem(&operation.outcome)),
        note: String::new(),
    }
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
    let noted = rows.iter().filter(|row| !row.note.is_empty());
    let width = noted.map(|row| row.text.chars().count()).max().unwrap_or_default();
    let line = |Span { kind, begin, end, client, label, text, note }: &Span| {
        let mark = if *kind == SpanKind::Wrong { '>' } else { ' ' };
        let label = label.as_ref().map(|label| format!("{label}: ")).unwrap_or_default();
        let line = format!("\n{mark}{}  client {client:<2} {label}{text:<width$}  {note}", times(*begin, *end));
        line.trim_end().to_owned()
    };
    rows.iter().map(line).collect()
}
