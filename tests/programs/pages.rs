//! Opens the page of a bundle and the index of a run in Chromium.

use std::fs;
use std::path::Path;

use peer::prelude::*;
use serde_json::{Value, json};
use support::browser::{Browser, edit};
use support::dumps::{BOTH, bundles, dumping, remove_kept, text};
use support::installed::installed;
use support::runs::assert_has_line;
use support::suite::suite;
use support::{Folder, run, says};

use crate::nextest::nextest;

/// Loads a page, and returns what `function` of `pages.js` finds there.
fn inspect(page: &Path, function: &str, is_dark: bool) -> Value {
    Browser {
        is_dark,
        ..Browser::DESKTOP
    }
    .inspect(page, include_str!("pages.js"), function)
}

#[peer_test(timetrap = "off")]
async fn the_pages_of_a_nextest_run_show_what_went_wrong() {
    installed("chromium", "chromium");
    let folder = Folder::new();
    let tests = [
        "asserts_after_a_crash",
        "is_flaky",
        "needs_a_retry",
        "hanging::passes_too",
    ];
    // A test passes before the first failure.
    let config = folder.path("nextest.toml");
    fs::write(
        &config,
        "[[profile.default.overrides]]\nfilter = 'test(passes_too)'\npriority = 1",
    )
    .unwrap();
    let arguments = [
        "--no-fail-fast",
        "--retries=1",
        "-j1",
        "--config-file",
        config.to_str().unwrap(),
    ];
    run(dumping(nextest(&arguments, &BOTH[1..]), &folder).args(tests))
        .says(&["1 failed", "`evidence::is_flaky` is flaky"]);
    says(
        text(folder.path("summary.md")),
        &["nextest attempt 1 of 2", "nextest attempt 2 of 2"],
    );
    let [(bundle, first), (_, second), _, _] = bundles(&folder);
    says(
        &first["rerun"],
        &["cargo nextest run -p peer-suites --test suite_hanging_stock "],
    );
    says(
        &first["rerun"],
        &[" -E 'test(=evidence::asserts_after_a_crash)'"],
    );
    for is_dark in [false, true] {
        let page = inspect(&bundle.join("index.html"), "bundle", is_dark);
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
        assert_eq!(page["rerun"], json!([first["rerun"]]));
        // The markup that a node has printed has the word "error", and so is an error message.
        assert_eq!(page["red"], json!(["crash", "failure", "output"]));
        assert_eq!(page["marks"], json!(["crash", "down", "failure", "fault"]));
        assert_eq!(page["blamed"], json!(["nodes[1]"]));
        assert_eq!(page["filtered"], json!(["[peer] paused by `pause`"]));
        assert!(
            page["zoomed"] == true
                && page["end"].as_f64().unwrap() + 0.001 >= first["failed_at"].as_f64().unwrap(),
            "{page:#}"
        );

        let index = inspect(&bundle.join("../../index.html"), "index", is_dark);
        assert_eq!(
            index["totals"],
            json!(["1 failed", "2 flaky", "0 skipped", "1 passed"])
        );
        assert_eq!(index["links"].as_array().unwrap().len(), 4);
        assert_eq!((&index["cut"], &index["groups"]), (&json!(0), &json!([])));
        says(&index["facts"], &[" UTC · 4 tests"]);
    }
    [first, second].iter().for_each(remove_kept);
}

#[peer_test(timetrap = "off")]
async fn the_page_has_the_lane_of_the_test_and_blames_only_with_proof() {
    installed("chromium", "chromium");
    let folder = Folder::new();
    run(&mut dumping(suite(BOTH[0], &["prints_and_polls"]), &folder)).failed();
    let [(bundle, mut summary)] = bundles(&folder);
    let page = bundle.join("index.html");
    let library = format!(
        "read at /rustc/{}/library/std/src/net/tcp.rs:1",
        "a".repeat(40)
    );
    let connection =
        json!({ "at": 0.0, "took": 0.001, "kind": "connection", "node": "", "text": library });
    edit(&page, "timeline", |events| {
        format!("{connection}\n{events}")
    });
    let found = inspect(&page, "lanes", false);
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

    let site = json!({ "node": summary["nodes"][0]["name"], "location": "src/kv.rs:1" });
    let source = json!({ "location": "src/kv.rs:1", "line": 1, "first_line": 1, "text": "lock()" });
    summary["sources"].as_array_mut().unwrap().push(source);
    for (class, title, blamed) in [
        ("proof", "First cause", json!(["cluster[0]", "cluster[1]"])),
        ("path", "Where the request waited", json!([])),
        ("unknown", "Cause unknown", json!([])),
    ] {
        summary["first_cause"] = json!({ "text": "", "class": class, "sites": [site] });
        edit(&page, "data", |_| summary.to_string());
        let found = inspect(&page, "lanes", false);
        // Without a proof, the card of the failure comes first.
        let position = usize::from(class != "proof");
        assert_eq!(
            (&found["cards"][position], &found["blamed"]),
            (&json!(format!("{title}: cluster[0] src/kv.rs:1")), &blamed)
        );
    }
}

#[remote]
fn retry() {
    (1..=9).for_each(|attempt| println!("WARN attempt {attempt} was refused"));
}

async fn misses_a_row(nodes: Nodes) -> peer::Result {
    nodes[0].call(retry, ()).await?;
    nodes[0].wait_for_line("attempt 9").await?;
    Err("a row is missing")?
}

#[peer_test(nodes = 1)]
#[ignore = "run by the test below"]
async fn driven_storm_1(nodes: Nodes) -> peer::Result {
    misses_a_row(nodes).await
}

#[peer_test]
#[ignore = "run by the test below"]
async fn driven_storm_2() -> peer::Result {
    Err("a row is missing")?
}

#[peer_test(nodes = 1)]
#[ignore = "run by the test below"]
async fn driven_storm_3(nodes: Nodes) -> peer::Result {
    misses_a_row(nodes).await
}

#[peer_test(timetrap = "off")]
async fn the_pages_fold_warnings_and_group_equal_causes() {
    installed("chromium", "chromium");
    let (folder, mut storms) = (
        Folder::new(),
        support::command(std::env::current_exe().unwrap()),
    );
    storms.args(["--ignored", "pages::driven_storm_", "--test-threads=1"]);
    run(&mut dumping(storms, &folder)).failed();
    let [(bundle, _), _, _] = bundles(&folder);
    let folded = [
        "WARN attempt 1 was refused +7 similar",
        "WARN attempt 9 was refused",
    ];
    let page = inspect(&bundle.join("index.html"), "repeats", false);
    assert_eq!(
        [&page["folded"], &page["unfolded"], &page["drawn"]],
        [&json!(folded), &json!(9), &json!(true)]
    );
    let index = inspect(&bundle.join("../../index.html"), "index", false);
    assert_eq!(index["groups"], json!(["2 tests with the same cause"]));
    assert_eq!(
        index["grouped"],
        json!(["pages::driven_storm_1", "pages::driven_storm_3"])
    );
    assert_has_line(
        &index["details"].to_string(),
        &["`nodes[0]` warned", "9 times", "was refused"],
    );
}
