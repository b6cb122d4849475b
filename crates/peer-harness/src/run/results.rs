//! Counts the results of a run, and sends them to the reports.

use std::collections::HashSet;
use std::time::Duration;

use peer_base::util::mutex::Mutex;
use peer_report::problem::Problem;
use peer_report::verdict::{SkippedBy, TestVerdict};
use peer_runtime::scope::Scope;

use crate::declare::Test;
use crate::event::{EventSink, RunEvent, RunSummary, UnitKind, running};
use crate::outcome::{AttemptOutcome, FinishedUnit, PeerSnapshots, ReportSubject};

pub(crate) struct ResultRecorder<'a> {
    sink: &'a EventSink,
    keeps_output: bool,
    /// The summary so far, and the tests that have a result.
    counted: Mutex<(RunSummary, HashSet<String>)>,
}

impl<'a> ResultRecorder<'a> {
    pub(crate) fn new(sink: &'a EventSink, filtered: usize, keeps_output: bool) -> Self {
        let summary = RunSummary {
            filtered,
            ..RunSummary::default()
        };
        Self {
            sink,
            keeps_output,
            counted: Mutex::new((summary, HashSet::new())),
        }
    }

    /// Whether a test has a result.
    pub(super) fn has_result(&self, test: &Test) -> bool {
        self.counted.lock().1.contains(&test.path())
    }

    pub(super) fn has_failure(&self) -> bool {
        self.counted.lock().0.failed > 0
    }

    /// Returns the summary of the run. `tests` is the number of tests in the run.
    pub(super) fn into_summary(
        self,
        tests: usize,
        interrupted: bool,
        took: Duration,
    ) -> RunSummary {
        let (summary, with_result) = self.counted.into_inner();
        let not_started = if interrupted {
            tests.saturating_sub(with_result.len())
        } else {
            0
        };
        RunSummary {
            interrupted,
            took,
            not_started,
            ..summary
        }
    }

    pub(super) fn report_started(&self, name: &str, kind: UnitKind, scope: &Scope, attempt: u32) {
        self.sink.send(RunEvent::UnitStarted {
            running: running::set_attempt(name, kind, scope),
            attempt,
        });
    }

    pub(super) fn report_hook_passed(&self, path: &str) {
        self.sink.send(RunEvent::HookPassed {
            name: path.to_owned(),
        });
    }

    /// Reports a hook that did not pass. Returns the verdict for the tests that depend on the hook
    /// and therefore cannot run.
    pub(super) fn report_hook_failed(&self, path: &str, failed: AttemptOutcome) -> TestVerdict {
        let verdict = failed.attempt.verdict();
        let because = match &verdict {
            TestVerdict::Ignored(_) => verdict.clone(),
            _ => TestVerdict::Skipped(SkippedBy::Init(path.to_owned())),
        };
        self.report_finished(FinishedUnit::new(
            path,
            ReportSubject::Hook,
            verdict,
            vec![failed],
        ));
        because
    }

    /// If an `init_per_testcase` hook failed, reports the hook's failure as a separate result, and
    /// moves all of the attempt's evidence to that result.
    ///
    /// `failed` says whether the test failed on an earlier attempt. If so, the earlier failure
    /// determines the verdict, and this attempt counts as skipped.
    pub(super) fn split_off_init_failure(
        &self,
        mut outcome: AttemptOutcome,
        failed: bool,
    ) -> AttemptOutcome {
        let is_of_init =
            |problem: &mut Problem| matches!(problem, Problem::Init { .. }) && !problem.is_skip();
        let Some(Problem::Init { hook, problem }) = outcome.attempt.problem.take_if(is_of_init)
        else {
            return outcome;
        };
        let (took, skipped) = (
            outcome.attempt.took,
            failed.then(|| Problem::Skipped(format!("`{hook}` failed"))),
        );
        outcome.attempt.problem = Some(*problem);
        self.report_hook_failed(&hook, outcome);
        AttemptOutcome::new(skipped, took, PeerSnapshots::default())
    }

    /// Reports that a test was skipped.
    pub(super) fn report_skipped(&self, test: &'static Test, why: &TestVerdict) -> TestVerdict {
        self.report_finished(FinishedUnit::new(
            &test.path(),
            ReportSubject::Test(test),
            why.clone(),
            Vec::new(),
        ));
        why.clone()
    }

    /// Counts and reports a result.
    pub(super) fn report_finished(&self, mut finished: FinishedUnit) {
        let report = &mut finished.report;
        if !report.verdict.fails() && !self.keeps_output {
            // Discard only the last attempt's output. Earlier attempts failed, so they keep theirs.
            report
                .attempts
                .last_mut()
                .into_iter()
                .for_each(|last| last.output.clear());
        }
        let (summary, with_result) = &mut *self.counted.lock();
        summary.count(UnitKind::from_report(report), &report.verdict);
        if report.test().is_some() {
            with_result.insert(report.name.clone());
        }
        self.sink.send(RunEvent::UnitFinished {
            finished: Box::new(finished),
            done: with_result.len(),
        });
    }
}
