//! No byte of the output or the files of a failed run shows a secret.

use std::fs;

use support::dumps::{BOTH, below, dumping, text};
use support::suite::suite;
use support::{Folder, Ran, run, says};

/// Each secret of `tests/suites/hanging/secrets.rs` begins with this word. No encoding
/// changes it, and it has no digit for which a report would drop it.
const WORD: &str = "QzXjQzXjQzXj";

const OWN: &str = BOTH[0];
const STOCK: &str = BOTH[1];

/// Runs a test that fails, and searches all that it has written.
#[track_caller]
fn fail(executable: &str, test: &str, flags: &[&str]) -> (Ran, Folder) {
    let folder = Folder::new();
    let name = format!("secrets::{test}");
    let mut command = dumping(suite(executable, &["--exact", &name]), &folder);
    if executable == OWN {
        command.arg("--junit").arg(folder.path("junit.xml"));
    }
    let ran = run(command.args(flags).env("WORD", WORD));
    assert_ne!(ran.code, Some(0), "{name}: {}", ran.text());
    fs::write(folder.path("output"), ran.text()).unwrap();
    for line in ran.text().lines() {
        if let Some((_, kept)) = line.split_once("its directory: ") {
            // A report may name it twice.
            let _ = fs::remove_dir_all(kept);
        }
    }

    let mut has_evidence = false;
    for file in below(&folder.path("")) {
        let contents = String::from_utf8_lossy(&fs::read(&file).unwrap()).into_owned();
        let leak = contents.lines().find(|line| line.contains(&WORD[..4]));
        assert_eq!(leak, None, "{executable} {name}: {}", file.display());
        has_evidence |= file.ends_with("index.html") && contents.contains("seen ***");
    }
    assert!(has_evidence, "{executable} {name}: {}", ran.text());
    (ran, folder)
}

#[test]
fn no_kind_of_failure_shows_a_secret() {
    let tests = "boot assertion error poll time_out crash leak remote_panic rank other_panic \
                 shared shared_boot history hook::after_test exit interrupt";
    for test in tests.split(' ') {
        for executable in BOTH {
            fail(executable, test, &[]);
        }
    }
}

#[test]
fn a_plain_test_shows_no_secret_and_keeps_its_panic_hook() {
    for test in ["plain_panic", "plain_error", "plain_boot"] {
        fail(STOCK, test, &[]);
    }
    let (ran, _) = fail(STOCK, "plain_hook", &[]);
    ran.says(&["panicked at", "the own hook has run"]);
}

#[test]
fn no_format_shows_a_secret() {
    fail(STOCK, "assertion", &["--nocapture"]);
    fail(OWN, "assertion", &["--nocapture", "--color=always"]);
    fail(OWN, "assertion", &["--format=json", "--nocapture"]);
    fail(OWN, "boot", &["--format=json"]);
}

#[test]
fn a_copied_file_keeps_the_rest_of_its_contents() {
    let (_, folder) = fail(OWN, "boot", &[]);
    let files = below(&folder.path("dumps"));
    let read = |name| text(files.iter().find(|file| file.ends_with(name)).unwrap());
    let line = "ERROR seen *** \"***\" *** db://postgres:***@localhost\n";
    says(read("server.log"), &[line]);
    says(
        read("data"),
        &[&format!(":{}@", "*".repeat(WORD.len() + "-url".len()))],
    );
    says(read("summary.json"), &["secrets are masked"]);
}

#[test]
fn a_test_reads_the_real_values() {
    for executable in BOTH {
        let mut command = suite(executable, &["--exact", "secrets::reads_real_values"]);
        run(command.env("WORD", WORD)).passed().says(&["1 passed"]);
    }
}

#[test]
fn a_named_secret_is_masked_in_a_panic_before_any_peer_has_started() {
    let mut command = suite(STOCK, &["--exact", "secrets::without_peers"]);
    let output = run(command.env("WORD", WORD)).failed().text();
    assert!(
        output.contains("seen ***") && !output.contains(WORD),
        "{output}"
    );
}
