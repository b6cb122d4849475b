//! Turns operations into the rows of a report.

use std::collections::BTreeMap;
use std::time::Duration;

use peer_base::diag::history_evidence::{HistoryViolation, OperationSpan, OperationSpanKind};
use peer_base::diag::violation_kind::ViolationKind;
use peer_base::text::secrets;

use super::checker::{Anomaly, Checker, Clue, Op};
use super::operation::Outcome;

/// The maximum number of characters shown for a request and its reply. Transactions are shown
/// whole.
const MAX_TEXT_CHARS: usize = 60;
/// How many characters a shortened text keeps from its beginning.
const HEAD_CHARS: usize = MAX_TEXT_CHARS / 3;
/// How many characters a shortened text keeps from its end, or from around a difference.
const EXCERPT_CHARS: usize = MAX_TEXT_CHARS - HEAD_CHARS;
/// How many characters of such an excerpt come before the difference.
const CHARS_BEFORE_DIFFERENCE: usize = EXCERPT_CHARS / 4;

/// Why a history is invalid, as text for the test's error and as data for the report.
pub(super) struct Explanation {
    pub(super) text: String,
    pub(super) violation: HistoryViolation,
}

/// Explains a wrong reply among the `operations` of one key. The first of the `clues` is the
/// operation with that reply. `offset` is added to all times.
pub(super) fn explain_wrong_reply<C: Checker>(
    operations: &[&Op<C>],
    kind: ViolationKind,
    headline: String,
    clues: &[Clue],
    offset: Duration,
) -> Explanation {
    let is_wrong = |index| index == clues[0].operation;
    let rows = clue_rows::<C>(operations, clues, is_wrong, offset);
    let text = format!(
        "{headline}\n{} of its {} operations:{}",
        rows.len(),
        operations.len(),
        format_table(&rows)
    );

    let violation = HistoryViolation {
        kind,
        rule: None,
        headline,
        rows,
        cycle: Vec::new(),
    };
    Explanation { text, violation }
}

/// Explains an anomaly of transactions. `offset` is added to all times.
pub(super) fn explain_anomaly<C: Checker>(
    operations: &[&Op<C>],
    anomaly: Anomaly,
    offset: Duration,
) -> Explanation {
    let mut rows = Vec::new();
    for (position, &index) in anomaly.transactions.iter().enumerate() {
        let mut row = operation_row::<C>(operations[index], offset, None);
        row.label = Some(transaction_label(position));
        if index == anomaly.wrong {
            row.kind = OperationSpanKind::Wrong;
        }
        rows.push(row);
    }

    let headline = format!("the history {}", anomaly.problem);
    let mut text = format!("{headline}{}", format_table(&rows));
    let dependency_lines = anomaly.cycle.iter().map(|dependency| &dependency.text);
    for line in dependency_lines.chain(&anomaly.sentences) {
        text.push('\n');
        text.push_str(line);
    }

    // The violation has no field for the sentences. Unless it has a cycle that explains the
    // anomaly, the wrong row carries the explanation as its note.
    if anomaly.cycle.is_empty() {
        let wrong_rows = rows
            .iter_mut()
            .filter(|row| row.kind == OperationSpanKind::Wrong);
        for (row, sentence) in wrong_rows.zip(anomaly.sentences) {
            row.note = sentence;
        }
    }
    rows.sort_by_key(|row| row.begin);

    let violation = HistoryViolation {
        kind: anomaly.kind,
        rule: None,
        headline,
        rows,
        cycle: anomaly.cycle,
    };
    Explanation { text, violation }
}

/// Returns the name of the transaction at this position of a counterexample: `T1`, `T2` and so on.
pub(super) fn transaction_label(position: usize) -> String {
    format!("T{}", position + 1)
}

/// Returns a row for each operation that the clues refer to, ordered by start time. `offset` is
/// added to all times.
pub(super) fn clue_rows<C: Checker>(
    operations: &[&Op<C>],
    clues: &[Clue],
    is_wrong: impl Fn(usize) -> bool,
    offset: Duration,
) -> Vec<OperationSpan> {
    let mut notes_by_operation = BTreeMap::<usize, Vec<&str>>::new();
    for clue in clues {
        let notes = notes_by_operation.entry(clue.operation).or_default();
        notes.push(&clue.note);
    }

    // Long texts are shortened. Find where they differ from that of the wrong operation, so that
    // this part is kept. Of several differences, the one after the longest common prefix is used.
    let shown = || notes_by_operation.keys().copied();
    let wrong_text = shown()
        .find(|index| is_wrong(*index))
        .map(|index| describe::<C>(operations[index]))
        .unwrap_or_default();
    let difference = shown()
        .filter_map(|index| first_difference(&wrong_text, &describe::<C>(operations[index])))
        .max();

    let mut rows = Vec::new();
    for (index, notes) in notes_by_operation {
        let mut row = operation_row::<C>(operations[index], offset, difference);
        row.note = notes.join("; ");
        if is_wrong(index) {
            row.kind = OperationSpanKind::Wrong;
        }
        rows.push(row);
    }
    rows
}

