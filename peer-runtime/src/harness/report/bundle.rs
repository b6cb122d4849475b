//! Writes a bundle, which is a directory of evidence, for each failed attempt. Also lists all results in the index of
//! the run.

mod node_facts;
mod summary;
mod timeline;

use std::collections::HashMap;
use std::path::PathBuf;

use peer_base::util::setting;
use peer_base::util::truncate;

use self::summary::Summary;
use self::timeline::Timeline;
use super::render::nodes::seconds;
use super::render::palette::Palette;
use super::render::result::{Rendered, skip_reason};
use super::render::short_names::local;
use super::{json, plain};
use crate::harness::bundle::{self, Bundle, Core, github, index};
use crate::harness::declare::BodyError;
use crate::harness::event::Finished;
use crate::harness::outcome::{AttemptOutcome, Peers, Problem, Verdict};
use crate::harness::running;
use crate::origin::{Description, Snapshot};
use crate::scope::Line;

/// The maximum number of bytes of output in a bundle. The newest lines are kept.
const OUTPUT: usize = 4 << 20;
/// The maximum length of a headline in a list of failed tests, in bytes.
const HEADLINE: usize = 500;

/// Writes the bundles of a run.
#[derive(Default)]
pub(super) struct Bundles {
    /// For each test that is being retried, the bundle pages of its failed attempts.
    retried: HashMap<String, Vec<Option<PathBuf>>>,
}

impl Bundles {
    /// Writes the bundle of a failed attempt that will be retried.
    pub(super) fn retried(&mut self, finished: &Finished) {
        let pages = self.retried.entry(finished.name.clone()).or_default();
        let mut result = Rendered { attempt: pages.len() + 1, ..Rendered::of(finished) };
        plain::problems(&record(&mut result, true));
        pages.push(result.details.bundle);
    }

    /// Renders a result, including the paths of the HTML pages in its attempts' bundles. If the last attempt failed,
    /// writes that attempt's bundle first.
    pub(super) fn rendered<'a>(&mut self, finished: &'a Finished) -> Rendered<'a> {
        let mut result = Rendered::of(finished);
        let pages = self.retried.remove(&finished.name).unwrap_or_default();
        result.earlier.iter_mut().zip(pages).for_each(|(earlier, page)| earlier.bundle = page);
        let problems = record(&mut result, false);
        if finished.verdict.fails() {
            result.details.comments.extend(problems);
        } else {
            plain::problems(&problems);
        }
        result
    }
}

/// Writes a bundle for each attempt that is still running when the process exits. `why` is reported as the failure.
pub(super) fn of_exit(why: &str) {
    for running in running::attempts() {
        let scope = &running.scope;
        let mut outcome = AttemptOutcome {
            problem: Some(Problem::Returned(BodyError::other(why.to_owned()))),
            took: running.since.elapsed(),
            peers: Peers::of(scope),
            labels: scope.labels(),
            output: scope.output(scope.outer(), false),
            comments: scope.comments(),
            directory: scope.directory(),
            ..AttemptOutcome::default()
        };
        outcome.keep_files(scope);
        let finished = Finished::new(&running.name, None, Verdict::Failed, vec![outcome]);
        let mut result = Rendered::of(&finished);
        let mut lines = record(&mut result, false);
        lines.extend(result.details.bundle.map(|page| format!("`{}`: its bundle: {}", running.name, page.display())));
        plain::problems(&lines);
    }
}

/// Writes a bundle if the attempt failed, and adds the attempt to the run's index. Returns a message for each write
/// error.
fn record(result: &mut Rendered<'_>, is_retried: bool) -> Vec<String> {
    let finished = result.finished;
    let fails = finished.verdict.fails();
    // Libtest and nextest do not tell this crate about ignored tests. For consistency, the index omits ignored tests
    // under every runner.
    let is_ignored = finished.attempts.is_empty() && finished.test.is_some_and(|test| test.ignore.is_some());
    if !bundle::is_wanted() || is_ignored || finished.test.is_none() && !fails {
        return Vec::new();
    }
    let problem = if fails { write_last(result, is_retried) } else { None };
    problem.into_iter().chain(list(result)).collect()
}

/// Writes the bundle of the last attempt, and stores the path of its page in `result`. Returns an error message if
/// writing fails.
pub(super) fn write_last(result: &mut Rendered<'_>, is_retried: bool) -> Option<String> {
    let (last, output) = (result.finished.attempts.last()?, result.details.output);
    (result.details.output, result.details.repeats) = (newest(output), true);
    let problem = write(result, last, is_retried).err();
    (result.details.output, result.details.repeats) = (output, false);
    problem
}

