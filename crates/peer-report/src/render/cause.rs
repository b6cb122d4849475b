//! Renders what went wrong in an attempt and where, as a paragraph and as a one-line headline.
//!
//! Only a proof precedes the test's own failure. All other evidence follows the failure as its
//! context, and is not in the headline.
//!
//! ```text
//! `a` panicked at src/kv.rs:7:5: no disk                   <- the proven cause
//! 0.250s later, peer test `get` failed at kv.rs:9:5:       <- the failure
//!   connection refused
//! the test's last faults: `b` stopped at 4.000s            <- the context
//! ```

use std::fmt;
use std::ops::Range;
use std::time::Duration;

use peer_base::diag::location::Location;
use peer_base::text::truncate;

use super::failure_text::FailureText;
use super::shortened::CUT_MARK;
use super::{facts, findings, shortened};
use crate::cause::first_cause::FirstCause;
use crate::cause::ranking::Diagnosis;
use crate::facts::labels::{Labels, is_compared_value};
use crate::foreign::backtraces;
use crate::phrases::format_seconds;
use crate::report::{Attempt, InvalidHistory, Report, ReportUnit};

/// The maximum number of message lines that a headline includes after the first line.
const MAX_CONTINUATION_LINES: usize = 4;

/// How the messages of `assert!` and `assert_eq!` begin.
const ASSERTION_BEGINNINGS: [&str; 2] = ["assertion failed: ", "assertion `left "];

/// What went wrong in an attempt. It is displayed as a paragraph.
#[derive(Clone, Debug, Default)]
pub(super) struct Cause {
    /// What is proven to have gone wrong on a node before the test or hook failed.
    proven: Option<FirstCause>,
    failure: FailureText,
    /// The source location that the subject of `failure` names.
    location: Option<Location>,
    /// The panics of the threads and tasks of a plain test.
    background_panics: Vec<FailureText>,
    /// The histories that were found to be invalid after the failure.
    invalid_histories: Vec<InvalidHistory>,
    /// The findings and facts that follow the failure, because they prove nothing about it.
    context: Vec<String>,
    labels: Labels,
    /// Whether the names without backquotes get labels, too.
    is_for_terminal: bool,
}

impl Cause {
    /// Combines the failure of an attempt with the diagnosis of its evidence.
    pub(super) fn for_attempt(report: &Report, attempt: &Attempt) -> Self {
        let diagnosis = attempt.diagnosis();
        let mut problem = attempt.problem.clone();
        if diagnosis.cause.as_ref().is_some_and(FirstCause::is_hang) {
            // A longer time limit does not help if a node hangs.
            problem = problem.map(|problem| problem.without_timeout_hint());
        }

        let failure = match (&report.unit, &problem) {
            (ReportUnit::Test(test), problem) => {
                FailureText::for_test(report, test, problem.as_ref())
            }
            (ReportUnit::PlainTest, Some(problem)) => {
                FailureText::for_plain_test(&report.name, problem)
            }
            (ReportUnit::Hook, Some(problem)) => {
                FailureText::for_hook(report, &report.name, problem)
            }
            (_, None) => FailureText::default(),
        };
        let background_panics = attempt
            .background_panics
            .iter()
            .filter_map(FailureText::for_background_panic)
            .collect();
        Self {
            background_panics,
            labels: attempt.labels.clone(),
            is_for_terminal: false,
            proven: diagnosis.proven_cause().cloned(),
            failure,
            location: problem.and_then(|problem| problem.location().cloned()),
            invalid_histories: attempt.invalid_histories.clone(),
            context: render_context(&diagnosis),
        }
    }

    pub(super) fn without_evidence(failure: FailureText) -> Self {
        Self {
            failure,
            ..Self::default()
        }
    }

    /// Cuts the backtraces to the user's frames, and a long message to its beginning and its end.
    pub(super) fn shortened(mut self) -> Self {
        for history in &mut self.invalid_histories {
            history.explanation = shortened::shorten_message(&history.explanation);
        }

        let failure = &mut self.failure;
        failure.message = shortened::shorten_message(&failure.message);
        failure.backtrace = failure.backtrace.as_deref().and_then(shorten_backtrace);
        for panic in &mut self.background_panics {
            panic.message = shortened::shorten_message(&panic.message);
        }
        self
    }

    /// Also gives labels to the names without backquotes.
    pub(super) fn for_terminal(mut self) -> Self {
        self.is_for_terminal = true;
        self
    }

