//! Where the report of a plain test stands in the output of that test, and which servers it has.

use std::fs;
use std::process::Command;
use std::sync::{Barrier, OnceLock};

use peer::prelude::*;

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

/// Returns what the runner shows for the failed one of these tests, without the reason that is
/// meant for nextest itself.
fn section(names: &[&str], as_nextest: bool) -> String {
    let mut command = Command::new(std::env::current_exe().unwrap());
    let folder = peer::priv_dir().unwrap();
    command
        .env_clear()
        .env("PATH", "/usr/bin:/bin")
        .env("RUST_BACKTRACE", "1");
    command
        .env("XDG_RUNTIME_DIR", &folder)
        .env("PEER_DUMP_DIR", &folder);
    command
        .args(["--ignored", "--exact", "--test-threads=2"])
        .args(names.iter().map(|name| format!("sections::{name}")));
    if as_nextest {
        let text = String::from_utf8(
            command
                .env("NEXTEST", "1")
                .arg("--nocapture")
                .output()
                .unwrap()
                .stderr,
        )
        .unwrap();
        let reason = ["\nError: test `", "\nError: peer test `"]
            .iter()
            .find_map(|reason| text.rfind(reason));
        return text[..reason.unwrap_or(text.len())].trim().to_owned();
    }
    let text = String::from_utf8(command.output().unwrap().stdout).unwrap();
    text.split_once(" stdout ----\n")
        .and_then(|it| it.1.rsplit_once("\nfailures:\n"))
        .expect(&text)
        .0
        .trim()
        .to_owned()
}

#[test]
fn the_report_is_last_and_the_same_under_both_runners() {
    for name in ["panics", "returns", "annotated"] {
        let [libtest, nextest] = [false, true].map(|as_nextest| {
            let text = section(&[name], as_nextest);
            let (report, rest) = text[text.find("test `").expect(&text)..]
                .split_once("its bundle: ")
                .expect(&text);
            assert!(
                report.contains("1 node: sh ") && report.contains("| INFO unit=cents"),
                "{text}"
            );
            assert!(
                rest.lines().skip(1).all(|line| line.starts_with("rerun: "))
                    && !text.contains("farewell"),
                "{text}"
            );
            let file = |name| {
                fs::read_to_string(rest.lines().next().unwrap().replace("index.html", name)).ok()
            };
            assert!(
                ["report.txt", "teardown.txt"]
                    .into_iter()
                    .filter_map(file)
                    .any(|it| it.contains("farewell"))
            );
            report.replace(char::is_numeric, "")
        });
        assert_eq!(libtest, nextest);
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
    let (_release, server) = (Release, SERVER.wait());
    server.input("ERROR no tea\n").unwrap();
    server.wait_for_line("no tea").await.unwrap();
    panic!("the order is missing");
}

#[test]
fn a_server_of_a_running_test_is_in_the_report_of_another() {
    let text = section(&["starts_the_server", "fails_meanwhile"], false);
    assert!(
        text.contains("the order is missing\n`sh` logged") && text.contains("another test: no tea"),
        "{text}"
    );
}
