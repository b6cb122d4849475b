//! Renders the result of a test or a hook once, for use by all report formats.

#[cfg(feature = "harness")]
use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use peer_base::util::timeouts;

use super::cause::Cause;
use super::findings;
use super::nodes::{Described, Details};
use super::notes::blocked;
use super::palette::Palette;
use crate::diag::labels::Labels;
use crate::harness::event::Finished;
use crate::harness::outcome::{AttemptOutcome, FirstCause, Peers, SkippedBy, Verdict};
use crate::harness::plan::before_in_sequence;
use crate::harness::rerun::{self, Ignored};
use crate::harness::runner;
use crate::origin::Snapshot;
use crate::scope::Line;

/// A result of a test or a hook.
pub(crate) struct Rendered<'a> {
    pub(crate) finished: &'a Finished,
    /// The number of the last attempt, from 1.
    pub(crate) attempt: usize,
    /// The duration of the last attempt.
    #[cfg_attr(not(feature = "harness"), allow(dead_code, reason = "only `peer::main!()` shows it"))]
    pub(crate) took: Duration,
    /// What went wrong and where. For a flaky test, the first failure.
    pub(crate) cause: Option<String>,
    /// The cause in one line.
    pub(crate) headline: String,
    /// The attempts before the last one.
    pub(crate) earlier: Vec<Earlier<'a>>,
    /// The details of the last attempt.
    pub(crate) details: Details<'a>,
    /// The threads of the last attempt that were abandoned.
    pub(crate) blocked: Vec<String>,
}

/// A failed attempt that was retried.
#[cfg_attr(not(feature = "harness"), allow(dead_code, reason = "only `peer::main!()` shows every field"))]
pub(crate) struct Earlier<'a> {
    pub(crate) verdict: Verdict,
    pub(crate) cause: String,
    pub(crate) headline: String,
    pub(crate) directory: Option<&'a Path>,
    /// The path of the HTML page in the attempt's bundle.
    pub(crate) bundle: Option<PathBuf>,
    /// The last lines that the attempt's peers printed.
    pub(crate) output: &'a [Line],
    labels: &'a Labels,
}

impl Earlier<'_> {
    /// Renders the attempt's cause, directory, bundle and output.
    pub(crate) fn text(&self) -> String {
        let directory = self.directory.map(|directory| format!("\n  its directory: {}", directory.display()));
        let bundle = self.bundle.as_ref().map(|page| format!("\n  its bundle: {}", page.display()));
        let output =
            Details { output: self.output, labels: self.labels.clone(), ..Details::default() }.timeline(Palette::Plain);
        let output = output.trim().lines().map(|line| format!("\n  {line}"));
        self.cause.clone() + &directory.unwrap_or_default() + &bundle.unwrap_or_default() + &output.collect::<String>()
    }
}

impl<'a> Rendered<'a> {
    pub(crate) fn of(finished: &'a Finished) -> Self {
        let (last, before) =
            finished.attempts.split_last().map_or((None, &[][..]), |(last, before)| (Some(last), before));
        let earlier: Vec<Earlier<'a>> = before.iter().map(|attempt| earlier(finished, attempt)).collect();
        let decisive = finished.decisive().filter(|attempt| finished.verdict.fails() || attempt.problem.is_some());
        let cause =
            decisive.filter(|_| !finished.verdict.is_ok()).map(|attempt| (cause(finished, attempt), &attempt.labels));
        let text = match &cause {
            Some((cause, labels)) => Some(labels.apply(&cause.to_string()) + &alone(finished)),
            None => earlier.first().map(Earlier::text),
        };
        Self {
            finished,
            attempt: finished.attempts.len().max(1),
            took: last.map(|attempt| attempt.took).unwrap_or_default(),
            headline: cause.map_or_else(
                || format!("{} {}", finished.name, word(&finished.verdict)),
                |(cause, labels)| labels.apply(&cause.headline()),
            ),
            cause: text,
            earlier,
            details: last.map(|attempt| details(finished, attempt)).unwrap_or_default(),
            blocked: last.map(|attempt| attempt.blocked.iter().map(blocked).collect()).unwrap_or_default(),
        }
    }

