//! Adds the tests that have no result of their own to the run's page and to the job summary.

use std::time::SystemTime;

use serde::{Deserialize, Serialize};

use super::open_tests::OpenTest;
use crate::bundle::run_index::{self, IndexEntry};
use crate::bundle::{github_summary, run_directory};
use crate::context::nextest_attempt::NextestAttempt;
use crate::context::runner;

/// The open tests of a process, with all that another process needs to list them.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct UnfinishedTests {
    pub(super) tests: Vec<OpenTest>,
    executable: String,
    nextest_attempt: Option<NextestAttempt>,
    is_process_per_test: bool,
    /// When `tests` last changed. The rows get this time, and so precede those of a retry even if
    /// the watcher writes them late.
    changed: SystemTime,
}

impl UnfinishedTests {
    pub(super) fn of_this_process() -> Self {
        Self {
            tests: Vec::new(),
            executable: run_directory::executable_name(),
            nextest_attempt: NextestAttempt::current(),
            is_process_per_test: runner::is_process_per_test(),
            changed: SystemTime::now(),
        }
    }

    pub(super) fn replace(&mut self, tests: Vec<OpenTest>) {
        self.tests = tests;
        self.changed = SystemTime::now();
    }

    /// Whether nextest has run the test of the process before.
    pub(super) fn is_nextest_retry(&self) -> bool {
        self.nextest_attempt.is_some_and(NextestAttempt::is_retry)
    }

    /// Lists the tests of a process that has ended without its exit handler.
    pub(super) fn list_crash(&self) {
        self.list_failure("crashed or was killed");
    }

    /// Lists the tests of a process that exits with this failure `status`.
    pub(super) fn list_exit(&self, status: u8) {
        self.list_failure(&format!("exited with status {status}"));
    }

    /// Lists a test that has passed on a retry.
    pub(super) fn list_as_flaky(&self) {
        for test in &self.tests {
            self.list(test, "flaky", "");
        }
    }

    fn list_failure(&self, how_it_ended: &str) {
        if self.tests.is_empty() {
            return;
        }
        // If the directory cannot be created, the job summary still gets its lines.
        let _ = run_directory::create();

        let running_tests = self.tests.iter().filter(|test| !test.has_failed).count();
        for test in &self.tests {
            let what_happened = if test.has_failed {
                format!(
                    "the test failed, and its process {how_it_ended} before the report was written"
                )
            } else if running_tests > 1 {
                format!(
                    "the test's own process {how_it_ended} while it ran {running_tests} tests, any of \
                     which may be the cause"
                )
            } else if self.is_process_per_test {
                format!("the test's own process {how_it_ended}")
            } else {
                // Libtest may have run other tests at that time, which do not use this library.
                format!(
                    "the test's own process {how_it_ended}, in this test or in one that does not \
                     use `peer`"
                )
            };
            self.list(
                test,
                "failed",
                &format!("{what_happened}; see the runner's output"),
            );
        }
    }

    fn list(&self, test: &OpenTest, verdict: &'static str, headline: &str) {
        let attempt = self.nextest_attempt.map(|attempt| attempt.to_string());
        let entry = IndexEntry {
            name: &test.name,
            executable: &self.executable,
            verdict,
            attempt: attempt.unwrap_or_default(),
            is_retry: test.follows_row || self.is_nextest_retry(),
            took: test.started.elapsed().unwrap_or_default(),
            ended: self.changed,
            headline,
            first_facts: "",
            cause_key: "",
            page: None,
            campaign_page: None,
        };
        // The runner reports the test anyway, and no report is left that could name an error.
        let _ = run_index::append_entry(&entry);
        let _ = github_summary::append_entry(&entry);
    }
}
