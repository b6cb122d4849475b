//! Opens the page of a bundle and the index of a run in Chromium.

use std::fs;
use std::path::Path;

use peer::peer_test;
use serde_json::{Value, json};
use support::browser::{Browser, edit};
use support::dumps::{bundles, dumping, remove_kept, text};
use support::installed::installed;
use support::runs::{STOCK_SUITE, assert_has_line};
use support::{Folder, Harness, command, run, says};

use crate::ci::nextest::nextest;
use crate::harness::assertions::{assert_lacks, assert_occurs};
use crate::harness::suites::main_suite;

const LIGHT: Browser = Browser::DESKTOP;
const DARK: Browser = Browser {
    is_dark: true,
    ..Browser::DESKTOP
};

/// Loads a page, and returns what `function` of `pages.js` finds there.
fn inspect(browser: &Browser, page: &Path, function: &str) -> Value {
    browser.inspect(page, include_str!("pages.js"), function)
}

#[peer_test]
#[ignore = "slow: starts Chromium"]
fn the_pages_of_a_nextest_run_show_what_went_wrong() {
    installed("chromium", "chromium");
    let folder = Folder::new();
    // A test passes before the first failure.
    let config = folder.path("nextest.toml");
    let priority = "[[profile.default.overrides]]\nfilter = 'test(passes_too)'\npriority = 1";
    fs::write(&config, priority).unwrap();

    let mut runner = nextest(&["--no-fail-fast", "--retries=1", "-j1"], &[STOCK_SUITE]);
    runner.arg("--config-file").arg(&config).args([
        "evidence::asserts_after_a_crash",
        "evidence::is_flaky",
        "evidence::needs_a_retry",
        "hanging::passes_too",
    ]);
    run(&mut dumping(runner, &folder)).says(&["1 failed", "`evidence::is_flaky` is flaky"]);
    says(
        text(folder.path("summary.md")),
        &["nextest attempt 1 of 2", "nextest attempt 2 of 2"],
    );

    let [(bundle, first_attempt), (_, second_attempt), _, _] = bundles(&folder);
    says(
        &first_attempt["rerun"],
        &[
            "cargo nextest run -p peer-fixtures --test suite_main_stock ",
            " -E 'test(=evidence::asserts_after_a_crash)'",
        ],
    );
    for browser in [LIGHT, DARK] {
        check_page_of_crash(&browser, &bundle, &first_attempt);
        check_index_of_nextest_run(&browser, &bundle);
    }
    remove_kept(&first_attempt);
    remove_kept(&second_attempt);
}

fn check_page_of_crash(browser: &Browser, bundle: &Path, summary: &Value) {
    let page = inspect(browser, &bundle.join("index.html"), "bundle");
    says(
        &page["cause"],
        &["SIGABRT", "</script><!--<img id=injected>"],
    );
    says(&page["sources"], &["// the bug", "panic!("]);
    says(&page["opened"], &["// the bug"]);
    says(
        &page["links"],
        &["db%3A1 #a.log", "summary.json", "crash_dump.1."],
    );
    says(&page["healthy"], &["running", "idle thread"]);
    assert_eq!(page["rerun"], json!([summary["rerun"]]));

    // The markup that a node has printed has the word "error", and so is an error message.
    assert_eq!(page["red"], json!(["crash", "failure", "output"]));
    assert_eq!(page["marks"], json!(["crash", "down", "failure", "fault"]));
    assert_eq!(page["blamed"], json!(["nodes[1]"]));
    assert_eq!(page["filtered"], json!(["[peer] paused by `pause`"]));
    assert_eq!(page["zoomed"], true);

    // The axis shows rounded times.
    let end_of_axis = page["end"].as_f64().unwrap() + 0.001;
    let failed_at = summary["failed_at"].as_f64().unwrap();
    assert!(end_of_axis >= failed_at, "{page:#}");
}

fn check_index_of_nextest_run(browser: &Browser, bundle: &Path) {
    let index = inspect(browser, &bundle.join("../../index.html"), "index");
    assert_eq!(
        index["totals"],
        json!(["1 failed", "2 flaky", "0 skipped", "1 passed"])
    );
    assert_eq!(index["links"].as_array().unwrap().len(), 4);
    assert_eq!(index["cut"], 0);
    assert_eq!(index["groups"], json!([]));
    says(&index["facts"], &[" UTC · 4 tests"]);
}

