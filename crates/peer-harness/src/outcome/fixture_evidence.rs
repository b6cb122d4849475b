//! The evidence that the host of a shared fixture sends to a test process.

use std::path::PathBuf;
use std::time::Duration;

use peer_base::diag::hang::HangEvidence;
use peer_base::util::sort;
use peer_report::cause::evidence::{Evidence, Exit, LostError, Panic};
use peer_report::facts::description::Description;
use peer_report::facts::line::Line;
use peer_report::problem::Problem;
use peer_report::report::{Attempt, InvalidHistory};
use serde::{Deserialize, Serialize};

use super::attempt::AttemptOutcome;

/// How many lines a test gets of the peers that went down before it began.
const MAX_LINES_BEFORE_TEST: usize = 10;

/// The part of an attempt that is about the peers of a shared fixture.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct FixtureEvidence {
    problem: Option<Problem>,
    invalid_histories: Vec<InvalidHistory>,
    has_waited: bool,
    exits: Vec<Exit>,
    panics: Vec<Panic>,
    lost_errors: Vec<LostError>,
    hang: HangEvidence,
    nodes: Vec<Description>,
    output: Vec<Line>,
    comments: Vec<String>,
    directory: Option<PathBuf>,
    took: Duration,
}

impl From<Attempt> for FixtureEvidence {
    fn from(attempt: Attempt) -> Self {
        let Attempt {
            problem,
            invalid_histories,
            evidence,
            nodes,
            output,
            comments,
            directory,
            took,
            ..
        } = attempt;
        let Evidence {
            symptom,
            exits,
            panics,
            lost_errors,
            hang,
            ..
        } = evidence.unwrap_or_default();
        let has_waited = symptom.has_waited;
        let nodes = nodes.own;
        Self {
            problem,
            invalid_histories,
            has_waited,
            exits,
            panics,
            lost_errors,
            hang,
            nodes,
            output,
            comments,
            directory,
            took,
        }
    }
}

impl From<Problem> for FixtureEvidence {
    fn from(problem: Problem) -> Self {
        Attempt {
            problem: Some(problem),
            ..Attempt::default()
        }
        .into()
    }
}

impl FixtureEvidence {
    pub(crate) fn is_skip(&self) -> bool {
        self.problem.as_ref().is_some_and(Problem::is_skip)
    }

    /// Leaves out the panics and the output from before the last `span`, and counts the time from
    /// its beginning. `age` is that of the fixture's scope.
    pub(crate) fn restrict_to_last(mut self, span: Duration, age: Duration) -> Self {
        let has_exited = |panic: &Panic| self.exits.iter().any(|exit| exit.node == panic.node);
        self.panics
            .retain(|panic| panic.before <= span || has_exited(panic));
        self.lost_errors.retain(|lost| lost.before <= span);
        let (earlier, later): (Vec<_>, Vec<_>) = self
            .output
            .into_iter()
            .partition(|line| line.at + span < age);
        let is_down = |line: &Line| {
            self.exits
                .iter()
                .any(|exit| *exit.node.name == line.node && exit.before > span)
        };
        let last_words: Vec<_> = earlier
            .into_iter()
            .rev()
            .filter(is_down)
            .take(MAX_LINES_BEFORE_TEST)
            .collect();
        let rebased = |line: Line| Line {
            at: (line.at + span).saturating_sub(age),
            ..line
        };
        Self {
            output: last_words
                .into_iter()
                .rev()
                .chain(later)
                .map(rebased)
                .collect(),
            ..self
        }
    }

    /// Leaves out the lines that are foreign to a test, with their indented continuations. A crash
    /// may have its cause in any line, so all stay after one.
    pub(crate) fn without_foreign_lines(mut self, is_foreign: impl Fn(&str) -> bool) -> Self {
        let mut is_left_out = false;
        self.output.retain(|line| {
            is_left_out =
                is_left_out && line.text.starts_with(char::is_whitespace) || is_foreign(&line.text);
            !(is_left_out && self.exits.is_empty() && self.panics.is_empty())
        });
        self
    }

    /// Returns the outcome of a hook that has failed in the host.
    pub(crate) fn into_outcome(self) -> AttemptOutcome {
        let Self {
            problem,
            invalid_histories,
            has_waited,
            exits,
            panics,
            lost_errors,
            hang,
            nodes,
            output,
            comments,
            directory,
            took,
        } = self;
        let mut evidence = Evidence {
            exits,
            panics,
            lost_errors,
            hang,
            ..Evidence::default()
        };
        evidence.symptom.has_waited = has_waited;
        let evidence = problem
            .as_ref()
            .is_some_and(Problem::may_have_cause)
            .then_some(evidence);
        let mut attempt = Attempt {
            problem,
            evidence,
            output,
            comments,
            directory,
            took,
            ..Attempt::default()
        };
        (attempt.nodes.own, attempt.invalid_histories) = (nodes, invalid_histories);
        attempt.into()
    }

    pub(crate) fn problem(&self) -> Option<Problem> {
        self.problem.clone()
    }

    /// Adds this to the outcome of a failed test that uses the fixture.
    pub(crate) fn add_to(self, attempt: &mut Attempt) {
        if attempt
            .problem
            .as_ref()
            .is_some_and(Problem::may_have_cause)
        {
            let evidence = attempt.evidence.get_or_insert_default();
            evidence.exits.extend(self.exits);
            sort::by_key(&mut evidence.exits, |exit| std::cmp::Reverse(exit.before));
            evidence.panics.extend(self.panics);
            sort::by_key(&mut evidence.panics, |panic| {
                std::cmp::Reverse(panic.before)
            });
            evidence
                .lost_errors
                .extend(self.lost_errors.into_iter().map(|lost| LostError {
                    is_shared: true,
                    ..lost
                }));
            sort::by_key(&mut evidence.lost_errors, |lost| {
                std::cmp::Reverse(lost.before)
            });
            evidence.hang.extend(self.hang);
        }
        attempt.nodes.shared.extend(self.nodes);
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
        attempt.comments.extend(
            self.directory
                .map(|it| format!("the directory of its shared servers: {}", it.display())),
        );
    }
}