    /// Renders the cause, followed by the threads that are still blocked.
    pub(crate) fn cause_text(&self) -> String {
        let cause = self.cause.as_deref().unwrap_or_default();
        self.blocked.iter().fold(format!("{cause}\n"), |text, blocked| text + "  " + blocked + "\n")
    }
}

// For the reports of `peer::main!()`.
#[cfg(feature = "harness")]
impl<'a> Rendered<'a> {
    /// The attempts before the last one, indented by `indent` spaces.
    pub(crate) fn earlier_text(&self, indent: usize) -> String {
        let mut text = String::new();
        for (attempt, earlier) in (1..).zip(&self.earlier) {
            for line in format!("attempt {attempt}: {}", earlier.text()).lines() {
                let _ = writeln!(text, "{:indent$}{line}", "");
            }
        }
        text
    }

    /// Renders the complete text report of a failure, starting with a heading that names the test or hook.
    pub(crate) fn failure(&self, palette: Palette) -> String {
        let attempt = (self.attempt > 1).then(|| format!("attempt {}", self.attempt));
        let which: Vec<String> = attempt.into_iter().chain(round(self.finished)).collect();
        let which = if which.is_empty() { String::new() } else { format!(" ({})", which.join(", ")) };
        let mut text = format!("{}\n", palette.bold(format_args!("---- {}{which} ----", self.finished.name)));
        text.push_str(&self.cause_text());
        if !self.earlier.is_empty() {
            let _ = write!(text, "\nearlier attempts:\n{}", self.earlier_text(2));
        }
        text + &self.details.text(palette)
    }
}

fn cause(finished: &Finished, attempt: &AttemptOutcome) -> Cause {
    let hangs = attempt.first_cause.as_ref().is_some_and(FirstCause::is_hang);
    let problem = attempt.problem.clone().map(|problem| if hangs { problem.without_timeout_hint() } else { problem });
    let cause = match (finished.test, &problem) {
        (Some(test), problem) => Cause::of_test(test, problem.as_ref()),
        (None, Some(problem)) if finished.is_plain => Cause::of_plain_test(&finished.name, problem),
        (None, Some(problem)) => Cause::of_hook(&finished.name, problem),
        (None, None) => Cause::default(),
    };
    cause.after(attempt.first_cause.clone())
}

fn earlier<'a>(finished: &Finished, attempt: &'a AttemptOutcome) -> Earlier<'a> {
    let cause = cause(finished, attempt);
    let blocked = attempt.blocked.iter().map(|by| format!("\n  {}", blocked(by)));
    Earlier {
        verdict: attempt.problem.as_ref().map_or(Verdict::Failed, Verdict::of),
        headline: attempt.labels.apply(&cause.headline()),
        cause: attempt.labels.apply(&cause.to_string()) + &blocked.collect::<String>(),
        directory: attempt.directory.as_deref(),
        bundle: None,
        output: &attempt.output,
        labels: &attempt.labels,
    }
}

/// Collects the details of the last attempt. Any failures besides the main cause are added as comments.
fn details<'a>(finished: &Finished, last: &'a AttemptOutcome) -> Details<'a> {
    let later = last.later.iter().map(|(hook, problem)| Cause::of_hook(hook, problem).to_string());
    let lost_skip = last.lost_skip.iter().map(|why| {
        format!("`peer::skip(\"{why}\")` had no effect in a spawned task or thread: call it in the test itself")
    });
    let skipped = match &last.problem {
        Some(problem) if problem.is_skip() && finished.verdict.fails() => {
            Some(format!("attempt {} was skipped: {problem}", finished.attempts.len()))
        }
        _ => None,
    };
    let comments = last.comments.iter().cloned().chain(last.asides.iter().map(findings::aside));
    let comments = comments.chain(later).chain(lost_skip).chain(skipped);
    let comments = comments.map(|comment| last.labels.apply(&comment)).collect();
    let mut nodes = Described::of(&last.peers);
    nodes.barriers.iter_mut().for_each(|barrier| *barrier = last.labels.apply(barrier));
    let fails = finished.verdict.fails();
    Details {
        directory: last.directory.as_deref(),
        bundle: None,
        comments,
        bands: &last.peers.bands,
        nodes,
        output: &last.output,
        repeats: false,
        labels: last.labels.clone(),
        failed_at: fails.then(|| failed_at(last)).flatten(),
        rerun: fails.then(|| rerun(finished, last)).flatten(),
    }
}

