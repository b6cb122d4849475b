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
//! A node that has no line among those gets its last one in addition, so that a noisy node does not
//! hide the others.
//!
//! An output that fits into the digest is not folded. The lines of a printed value, such as a
//! struct or a diff, are never folded into other lines. Only a node that keeps printing similar
//! values has its older ones folded, each as a whole.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::fmt::Write;
use std::ops::RangeInclusive;
use std::time::Duration;

use peer_base::text::sanitize;
use peer_base::util::sort;

use super::shortened::{self, Remainder};
use crate::facts::line::{Line, LineKind};
use crate::foreign::backtraces::BacktraceShortener;
use crate::foreign::log_lines::{
    LogLevel, ParsedLine, begins_record, parse_structured, without_time,
};
use crate::foreign::{log_groups, printed_values};

/// How many distinct lines of output are shown.
const MAX_DISTINCT_LINES: usize = 8;
/// How many similar values of one node are shown.
const MAX_SIMILAR_VALUES: usize = 4;
/// No further value is shown once the values have this many lines.
const ENOUGH_VALUE_LINES: usize = 100;
/// The same for the newest value of each node, because a reader compares those.
const ENOUGH_VALUE_LINES_OF_ALL_NODES: usize = 600;
/// How many lines after the failure are searched for the end of a value.
const MAX_LINES_AFTER_FAILURE: usize = 1_000;
/// How many of the last lines are searched for distinct lines.
const MAX_SEARCHED_LINES: usize = 4_000;
/// The maximum number of lines that are added to the distinct lines: the beginning of an error
/// record, the last faults of a period, or the last lines of displaced nodes.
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
    let mut digest = last_distinct_lines(output.iter(), failed_at);
    digest
        .nodes
        .extend(error_record.iter().map(|line| line.node.clone()));

    let displaced = last_lines_of_other_nodes(output, failed_at, &digest.nodes);
    merge(digest.lines, [error_record, displaced].concat())
}

/// Returns the last line up to the failure of each node that is not among the `shown_nodes`. The
/// nodes that have printed most recently come first.
fn last_lines_of_other_nodes<'a>(
    output: &'a [Line],
    failed_at: Option<Duration>,
    shown_nodes: &HashSet<String>,
) -> Vec<&'a Line> {
    let mut last_lines: Vec<&Line> = Vec::new();
    for line in output.iter().rev() {
        let is_candidate = line.kind == LineKind::Output
            && line.has_node()
            && failed_at.is_none_or(|failed_at| line.at <= failed_at)
            && !shown_nodes.contains(&line.node)
            && last_lines.iter().all(|other| other.node != line.node);
        if is_candidate && is_readable_alone(&line.text) {
            last_lines.push(line);
        }
        if last_lines.len() == MAX_ADDED_LINES {
            break;
        }
    }
    last_lines
}

/// Whether a line is neither indented, like a frame of a backtrace, nor the closing bracket of a
/// value.
fn is_readable_alone(text: &str) -> bool {
    !text.starts_with(char::is_whitespace) && text.contains(char::is_alphanumeric)
}

