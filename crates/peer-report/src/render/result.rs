//! Renders the result of a test or a hook once, for use by all report formats.
//!
//! The report of a failure has these parts, and leaves out those without content:
//!
//! 1. what is proven to have gone wrong first on a node
//! 2. the failure of the test: its source location and its error, and any invalid history that it
//!    did not get to check; then unproven findings, and the facts about the nodes
//! 3. earlier attempts
//! 4. the barriers at which the test waits, its comments, and the lasting faults that it injected
//! 5. its nodes, each with its state and its calls
//! 6. what all nodes printed, in one timeline with a mark at the failure
//! 7. the directory of the test, its bundle, and the command that reruns the test
//!
//! The full report names the directory and the bundle before the comments.

use std::fmt::Write;
use std::sync::LazyLock;

use peer_base::diag::location::Location;
use peer_base::text::secrets;
use peer_base::util::timeouts::format_duration;

use super::cause::{Cause, render_context};
use super::details::Details;
use super::failure_text::FailureText;
use super::palette::Palette;
use super::shortened::ReportLength;
use super::{findings, source_code};
use crate::cause::first_cause::{Finding, FirstCause};
use crate::cause::ranking::Diagnosis;
use crate::foreign::backtraces;
use crate::foreign::log_lines::message_pattern;
use crate::problem::Problem;
use crate::report::{Attempt, BlockedThread, CAMPAIGN_ROUNDS, CleanupFailure, Report};
use crate::verdict::{SkippedBy, TestVerdict};

/// How many lines [`RenderedReport::first_facts`] returns.
const FIRST_FACT_LINES: usize = 6;

/// Stands for the attempt of a test that did not run.
static EMPTY_ATTEMPT: LazyLock<Attempt> = LazyLock::new(Attempt::default);

/// The texts of a report.
pub struct RenderedReport<'a> {
    pub report: &'a Report,
    /// The last attempt. It is empty if the test did not run.
    pub last_attempt: &'a Attempt,
    /// The diagnosis of the last attempt.
    pub diagnosis: Diagnosis,
    /// What went wrong and where. For a flaky test, the first failure.
    pub cause: Option<String>,
    /// The cause in one line, or else the name and the verdict.
    pub headline: String,
    /// The attempts before the last one.
    pub earlier_attempts: Vec<EarlierAttempt<'a>>,
    /// The details of the last attempt.
    pub details: Details<'a>,
}

/// A failed attempt that was retried.
pub struct EarlierAttempt<'a> {
    pub attempt: &'a Attempt,
    /// What went wrong and where, followed by the threads that are still blocked.
    pub cause: String,
    /// The cause in one line.
    pub headline: String,
    length: ReportLength,
}

impl<'a> EarlierAttempt<'a> {
    fn new(report: &Report, attempt: &'a Attempt, length: ReportLength) -> Self {
        let cause = Cause::for_attempt(report, attempt);
        let mut text = render_cause(&cause, attempt, length);
        for thread in &attempt.blocked_threads {
            let _ = write!(text, "\n  {}", describe_blocked_thread(thread));
        }

        Self {
            attempt,
            cause: text,
            headline: cause.headline(),
            length,
        }
    }

    /// Renders the attempt's cause, directory and bundle. A full report also has its output.
    pub fn text(&self) -> String {
        let details = Details::new(self.attempt);
        let mut text = self.cause.clone();
        for line in details.path_lines() {
            let _ = write!(text, "\n  {line}");
        }

        if self.length == ReportLength::Full {
            for line in details.timeline_text(Palette::Plain).trim().lines() {
                let _ = write!(text, "\n  {line}");
            }
        }
        text
    }
}

impl<'a> RenderedReport<'a> {
    /// Renders the full report.
    pub fn full(report: &'a Report) -> Self {
        Self::new(report, ReportLength::Full)
    }

    /// Renders a report that is brief about each attempt that has a bundle.
    pub fn brief(report: &'a Report) -> Self {
        Self::new(report, ReportLength::Brief)
    }