/// When an attempt failed, measured from its start. `None` if the failure was detected only after the attempt had
/// ended.
fn failed_at(attempt: &AttemptOutcome) -> Option<Duration> {
    // Use the earliest of the recorded failure time and the times of the peer snapshots. After a timeout, the recorded
    // failure time is too late, because it is taken after the stacks have been captured. The snapshots are taken before
    // the stacks.
    let Peers { since, own, of_groups, shared, .. } = &attempt.peers;
    let at = own.iter().chain(of_groups).chain(shared).map(Snapshot::at).fold(attempt.failed_at?, Instant::min);
    Some(at.saturating_duration_since((*since)?))
}

/// The command that reruns a test. Returns `None` for a hook, and for a test that depends on earlier tests in its
/// sequence.
fn rerun(finished: &Finished, last: &AttemptOutcome) -> Option<String> {
    let ignored = match finished.test {
        Some(test) if runner::is_process_per_test() || before_in_sequence(test) == 0 => Ignored::of(test),
        None if finished.is_plain => Ignored::of_plain_test(),
        _ => return None,
    };
    rerun::with_variables(&finished.name, ignored, last.seed)
}

/// If a test in a sequence ran without the tests before it, returns a sentence that says so, because that may be why
/// the test failed. Otherwise returns an empty string.
fn alone(finished: &Finished) -> String {
    let test = finished.test.filter(|_| runner::is_process_per_test());
    let which = match test.map_or(0, before_in_sequence) {
        0 => return String::new(),
        1 => "the earlier test".to_owned(),
        before => format!("the {before} earlier tests"),
    };
    format!(
        "\n\nthis test ran alone: nextest runs each test of a sequence in its own process, so {which} did not run here"
    )
}

/// The number of the round, if the test is repeated.
pub(crate) fn round(finished: &Finished) -> Option<String> {
    (finished.rounds > 1).then(|| format!("round {} of {}", finished.round, finished.rounds))
}

/// The verdict as it appears in a test's result line, in libtest's wording.
pub(crate) fn word(verdict: &Verdict) -> String {
    match verdict {
        Verdict::Passed => "ok".to_owned(),
        Verdict::Flaky { attempt } => format!("ok (flaky: passed on attempt {attempt})"),
        Verdict::Failed => "FAILED".to_owned(),
        Verdict::TimedOut(limit) => format!("FAILED (timed out after {})", timeouts::display(*limit)),
        Verdict::Infrastructure => "FAILED (infrastructure)".to_owned(),
        Verdict::Leaked => "FAILED (leaked)".to_owned(),
        Verdict::Crashed => "FAILED (crashed)".to_owned(),
        Verdict::Interrupted => "FAILED (interrupted)".to_owned(),
        Verdict::Ignored(_) | Verdict::Skipped(_) => {
            skip_reason(verdict).map_or_else(|| "ignored".to_owned(), |why| format!("ignored, {why}"))
        }
    }
}

/// Why a test was skipped. The reason is joined into one line, because a second line could be mistaken for another
/// test's result.
pub(crate) fn skip_reason(verdict: &Verdict) -> Option<String> {
    let why = match verdict {
        Verdict::Ignored(why) => why.clone(),
        Verdict::Skipped(SkippedBy::Sequence(by)) => format!("`{by}` failed earlier in the sequence"),
        Verdict::Skipped(SkippedBy::Init(init)) => format!("`{init}` failed"),
        _ => return None,
    };
    let lines: Vec<&str> = why.split(['\n', '\r']).map(str::trim).filter(|line| !line.is_empty()).collect();
    (!lines.is_empty()).then(|| lines.join("; "))
}