/// Returns the last faults of a period, with its errors and warnings, or else with the last lines
/// up to its end.
pub(super) fn digest_period(output: &[Line], period: &RangeInclusive<Duration>) -> Vec<Line> {
    let period_lines: Vec<&Line> = output
        .iter()
        .filter(|line| period.contains(&line.at))
        .collect();
    let classes = log_groups::classify(period_lines.iter().map(|line| &*line.text));
    let mut warnings_and_errors = Vec::new();
    for (index, value_start) in value_starts(&period_lines).into_iter().enumerate() {
        // The lines of a value have the level of its first line.
        if classes[value_start.unwrap_or(index)].level > LogLevel::Info {
            warnings_and_errors.push(period_lines[index]);
        }
    }

    let mut digest = last_distinct_lines(warnings_and_errors.into_iter(), None).lines;
    if digest.is_empty() {
        let until_end = output.iter().filter(|line| line.at <= *period.end());
        digest = last_distinct_lines(until_end, None).lines;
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

    let starts = value_starts(&additions);
    for (addition, value_start) in additions.into_iter().zip(starts) {
        let max_bytes = match value_start {
            Some(_) => shortened::MAX_VALUE_LINE_BYTES,
            None => shortened::MAX_LINE_BYTES,
        };
        digest.push(Line {
            text: make_readable(&sanitize::text(&addition.text), max_bytes),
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

    let value_length = value_starts(&lines[start..])
        .iter()
        .filter(|value_start| **value_start == Some(0))
        .count();
    if value_length > MAX_ADDED_LINES {
        return Some(lines[start..start + value_length].to_vec());
    }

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
fn make_readable(text: &str, max_bytes: usize) -> String {
    match parse_structured(text) {
        Some((level, message)) => shortened::shorten_line(&format!("{level} {message}"), max_bytes),
        None => shortened::shorten_line(without_time(text), max_bytes),
    }
}

/// The last distinct lines of an output.
struct DistinctLines {
    lines: Vec<Line>,
    /// The nodes that have printed one of those lines, or a similar line that it stands for.
    nodes: HashSet<String>,
}

/// Returns the last distinct lines up to the failure. Each stands for the similar lines before it,
/// and counts them.
fn last_distinct_lines<'a>(
    output: impl Iterator<Item = &'a Line>,
    failed_at: Option<Duration>,
) -> DistinctLines {
    let (output, later_output) = split_at_failure(output.collect(), failed_at);
    let unsearched_count = output.len().saturating_sub(MAX_SEARCHED_LINES);
    let mut lines = clean_up(&output[unsearched_count..]);

    // A value that begins before the failure may have been read only in part by then.
    let count_until_failure = lines.len();
    let later_count = later_output.len().min(MAX_LINES_AFTER_FAILURE);
    lines.extend(clean_up(&later_output[..later_count]));

    let mut unread = split_into_entries(lines, count_until_failure);
    let folded_entries = fold_from_end(&mut unread);

    // If the folding has reached the first searched line, more similar lines may precede that one.
    let counts = if unread.is_empty() && unsearched_count > 0 {
        Counts::LowerBounds
    } else {
        Counts::Exact
    };

    let mut nodes = HashSet::new();
    let mut lines = Vec::new();
    for folded in folded_entries.into_iter().rev() {
        nodes.insert(folded.newest.first_line().node.clone());
        nodes.extend(folded.older_nodes.iter().cloned());
        lines.extend(folded.into_lines(counts));
    }
    DistinctLines { lines, nodes }
}

/// Returns the lines up to the failure, and those after it. Both are sorted by time.
fn split_at_failure(
    mut lines: Vec<&Line>,
    failed_at: Option<Duration>,
) -> (Vec<&Line>, Vec<&Line>) {
    // The lines of a group's nodes follow those of the test's own nodes.
    if !lines.is_sorted_by_key(|line| line.at) {
        sort::by_key(&mut lines, |line| line.at);
    }
    let Some(failed_at) = failed_at else {
        return (lines, Vec::new());
    };

    let count_until_failure = lines.partition_point(|line| line.at <= failed_at);
    if count_until_failure == 0 {
        // A node may have died so early that all of its output was read after the failure.
        lines.retain(|line| line.kind == LineKind::Output);
        return (lines, Vec::new());
    }
    let later_lines = lines.split_off(count_until_failure);
    (lines, later_lines)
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

/// Returns for each line the index at which its value begins, or `None` if it is in no value.
fn value_starts(lines: &[&Line]) -> Vec<Option<usize>> {
    // The values of several nodes may be interleaved.
    let mut indices_by_node = HashMap::<&str, Vec<usize>>::new();
    for (index, line) in lines.iter().enumerate() {
        if line.kind == LineKind::Output {
            indices_by_node.entry(&line.node).or_default().push(index);
        }
    }

    let mut starts = vec![None; lines.len()];
    for indices in indices_by_node.values() {
        let colorless: Vec<_> = indices
            .iter()
            .map(|index| without_colors(&lines[*index].text))
            .collect();
        let texts: Vec<&str> = colorless.iter().map(AsRef::as_ref).collect();
        for value in printed_values::find(&texts) {
            for index in &indices[value.clone()] {
                starts[*index] = Some(indices[value.start]);
            }
        }
    }
    starts
}

fn without_colors(text: &str) -> Cow<'_, str> {
    if text.contains('\x1b') {
        sanitize::text(text)
    } else {
        Cow::Borrowed(text)
    }
}

/// One line, or the lines of one value. The digest shows or folds an entry as a whole.
struct Entry {
    /// Never empty.
    lines: Vec<Line>,
    is_value: bool,
}

impl Entry {
    fn first_line(&self) -> &Line {
        &self.lines[0]
    }

    /// Returns the lines as the digest shows them.
    fn into_readable_lines(mut self) -> Vec<Line> {
        let max_bytes = if self.is_value {
            shortened::MAX_VALUE_LINE_BYTES
        } else {
            shortened::MAX_LINE_BYTES
        };
        self.lines[0].text = make_readable(&self.lines[0].text, max_bytes);
        for line in &mut self.lines[1..] {
            line.text = shortened::shorten_line(&line.text, max_bytes);
        }

        let texts: Vec<&str> = self.lines.iter().map(|line| &*line.text).collect();
        let to_line = |remainder: Remainder| Line {
            text: remainder.text(&texts),
            ..self.lines[remainder.start()].clone()
        };
        let remainders = shortened::shorten_value(&texts);
        remainders.into_iter().map(to_line).collect()
    }
}

/// Returns the entries that begin within the first `count` lines, in the order of their beginnings.
fn split_into_entries(lines: Vec<Line>, count: usize) -> Vec<Entry> {
    let starts = value_starts(&Vec::from_iter(&lines));

    let mut entries_by_start = BTreeMap::new();
    for (index, line) in lines.into_iter().enumerate() {
        let start = starts[index].unwrap_or(index);
        if start < count {
            let entry = entries_by_start.entry(start).or_insert(Entry {
                lines: Vec::new(),
                is_value: starts[index].is_some(),
            });
            entry.lines.push(line);
        }
    }
    entries_by_start.into_values().collect()
}

/// Takes entries from the end of `unread`, until one of them no longer fits into the digest.
/// Returns the distinct entries, newest first.
fn fold_from_end(unread: &mut Vec<Entry>) -> Vec<FoldedEntry> {
    let classes = log_groups::classify(unread.iter().map(|entry| &*entry.first_line().text));
    let single_line_count = unread.iter().filter(|entry| !entry.is_value).count();
    let needs_folding = single_line_count > MAX_DISTINCT_LINES;

    let mut folded_entries: Vec<FoldedEntry> = Vec::new();
    let mut distinct_lines = 0;
    let mut value_lines = 0;
    while let Some(entry) = unread.pop() {
        let group = classes[unread.len()].group;
        let is_first_value_of_node = !folded_entries.iter().any(|folded| {
            folded.newest.is_value && folded.newest.first_line().node == entry.first_line().node
        });
        let mut similar: Vec<_> = folded_entries
            .iter_mut()
            .filter(|folded| folded.is_similar(&entry, group))
            .collect();

        let has_room;
        let is_repetition;
        if entry.is_value {
            has_room = if is_first_value_of_node {
                value_lines < ENOUGH_VALUE_LINES_OF_ALL_NODES
            } else {
                value_lines < ENOUGH_VALUE_LINES
            };
            is_repetition = similar.len() >= MAX_SIMILAR_VALUES || !has_room;
        } else {
            has_room = distinct_lines < MAX_DISTINCT_LINES;
            is_repetition = needs_folding;
        }

        if is_repetition && let Some(oldest) = similar.last_mut() {
            oldest.older_nodes.push(entry.first_line().node.clone());
            continue;
        }
        if !has_room {
            break;
        }

        if entry.is_value {
            value_lines += entry.lines.len();
        } else {
            distinct_lines += 1;
        }
        folded_entries.push(FoldedEntry {
            group,
            newest: entry,
            older_nodes: Vec::new(),
        });
    }
    folded_entries
}

/// An entry that stands for the similar entries before it.
struct FoldedEntry {
    /// The number that [`log_groups`] gives to the first lines of all these entries.
    group: usize,
    newest: Entry,
    /// The node of each older entry.
    older_nodes: Vec<String>,
}

/// What the numbers of similar lines mean.
#[derive(Clone, Copy)]
enum Counts {
    Exact,
    LowerBounds,
}

impl FoldedEntry {
    /// Whether `entry`, whose first line is in `group`, may be folded into this one. The values of
    /// different nodes may not, because a reader compares them.
    fn is_similar(&self, entry: &Entry, group: usize) -> bool {
        let line = entry.first_line();
        let own_line = self.newest.first_line();
        self.group == group
            && self.newest.is_value == entry.is_value
            && own_line.kind == line.kind
            && (!entry.is_value || own_line.node == line.node)
    }

    fn into_lines(self, counts: Counts) -> Vec<Line> {
        let mut lines = self.newest.into_readable_lines();
        let nodes = &self.older_nodes;
        if nodes.is_empty() {
            return lines;
        }

        let count = match counts {
            Counts::Exact => nodes.len().to_string(),
            Counts::LowerBounds => format!("{} or more", nodes.len()),
        };
        let other_nodes = if nodes.iter().all(|node| *node == lines[0].node) {
            ""
        } else {
            ", also of other nodes"
        };
        let _ = write!(lines[0].text, "  [+{count} similar{other_nodes}]");
        lines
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
        let digest = digest_until_failure(&lines, Some(failed_at), &[]);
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

    #[test]
    fn a_displaced_node_keeps_its_last_line() {
        let mut lines = printed("quiet", "starting\nwaiting for {\n  b\n}");
        lines.extend(('a'..='z').map(|letter| ("noisy", letter.to_string())));
        lines.push(("quiet", "stopping".to_owned()));

        let digest = shown(&lines, lines.len() as u64 - 2);
        assert_eq!(digest[..2], ["quiet | waiting for {", "noisy | s"]);
        assert_eq!(digest.len(), 1 + MAX_DISTINCT_LINES);
    }

    /// Returns the lines of `text` as the output of `node`.
    fn printed<'a>(node: &'a str, text: &str) -> Vec<(&'a str, String)> {
        text.lines().map(|line| (node, line.to_owned())).collect()
    }

    fn unchanged(lines: &[(&str, String)]) -> Vec<String> {
        let format_line = |(node, text): &(&str, String)| format!("{node} | {text}");
        lines.iter().map(format_line).collect()
    }

    #[test]
    fn values_are_whole_while_the_lines_around_them_fold() {
        let values = format!("{:#?}\n{:#?}", (7, [1, 2, 3]), (8, [4, 5, 6]));
        let ticks = "tick\n".repeat(10);
        let lines = printed("a", &format!("{ticks}{values}\n{ticks}"));

        let mut expected = unchanged(&printed("a", &values));
        expected.push("a | tick  [+19 similar]".to_owned());
        assert_eq!(shown(&lines, u64::MAX), expected);
    }

    #[test]
    fn a_long_line_is_cut_only_outside_of_a_value() {
        let list = format!("{:?}", Vec::from_iter(0..100));
        let values = format!("[src/kv.rs:7:5] log = {list}\n  left: {list}\n right: []");
        let lines = printed("a", &values);
        assert_eq!(shown(&lines, u64::MAX), unchanged(&lines));

        let other_line = shown(&printed("a", &format!("sent {list}")), u64::MAX);
        assert!(other_line[0].ends_with(" .."), "{other_line:?}");
    }

    #[test]
    fn the_interleaved_values_of_many_nodes_are_whole() {
        let nodes = ["a", "b", "c", "d", "e", "f"];
        let mut lines = Vec::new();
        for text in format!("{:#?}", [1, 2, 3]).lines() {
            lines.extend(nodes.map(|node| (node, text.to_owned())));
        }

        let mut digest = shown(&lines, u64::MAX);
        let mut expected = unchanged(&lines);
        digest.sort();
        expected.sort();
        assert_eq!(digest, expected);
    }

    #[test]
    fn a_long_value_does_not_displace_that_of_another_node() {
        let long_value = format!("{:#?}", Vec::from_iter(0..150));
        let mut lines = printed("a", &long_value);
        lines.extend(printed("b", &long_value));

        assert_eq!(shown(&lines, u64::MAX), unchanged(&lines));
    }

    #[test]
    fn a_storm_of_values_keeps_its_newest_ones() {
        let storm: String = (0..50)
            .map(|term| format!("got [\n  {term},\n]\n"))
            .collect();
        let digest = shown(&printed("a", &format!("elected\n{storm}")), u64::MAX);
        assert_eq!(
            digest[..4],
            [
                "a | elected",
                "a | got [  [+46 similar]",
                "a |   46,",
                "a | ]"
            ]
        );
        assert_eq!(digest.len(), 1 + 3 * MAX_SIMILAR_VALUES);
    }

    #[test]
    fn a_value_that_has_begun_at_the_failure_is_whole() {
        let lines = printed("a", "[\n  1,\n  2,\n]\nstopping");
        assert_eq!(shown(&lines, 1), unchanged(&lines[..4]));
    }

    #[test]
    fn the_value_of_an_error_is_whole() {
        let error = format!("ERROR bad log {:#?}", [1, 2, 3, 4, 5]);
        let error: Vec<&str> = error.lines().collect();
        let later = "a,b,c,d,e,f,g,h,i".split(',');
        let lines = lines_of_one_node(error.iter().copied().chain(later));

        let of_dead_node = texts(digest_until_failure(&lines, None, &["a"]));
        assert_eq!(of_dead_node[..error.len()], error);
        let of_period = texts(digest_period(&lines, &(Duration::ZERO..=Duration::MAX)));
        assert_eq!(of_period, error);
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