    fn new(report: &'a Report, length: ReportLength) -> Self {
        // Without a bundle, the details that a brief report leaves out would be lost.
        let length_of = |attempt: &Attempt| {
            if attempt.bundle.page.is_some() {
                length
            } else {
                ReportLength::Full
            }
        };
        let (last_attempt, earlier) = report
            .attempts
            .split_last()
            .unwrap_or((&EMPTY_ATTEMPT, &[]));
        let earlier_attempts: Vec<_> = earlier
            .iter()
            .map(|attempt| EarlierAttempt::new(report, attempt, length_of(attempt)))
            .collect();

        let cause_text;
        let headline;
        if let Some(attempt) = attempt_to_explain(report) {
            let cause = Cause::for_attempt(report, attempt);
            let mut text = render_cause(&cause, attempt, length_of(attempt));
            if let Some(note) = ran_alone_note(report) {
                let _ = write!(text, "\n\n{note}");
            }
            cause_text = Some(text);
            headline = cause.headline();
        } else {
            cause_text = earlier_attempts.first().map(EarlierAttempt::text);
            headline = format!("{} {}", report.name, format_verdict(&report.verdict));
        }

        let diagnosis = last_attempt.diagnosis();
        let details = collect_details(report, last_attempt, &diagnosis, length_of(last_attempt));
        Self {
            report,
            last_attempt,
            diagnosis,
            cause: cause_text,
            headline,
            earlier_attempts,
            details,
        }
    }

    /// The headline with the labels that only the terminal gets.
    pub fn headline_for_terminal(&self) -> String {
        match attempt_to_explain(self.report) {
            Some(attempt) => Cause::for_attempt(self.report, attempt)
                .for_terminal()
                .headline(),
            None => self.headline.clone(),
        }
    }

    /// Renders the cause, followed by the threads that are still blocked.
    pub fn cause_text(&self) -> String {
        let mut text = format!("{}\n", self.cause.as_deref().unwrap_or_default());
        for thread in &self.last_attempt.blocked_threads {
            let _ = writeln!(text, "  {}", describe_blocked_thread(thread));
        }
        text
    }

    /// Renders the attempts before the last one, indented by `indent` spaces.
    pub fn earlier_attempts_text(&self, indent: usize) -> String {
        let mut text = String::new();
        for (number, earlier) in (1..).zip(&self.earlier_attempts) {
            for line in format!("attempt {number}: {}", earlier.text()).lines() {
                let _ = writeln!(text, "{:indent$}{line}", "");
            }
        }
        text
    }

    /// Renders the complete text report of a failure, starting with a heading that names the test
    /// or hook.
    pub fn failure_text(&self, palette: Palette) -> String {
        let mut text = format!("{}\n", palette.bold(self.heading()));
        text.push_str(&self.cause_text());
        if !self.earlier_attempts.is_empty() {
            let _ = write!(
                text,
                "\nearlier attempts:\n{}",
                self.earlier_attempts_text(2)
            );
        }
        text + &self.details.text(palette)
    }

    /// Returns a line such as `---- kv::get (attempt 2, round 1 of 5) ----`.
    fn heading(&self) -> String {
        let mut counters = Vec::new();
        if self.report.attempt > 1 {
            counters.push(format!("attempt {}", self.report.attempt));
        }
        if let Some(round) = describe_round(self.report) {
            counters.push(round);
        }

        let name = &self.report.name;
        if counters.is_empty() {
            format!("---- {name} ----")
        } else {
            format!("---- {name} ({}) ----", counters.join(", "))
        }
    }

    /// The first lines that follow the failure, for the list of a run's tests. There are several,
    /// because a single line could be taken for the cause.
    pub fn first_facts(&self) -> String {
        let context = render_context(&self.diagnosis);
        let lines: Vec<&str> = context
            .iter()
            .flat_map(|part| part.lines())
            .take(FIRST_FACT_LINES)
            .collect();
        self.last_attempt.labels.replace_names(&lines.join("\n"))
    }

