//! The warnings and errors that a report lists, and the record of those in passing tests.

use std::process::Command;

use peer::prelude::*;
use serde_json::Value;
use support::dumps::{bundles, dumping, remove_kept};
use support::{Folder, run, says, variable};

const KNOWN: &str = "also seen in passing tests";
const REFUSAL: &str = "WARN Unauthorized: /me";
const BUG: &str = "ERROR too long a header";
const TRACEBACK: &str = "WARNING Forbidden\nTraceback (most recent call last):\n  \
                         File \"views.py\", line 7, in get\ndjango.PermissionDenied";

fn shell(name: &str, script: &str) -> StartOptions {
    StartOptions::new()
        .name(peer::random_name(name))
        .program(("sh", ["-c", script]))
        .ready(Ready::Line("ready"))
}

/// Starts a server that prints its input.
async fn start_echo() -> peer::Result<Peer> {
    Ok(ct_peer!(shell("api", "echo ready; exec cat").input(Input::Fed)).await?)
}

/// Lets a server print the variable `LOG`, and fails if the variable `FAILS` is set.
async fn log_and_end(server: Peer) -> peer::Result {
    server.input(format!("{}\ndone\n", variable("LOG")))?;
    server.wait_for_line("done").await?;
    match std::env::var_os("FAILS") {
        Some(_) => Err("the order is missing".into()),
        None => Ok(()),
    }
}

#[peer_test]
#[ignore = "another test runs it"]
async fn annotated() -> peer::Result {
    log_and_end(start_echo().await?).await
}

#[tokio::test]
#[ignore = "another test runs it"]
async fn plain() -> peer::Result {
    log_and_end(start_echo().await?).await
}

/// Nothing but the exit status of the process shows that this test has failed.
#[tokio::test]
#[ignore = "another test runs it"]
async fn plain_with_foreign_error() -> Result<(), String> {
    let result = log_and_end(start_echo().await.unwrap()).await;
    result.map_err(|_| "the order is missing".to_owned())
}

/// Runs of the ignored tests that share one record.
struct Project(Folder);

impl Project {
    fn new() -> Self {
        Self(Folder::new())
    }

    fn record(&self) -> std::path::PathBuf {
        self.0.path("peer-known-messages")
    }

    fn command(&self, test: &str, log: &[&str]) -> Command {
        let mut command = driven!(test);
        command.env("PEER_KNOWN_MESSAGES", self.0.path(""));
        command.env("LOG", log.join("\n"));
        command
    }

    fn pass(&self, test: &str, log: &[&str]) {
        run(&mut self.command(test, log)).passed();
    }

    /// Returns the messages that the report of a failure lists.
    fn fail(&self, test: &str, log: &[&str]) -> Vec<String> {
        let mut command = self.command(test, log);
        command.env("FAILS", "1");
        let (_, summary) = failure(command);
        let lines = summary["cause"].as_str().unwrap().lines();
        let messages = lines.filter(|line| line.starts_with("`api`"));
        messages.map(str::to_owned).collect()
    }
}

/// Returns the output and the summary of a test that fails.
fn failure(command: Command) -> (String, Value) {
    let folder = Folder::new();
    let text = run(&mut dumping(command, &folder)).failed().text();
    let [(_, summary)] = bundles(&folder);
    if summary["directory"].is_string() {
        remove_kept(&summary);
    }
    (text, summary)
}

/// Checks the end of each message, and whether it is marked as known.
#[track_caller]
fn assert_listed(messages: &[String], expected: &[(&str, bool)]) {
    let is_right = |(message, (end, is_known)): (&String, &(&str, bool))| {
        message.ends_with(end) && message.contains(KNOWN) == *is_known
    };
    let are_right = messages.iter().zip(expected).all(is_right);
    assert!(
        are_right && messages.len() == expected.len(),
        "{messages:#?}"
    );
}

#[test]
fn a_message_of_a_passing_test_is_marked_and_listed_last() {
    // The portable back end cannot tell that a plain test has passed.
    let plain = peer_base::os::IS_LINUX_BACKEND.then_some("plain");
    for test in ["annotated"].into_iter().chain(plain) {
        let project = Project::new();
        let without_record = project.fail(test, &[REFUSAL, BUG]);
        assert_listed(&without_record, &[("/me", false), ("header", false)]);

        project.pass(test, &[REFUSAL]);
        let with_record = project.fail(test, &[REFUSAL, BUG]);
        assert_listed(&with_record, &[("header", false), ("/me", true)]);
    }
}

#[test]
fn an_exception_of_a_passing_test_is_known_however_it_is_worded() {
    let project = Project::new();
    project.pass("annotated", &[TRACEBACK]);
    assert_listed(
        &project.fail("annotated", &[TRACEBACK, BUG]),
        &[("header", false), ("Forbidden", true), ("Denied", true)],
    );
}

#[test]
fn failing_and_silent_tests_record_nothing() {
    let project = Project::new();
    // With the portable back end, this failure gets no report.
    let foreign = peer_base::os::IS_LINUX_BACKEND.then_some("plain_with_foreign_error");
    for test in ["annotated", "plain"].into_iter().chain(foreign) {
        project.fail(test, &[BUG]);
        project.pass(test, &["INFO served"]);
        assert!(!project.record().exists(), "{test}");
    }
}

