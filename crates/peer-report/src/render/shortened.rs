//! Shortens the parts of a report that could fill a screen: a message, and the output of the nodes.
//!
//! The terminal may leave out only what a bundle has, so an attempt is shortened only if its bundle was written. All
//! other formats use the whole text.
//!
//! | part | on the terminal | in the whole report |
//! |---|---|---|
//! | the failure | the first 24 and the last 8 lines of its message | up to 64 KiB |
//! | source code | the line of the cause, or else that of the failure | none; the page of the bundle has it |
//! | backtraces | four frames of the user's code | all frames |
//! | nodes | one line each for up to nine nodes; after a failed start, as in the whole report | also their names, process ids and options, and the command line of a node that is down |
//! | output | the last 8 distinct lines before the failure, without their own timestamps, each with the number of similar lines before it on any node | all lines, also those after the failure |
//! | lasting faults | the last 5 | the last 30 |
//!
//! Output that was already shown, with `--nocapture` or under nextest, is not repeated or shortened.

use std::collections::HashMap;
use std::time::Duration;

use peer_base::diag::location::Location;
use peer_base::util::{sanitize, sort, truncate};

use crate::facts::files::Excerpt;
use crate::facts::line::{Line, LineKind};
use crate::foreign::backtraces::{self, Cutter};
use crate::foreign::log_groups;
use crate::foreign::log_lines::without_time;

/// How many of its first and of its last lines a long message keeps.
const MESSAGE: [usize; 2] = [24, 8];
/// How many distinct lines of output are shown.
const LINES: usize = 8;
/// How many of the last lines are searched for those.
const SEARCHED: usize = 4_000;
/// The maximum length of a line of output or of source code, in bytes.
const LONGEST: usize = 200;

/// Cuts the backtraces in a message to the user's frames, and leaves out the middle of a long message.
pub(super) fn message(text: &str) -> String {
    let (text, [first, last]) = (backtraces::cut(text), MESSAGE);
    let lines: Vec<&str> = text.lines().filter(|line| !line.trim().is_empty()).collect();
    match lines.len().saturating_sub(first + last) {
        0 | 1 => lines.join("\n"),
        count => {
            let note = format!("[{count} more lines are in the bundle]");
            [&lines[..first], &[&note], &lines[first + count..]].concat().join("\n")
        }
    }
}

/// Adds the code at `location` below the first line of `text` that names it.
pub(super) fn with_source(text: &str, location: &Location, sources: &[Excerpt]) -> Option<String> {
    let (excerpt, named) = (sources.iter().find(|it| it.location == *location)?, location.to_string());
    let code = excerpt.text.lines().nth((location.line as usize).checked_sub(excerpt.first_line)?)?;
    let mut lines: Vec<&str> = text.lines().collect();
    let at = lines.iter().position(|line| line.contains(&named))?;
    let indent = backtraces::indentation(lines[at]);
    let code = format!("{:indent$}  {} | {}", "", location.line, line(code.trim()));
    // The message of a failure belongs to the colon before it.
    let message = lines[at + 1..].iter().take_while(|line| lines[at].ends_with(':') && line.starts_with("  ")).count();
    lines.insert(at + 1 + message, &code);
    Some(lines.join("\n"))
}

fn line(text: &str) -> String {
    let start = truncate::start(text, LONGEST);
    if start.len() < text.len() { format!("{start} ..") } else { text.to_owned() }
}

/// Returns the last distinct lines up to the failure. Each stands for the similar lines before it, and counts them.
pub(super) fn output<'a>(all: impl Iterator<Item = &'a Line>, failed_at: Option<Duration>) -> Vec<Line> {
    let mut all: Vec<&Line> = all.collect();
    // A node may have died so early that all of its output was read after the failure.
    let is_early = |line: &&Line| failed_at.is_none_or(|at| line.at <= at);
    let has_early = all.iter().any(is_early);
    all.retain(|line| is_early(line) || !has_early && line.kind == LineKind::Output);
    // The lines of a group's nodes follow those of the test's own nodes.
    if !all.is_sorted_by_key(|line| line.at) {
        sort::by_key(&mut all, |line| line.at);
    }
    let mut cutters = HashMap::<&str, Cutter>::new();
    let cut = |whole: &&'a Line| {
        let text = cutters.entry(&whole.node).or_default().cut(&sanitize::text(&whole.text))?;
        (!text.trim().is_empty()).then(|| Line { text, node: whole.node.clone(), ..**whole })
    };
    let mut lines: Vec<Line> = all[all.len().saturating_sub(SEARCHED)..].iter().filter_map(cut).collect();
    let groups = log_groups::sort(lines.iter().map(|line| &*line.text));
    let (mut folded, is_short) = (Vec::<(usize, Line, Vec<String>)>::new(), lines.len() <= LINES);
    while let Some(newest) = lines.pop() {
        let (group, is_full) = (groups[lines.len()].group, folded.len() == LINES);
        match folded.iter_mut().find(|(other, line, _)| *other == group && line.kind == newest.kind && !is_short) {
            Some((.., similar)) => similar.push(newest.node),
            None if is_full => break,
            None => folded.push((group, newest, Vec::new())),
        }
    }
    let counted = |(_, last, similar): (usize, Line, Vec<String>)| {
        let whose = if similar.iter().all(|node| *node == last.node) { "" } else { ", also of other nodes" };
        let more = if similar.is_empty() { String::new() } else { format!("  [+{} similar{whose}]", similar.len()) };
        Line { text: line(without_time(&last.text)) + &more, ..last }
    };
    folded.into_iter().rev().map(counted).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(lines: &[(&str, String)], failed_at: u64) -> Vec<String> {
        let line = |(at, (node, text)): (u64, &(&str, String))| Line {
            at: Duration::from_secs(at),
            node: (*node).to_owned(),
            text: text.clone(),
            is_shown: false,
            kind: LineKind::Output,
        };
        let lines: Vec<Line> = (0..).zip(lines).map(line).collect();
        output(lines.iter(), Some(Duration::from_secs(failed_at))).iter().map(ToString::to_string).collect()
    }

    #[test]
    fn a_storm_is_one_line_and_what_follows_the_failure_is_left_out() {
        let mut lines = vec![("a", "2026-12-30T10:00:00.1Z  INFO elected".to_owned())];
        lines.extend(
            (0..100).flat_map(|at| [("a", format!("WARN retry {at}")), (["a", "b"][at % 2], "tick".to_owned())]),
        );
        lines.push(("b", "stopping".to_owned()));
        let expected =
            ["a | INFO elected", "a | WARN retry 99  [+99 similar]", "b | tick  [+99 similar, also of other nodes]"];
        assert_eq!(shown(&lines, 200), expected);
    }

    #[test]
    fn a_short_output_is_whole_and_a_long_one_keeps_its_end() {
        assert_eq!(shown(&[("a", "put 1".to_owned()), ("a", "put 2".to_owned())], 9), ["a | put 1", "a | put 2"]);
        let lines: Vec<_> = ('a'..='z').map(|letter| ("a", letter.to_string())).collect();
        assert_eq!(shown(&lines, 99), ('s'..='z').map(|letter| format!("a | {letter}")).collect::<Vec<_>>());
    }

    #[test]
    fn a_long_message_keeps_both_ends() {
        let text = message(&(1..=100).map(|number| format!("{number}\n")).collect::<String>());
        assert!(text.contains("\n24\n[68 more lines are in the bundle]\n93\n") && text.ends_with("100"), "{text}");
    }
}
