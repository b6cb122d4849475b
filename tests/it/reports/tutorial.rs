//! Runs the tutorial's failing test, and compares its report with the one that the book prints.

use peer::prelude::*;
use support::fixtures::cargo;
use support::{Folder, run};

/// Removes what differs between runs: times, the count of attempts, and the answer that the healthy
/// node gives if it is asked before its thread has run.
fn without_timing(line: &str) -> String {
    let line = line.replace(" (earlier it answered false)", "");
    let is_timing = |word: &str| word.trim_end_matches('s').parse::<f64>().is_ok();
    let words: Vec<_> = line
        .split_whitespace()
        .filter(|word| !is_timing(word))
        .collect();
    words.join(" ")
}

#[peer_test(timetrap = "20m")]
async fn the_failing_test_prints_the_report_of_the_book() {
    let bundles = Folder::new();
    let mut cargo = cargo(&["test"], &["replicas"]);
    cargo
        .env("PEER_DUMP_DIR", bundles.path(""))
        .env("RUST_BACKTRACE", "0")
        .env("NO_COLOR", "1");

    let report = run(&mut cargo)
        .failed()
        .text()
        .replace("examples/shop/", "");
    let printed: Vec<_> = report.lines().map(without_timing).collect();

    let page = include_str!("../../../docs/src/failure.md");
    let (_, shown) = page.split_once("```text\n").unwrap();
    // The remaining lines name the reader's own folder and package.
    let (shown, _) = shown.split_once("its bundle: ").unwrap();
    for line in shown.lines() {
        assert!(
            printed.contains(&without_timing(line)),
            "docs/src/failure.md shows this line:\n{line}\nbut the report is:\n{report}"
        );
    }
}
