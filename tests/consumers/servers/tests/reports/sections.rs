//! Where the report of a plain test stands in the output of that test, and which servers it has.

use std::fs;
use std::process::Command;
use std::sync::{Barrier, OnceLock};

use peer::prelude::*;

use crate::report::failure_section;

/// Logs each line of its input, and a farewell when it is stopped.
fn server() -> StartOptions {
    let script = "trap 'echo FATAL farewell; exit' TERM; echo INFO unit=cents; while read line; do \
                  echo $line; done";
    StartOptions::new()
        .program(("sh", ["-c", script]))
        .input(Input::Fed)
        .ready(Ready::Line("cents"))
}

#[tokio::test]
#[ignore = "fails; run by the tests of this file"]
async fn panics() {
    ct_peer!(server()).await.unwrap();
    panic!("the price is wrong");
}

#[tokio::test]
#[ignore = "fails; run by the tests of this file"]
async fn returns() -> peer::Result {
    ct_peer!(server()).await?;
    Err("the price is wrong".into())
}

#[peer_test]
#[ignore = "fails; run by the tests of this file"]
async fn annotated() -> peer::Result {
    ct_peer!(server()).await?;
    Err("the price is wrong".into())
}

/// A command that runs these tests of this file.
fn command_for(names: &[&str]) -> Command {
    let folder = peer::priv_dir().unwrap();
    let mut command = Command::new(std::env::current_exe().unwrap());
    command
        .env_clear()
        .env("PATH", "/usr/bin:/bin")
        .env("RUST_BACKTRACE", "1")
        .env("XDG_RUNTIME_DIR", &folder)
        .env("PEER_DUMP_DIR", &folder)
        .args(["--ignored", "--exact", "--test-threads=2"])
        .args(names.iter().map(|name| format!("sections::{name}")));
    command
}

/// What libtest shows for the failed one of these tests.
fn libtest_section(names: &[&str]) -> String {
    let output = command_for(names).output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    failure_section(&text).expect(&text).to_owned()
}

/// What nextest would show for this test, without the reason that is meant for nextest itself.
fn nextest_section(name: &str) -> String {
    let output = command_for(&[name])
        .env("NEXTEST", "1")
        .arg("--nocapture")
        .output()
        .unwrap();
    let text = String::from_utf8(output.stderr).unwrap();
    let end = ["\nError: test `", "\nError: peer test `"]
        .iter()
        .find_map(|reason| text.rfind(reason))
        .unwrap_or(text.len());
    text[..end].trim().to_owned()
}

/// Asserts that the section ends with a report, and that only the bundle has what the server has
/// logged in its teardown. Returns the report without its digits, which differ between runs.
fn checked_report(section: &str) -> String {
    let start = section.find("test `").expect(section);
    let (report, rest) = section[start..].split_once("its bundle: ").expect(section);
    assert!(report.contains("1 node: sh "), "{section}");
    assert!(report.contains("| INFO unit=cents"), "{section}");

    let mut last_lines = rest.lines();
    let page = last_lines.next().unwrap();
    for line in last_lines {
        assert!(line.starts_with("rerun: "), "{section}");
    }

    assert!(!section.contains("farewell"), "{section}");
    let has_farewell = |name: &str| {
        fs::read_to_string(page.replace("index.html", name))
            .is_ok_and(|text| text.contains("farewell"))
    };
    assert!(
        has_farewell("report.txt") || has_farewell("teardown.txt"),
        "the bundle lacks the output of the teardown"
    );

    report.replace(char::is_numeric, "")
}

#[test]
fn the_report_is_last_and_the_same_under_both_runners() {
    for name in ["panics", "returns", "annotated"] {
        let under_libtest = checked_report(&libtest_section(&[name]));
        let under_nextest = checked_report(&nextest_section(name));
        assert_eq!(under_libtest, under_nextest);
    }
}

static SERVER: OnceLock<Peer> = OnceLock::new();
static BOTH: Barrier = Barrier::new(2);

#[tokio::test]
#[ignore = "run by the tests of this file"]
async fn starts_the_server() {
    SERVER.set(peer::start(server()).await.unwrap()).unwrap();
    BOTH.wait();
}

#[tokio::test]
#[ignore = "fails; run by the tests of this file"]
async fn fails_meanwhile() {
    struct Release;
    impl Drop for Release {
        fn drop(&mut self) {
            BOTH.wait();
        }
    }
    let _release = Release;
    let server = SERVER.wait();
    server.input("ERROR no tea\n").unwrap();
    server.wait_for_line("no tea").await.unwrap();
    panic!("the order is missing");
}

#[test]
fn a_server_of_a_running_test_is_in_the_report_of_another() {
    let text = libtest_section(&["starts_the_server", "fails_meanwhile"]);
    assert!(text.contains("the order is missing\n`sh` logged"), "{text}");
    assert!(text.contains("another test: no tea"), "{text}");
}