    fn label(&self, text: &str) -> String {
        if self.is_for_terminal {
            self.labels.replace_names_for_terminal(text)
        } else {
            self.labels.replace_names(text)
        }
    }

    /// Labels a message up to its failed assertion, if it has one. Other libraries print the
    /// compared values in their own layout, such as a diff.
    fn label_message(&self, message: &str) -> String {
        let starts = ASSERTION_BEGINNINGS
            .iter()
            .filter_map(|beginning| message.find(beginning));
        let (before, assertion) = message.split_at(starts.min().unwrap_or(message.len()));
        self.label(before) + assertion
    }

    /// Says in one line what went wrong and where, for nextest and JUnit. Marks each place at which
    /// it leaves out a part of a message.
    pub(super) fn headline(&self) -> String {
        let mut headline = String::new();
        if let Some(proven) = &self.proven
            && let Some(summary) = findings::render_in_one_line(proven)
        {
            headline = format!("{summary}; {}", format_delay(proven.time_before_failure()));
        }
        headline.push_str(&self.failure.subject.replace('\n', "; "));
        headline = self.label(&headline);

        let message = match &self.failure.headline_message {
            Some(message) => self.label_message(message),
            None => self.label_message(&self.failure.message),
        };
        let lines: Vec<&str> = message.trim().lines().map(str::trim).collect();
        let Some((first_line, later_lines)) = lines.split_first() else {
            return headline;
        };
        headline.push_str(": ");
        headline.push_str(&self.without_repeated_location(first_line));

        let paragraph_length = later_lines
            .iter()
            .take_while(|line| !line.is_empty())
            .count();
        let mut shown = continuation_lines(first_line, &later_lines[..paragraph_length]);
        shown.end = shown.end.min(shown.start + MAX_CONTINUATION_LINES);
        if shown.start > 0 {
            headline.push_str(CUT_MARK);
        }
        for line in &later_lines[shown.clone()] {
            let separator = if headline.ends_with(':') { " " } else { "; " };
            headline.push_str(separator);
            headline.push_str(line);
        }
        if shown.end < later_lines.len() {
            headline.push_str(CUT_MARK);
        }
        headline
    }

    /// Removes the location that the subject already has from a line of the message. The error of
    /// `eventually`, for example, begins with that location.
    fn without_repeated_location(&self, line: &str) -> String {
        match &self.location {
            Some(location) => line.replacen(&format!(" at {location} "), " ", 1),
            None => line.to_owned(),
        }
    }
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(proven) = &self.proven {
            writeln!(f, "{}", self.label(&findings::render_first_cause(proven)))?;
            if findings::is_one_event(proven) {
                f.write_str(&format_delay(proven.time_before_failure()))?;
            }
        }

        f.write_str(&self.label(&self.failure.subject))?;
        if !self.failure.message.is_empty() {
            let message = self.label_message(&self.failure.message);
            write!(f, ":\n{}", truncate_and_indent(&message))?;
        }
        if let Some(backtrace) = &self.failure.backtrace {
            write!(f, "\n  backtrace:\n{}", backtrace.trim_end())?;
        }
        for panic in &self.background_panics {
            let message = self.label_message(&panic.message);
            write!(f, "\n{}:\n{}", panic.subject, truncate_and_indent(&message))?;
        }

        for InvalidHistory { file, explanation } in &self.invalid_histories {
            write!(
                f,
                "\nthe test did not get to check `{file}`, which is invalid so far:\n{}",
                truncate_and_indent(&self.label(explanation))
            )?;
        }
        for part in &self.context {
            write!(f, "\n{}", self.label(part))?;
        }
        Ok(())
    }
}

/// Renders what follows the failure: the findings if none of them is a proof, the defects that do
/// not explain the failure, and the facts about the nodes.
pub(crate) fn render_context(diagnosis: &Diagnosis) -> Vec<String> {
    let mut parts = Vec::new();
    if let Some(cause) = &diagnosis.cause
        && diagnosis.proven_cause().is_none()
    {
        parts.push(findings::render_first_cause(cause));
    }
    for bystander in &diagnosis.bystanders {
        parts.push(findings::render_bystander(bystander));
    }
    if let Some(missing) = &diagnosis.missing_actors {
        parts.push(findings::render_missing_actors(missing));
    }
    parts.extend(facts::render_facts(&diagnosis.facts));
    parts
}