#[peer_test]
#[ignore = "another test runs it"]
async fn beside_a_noisy_peer_and_a_noisy_stop() -> peer::Result {
    let script = format!("trap 'echo {BUG}; exit' TERM; echo ready; while :; do sleep 1; done");
    ct_peer!(shell("db", &script)).await?;
    log_and_end(start_echo().await?).await?;
    ct_peer!(shell("proxy", "seq 50000; echo ready; exec cat").input(Input::Fed)).await?;
    Ok(())
}

#[test]
fn the_message_of_a_quiet_peer_is_recorded_but_not_that_of_a_final_stop() {
    let project = Project::new();
    project.pass("beside_a_noisy_peer_and_a_noisy_stop", &[REFUSAL]);
    assert_listed(
        &project.fail("annotated", &[REFUSAL, BUG]),
        &[("header", false), ("/me", true)],
    );
}

#[test]
fn an_unusable_record_changes_no_verdict_and_hides_nothing() {
    let project = Project::new();
    std::fs::create_dir(project.record()).unwrap();
    project.pass("annotated", &[REFUSAL]);
    assert_listed(
        &project.fail("annotated", &[REFUSAL, BUG]),
        &[("/me", false), ("header", false)],
    );
}

#[test]
fn a_file_that_is_no_record_is_named_and_unchanged() {
    let project = Project::new();
    std::fs::write(project.record(), "mine").unwrap();
    // The portable back end cannot tell that a plain test has passed, so it records nothing.
    let plain = peer_base::os::IS_LINUX_BACKEND.then_some("plain");
    for test in ["annotated"].into_iter().chain(plain) {
        let text = run(&mut project.command(test, &[REFUSAL])).passed().text();
        says(&text, &[project.record().to_str().unwrap()]);
    }
    assert_eq!(std::fs::read(project.record()).unwrap(), b"mine");
}

#[test]
fn the_headline_is_the_failure_alone() {
    let mut command = Project::new().command("annotated", &[REFUSAL, BUG]);
    command.env("FAILS", "1");
    let (_, summary) = failure(command);

    let headline = summary["headline"].as_str().unwrap();
    assert!(headline.starts_with("peer test `logged::annotated`"));
    assert!(headline.ends_with("the order is missing"), "{headline}");
}

#[peer_test]
#[ignore = "another test runs it"]
async fn exits_in_its_start() -> peer::Result {
    ct_peer!(
        shell("db", "echo ready; exec cat")
            .input(Input::Fed)
            .env_var("HEALTHY", "1")
    )
    .await?;
    let script = "echo ERROR no variable BROKER; for _ in $(seq 30); do echo INFO exiting; done; \
                  exit 3";
    ct_peer!(shell("api", script).env_var("UNREADY", "1")).await?;
    Ok(())
}

#[test]
fn a_failed_start_has_its_errors_and_only_its_own_options() {
    let (text, summary) = failure(driven!("exits_in_its_start"));
    says(&summary["cause"], &["`api` logged", "no variable BROKER"]);
    assert!(
        text.contains("UNREADY") && !text.contains("HEALTHY"),
        "{text}"
    );
}

#[peer_test]
#[ignore = "another test runs it"]
async fn never_ready() -> peer::Result {
    let server = shell("api", "echo \"$LOG\"; exec cat").input(Input::Fed);
    let starting = ct_peer!(server.wait_boot(peer::WaitBoot::For(Duration::from_millis(250))));
    starting.await?;
    Ok(())
}

#[test]
fn the_advice_to_wait_longer_appears_only_where_it_can_help() {
    let advice = |log: &str, factor: &str| {
        let mut command = driven!("never_ready");
        command.env("LOG", log).env("PEER_TIMETRAP_FACTOR", factor);
        let (_, summary) = failure(command);
        let cause = summary["cause"].as_str().unwrap().to_owned();
        let has_logged = cause.contains("`api` logged");
        let hints = ["raise `wait_boot`", "PEER_TIMETRAP_FACTOR"];
        (has_logged, hints.map(|hint| cause.contains(hint)))
    };
    assert_eq!(advice("INFO loading", "1").1, [true, true]);
    assert_eq!(advice("INFO loading", "4").1, [true, false]);

    // On a busy machine, the shell may not get to print within the time limit.
    let (has_logged, hints) = advice(BUG, "1");
    assert_eq!(hints, [!has_logged; 2]);
}

#[peer_test]
#[ignore = "another test runs it"]
async fn logs_into_a_file() -> peer::Result {
    let script = "echo '[error] no upstream' > error.log; : > empty.log; printf '\\0' > 1.log; \
                  echo ready; exec cat";
    ct_peer!(shell("api", script).input(Input::Fed).own_dir(true)).await?;
    Err("the order is missing".into())
}

#[test]
fn a_written_log_file_is_named_also_without_a_bundle() {
    let (with_bundle, _) = failure(driven!("logs_into_a_file"));
    let without_bundle = run(&mut driven!("logs_into_a_file")).failed().text();

    for text in [with_bundle, without_bundle] {
        assert_eq!(text.matches(" log /").count(), 1, "{text}");
        says(text, &["/error.log:\n  no upstream\n"]);
    }
}
