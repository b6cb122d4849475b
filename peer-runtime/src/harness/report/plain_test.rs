//! The report of a plain test. The report is written as soon as the test seems to fail. It is added to the run's index
//! later, once the run is known to have failed.

use std::path::PathBuf;

use peer_base::util::sanitize;

use super::plain;
use super::render::notes;
use super::render::palette::Palette;
use super::render::result::Rendered;
use crate::harness::event::Finished;
use crate::harness::outcome::{AttemptOutcome, Problem, Verdict};
use crate::harness::runner;

pub(crate) struct PlainReport {
    finished: Finished,
    text: String,
    /// The path of the bundle's HTML page.
    page: Option<PathBuf>,
}

impl PlainReport {
    /// Renders the failure of the test `name`, and writes its bundle.
    pub(crate) fn new(name: &str, outcome: AttemptOutcome) -> Self {
        let verdict = outcome.problem.as_ref().map_or(Verdict::Failed, Verdict::of);
        let mut finished = Finished { is_plain: true, ..Finished::new(name, None, verdict, vec![outcome]) };
        let mut result = Rendered::of(&finished);
        #[cfg(feature = "harness")]
        if crate::harness::bundle::is_wanted() {
            let problem = super::bundle::write_last(&mut result, false);
            result.details.comments.extend(problem);
        }
        let text = result.cause_text() + &result.details.text(Palette::Plain);
        let page = result.details.bundle.take();
        // The report may be kept until the process exits. To save memory, keep only the data that its headline needs.
        for attempt in &mut finished.attempts {
            let (problem, first_cause) = (attempt.problem.take(), attempt.first_cause.take());
            *attempt = AttemptOutcome { problem, first_cause, took: attempt.took, ..AttemptOutcome::default() };
        }
        Self { finished, text, page }
    }

    /// Prints the report so that libtest captures it. Must be called on the test's thread.
    pub(crate) fn print_captured(&self) {
        print_captured(self.text.trim_end());
    }

    /// Prints the report directly to standard error, for use after libtest has printed its own output.
    pub(crate) fn print(&self) {
        plain::print(&format!("\n---- {} ----\n{}", self.finished.name, self.text.trim_end()));
    }

    /// Confirms the failure: adds the report to the run's index, and prints the failure reason for nextest.
    pub(crate) fn confirm(&self) {
        let mut result = Rendered::of(&self.finished);
        result.details.bundle.clone_from(&self.page);
        #[cfg(feature = "harness")]
        if crate::harness::bundle::is_wanted() {
            plain::problems(&super::bundle::list(&result));
        }
        if !runner::is_nextest() {
            return;
        }
        let attempt = self.finished.decisive();
        match attempt.and_then(|attempt| attempt.problem.as_ref()) {
            // Nextest shows the last panic message as the failure reason. It includes an `Error:` line only if that
            // line directly precedes the panic message. So repeat the panic's first line after the headline.
            Some(panic @ Problem::Panicked(_)) if attempt.is_some_and(|attempt| attempt.first_cause.is_some()) => {
                let (name, location) = (&self.finished.name, panic.location().unwrap_or_default());
                plain::print(&notes::error_line(&format!(
                    "{}\nthread '{name}' panicked at {location}",
                    result.headline
                )));
            }
            Some(Problem::Panicked(_)) => {}
            _ => plain::print(&notes::error_line(&result.headline)),
        }
    }

    /// Removes the report's bundle, because the test has passed after all.
    pub(crate) fn withdraw(&self) {
        #[cfg(feature = "harness")]
        self.page.as_deref().into_iter().for_each(crate::harness::bundle::Bundle::remove);
    }
}

/// Prints `text` so that libtest captures it. Must be called on a test's thread.
#[expect(clippy::print_stderr, reason = "libtest captures this macro, but not direct writes to standard error")]
pub(crate) fn print_captured(text: &str) {
    eprintln!("{}", sanitize::for_job(&sanitize::text(text)));
}
