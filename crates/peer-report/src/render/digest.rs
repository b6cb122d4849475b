//! Chooses the few lines of output that the terminal shows, whether or not it has shown them live.
//!
//! They are the last distinct lines, without their own timestamps, each with the number of similar
//! lines before it on any node.

use std::collections::HashMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use peer_base::text::sanitize;
use peer_base::util::sort;

use super::shortened;
use crate::facts::line::{Line, LineKind};
use crate::foreign::backtraces::Cutter;
use crate::foreign::log_groups;
use crate::foreign::log_lines::{Level, Logged, begins_record, structured, without_time};

/// How many distinct lines of output are shown.
const LINES: usize = 8;
/// How many of the last lines are searched for those.
const SEARCHED: usize = 4_000;
/// The most lines that are added to those: the beginning of an error record, or the last faults of
/// a period.
const ADDED: usize = 4;
/// How many of the last lines of a node are searched for an error record.
const LAST_WORDS: usize = 200;

/// Returns the last lines up to the failure, with the last error record of the first `dead` node
/// that has one.
pub(super) fn of_end(all: &[Line], failed_at: Option<Duration>, dead: &[&str]) -> Vec<Line> {
    merged(
        output(all.iter(), failed_at),
        dead.iter()
            .find_map(|node| last_error(all, node))
            .unwrap_or_default(),
    )
}

/// Returns the last faults of a period, with its errors and warnings, or else with the last lines
/// up to its end.
pub(super) fn of_period(all: &[Line], period: &RangeInclusive<Duration>) -> Vec<Line> {
    let within = Vec::from_iter(all.iter().filter(|line| period.contains(&line.at)));
    let levels = log_groups::sort(within.iter().map(|line| &*line.text));
    let mut lines = output(
        within
            .iter()
            .zip(levels)
            .filter(|(_, it)| it.level > Level::Info)
            .map(|it| *it.0),
        None,
    );
    if lines.is_empty() {
        lines = output(all.iter().filter(|line| line.at <= *period.end()), None);
    }
    merged(
        lines,
        within
            .into_iter()
            .rev()
            .filter(|line| line.kind == LineKind::Fault)
            .take(ADDED)
            .collect(),
    )
}

fn merged(mut lines: Vec<Line>, mut added: Vec<&Line>) -> Vec<Line> {
    added.retain(|new| {
        !lines
            .iter()
            .any(|line| (line.at, &line.node) == (new.at, &new.node))
    });
    lines.extend(added.into_iter().map(|line| Line {
        text: readable(&sanitize::text(&line.text)),
        ..line.clone()
    }));
    sort::by_key(&mut lines, |line| line.at);
    lines
}

/// Returns the first lines of the last error that a node has logged. A report shows a panic
/// elsewhere.
fn last_error<'a>(all: &'a [Line], node: &str) -> Option<Vec<&'a Line>> {
    let own = all
        .iter()
        .filter(|it| it.node == node && it.kind == LineKind::Output && !it.text.trim().is_empty());
    let mut own = Vec::from_iter(own.rev().take(LAST_WORDS));
    own.reverse();
    let is_error = |line: &&Line| Logged::of(&line.text).level == Level::Error;
    let last = own
        .iter()
        .rposition(is_error)
        .filter(|at| !Logged::of(&own[*at].text).is_heading)?;
    // A line without a level may continue a record.
    let first = own[..=last]
        .iter()
        .rposition(|line| begins_record(&line.text))
        .filter(|at| is_error(&own[*at]));
    let (first, rest) = own[first.unwrap_or(last)..].split_first()?;
    Some(
        [first]
            .into_iter()
            .chain(rest.iter().take_while(|line| !begins_record(&line.text)))
            .take(ADDED)
            .copied()
            .collect(),
    )
}

fn readable(text: &str) -> String {
    let structured = structured(text).map(|(level, text)| format!("{level} {text}"));
    shortened::line(structured.as_deref().unwrap_or_else(|| without_time(text)))
}