    /// A text that is equal for failures with the same cause: the same source location in a node,
    /// or else the same kind of exit, or else the same failure at the same place.
    pub fn cause_key(&self) -> Option<String> {
        let problem = self.last_attempt.problem.as_ref()?.innermost();

        let first_finding = self
            .diagnosis
            .cause
            .as_ref()
            .and_then(FirstCause::main_finding);
        if let Some(location) = first_finding.and_then(main_location) {
            return Some(location.to_string());
        }
        if let Some(Finding::Exit(exit)) = first_finding {
            return Some(exit.description.clone());
        }
        if let Problem::UnnoticedCrash(crashes) = problem {
            return crashes.first()?.location.as_ref().map(Location::to_string);
        }

        let location = problem.location()?;
        let first_line = problem.message().lines().next()?;
        let message_pattern = message_pattern(&secrets::mask(first_line));
        Some(format!("{location}: {message_pattern}"))
    }

    /// The text that nextest should show as the reason for the failure, unless the test's own panic
    /// message says it all.
    pub fn reason_for_nextest(&self) -> Option<String> {
        let attempt = self.report.decisive_attempt()?;
        let problem = attempt.problem.as_ref().map(Problem::innermost);
        let Some(Problem::Panicked(panic)) = problem else {
            return Some(self.headline.clone());
        };
        if !attempt.has_proof() {
            return None;
        }

        // Nextest shows the last panic message as the failure reason. It includes an `Error:` line
        // only if that line directly precedes the panic message. So repeat the panic's first line
        // after the headline.
        let location = match &panic.location {
            Some(location) => location.to_string(),
            None => String::new(),
        };
        Some(format!(
            "{}\nthread '{}' panicked at {location}",
            self.headline, self.report.name
        ))
    }
}

/// Returns the attempt whose cause the report gives. There is none if the test has passed, or was
/// skipped without an attempt that says why.
fn attempt_to_explain(report: &Report) -> Option<&Attempt> {
    if report.verdict.is_ok() {
        return None;
    }
    report
        .decisive_attempt()
        .filter(|attempt| report.verdict.fails() || attempt.problem.is_some())
}

/// Renders a cause as a paragraph. A brief report shortens it, and quotes source code.
fn render_cause(cause: &Cause, attempt: &Attempt, length: ReportLength) -> String {
    if length == ReportLength::Full {
        return cause.to_string();
    }

    let text = cause.clone().shortened().for_terminal().to_string();
    locations_to_quote(attempt)
        .iter()
        .find_map(|location| source_code::insert_code(&text, location, &attempt.bundle.sources))
        .unwrap_or(text)
}

/// Returns the locations whose code a brief report may quote, in the order of preference: that of
/// the first finding, and then those of the failure.
fn locations_to_quote(attempt: &Attempt) -> Vec<Location> {
    let mut locations = Vec::new();

    let first_cause = attempt.diagnosis().cause;
    let finding_location = match first_cause.as_ref().and_then(FirstCause::main_finding) {
        Some(Finding::TestPlace(place)) => place.location.as_ref(),
        finding => finding.and_then(main_location),
    };
    if let Some(location) = finding_location {
        locations.push(location.clone());
    }

    let Some(problem) = &attempt.problem else {
        return locations;
    };
    let is_node_failure = attempt
        .evidence
        .as_ref()
        .is_some_and(|evidence| evidence.symptom.states_own_cause);
    if is_node_failure {
        // The message of the error may name a line in the node, which says more than the line of
        // the test's `?`. So the latter moves from the first position to the last.
        locations.extend(problem.locations().into_iter().skip(1));
    } else {
        locations.extend(problem.locations());
    }
    if let Some(location) = problem.location() {
        locations.push(location.clone());
    }
    locations
}

/// The most important source location of a finding in a node.
fn main_location(finding: &Finding) -> Option<&Location> {
    finding.sites().first().map(|(_node, location)| *location)
}

fn collect_details<'a>(
    report: &'a Report,
    last: &'a Attempt,
    diagnosis: &Diagnosis,
    length: ReportLength,
) -> Details<'a> {
    let mut details = Details::new(last);
    details.length = length;
    details.rerun_command = report.rerun.as_deref();
    if report.verdict.fails() {
        details.failed_at = last.failed_at;
    }

    details.comments = collect_comments(report, last, diagnosis);
    if length == ReportLength::Brief {
        for comment in &mut details.comments {
            let shortened = backtraces::shorten(comment);
            *comment = last.labels.replace_names_for_terminal(&shortened);
        }
    }
    details
}

