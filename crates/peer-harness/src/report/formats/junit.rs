//! `--junit PATH`: a report for CI systems, in the form that quick-junit writes.

use std::collections::HashSet;
use std::ffi::OsString;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, process};

use peer_base::text::sanitize;
use peer_base::util::name;
use peer_report::render::palette::Palette;
use peer_report::render::result::{Rendered, skip_reason};
use peer_report::verdict::TestVerdict;
use quick_junit::{
    NonSuccessKind, Property, Report, TestCase, TestCaseStatus, TestRerun, TestSuite, XmlString,
};

use crate::event::RunEvent;
use crate::report::message::ReporterMessage;
use crate::report::terminal::{ReporterStartError, Terminal};

pub(crate) struct JUnitReporter {
    /// The path as the user gave it, for error messages.
    path: PathBuf,
    target: PathBuf,
    /// The open file, if the path is a pipe, a device or a file descriptor. Such a file cannot be
    /// replaced, so it receives only the final report.
    stream: Option<fs::File>,
    suite: TestSuite,
    /// The names of all test cases so far.
    names: HashSet<String>,
}

impl JUnitReporter {
    /// Creates the report file, with a placeholder which says that the run has not finished. The
    /// final report replaces the placeholder.
    pub(crate) fn create(path: &Path) -> Result<Self, ReporterStartError> {
        let cannot = |error| ReporterStartError::File {
            flag: "--junit",
            path: path.to_owned(),
            error,
        };
        // The path is made absolute, because a test may change the current directory.
        let target = fs::canonicalize(path)
            .or_else(|_| std::path::absolute(path))
            .map_err(cannot)?;
        target
            .parent()
            .map_or(Ok(()), fs::create_dir_all)
            .map_err(cannot)?;
        let mut suite = TestSuite::new(xml_text(&name::from_program_path(
            &name::own_executable_path(),
        )));
        suite.disabled = None;
        suite.set_time(Duration::ZERO);
        let is_descriptor = ["/dev/stdout", "/dev/stderr", "/dev/fd", "/proc"]
            .iter()
            .any(|start| path.starts_with(start));
        let is_stream = is_descriptor || fs::metadata(path).is_ok_and(|found| !found.is_file());
        let stream = is_stream
            .then(|| fs::File::options().append(true).open(path))
            .transpose()
            .map_err(cannot)?;
        let junit = Self {
            path: path.to_owned(),
            target,
            stream,
            suite,
            names: HashSet::new(),
        };
        if !is_stream {
            junit
                .write_unfinished("the test executable crashed, was killed, or is still running")
                .map_err(cannot)?;
        }
        Ok(junit)
    }

    pub(crate) fn receive(&mut self, message: &ReporterMessage<'_>, terminal: &mut Terminal) {
        let written = match message {
            ReporterMessage::Event(RunEvent::RunStarted {
                seed: Some(seed), ..
            }) => {
                self.suite.add_property(("seed", seed.to_string().as_str()));
                return;
            }
            ReporterMessage::Result { result, .. } => return self.add_test_case(result),
            ReporterMessage::Event(RunEvent::RunFinished(summary)) => {
                self.suite.set_time(summary.took);
                if summary.interrupted {
                    self.suite.add_property(("interrupted", "true"));
                    self.suite
                        .add_property(("not begun", summary.not_started.to_string().as_str()));
                }
                self.write(self.suite.clone())
            }
            ReporterMessage::Exit(why) => self.write_unfinished(why),
            _ => return,
        };
        if let Err(error) = written {
            terminal.report_write_error(&format!("--junit {}", self.path.display()), &error);
        }
    }

    fn add_test_case(&mut self, result: &Rendered<'_>) {
        let report = result.report;
        let name = self.unique_case_name(result);
        // Jenkins' schema allows properties only on suites. So each property is added to the suite,
        // with the test's name as a prefix.
        let mut add = |what: &str, value: &str| {
            self.suite.add_property(Property::new(
                xml_text(&format!("{name}: {what}")),
                xml_text(value),
            ));
        };
        if result.report.attempt > 1 {
            add("attempt", &result.report.attempt.to_string());
        }
        if report.rounds > 1 {
            add("round", &format!("{} of {}", report.round, report.rounds));
        }
        // Omit the node properties for tests that pass, because viewers show a row for each
        // property.
        for (node, _) in result
            .last
            .nodes
            .all()
            .filter(|_| report.verdict != TestVerdict::Passed)
        {
            add(&format!("node {}", node.node), &node.options);
        }
        for comment in &result.details.comments {
            add("comment", comment);
        }
        let mut case = TestCase::new(xml_text(&name), test_case_status(result));
        case.set_classname(self.suite.name.clone());
        case.set_time(result.last.took);
        // Jenkins turns an `[[ATTACHMENT|path]]` marker into a link. GitLab does, too, if the path
        // is relative to the project directory.
        let project = std::env::var_os("CI_PROJECT_DIR").unwrap_or_default();
        let attachment = result
            .last
            .bundle
            .page
            .iter()
            .map(|page| page.strip_prefix(&project).unwrap_or(page));
        let attachment = attachment.map(|page| format!("[[ATTACHMENT|{}]]\n", page.display()));
        let output =
            attachment.collect::<String>() + result.details.timeline(Palette::Plain).trim_start();
        if !output.is_empty() {
            case.set_system_out(xml_text(&output));
        }
        self.suite.add_test_case(case);
    }

