//! Chooses the few lines of output that a brief report shows, whether or not the terminal has shown
//! them live.
//!
//! The digest has the last distinct lines, without their own timestamps. It reads the output
//! backwards, and folds each line into the newest similar line of any node:
//!
//! ```text
//! output                           digest
//! a | 10:00:00.1 INFO elected      a | INFO elected
//! a | WARN retry 1
//! a | tick
//! a | WARN retry 2                 a | WARN retry 2  [+1 similar]
//! b | tick                         b | tick  [+1 similar, also of other nodes]
//! ```
//!
//! An output that fits into the digest is not folded.

use std::collections::HashMap;
use std::fmt::Write;
use std::ops::RangeInclusive;
use std::time::Duration;

use peer_base::text::sanitize;
use peer_base::util::sort;

use super::shortened;
use crate::facts::line::{Line, LineKind};
use crate::foreign::backtraces::BacktraceShortener;
use crate::foreign::log_groups;
use crate::foreign::log_lines::{
    LogLevel, ParsedLine, begins_record, parse_structured, without_time,
};

/// How many distinct lines of output are shown.
const MAX_DISTINCT_LINES: usize = 8;
/// How many of the last lines are searched for distinct lines.
const MAX_SEARCHED_LINES: usize = 4_000;
/// The maximum number of lines that are added to the distinct lines: the beginning of an error
/// record, or the last faults of a period.
const MAX_ADDED_LINES: usize = 4;
/// How many of the last lines of a node are searched for an error record.
const MAX_LINES_SEARCHED_FOR_ERROR: usize = 200;

/// Returns the last lines up to the failure, with the last error record of the first of the
/// `dead_nodes` that has one.
pub(super) fn digest_until_failure(
    output: &[Line],
    failed_at: Option<Duration>,
    dead_nodes: &[&str],
) -> Vec<Line> {
    let error_record = dead_nodes
        .iter()
        .find_map(|node| last_error_record(output, node))
        .unwrap_or_default();
    merge(last_distinct_lines(output.iter(), failed_at), error_record)
}

/// Returns the last faults of a period, with its errors and warnings, or else with the last lines
/// up to its end.
pub(super) fn digest_period(output: &[Line], period: &RangeInclusive<Duration>) -> Vec<Line> {
    let period_lines: Vec<&Line> = output
        .iter()
        .filter(|line| period.contains(&line.at))
        .collect();
    let classes = log_groups::classify(period_lines.iter().map(|line| &*line.text));
    let warnings_and_errors = period_lines
        .iter()
        .zip(classes)
        .filter(|(_, class)| class.level > LogLevel::Info)
        .map(|(line, _)| *line);

    let mut digest = last_distinct_lines(warnings_and_errors, None);
    if digest.is_empty() {
        let until_end = output.iter().filter(|line| line.at <= *period.end());
        digest = last_distinct_lines(until_end, None);
    }

    let last_faults = period_lines
        .into_iter()
        .rev()
        .filter(|line| line.kind == LineKind::Fault)
        .take(MAX_ADDED_LINES)
        .collect();
    merge(digest, last_faults)
}

/// Adds those of the `additions` that the digest lacks, and sorts the result by time.
fn merge(mut digest: Vec<Line>, mut additions: Vec<&Line>) -> Vec<Line> {
    // The digest has changed the texts, so a line is identified by its time and its node.
    additions.retain(|addition| {
        !digest
            .iter()
            .any(|line| line.at == addition.at && line.node == addition.node)
    });

    for addition in additions {
        digest.push(Line {
            text: make_readable(&sanitize::text(&addition.text)),
            ..addition.clone()
        });
    }
    sort::by_key(&mut digest, |line| line.at);
    digest
}

/// Returns the first lines of the last error that a node has logged. Returns `None` if that error
/// only announces a panic or a traceback, which a report shows elsewhere.
fn last_error_record<'a>(output: &'a [Line], node: &str) -> Option<Vec<&'a Line>> {
    let mut lines: Vec<&Line> = output
        .iter()
        .rev()
        .filter(|line| line.node == node && line.kind == LineKind::Output)
        .filter(|line| !line.text.trim().is_empty())
        .take(MAX_LINES_SEARCHED_FOR_ERROR)
        .collect();
    lines.reverse();

    let last_error = lines.iter().rposition(|line| is_error(line))?;
    if ParsedLine::parse(&lines[last_error].text).is_heading {
        return None;
    }

    // The line may only continue a record. If that record is an error, too, show its beginning.
    let record_start = lines[..=last_error]
        .iter()
        .rposition(|line| begins_record(&line.text));
    let start = match record_start {
        Some(start) if is_error(lines[start]) => start,
        _ => last_error,
    };

    let continuation = lines[start + 1..]
        .iter()
        .take_while(|line| !begins_record(&line.text));
    let mut record = vec![lines[start]];
    record.extend(continuation.take(MAX_ADDED_LINES - 1));
    Some(record)
}

