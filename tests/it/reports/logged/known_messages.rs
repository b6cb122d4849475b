//! Passing tests record the messages of their peers. A report marks these, and lists them last.

use std::path::PathBuf;
use std::process::Command;

use peer::prelude::*;
use peer_base::os::IS_LINUX_BACKEND;
use support::{Folder, run, says, under_libtest};

use super::FailedRun;
use Listed::{Known, New};

const KNOWN_MARK: &str = "also seen in passing tests";

const REFUSAL: &str = "WARN Unauthorized: /me";
const BUG: &str = "ERROR too long a header";
const TRACEBACK: &str = "WARNING Forbidden\nTraceback (most recent call last):\n  \
                         File \"views.py\", line 7, in get\ndjango.PermissionDenied";

/// Runs of subjects that share one record.
struct Project(Folder);

impl Project {
    fn new() -> Self {
        Self(Folder::new())
    }

    fn record(&self) -> PathBuf {
        self.0.path("peer-known-messages")
    }

    /// A command for a subject whose server prints `log`, and which then passes.
    fn command(&self, subject: &str, log: &[&str]) -> Command {
        let mut command = under_libtest!(subject);
        command.env("PEER_KNOWN_MESSAGES", self.0.path(""));
        command.env("LOG", log.join("\n"));
        command
    }

    fn pass(&self, subject: &str, log: &[&str]) {
        run(&mut self.command(subject, log)).passed();
    }

    fn fail(&self, subject: &str, log: &[&str]) -> FailedRun {
        let mut command = self.command(subject, log);
        command.env("FAILS", "1");
        FailedRun::of(command)
    }
}

/// The end of a message in a report, and whether it has [`KNOWN_MARK`].
enum Listed {
    New(&'static str),
    Known(&'static str),
}

/// Asserts that the report lists exactly these messages, in this order.
#[track_caller]
fn assert_listed(failed: &FailedRun, expected: &[Listed]) {
    let lines = failed.cause().lines();
    let messages: Vec<&str> = lines.filter(|line| line.starts_with("`api`")).collect();
    assert_eq!(messages.len(), expected.len(), "{messages:#?}");

    for (message, listed) in messages.iter().zip(expected) {
        let (New(end) | Known(end)) = listed;
        assert!(message.ends_with(end), "{end}: {messages:#?}");
        let is_known = matches!(listed, Known(_));
        assert_eq!(message.contains(KNOWN_MARK), is_known, "{message}");
    }
}

/// The subjects that record their messages when they pass.
fn recording_subjects() -> &'static [&'static str] {
    if IS_LINUX_BACKEND {
        &["annotated", "plain"]
    } else {
        // The portable back end cannot tell that a plain test has passed.
        &["annotated"]
    }
}

#[peer_test]
fn a_message_of_a_passing_test_is_marked_and_listed_last() {
    for subject in recording_subjects() {
        let project = Project::new();
        let without_record = project.fail(subject, &[REFUSAL, BUG]);
        assert_listed(&without_record, &[New("/me"), New("header")]);

        project.pass(subject, &[REFUSAL]);
        let with_record = project.fail(subject, &[REFUSAL, BUG]);
        assert_listed(&with_record, &[New("header"), Known("/me")]);
    }
}

#[peer_test]
fn an_exception_of_a_passing_test_is_known_however_it_is_worded() {
    let project = Project::new();
    project.pass("annotated", &[TRACEBACK]);

    let failed = project.fail("annotated", &[TRACEBACK, BUG]);
    assert_listed(
        &failed,
        &[New("header"), Known("Forbidden"), Known("Denied")],
    );
}

#[peer_test]
fn failing_and_silent_tests_record_nothing() {
    let mut subjects = vec!["annotated", "plain"];
    // With the portable back end, this failure gets no report.
    if IS_LINUX_BACKEND {
        subjects.push("plain_with_foreign_error");
    }

    let project = Project::new();
    for subject in subjects {
        project.fail(subject, &[BUG]);
        project.pass(subject, &["INFO served"]);
        assert!(!project.record().exists(), "{subject}");
    }
}

#[peer_test]
fn the_message_of_a_quiet_peer_is_recorded_but_not_that_of_a_final_stop() {
    let project = Project::new();
    let mut subject = project.command("beside_a_noisy_peer_and_a_noisy_stop", &[REFUSAL]);
    run(subject.env("LOG_AT_STOP", BUG)).passed();

    let failed = project.fail("annotated", &[REFUSAL, BUG]);
    assert_listed(&failed, &[New("header"), Known("/me")]);
}

#[peer_test]
fn an_unusable_record_changes_no_verdict_and_hides_nothing() {
    let project = Project::new();
    std::fs::create_dir(project.record()).unwrap();
    project.pass("annotated", &[REFUSAL]);

    let failed = project.fail("annotated", &[REFUSAL, BUG]);
    assert_listed(&failed, &[New("/me"), New("header")]);
}

#[peer_test]
fn a_file_that_is_no_record_is_named_and_unchanged() {
    let project = Project::new();
    std::fs::write(project.record(), "mine").unwrap();

    for subject in recording_subjects() {
        let ran = run(&mut project.command(subject, &[REFUSAL])).passed();
        says(ran.text(), &[project.record().to_str().unwrap()]);
    }
    assert_eq!(std::fs::read(project.record()).unwrap(), b"mine");
}

#[peer_test]
fn the_headline_is_the_failure_alone() {
    let failed = Project::new().fail("annotated", &[REFUSAL, BUG]);

    let headline = failed.summary["headline"].as_str().unwrap();
    let start = "peer test `reports::logged::known_messages::annotated`";
    assert!(headline.starts_with(start), "{headline}");
    assert!(headline.ends_with("the order is missing"), "{headline}");
}
