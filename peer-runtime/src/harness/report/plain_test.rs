//! The report of a plain test. It is written when the test seems to fail, and listed only once the run is known to have failed.

use std::path::PathBuf;

use super::plain;
use super::render::notes;
use super::render::palette::Palette;
use super::render::result::Rendered;
use crate::harness::event::Finished;
use crate::harness::outcome::{AttemptOutcome, Problem, Verdict};
use crate::harness::runner;
use crate::util::sanitize;

pub(crate) struct PlainReport {
    finished: Finished,
    text: String,
    /// The page of its bundle.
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
        // The report may be kept until the process exits, and needs no more than its headline then.
        for attempt in &mut finished.attempts {
            let (problem, first_cause) = (attempt.problem.take(), attempt.first_cause.take());
            *attempt = AttemptOutcome { problem, first_cause, took: attempt.took, ..AttemptOutcome::default() };
        }
        Self { finished, text, page }
    }

    /// Prints it on the thread of the test, where libtest captures it.
    pub(crate) fn print_captured(&self) {
        print_captured(self.text.trim_end());
    }

    /// Prints it after libtest's own output.
    pub(crate) fn print(&self) {
        plain::print(&format!("\n---- {} ----\n{}", self.finished.name, self.text.trim_end()));
    }

    /// Adds it to the index of the run, and tells nextest the reason.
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
            // Nextest takes the last panic message, with an `Error:` line only if that is directly before it.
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

    /// Removes its bundle, since the test has passed after all.
    pub(crate) fn withdraw(&self) {
        #[cfg(feature = "harness")]
        self.page.as_deref().into_iter().for_each(crate::harness::bundle::Bundle::remove);
    }
}

/// Prints on a thread of a test, where libtest captures it.
#[expect(clippy::print_stderr, reason = "libtest captures this macro, but not direct writes to standard error")]
pub(crate) fn print_captured(text: &str) {
    eprintln!("{}", sanitize::for_job(&sanitize::text(text)));
}