/// Returns the comments of the last attempt. Any failures besides the main cause become comments,
/// too.
fn collect_comments(report: &Report, last: &Attempt, diagnosis: &Diagnosis) -> Vec<String> {
    let mut comments = last.comments.clone();
    comments.extend(diagnosis.asides.iter().map(findings::render_aside));
    for CleanupFailure { hook, problem } in &last.cleanup_failures {
        let failure = FailureText::for_hook(report, hook, problem);
        comments.push(Cause::without_evidence(failure).to_string());
    }

    if let Some(reason) = &last.lost_skip {
        comments.push(format!(
            "`peer::skip(\"{reason}\")` had no effect in a spawned task or thread: call it in the \
             test itself"
        ));
    }
    // The cause is then that of an earlier attempt, and does not mention the skip.
    if let Some(problem) = &last.problem
        && problem.is_skip()
        && report.verdict.fails()
    {
        let number = report.attempts.len();
        comments.push(format!("attempt {number} was skipped: {problem}"));
    }

    for comment in &mut comments {
        *comment = last.labels.replace_names(comment);
    }
    comments.extend_from_slice(&last.bundle.comments);
    comments
}

/// If a test in a sequence ran without the tests before it, returns a sentence that says so,
/// because that may be why the test failed.
fn ran_alone_note(report: &Report) -> Option<String> {
    let earlier_tests = match report.declaration()?.missing_predecessors {
        0 => return None,
        1 => "the earlier test".to_owned(),
        count => format!("the {count} earlier tests"),
    };
    Some(format!(
        "this test ran alone: nextest runs each test of a sequence in its own process, so \
         {earlier_tests} did not run here"
    ))
}

/// Describes an abandoned thread.
pub fn describe_blocked_thread(thread: &BlockedThread) -> String {
    let subject = match &thread.hook {
        Some(hook) => format!("the thread of `{hook}`"),
        None => "its thread".to_owned(),
    };
    let waited = format_duration(thread.after);
    format!(
        "{subject} was still blocked after {waited} and was abandoned: it can no longer start or \
         call nodes"
    )
}

/// Says which round this is, if the test is repeated.
pub fn describe_round(report: &Report) -> Option<String> {
    match report.rounds {
        CAMPAIGN_ROUNDS => Some(format!("round {} of a campaign", report.round)),
        1 => None,
        rounds => Some(format!("round {} of {rounds}", report.round)),
    }
}

/// The verdict as it appears in a test's result line, in libtest's wording.
pub fn format_verdict(verdict: &TestVerdict) -> String {
    match verdict {
        TestVerdict::Passed => "ok".to_owned(),
        TestVerdict::Flaky { attempt } => format!("ok (flaky: passed on attempt {attempt})"),
        TestVerdict::Failed => "FAILED".to_owned(),
        TestVerdict::TimedOut(limit) => {
            format!("FAILED (timed out after {})", format_duration(*limit))
        }
        TestVerdict::Infrastructure => "FAILED (infrastructure)".to_owned(),
        TestVerdict::Leaked => "FAILED (leaked)".to_owned(),
        TestVerdict::Crashed => "FAILED (crashed)".to_owned(),
        TestVerdict::Interrupted => "FAILED (interrupted)".to_owned(),
        TestVerdict::Ignored(_) | TestVerdict::Skipped(_) => match skip_reason(verdict) {
            Some(reason) => format!("ignored, {reason}"),
            None => "ignored".to_owned(),
        },
    }
}

/// Why a test was skipped. The reason is joined into one line, because a second line could be
/// mistaken for another test's result.
pub fn skip_reason(verdict: &TestVerdict) -> Option<String> {
    let reason = match verdict {
        TestVerdict::Ignored(reason) => reason.clone(),
        TestVerdict::Skipped(SkippedBy::Sequence(test)) => {
            format!("`{test}` failed earlier in the sequence")
        }
        TestVerdict::Skipped(SkippedBy::Init(hook)) => format!("`{hook}` failed"),
        _ => return None,
    };

    let lines: Vec<&str> = reason
        .split(['\n', '\r'])
        .map(str::trim)
        .filter(|line| !line.is_empty())
        .collect();
    (!lines.is_empty()).then(|| lines.join("; "))
}