/// Returns a row without a label or a note. See [`shorten`] for `difference`.
fn operation_row<C: Checker>(
    operation: &Op<C>,
    offset: Duration,
    difference: Option<usize>,
) -> OperationSpan {
    let kind = match operation.outcome {
        Outcome::Ok(_) => OperationSpanKind::Ok,
        Outcome::Fail(_) => OperationSpanKind::Fail,
        Outcome::Unknown(_) => OperationSpanKind::Unknown,
    };

    let mut text = describe::<C>(operation);
    if !C::SPANS_KEYS {
        text = shorten(&text, difference);
    }
    text += &shorten(&describe_error(&operation.outcome), None);

    OperationSpan {
        kind,
        begin: operation.begin + offset,
        end: operation.end + offset,
        client: operation.client,
        label: None,
        text,
        note: String::new(),
    }
}

/// Formats the request with its reply or error, without shortening.
pub fn describe_in_full<C: Checker>(operation: &Op<C>) -> String {
    describe::<C>(operation) + &describe_error(&operation.outcome)
}

/// Formats only the request of an operation, and shortens a long one.
pub(super) fn describe_request<C: Checker>(operation: &Op<C>) -> String {
    shorten(&C::describe(&operation.input, None), None)
}

/// Formats the request, with its reply if it has one.
fn describe<C: Checker>(operation: &Op<C>) -> String {
    C::describe(&operation.input, operation.output())
}

/// Returns the text that follows a request that did not succeed.
fn describe_error<O>(outcome: &Outcome<O>) -> String {
    match outcome {
        Outcome::Ok(_) => String::new(),
        Outcome::Fail(why) => format!(" (failed: {why})"),
        Outcome::Unknown(why) if why.is_empty() => " (unknown)".to_owned(),
        Outcome::Unknown(why) => format!(" (unknown: {why})"),
    }
}

/// Returns the position of the first character in which two texts differ. Like [`shorten`], it
/// counts the characters after masking secrets.
fn first_difference(one: &str, other: &str) -> Option<usize> {
    let one = secrets::mask(one);
    let other = secrets::mask(other);
    one.chars().zip(other.chars()).position(|(a, b)| a != b)
}

/// Masks the secrets in a text, and shortens a long text to its head and an excerpt. The excerpt is
/// the end of the text, unless another part is needed to show the character at `difference`.
fn shorten(text: &str, difference: Option<usize>) -> String {
    let text = secrets::mask(text);
    let chars: Vec<char> = text.chars().collect();
    if chars.len() <= MAX_TEXT_CHARS {
        return text.into_owned();
    }

    let latest_start = chars.len() - EXCERPT_CHARS;
    let excerpt_start = match difference {
        Some(position) if position >= HEAD_CHARS => {
            (position - CHARS_BEFORE_DIFFERENCE).clamp(HEAD_CHARS, latest_start)
        }
        _ => latest_start,
    };

    let mut shortened = String::from_iter(&chars[..HEAD_CHARS]);
    if excerpt_start > HEAD_CHARS {
        shortened.push('…');
    }
    shortened.extend(&chars[excerpt_start..excerpt_start + EXCERPT_CHARS]);
    if excerpt_start < latest_start {
        shortened.push('…');
    }
    shortened
}

/// Formats the start and end times of an operation in seconds, padded to line up in a table.
pub fn format_times(begin: Duration, end: Duration) -> String {
    format!(
        "{:>8.4}s to {:>7.4}s",
        begin.as_secs_f64(),
        end.as_secs_f64()
    )
}

/// Formats the rows as a table. Each row is one line, preceded by a line break.
pub(super) fn format_table(rows: &[OperationSpan]) -> String {
    // The padding only lines up the notes, so rows without a note do not widen it.
    let text_width = rows
        .iter()
        .filter(|row| !row.note.is_empty())
        .map(|row| row.text.chars().count())
        .max()
        .unwrap_or_default();
    rows.iter().map(|row| format_row(row, text_width)).collect()
}

fn format_row(row: &OperationSpan, text_width: usize) -> String {
    let mark = if row.kind == OperationSpanKind::Wrong {
        '>'
    } else {
        ' '
    };
    let times = format_times(row.begin, row.end);
    let label = match &row.label {
        Some(label) => format!("{label}: "),
        None => String::new(),
    };

    let line = format!(
        "\n{mark}{times}  client {:<2} {label}{:<text_width$}  {}",
        row.client, row.text, row.note
    );
    line.trim_end().to_owned()
}