/// Adds the result to the run's index and to the GitHub job summary. Returns a message for each write error.
pub(super) fn list(result: &Rendered<'_>) -> Vec<String> {
    let (finished, mut problems) = (result.finished, Vec::new());
    let fails = finished.verdict.fails();
    let own = finished.test.filter(|test| test.retries > 0).map(|test| (result.attempt, test.retries as usize + 1));
    let round = (finished.rounds > 1).then_some((finished.round as usize, finished.rounds as usize));
    let attempts = [("round", round), ("attempt", own), ("nextest attempt", nextest_attempt())];
    let attempts = attempts.iter().filter_map(|(what, at)| at.map(|(number, of)| format!("{what} {number} of {of}")));
    let is_retry = result.attempt > 1 || nextest_attempt().is_some_and(|(number, _)| number > 1);
    let headline = if fails { result.headline.clone() } else { skip_reason(&finished.verdict).unwrap_or_default() };
    let headline =
        if headline.len() > HEADLINE { format!("{} …", truncate::start(&headline, HEADLINE)) } else { headline };
    let entry = index::IndexEntry {
        name: &finished.name,
        verdict: if is_retry && finished.verdict.is_ok() { "flaky" } else { json::words(&finished.verdict).1 },
        attempt: attempts.collect::<Vec<_>>().join(", "),
        is_retry,
        took: result.took,
        headline: &Palette::Plain.sanitize(&headline),
        page: result.details.bundle.as_deref(),
    };
    // Report a failure to update the index only if the attempt has a bundle, which the index should link to. For an
    // attempt without a bundle, the missing row only makes the totals in the index incomplete.
    if let (Err(error), Some(_)) = (index::add(&entry), entry.page) {
        problems.push(format!("cannot add the result to the run's index: {error}"));
    }
    problems.extend(github::add(&entry).err());
    problems
}

/// If nextest is configured to retry, returns the number of the current attempt and the maximum number of attempts.
fn nextest_attempt() -> Option<(usize, usize)> {
    let number = |name| setting::text(name)?.parse().ok();
    number("NEXTEST_ATTEMPT").zip(number("NEXTEST_TOTAL_ATTEMPTS")).filter(|(_, of)| *of > 1)
}

/// Returns as many of the last lines of `output` as fit into a bundle.
fn newest(output: &[Line]) -> &[Line] {
    let mut room = OUTPUT;
    let fits = |line: &&Line| room.checked_sub(line.bytes()).map(|rest| room = rest).is_some();
    &output[output.len() - output.iter().rev().take_while(fits).count()..]
}

/// Writes the bundle, and adds its page to the result.
fn write(result: &mut Rendered<'_>, last: &AttemptOutcome, is_retried: bool) -> Result<(), String> {
    let nodes: Vec<_> = last.peers.listed().map(Snapshot::footprint).collect();
    let seen = last.files.as_ref().map_or(&[][..], |files| &files.cores);
    let cores: Vec<Core> = nodes.iter().filter_map(|node| Core::of(node, seen)).collect();
    for Core { node, command, .. } in &cores {
        result.details.comments.extend(command.iter().map(|command| format!("core file of `{node}`: {command}")));
    }
    let directory = Bundle::directory(&result.finished.name, is_retried.then_some(result.attempt))?;
    result.details.comments.extend(last.replay.iter().map(|replay| replay.text(&directory)));
    let details = &result.details;
    let mut reports =
        vec![("report.txt".to_owned(), result.failure(Palette::Plain)), ("stacks.txt".to_owned(), last.peers.places())];
    let dumps = details.nodes.all().filter_map(|(node, _)| crash_dump(node, details.output, &cores));
    reports.extend((1..).zip(dumps).map(|(number, (node, dump))| (bundle::crash_dump_name(number, node), dump)));
    reports.retain(|(_, text)| !text.is_empty());
    reports.iter_mut().for_each(|(_, text)| *text = Palette::Plain.sanitize(text).into_owned());
    let timeline = Timeline::of(result, last, &nodes);
    let summary = Summary {
        result,
        last,
        failed_at: timeline.failed_at,
        reports: &reports,
        nodes: &nodes,
        cores: &cores,
        is_retried,
        nextest_attempt: nextest_attempt().map(|(number, _)| number),
    };
    let bundle = Bundle {
        name: &result.finished.name,
        summary: summary.json(),
        timeline: timeline.json(),
        reports,
        attachments: &last.attachments,
        files: last.files.as_ref(),
    };
    result.details.bundle = Some(bundle.write(&directory)?);
    (1..).zip(&cores).try_for_each(|(number, core)| core.copy(&directory, number))
}

/// If the node crashed, returns its name and the text of its crash dump.
fn crash_dump<'a>(node: &'a Description, output: &[Line], cores: &[Core]) -> Option<(&'a str, String)> {
    let (why, name) = (node.crash.as_ref()?, local(&node.node));
    let lines = output.iter().filter(|line| local(&line.node) == name);
    let lines: String = lines.map(|line| format!("{:>9} {}\n", seconds(line.at), line.text)).collect();
    // A group's node may have printed nothing during this test. In that case use its full description, which includes
    // its last lines of output.
    let rest = if lines.is_empty() { node.to_string() } else { format!("{}\noutput:\n{lines}", node.head()) };
    let core = cores.iter().find(|core| core.node == name);
    let core =
        core.map(|Core { command: Ok(text) | Err(text), .. }| format!("\ncore file: {text}\n")).unwrap_or_default();
    Some((name, format!("{name} went down: {why}\n\n{rest}\n{}{core}", node.crash_details)))
}