/// Returns the last distinct lines up to the failure. Each stands for the similar lines before it,
/// and counts them.
fn output<'a>(all: impl Iterator<Item = &'a Line>, failed_at: Option<Duration>) -> Vec<Line> {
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
        let text = cutters
            .entry(&whole.node)
            .or_default()
            .cut(&sanitize::text(&whole.text))?;
        (!text.trim().is_empty()).then(|| Line {
            text,
            node: whole.node.clone(),
            ..**whole
        })
    };
    let mut lines: Vec<Line> = all[all.len().saturating_sub(SEARCHED)..]
        .iter()
        .filter_map(cut)
        .collect();
    let groups = log_groups::sort(lines.iter().map(|line| &*line.text));
    let (mut folded, is_short) = (
        Vec::<(usize, Line, Vec<String>)>::new(),
        lines.len() <= LINES,
    );
    while let Some(newest) = lines.pop() {
        let (group, is_full) = (groups[lines.len()].group, folded.len() == LINES);
        match folded
            .iter_mut()
            .find(|(other, line, _)| *other == group && line.kind == newest.kind && !is_short)
        {
            Some((.., similar)) => similar.push(newest.node),
            None if is_full => break,
            None => folded.push((group, newest, Vec::new())),
        }
    }
    let bound = if lines.is_empty() && all.len() > SEARCHED {
        " or more"
    } else {
        ""
    };
    let counted = |(_, last, similar): (usize, Line, Vec<String>)| {
        let whose = if similar.iter().all(|node| *node == last.node) {
            ""
        } else {
            ", also of other nodes"
        };
        let more = if similar.is_empty() {
            String::new()
        } else {
            format!("  [+{}{bound} similar{whose}]", similar.len())
        };
        Line {
            text: readable(&last.text) + &more,
            ..last
        }
    };
    folded.into_iter().rev().map(counted).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(lines: &[(&str, String)], failed_at: u64) -> Vec<String> {
        let named = |(line, (node, _)): (Line, &(&str, String))| Line {
            node: (*node).to_owned(),
            ..line
        };
        let lines = Vec::from_iter(
            of_node(lines.iter().map(|it| &*it.1))
                .into_iter()
                .zip(lines)
                .map(named),
        );
        output(lines.iter(), Some(Duration::from_secs(failed_at)))
            .iter()
            .map(ToString::to_string)
            .collect()
    }

    #[test]
    fn a_storm_is_one_line_and_what_follows_the_failure_is_left_out() {
        let mut lines = vec![("a", "2026-12-30T10:00:00.1Z  INFO elected".to_owned())];
        lines.extend((0..100).flat_map(|at| {
            [
                ("a", format!("WARN retry {at}")),
                (["a", "b"][at % 2], "tick".to_owned()),
            ]
        }));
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
        assert_eq!(storm(SEARCHED), ["a | tick  [+3999 similar]"]);
        assert_eq!(storm(SEARCHED + 1), ["a | tick  [+3999 or more similar]"]);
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

    fn of_node<'a>(texts: impl IntoIterator<Item = &'a str>) -> Vec<Line> {
        let line = |(at, text): (u64, &str)| Line {
            at: Duration::from_secs(at),
            node: "a".to_owned(),
            text: text.to_owned(),
            is_shown: true,
            kind: if text == "killed" {
                LineKind::Fault
            } else {
                LineKind::Output
            },
        };
        (0..).zip(texts).map(line).collect()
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
        let lines = of_node(["ERROR old"].into_iter().chain(record).chain(later));
        let expected = [
            "[error] GenServer Shop terminating",
            record[1],
            record[2],
            "a",
        ];
        assert_eq!(texts(of_end(&lines, None, &["a"]))[..4], expected);
        assert_eq!(texts(of_end(&lines, None, &[]))[0], "a");
    }

    #[test]
    fn a_period_shows_its_own_faults_and_warnings() {
        let lines = of_node([
            "WARN early",
            "killed",
            "WARN rolled back",
            "INFO tick",
            "killed",
            "WARN late",
        ]);
        let of = |from, to| {
            texts(of_period(
                &lines,
                &(Duration::from_secs(from)..=Duration::from_secs(to)),
            ))
        };
        assert_eq!(of(1, 3), ["killed", "WARN rolled back"]);
        assert_eq!(of(3, 3).last().unwrap(), "INFO tick");
    }
}