/// Says how long after the proven cause the test failed. An ongoing cause, such as a deadlock, has
/// no `delay`.
fn format_delay(delay: Option<Duration>) -> String {
    match delay {
        Some(delay) => format!("{} later, ", format_seconds(delay)),
        None => String::new(),
    }
}

/// Chooses those `later_lines` of a message that complete its first line, and so belong in the
/// headline.
///
/// The message may come from any library, so the choice uses only its layout:
///
/// ```text
/// the first line announces a list:      the last labelled part is a list:     `assert_eq!`:
///   these keys differ:                    timed out after 3s                    not equal
/// >   a                                     arrived:                          >   left: 1
/// >   b                                       the test                        >  right: 2
///                                       >   missing:                            and so on
///                                       >     `n-1`: idle
/// ```
fn continuation_lines(first_line: &str, later_lines: &[&str]) -> Range<usize> {
    if first_line.ends_with(':') {
        return 0..later_lines.len();
    }

    // Of several labelled parts, the last is the conclusion if it announces a list.
    if let Some(last_part) = later_lines.iter().rposition(|line| is_labelled(line))
        && later_lines[last_part].ends_with(':')
    {
        return last_part..later_lines.len();
    }

    let compared_values = later_lines
        .iter()
        .take_while(|line| is_compared_value(line))
        .count();
    0..compared_values
}

/// Whether a line begins with one word and a colon, such as `missing:`. A hint does not count.
fn is_labelled(line: &str) -> bool {
    line.split_once(':')
        .is_some_and(|(word, _)| word != "help" && word.chars().all(char::is_alphabetic))
}

/// Cuts a backtrace to the user's frames. Returns `None` if at most one frame remains, because that
/// is the line of the panic, which the subject has.
fn shorten_backtrace(frames: &str) -> Option<String> {
    // `shorten` recognizes a backtrace by its heading.
    let with_heading = backtraces::shorten(&format!("  backtrace:\n{frames}"));
    let (_heading, user_frames) = with_heading.split_once('\n')?;
    (user_frames.lines().count() > 1).then(|| user_frames.to_owned())
}

fn truncate_and_indent(text: &str) -> String {
    truncate::omit_middle(text)
        .lines()
        .map(|line| format!("  {line}"))
        .collect::<Vec<_>>()
        .join("\n")
}

#[cfg(test)]
mod tests {
    use peer_base::diag::node_id::NodeId;

    use super::*;

    #[test]
    fn the_terminal_gets_labels_everywhere_except_in_an_assertion() {
        let assertion = "assertion `left == right` failed\n  left: `kv-2-7`\n right: kv-2-7: up";
        let message = format!("`Err` value: kv-2-7: leaked process 9\n{assertion}");
        let mut cause = Cause::without_evidence(FailureText::new("a", message));
        cause.context.push("kv-2-7: no disk".to_owned());
        cause.labels.add(&NodeId::named("kv-2-7"), "kv");
        assert_eq!(cause.to_string().matches("kv-2-7").count(), 4);

        let text = cause.for_terminal().to_string();
        for part in ["kv: leaked", "kv: no disk", "`kv-2-7`", "kv-2-7: up"] {
            assert!(text.contains(part), "{text}");
        }
    }

    #[test]
    fn the_headline_says_where_and_what() {
        let headline =
            |message: &str| Cause::without_evidence(FailureText::new("a", message)).headline();
        assert_eq!(
            (headline(""), headline("no disk\nnor tape\n")),
            ("a".to_owned(), "a: no disk ..".to_owned())
        );
        assert_eq!(headline("no disk\n\n"), "a: no disk");
        assert_eq!(headline("\nb:\n  1\n\nc"), "a: b: 1 ..");
        assert_eq!(
            headline("b:\n  1\n  2:\n  3\n  4\n  5"),
            "a: b: 1; 2: 3; 4 ..",
            "four lines at most"
        );
        let assertion = "not equal: no copy\n  left: None\n right: Some(1)\nand so on";
        assert_eq!(
            headline(assertion),
            "a: not equal: no copy; left: None; right: Some(1) .."
        );
        let barrier = "timed out after 3s\n  arrived:\n    the test\n  missing:\n    `n-1`: idle";
        assert_eq!(
            headline(barrier),
            "a: timed out after 3s ..; missing: `n-1`: idle"
        );
        assert_eq!(
            headline("timed out\narrived:\n  the test\nmissing: 1 of 2 parties; all have arrived"),
            "a: timed out .."
        );
    }
}