#[peer_test]
#[ignore = "slow: starts Chromium"]
fn the_page_has_the_lane_of_the_test() {
    installed("chromium", "chromium");
    let folder = Folder::new();
    run(&mut dumping(main_suite(&["prints_and_polls"]), &folder)).failed();

    let [(bundle, _)] = bundles(&folder);
    check_lanes(&bundle.join("index.html"));
}

/// Adds a connection to the timeline of a page, and checks its lanes.
fn check_lanes(page: &Path) {
    let commit = "a".repeat(40);
    let text = format!("read at /rustc/{commit}/library/std/src/net/tcp.rs:1");
    let connection =
        json!({ "at": 0.0, "took": 0.001, "kind": "connection", "node": "", "text": text });
    edit(page, "timeline", |events| format!("{connection}\n{events}"));

    let found = inspect(&LIGHT, page, "lanes");
    assert_eq!(
        found["lanes"],
        json!(["test", "cluster[0]", "cluster[1]", "node"])
    );
    assert_eq!(
        found["errors"],
        json!(["ERROR from a helper", "ERROR kv: no quorum"])
    );
    assert_eq!(
        found["connections"],
        json!(["read at std/src/net/tcp.rs:1 · 1.0 ms"])
    );
    assert_eq!(found["drawn"], json!({ "errors": 2, "connections": 1 }));
}

#[peer_test]
#[ignore = "slow: starts Chromium"]
fn the_pages_can_be_read_as_jenkins_serves_them_and_scripts_repeat_nothing() {
    installed("chromium", "chromium");
    let folder = Folder::new();
    let tests = main_suite(&["evidence::asserts_after_a_crash", "hanging::passes_too"]);
    run(&mut dumping(tests, &folder)).failed();
    let [(bundle, summary)] = bundles(&folder);
    let run = bundle.ancestors().nth(2).unwrap();

    let page = bundle.join("index.html");
    let without_scripts = LIGHT.read_without_scripts(run, &page);
    let with_scripts = inspect(&LIGHT, &page, "visible")["text"].to_string();
    says(
        &without_scripts,
        &["SIGABRT", "</script><!--<img id=injected>", "needs scripts"],
    );
    assert_lacks(&without_scripts, "Drag to zoom");
    assert_lacks(&with_scripts, "needs scripts");
    for part in [
        "First cause: nodes[1]",
        "// the bug",
        "command line and options",
        "summary.json",
        "#a.log",
        summary["toolchain"].as_str().unwrap(),
    ] {
        says(&without_scripts, &[part]);
        assert_occurs(&with_scripts, part, without_scripts.matches(part).count());
    }

    let index = LIGHT.read_without_scripts(run, &run.join("index.html"));
    let (failed, _) = index.split_once("hanging::passes_too").unwrap();
    says(failed, &["1 failed", "asserts_after_a_crash", "SIGABRT"]);
    remove_kept(&summary);
}

#[peer_test]
#[ignore = "slow: starts Chromium"]
fn the_pages_fold_warnings_and_group_equal_causes() {
    installed("chromium", "chromium");
    let folder = Folder::new();
    let mut storms = command(Harness::Main.executable());
    storms.args(["reports::pages::storm_", "--test-threads=1"]);
    run(&mut dumping(storms, &folder)).failed();
    let [(bundle, _), _, _] = bundles(&folder);

    let page = inspect(&LIGHT, &bundle.join("index.html"), "repeats");
    assert_eq!(
        page["folded"],
        json!([
            "WARN attempt 1 was refused +7 similar",
            "WARN attempt 9 was refused"
        ])
    );
    assert_eq!(page["unfolded"], 9);
    assert_eq!(page["drawn"], true);

    let index = inspect(&LIGHT, &bundle.join("../../index.html"), "index");
    assert_eq!(index["groups"], json!(["2 tests with the same cause"]));
    assert_eq!(
        index["grouped"],
        json!(["reports::pages::storm_1", "reports::pages::storm_3"])
    );
    assert_has_line(
        &index["details"].to_string(),
        &["`nodes[0]` warned", "9 times", "was refused"],
    );
}
