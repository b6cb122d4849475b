//! The evidence that a fixture process sends to a test process.
//!
//! Many tests use the servers of a fixture process, so each gets only the evidence that concerns
//! it.

use std::cmp::Reverse;
use std::path::PathBuf;
use std::time::Duration;

use peer_base::diag::hang::HangEvidence;
use peer_base::util::sort;
use peer_report::cause::evidence::{Evidence, Exit, LostError, Panic};
use peer_report::cause::node_facts::LogFacts;
use peer_report::facts::crash::Crash;
use peer_report::facts::description::PeerDescription;
use peer_report::facts::files::LogFile;
use peer_report::facts::line::Line;
use peer_report::problem::Problem;
use peer_report::report::{Attempt, InvalidHistory};
use serde::{Deserialize, Serialize};

use super::attempt::AttemptOutcome;

/// How many lines a test gets of the peers that went down before it began.
const MAX_LINES_BEFORE_TEST: usize = 10;

/// The part of an attempt that is about the peers of a fixture process.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct SharedEvidence {
    problem: Option<Problem>,
    invalid_histories: Vec<InvalidHistory>,
    /// Whether the problem is that something did not happen in time.
    has_timed_out: bool,
    exits: Vec<Exit>,
    panics: Vec<Panic>,
    lost_errors: Vec<LostError>,
    hang: HangEvidence,
    /// The messages that the report of a failed hook lists. A test finds its own in `output`.
    logs: LogFacts,
    log_files: Vec<LogFile>,
    nodes: Vec<PeerDescription>,
    crashes: Vec<Crash>,
    output: Vec<Line>,
    comments: Vec<String>,
    directory: Option<PathBuf>,
    took: Duration,
}

impl From<Attempt> for SharedEvidence {
    fn from(mut attempt: Attempt) -> Self {
        // A report repeats the lines that were shown live, because another process may have shown
        // them, among those of other tests.
        for line in &mut attempt.output {
            line.is_shown = false;
        }

        let evidence = attempt.evidence.unwrap_or_default();
        Self {
            problem: attempt.problem,
            invalid_histories: attempt.invalid_histories,
            has_timed_out: evidence.symptom.has_timed_out,
            exits: evidence.exits,
            panics: evidence.panics,
            lost_errors: evidence.lost_errors,
            hang: evidence.hang,
            logs: evidence.facts.logs,
            log_files: evidence.facts.log_files,
            nodes: attempt.nodes.own,
            crashes: attempt.bundle.crashes,
            output: attempt.output,
            comments: attempt.comments,
            directory: attempt.directory,
            took: attempt.took,
        }
    }
}

impl From<Problem> for SharedEvidence {
    fn from(problem: Problem) -> Self {
        Attempt {
            problem: Some(problem),
            ..Attempt::default()
        }
        .into()
    }
}

impl SharedEvidence {
    pub(crate) fn is_skip(&self) -> bool {
        self.problem.as_ref().is_some_and(Problem::is_skip)
    }

    /// Leaves out what happened before the test began, `test_age` ago. The times of the output
    /// count from the start of the fixture process, `process_age` ago, and are changed to count
    /// from the start of the test.
    pub(crate) fn restrict_to_last(mut self, test_age: Duration, process_age: Duration) -> Self {
        // An older panic stays if its node has exited, because it may explain that exit.
        let has_exited = |panic: &Panic| self.exits.iter().any(|exit| exit.node == panic.node);
        self.panics
            .retain(|panic| panic.time_before_failure <= test_age || has_exited(panic));
        self.lost_errors
            .retain(|lost| lost.time_before_failure <= test_age);

        // On the output's time scale, the test began at `process_age - test_age`. That is negative
        // if the test is older than that process, so `test_age` is added to the lines instead.
        let is_before_test = |line: &Line| line.at + test_age < process_age;

        // Of the earlier output, keep only the last lines of the peers that were already down.
        let (before_test, during_test): (Vec<_>, Vec<_>) =
            self.output.into_iter().partition(is_before_test);
        let was_already_down = |line: &Line| {
            self.exits
                .iter()
                .any(|exit| *exit.node.name == line.node && exit.time_before_failure > test_age)
        };
        let last_words: Vec<_> = before_test
            .into_iter()
            .rev()
            .filter(was_already_down)
            .take(MAX_LINES_BEFORE_TEST)
            .collect();

        self.output = last_words.into_iter().rev().chain(during_test).collect();
        let to_test_time = |time: Duration| (time + test_age).saturating_sub(process_age);
        for line in &mut self.output {
            line.at = to_test_time(line.at);
        }
        for crash in &mut self.crashes {
            let spawned_at = to_test_time(*crash.lifetime.start());
            crash.lifetime = spawned_at..=to_test_time(*crash.lifetime.end());
            crash.at = to_test_time(crash.at);
        }
        self
    }