fn is_error(line: &Line) -> bool {
    ParsedLine::parse(&line.text).level == LogLevel::Error
}

/// Reduces a structured log line to its level and its message, or else removes the timestamp. Then
/// shortens the result.
fn make_readable(text: &str) -> String {
    match parse_structured(text) {
        Some((level, message)) => shortened::shorten_line(&format!("{level} {message}")),
        None => shortened::shorten_line(without_time(text)),
    }
}

/// Returns the last distinct lines up to the failure. Each stands for the similar lines before it,
/// and counts them.
fn last_distinct_lines<'a>(
    output: impl Iterator<Item = &'a Line>,
    failed_at: Option<Duration>,
) -> Vec<Line> {
    let output = lines_until_failure(output.collect(), failed_at);
    let unsearched_count = output.len().saturating_sub(MAX_SEARCHED_LINES);
    let mut unread = clean_up(&output[unsearched_count..]);
    let folded_lines = fold_from_end(&mut unread);

    // If the folding has reached the first searched line, more similar lines may precede that one.
    let counts = if unread.is_empty() && unsearched_count > 0 {
        Counts::LowerBounds
    } else {
        Counts::Exact
    };
    folded_lines
        .into_iter()
        .rev()
        .map(|folded| folded.into_line(counts))
        .collect()
}

/// Removes the lines after the failure, and sorts the others by time.
fn lines_until_failure(mut lines: Vec<&Line>, failed_at: Option<Duration>) -> Vec<&Line> {
    if let Some(failed_at) = failed_at {
        if lines.iter().any(|line| line.at <= failed_at) {
            lines.retain(|line| line.at <= failed_at);
        } else {
            // A node may have died so early that all of its output was read after the failure.
            lines.retain(|line| line.kind == LineKind::Output);
        }
    }

    // The lines of a group's nodes follow those of the test's own nodes.
    if !lines.is_sorted_by_key(|line| line.at) {
        sort::by_key(&mut lines, |line| line.at);
    }
    lines
}

/// Sanitizes the lines, cuts their backtraces to the user's frames, and removes empty lines.
fn clean_up(lines: &[&Line]) -> Vec<Line> {
    // The backtraces of several nodes may be interleaved.
    let mut shorteners_by_node = HashMap::<&str, BacktraceShortener>::new();
    let mut cleaned = Vec::new();
    for line in lines {
        let shortener = shorteners_by_node.entry(&line.node).or_default();
        let Some(text) = shortener.shorten_line(&sanitize::text(&line.text)) else {
            continue;
        };
        if !text.trim().is_empty() {
            cleaned.push(Line {
                text,
                node: line.node.clone(),
                ..**line
            });
        }
    }
    cleaned
}

/// Takes lines from the end of `unread`, until one of them no longer fits into the digest. Returns
/// the distinct lines, newest first.
fn fold_from_end(unread: &mut Vec<Line>) -> Vec<FoldedLine> {
    let classes = log_groups::classify(unread.iter().map(|line| &*line.text));
    let needs_folding = unread.len() > MAX_DISTINCT_LINES;

    let mut folded_lines: Vec<FoldedLine> = Vec::new();
    while let Some(line) = unread.pop() {
        let index = unread.len();
        let group = classes[index].group;
        let similar = folded_lines
            .iter_mut()
            .find(|folded| folded.group == group && folded.newest.kind == line.kind);

        if needs_folding && let Some(similar) = similar {
            similar.older_line_nodes.push(line.node);
        } else if folded_lines.len() < MAX_DISTINCT_LINES {
            folded_lines.push(FoldedLine {
                group,
                newest: line,
                older_line_nodes: Vec::new(),
            });
        } else {
            break;
        }
    }
    folded_lines
}

/// A line that stands for the similar lines before it.
struct FoldedLine {
    /// The number that [`log_groups`] gives to all of these lines.
    group: usize,
    newest: Line,
    /// The node of each older line.
    older_line_nodes: Vec<String>,
}

/// What the numbers of similar lines mean.
#[derive(Clone, Copy)]
enum Counts {
    Exact,
    LowerBounds,
}