    /// Returns a unique test case name, because CI systems merge test cases with the same name. The
    /// first duplicate becomes `NAME (2)`.
    fn unique_case_name(&mut self, result: &Rendered<'_>) -> String {
        let report = result.report;
        let round = if report.rounds > 1 {
            format!(" (round {})", report.round)
        } else {
            String::new()
        };
        let name = report.name.clone() + &round;
        let mut names =
            std::iter::once(name.clone()).chain((2..).map(|number| format!("{name} ({number})")));
        names
            .find(|name| self.names.insert(name.clone()))
            .unwrap_or(name)
    }

    /// Writes the results so far, and an error that says that the run has not finished.
    fn write_unfinished(&self, why: &str) -> io::Result<()> {
        let mut status = TestCaseStatus::non_success(NonSuccessKind::Error);
        status.set_type("not ended").set_message(xml_text(why));
        let mut case = TestCase::new("the run has not finished", status);
        case.set_classname(self.suite.name.clone())
            .set_time(Duration::ZERO);
        let mut suite = self.suite.clone();
        suite.add_test_case(case);
        self.write(suite)
    }

    /// Writes the report. A regular file is replaced atomically.
    fn write(&self, suite: TestSuite) -> io::Result<()> {
        let mut report = Report::new(suite.name.clone());
        report.add_test_suite(suite);
        let xml = report.to_string().map_err(io::Error::other)?;
        if let Some(mut stream) = self.stream.as_ref() {
            return stream.write_all(xml.as_bytes());
        }
        let mut beside = OsString::from(".");
        beside.push(self.target.file_name().unwrap_or_default());
        beside.push(format!(".{}", process::id()));
        let beside = self.target.with_file_name(beside);
        let written = fs::write(&beside, xml).and_then(|()| fs::rename(&beside, &self.target));
        if written.is_err() {
            // Ignore a failure to remove the temporary file: the write error is more useful.
            let _ = fs::remove_file(&beside);
        }
        written
    }
}

fn test_case_status(result: &Rendered<'_>) -> TestCaseStatus {
    let verdict = &result.report.verdict;
    if verdict.is_skip() {
        let mut status = TestCaseStatus::skipped();
        let by_failure = matches!(verdict, TestVerdict::Skipped(_));
        let why = skip_reason(verdict).unwrap_or_else(|| "ignored".to_owned());
        status
            .set_type(if by_failure {
                "failure elsewhere"
            } else {
                "skipped"
            })
            .set_message(xml_text(&why));
        return status;
    }
    let mut status = match failure_kind(verdict) {
        None => TestCaseStatus::success(),
        Some((kind, ty)) => {
            let description = result.cause_text() + &result.details.facts(Palette::Plain);
            let mut status = TestCaseStatus::non_success(kind);
            status
                .set_type(ty)
                .set_message(xml_text(&result.headline))
                .set_description(xml_text(&description));
            status
        }
    };
    for earlier in &result.earlier {
        let (kind, ty) =
            failure_kind(&earlier.attempt.verdict()).unwrap_or((NonSuccessKind::Failure, "failed"));
        let mut rerun = TestRerun::new(kind);
        rerun
            .set_type(ty)
            .set_message(xml_text(&earlier.headline))
            .set_description(xml_text(&earlier.text()));
        status.add_rerun(rerun);
    }
    status
}

/// Returns JUnit's kind and type for a failure. If the test did not cause the failure, the kind is
/// `error`.
fn failure_kind(verdict: &TestVerdict) -> Option<(NonSuccessKind, &'static str)> {
    Some(match verdict {
        TestVerdict::Failed => (NonSuccessKind::Failure, "failed"),
        TestVerdict::TimedOut(_) => (NonSuccessKind::Failure, "timed out"),
        TestVerdict::Leaked => (NonSuccessKind::Failure, "leaked"),
        TestVerdict::Crashed => (NonSuccessKind::Failure, "crashed"),
        TestVerdict::Infrastructure => (NonSuccessKind::Error, "infrastructure"),
        TestVerdict::Interrupted => (NonSuccessKind::Error, "interrupted"),
        TestVerdict::Passed
        | TestVerdict::Flaky { .. }
        | TestVerdict::Ignored(_)
        | TestVerdict::Skipped(_) => {
            return None;
        }
    })
}

/// Masks secrets, and replaces U+FFFE and U+FFFF, which XML does not allow. The `quick-junit` crate
/// already removes color codes and the other forbidden characters.
fn xml_text(text: &str) -> XmlString {
    XmlString::new(sanitize::masked(text).replace(['\u{fffe}', '\u{ffff}'], "\u{fffd}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn characters_that_xml_does_not_allow_are_replaced() {
        assert_eq!(xml_text("no\u{ffff} quorum").as_str(), "no\u{fffd} quorum");
    }
}