    /// Leaves out the lines that are about other tests, with their indented continuations. After a
    /// crash, all lines stay, because any of them may show its cause.
    pub(crate) fn without_foreign_lines(mut self, is_foreign: impl Fn(&str) -> bool) -> Self {
        if !self.exits.is_empty() || !self.panics.is_empty() {
            return self;
        }

        let mut is_left_out = false;
        for line in std::mem::take(&mut self.output) {
            let continues_foreign_line = is_left_out && line.text.starts_with(char::is_whitespace);
            is_left_out = continues_foreign_line || is_foreign(&line.text);
            if !is_left_out {
                self.output.push(line);
            }
        }
        self
    }

    /// Returns the outcome of a hook that has failed in the fixture process.
    pub(crate) fn into_outcome(self) -> AttemptOutcome {
        let mut attempt = Attempt {
            problem: self.problem,
            invalid_histories: self.invalid_histories,
            output: self.output,
            comments: self.comments,
            directory: self.directory,
            took: self.took,
            ..Attempt::default()
        };
        attempt.nodes.own = self.nodes;
        attempt.bundle.crashes = self.crashes;

        if attempt
            .problem
            .as_ref()
            .is_some_and(Problem::may_have_cause)
        {
            let mut evidence = Evidence {
                exits: self.exits,
                panics: self.panics,
                lost_errors: self.lost_errors,
                hang: self.hang,
                ..Evidence::default()
            };
            evidence.symptom.has_timed_out = self.has_timed_out;
            evidence.facts.logs = self.logs;
            evidence.facts.log_files = self.log_files;
            attempt.evidence = Some(evidence);
        }
        attempt.into()
    }

    pub(crate) fn problem(&self) -> Option<Problem> {
        self.problem.clone()
    }

    /// Adds this to the outcome of a failed test that uses the fixture process.
    pub(crate) fn add_to(self, attempt: &mut Attempt) {
        if attempt
            .problem
            .as_ref()
            .is_some_and(Problem::may_have_cause)
        {
            let evidence = attempt.evidence.get_or_insert_default();
            evidence.exits.extend(self.exits);
            evidence.panics.extend(self.panics);
            for mut lost in self.lost_errors {
                lost.is_shared = true;
                evidence.lost_errors.push(lost);
            }
            evidence.hang.extend(self.hang);

            // The oldest events come first.
            sort::by_key(&mut evidence.exits, |exit| {
                Reverse(exit.time_before_failure)
            });
            sort::by_key(&mut evidence.panics, |panic| {
                Reverse(panic.time_before_failure)
            });
            sort::by_key(&mut evidence.lost_errors, |lost| {
                Reverse(lost.time_before_failure)
            });
        }

        attempt.nodes.shared.extend(self.nodes);
        attempt.bundle.crashes.extend(self.crashes);
        attempt.output.extend(self.output);
        sort::by_key(&mut attempt.output, |line| line.at);
        attempt.invalid_histories.extend(self.invalid_histories);

        attempt.comments.extend(self.comments);
        if matches!(self.problem, Some(Problem::UnnoticedCrash(_))) {
            attempt.comments.push(
                "a test that is meant to crash a shared server needs its own server instead"
                    .to_owned(),
            );
        }
        if let Some(directory) = self.directory {
            attempt.comments.push(format!(
                "the directory of its shared servers: {}",
                directory.display()
            ));
        }
    }
}
