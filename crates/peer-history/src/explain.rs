//! Turns operations into the rows of a report.

use std::collections::BTreeMap;
use std::time::Duration;

use peer_base::diag::history_evidence::{HistoryViolation, OperationSpan, OperationSpanKind};
use peer_base::text::secrets;

use super::checker::{Anomaly, Checker, Clue, Op};
use super::operation::Outcome;

/// The maximum number of characters shown for a request and its reply. Transactions are shown
/// whole.
const LONGEST: usize = 60;

/// Returns a row for each operation that the clues refer to, ordered by start time. `offset` is
/// added to all times.
pub(super) fn counterexample<C: Checker>(
    operations: &[&Op<C>],
    clues: &[Clue],
    is_wrong: impl Fn(usize) -> bool,
    offset: Duration,
) -> Vec<OperationSpan> {
    let mut notes = BTreeMap::<usize, Vec<&str>>::new();
    clues
        .iter()
        .for_each(|(index, note)| notes.entry(*index).or_default().push(note));
    let text = |index: &usize| C::describe(&operations[*index].input, operations[*index].output());
    let wrong = notes
        .keys()
        .find(|index| is_wrong(**index))
        .map(text)
        .unwrap_or_default();
    let difference = notes
        .keys()
        .filter_map(|index| first_difference(&secrets::mask(&wrong), &secrets::mask(&text(index))))
        .max();
    let noted = |(index, notes): (usize, Vec<&str>)| OperationSpan {
        note: notes.join("; "),
        ..row::<C>(operations[index], is_wrong(index), offset, difference)
    };
    notes.into_iter().map(noted).collect()
}

/// Returns the explanation of an anomaly, and its evidence.
pub(super) fn anomaly<C: Checker>(
    operations: &[&Op<C>],
    anomaly: Anomaly,
    offset: Duration,
) -> (String, HistoryViolation) {
    let Anomaly {
        what,
        transactions,
        wrong,
        cycle,
        sentences,
    } = anomaly;
    let labelled = |(at, index): (usize, &usize)| OperationSpan {
        label: Some(label(at)),
        ..row::<C>(operations[*index], *index == wrong, offset, None)
    };
    let mut rows: Vec<OperationSpan> = transactions.iter().enumerate().map(labelled).collect();
    let headline = format!("the history {what}");
    let lines = cycle
        .iter()
        .map(|dependency| &dependency.text)
        .chain(&sentences);
    let text = lines.fold(format!("{headline}{}", table(&rows)), |text, line| {
        text + "\n" + line
    });
    if cycle.is_empty() {
        let wrong = rows
            .iter_mut()
            .filter(|row| row.kind == OperationSpanKind::Wrong);
        wrong
            .zip(sentences)
            .for_each(|(row, sentence)| row.note = sentence);
    }
    rows.sort_by_key(|row| row.begin);
    (
        text,
        HistoryViolation {
            headline,
            rows,
            cycle,
        },
    )
}

/// Returns the name of the transaction with this index in a counterexample.
pub(super) fn label(index: usize) -> String {
    format!("T{}", index + 1)
}

fn row<C: Checker>(
    operation: &Op<C>,
    is_wrong: bool,
    offset: Duration,
    difference: Option<usize>,
) -> OperationSpan {
    let kind = match operation.outcome {
        _ if is_wrong => OperationSpanKind::Wrong,
        Outcome::Ok(_) => OperationSpanKind::Ok,
        Outcome::Fail(_) => OperationSpanKind::Fail,
        Outcome::Unknown(_) => OperationSpanKind::Unknown,
    };
    let request = C::describe(&operation.input, operation.output());
    OperationSpan {
        kind,
        begin: operation.begin + offset,
        end: operation.end + offset,
        client: operation.client,
        label: None,
        text: if C::SPANS_KEYS {
            request
        } else {
            shortened(&request, difference)
        } + &shortened(&problem(&operation.outcome), None),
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

/// The position of the first character in which two texts differ.
fn first_difference(a: &str, b: &str) -> Option<usize> {
    a.chars().zip(b.chars()).position(|(a, b)| a != b)
}

/// Removes the middle of a long text. If the character at `difference` is there, keeps the part
/// around it instead of the end.
fn shortened(text: &str, difference: Option<usize>) -> String {
    let text = secrets::mask(text);
    let (all, head, rest) = (Vec::from_iter(text.chars()), LONGEST / 3, LONGEST * 2 / 3);
    if all.len() <= LONGEST {
        return text.into_owned();
    }
    let last = all.len() - rest;
    let from = difference
        .filter(|at| *at >= head)
        .map_or(last, |at| (at - rest / 4).clamp(head, last));
    let gap = |has_gap: bool| has_gap.then_some(&'…');
    all[..head]
        .iter()
        .chain(gap(from > head))
        .chain(&all[from..from + rest])
        .chain(gap(from < last))
        .collect()
}

/// Formats the start and end times of an operation in seconds, padded to line up in a table.
pub fn times(begin: Duration, end: Duration) -> String {
    format!(
        "{:>8.4}s to {:>7.4}s",
        begin.as_secs_f64(),
        end.as_secs_f64()
    )
}

/// Formats the rows as a table. Each row is one line, preceded by a line break.
pub(crate) fn table(rows: &[OperationSpan]) -> String {
    let noted = rows.iter().filter(|row| !row.note.is_empty());
    let width = noted
        .map(|row| row.text.chars().count())
        .max()
        .unwrap_or_default();
    let line = |OperationSpan {
                    kind,
                    begin,
                    end,
                    client,
                    label,
                    text,
                    note,
                }: &OperationSpan| {
        let mark = if *kind == OperationSpanKind::Wrong {
            '>'
        } else {
            ' '
        };
        let label = label
            .as_ref()
            .map(|label| format!("{label}: "))
            .unwrap_or_default();
        let line = format!(
            "\n{mark}{}  client {client:<2} {label}{text:<width$}  {note}",
            times(*begin, *end)
        );
        line.trim_end().to_owned()
    };
    rows.iter().map(line).collect()
}