impl FoldedLine {
    fn into_line(self, counts: Counts) -> Line {
        let mut text = make_readable(&self.newest.text);
        let nodes = &self.older_line_nodes;
        if !nodes.is_empty() {
            let count = match counts {
                Counts::Exact => nodes.len().to_string(),
                Counts::LowerBounds => format!("{} or more", nodes.len()),
            };
            let other_nodes = if nodes.iter().all(|node| *node == self.newest.node) {
                ""
            } else {
                ", also of other nodes"
            };
            let _ = write!(text, "  [+{count} similar{other_nodes}]");
        }
        Line {
            text,
            ..self.newest
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the digest of lines that are one second apart. Each has a node and a text.
    fn shown(nodes_and_texts: &[(&str, String)], failure_second: u64) -> Vec<String> {
        let mut lines = lines_of_one_node(nodes_and_texts.iter().map(|(_, text)| &**text));
        for (line, (node, _)) in lines.iter_mut().zip(nodes_and_texts) {
            line.node = (*node).to_owned();
        }

        let failed_at = Duration::from_secs(failure_second);
        let digest = last_distinct_lines(lines.iter(), Some(failed_at));
        digest.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn a_storm_is_one_line_and_what_follows_the_failure_is_left_out() {
        let mut lines = vec![("a", "2026-12-30T10:00:00.1Z  INFO elected".to_owned())];
        for number in 0..100 {
            lines.push(("a", format!("WARN retry {number}")));
            lines.push((["a", "b"][number % 2], "tick".to_owned()));
        }
        lines.push(("b", "stopping".to_owned()));
        let expected = [
            "a | INFO elected",
            "a | WARN retry 99  [+99 similar]",
            "b | tick  [+99 similar, also of other nodes]",
        ];
        assert_eq!(shown(&lines, 200), expected);
    }

    #[test]
    fn the_count_of_a_storm_beyond_the_searched_lines_is_a_lower_bound() {
        let storm = |lines| shown(&vec![("a", "tick".to_owned()); lines], u64::MAX);
        assert_eq!(storm(MAX_SEARCHED_LINES), ["a | tick  [+3999 similar]"]);
        assert_eq!(
            storm(MAX_SEARCHED_LINES + 1),
            ["a | tick  [+3999 or more similar]"]
        );
    }

    #[test]
    fn a_short_output_is_whole_and_a_long_one_keeps_its_end() {
        assert_eq!(
            shown(&[("a", "put 1".to_owned()), ("a", "put 2".to_owned())], 9),
            ["a | put 1", "a | put 2"]
        );
        let lines: Vec<_> = ('a'..='z')
            .map(|letter| ("a", letter.to_string()))
            .collect();
        assert_eq!(
            shown(&lines, 99),
            ('s'..='z')
                .map(|letter| format!("a | {letter}"))
                .collect::<Vec<_>>()
        );
    }

    /// Returns lines of the node `a` that are one second apart. The text `killed` is a fault.
    fn lines_of_one_node<'a>(texts: impl IntoIterator<Item = &'a str>) -> Vec<Line> {
        let mut lines = Vec::new();
        for (second, text) in (0..).zip(texts) {
            let kind = match text {
                "killed" => LineKind::Fault,
                _ => LineKind::Output,
            };
            lines.push(Line {
                at: Duration::from_secs(second),
                node: "a".to_owned(),
                text: text.to_owned(),
                is_shown: true,
                kind,
            });
        }
        lines
    }

    fn texts(lines: Vec<Line>) -> Vec<String> {
        lines.into_iter().map(|line| line.text).collect()
    }

    #[test]
    fn the_last_error_of_a_dead_node_is_shown_from_its_first_line() {
        let record = [
            "10:00:00.123 [error] GenServer Shop terminating",
            "** (RuntimeError) out of tea",
            "State: failed to brew",
        ];
        let later = "10:00:01.000 [notice] exited,a,b,c,d,e,f,g,h".split(',');
        let lines = lines_of_one_node(["ERROR old"].into_iter().chain(record).chain(later));
        let expected = [
            "[error] GenServer Shop terminating",
            record[1],
            record[2],
            "a",
        ];
        assert_eq!(
            texts(digest_until_failure(&lines, None, &["a"]))[..4],
            expected
        );
        assert_eq!(texts(digest_until_failure(&lines, None, &[]))[0], "a");
    }

    #[test]
    fn a_period_shows_its_own_faults_and_warnings() {
        let lines = lines_of_one_node([
            "WARN early",
            "killed",
            "WARN rolled back",
            "INFO tick",
            "killed",
            "WARN late",
        ]);
        let digest = |from, to| {
            let period = Duration::from_secs(from)..=Duration::from_secs(to);
            texts(digest_period(&lines, &period))
        };
        assert_eq!(digest(1, 3), ["killed", "WARN rolled back"]);
        assert_eq!(digest(3, 3).last().unwrap(), "INFO tick");
    }
}
