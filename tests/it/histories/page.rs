//! What the page of a bundle shows of histories and faults, in Chromium.

use std::path::PathBuf;

use peer::prelude::*;
use serde_json::{Value, json};
use support::browser::{Browser, edit};
use support::installed::installed;
use support::{Harness, says};

use crate::nemesis::failed_run::FailedRun;

const NARROW: Browser = Browser {
    width: 500,
    is_dark: true,
};

/// Adds an element to the page if the page takes it for HTML.
const MARKUP: &str = "<img id=injected>";

/// The page of a real bundle, whose data a test may replace.
struct Page {
    file: PathBuf,
    /// The data that [`Page::inspect`] puts into the page.
    summary: Value,
    _run: FailedRun,
}

impl Page {
    /// Runs the subject with this full name, which must fail.
    fn of(subject: &str) -> Self {
        installed("chromium", "chromium");
        let run = FailedRun::of(&mut Harness::Main.subject(subject));
        Self {
            file: run.bundle.join("index.html"),
            summary: run.summary.clone(),
            _run: run,
        }
    }

    fn of_write_skew() -> Self {
        Self::of("histories::page::write_skew")
    }

    /// Replaces the timeline with one that has these bands, and a failure after ten seconds.
    fn set_bands(&self, bands: &[Value]) {
        let mut lines: Vec<String> = bands.iter().map(Value::to_string).collect();
        let failure = json!({ "at": 10, "kind": "failure", "node": "", "text": "failed" });
        lines.push(failure.to_string());
        edit(&self.file, "timeline", |_| lines.join("\n"));
    }

    /// Replaces the cards of the nodes with empty ones for these names.
    fn set_cards(&self, names: &[&str]) {
        let html = std::fs::read_to_string(&self.file).unwrap();
        let (before, rest) = html.split_once("<section id=\"nodes\">").unwrap();
        let (_, after) = rest.split_once("</section>").unwrap();

        let mut cards = String::new();
        for name in names {
            cards += &format!("<div class=\"card\" data-node=\"{name}\"><h3></h3></div>");
        }
        let html = format!("{before}<section id=\"nodes\">{cards}</section>{after}");
        std::fs::write(&self.file, html).unwrap();
    }

    /// Returns what `function` of `page.js` finds.
    fn inspect(&self, browser: &Browser, function: &str) -> Value {
        edit(&self.file, "data", |_| self.summary.to_string());
        browser.inspect(&self.file, include_str!("page.js"), function)
    }
}

/// One field of each item of a list.
fn column(list: &Value, field: impl serde_json::value::Index) -> Value {
    list.as_array()
        .unwrap()
        .iter()
        .map(|item| item[&field].clone())
        .collect()
}

/// The event of the timeline for a fault that begins `at` a time, and `took` some seconds.
fn band(at: f64, took: f64, text: &str) -> Value {
    json!({ "at": at, "took": took, "kind": "band", "node": "", "text": text, "nodes": [] })
}

/// A row of a counterexample.
fn operation(kind: &str, at: f64) -> Value {
    json!({ "kind": kind, "at": at, "took": 0.01, "client": 1, "text": MARKUP, "note": MARKUP })
}

#[peer_test(weight = 2, timetrap = "2m")]
#[ignore = "slow: starts Chromium"]
async fn the_page_draws_the_cycle_of_write_skew_and_the_charts_of_each_history() {
    let page = Page::of_write_skew();
    let found = page.inspect(&Browser::DESKTOP, "cycle");
    says(
        &found["heading"],
        &["G2-item", page.summary["violation"].as_str().unwrap()],
    );

    assert_eq!(found["arrows"], page.summary["cycle"]);
    assert_eq!(column(&found["arrows"], "kind"), json!(["rw", "rw"]));
    assert_eq!(found["collisions"], json!([]));
    assert_eq!(
        column(&found["rows"], 1),
        json!(["T1 client 0", "T2 client 1"])
    );
    assert_eq!(
        column(&found["rows"], 2),
        column(&page.summary["counterexample"], "text")
    );

    says(
        &found["headings"],
        &[
            "history: ■ successes per second",
            "history-2: ■ median and ■ slowest latency",
        ],
    );
    assert_eq!(found["successes"], 43);
}

#[peer_test(weight = 2, timetrap = "2m")]
#[ignore = "slow: starts Chromium"]
async fn the_page_draws_the_counterexample_under_the_fault() {
    let page = Page::of("nemesis::replay::forgetful");
    let found = page.inspect(&Browser::DESKTOP, "counterexample");

    let rows = found["rows"].as_array().unwrap();
    let position = |expected: Value| {
        let position = rows.iter().position(|row| *row == expected);
        position.unwrap_or_else(|| panic!("{expected} is not in {found:#}"))
    };
    let fault = position(json!(["is-band", "fault", "kill all"]));
    let append = position(json!(["is-ok", "client 1", "append \"<b>\""]));
    let wrong_read = position(json!(["is-wrong", "client 0", "get → \"\""]));
    assert!(fault < append, "{found:#}");
    assert!(append < wrong_read, "{found:#}");

    let operations = page.summary["counterexample"].as_array().unwrap();
    let marks = found["marks"].as_array().unwrap();
    assert_eq!(marks.len(), operations.len());

    let red_marks: Vec<_> = marks.iter().filter(|mark| mark["red"] == true).collect();
    assert_eq!(red_marks.len(), 1, "{found:#}");
    let wrong = operations
        .iter()
        .find(|row| row["kind"] == "wrong")
        .unwrap();
    says(
        red_marks[0]["title"].as_str().unwrap(),
        &["client 0: get → ", wrong["note"].as_str().unwrap()],
    );
}

#[peer_test(weight = 2, timetrap = "2m")]
#[ignore = "slow: starts Chromium"]
async fn a_counterexample_may_have_no_wrong_operation_or_several() {
    let mut page = Page::of_write_skew();
    page.set_bands(&[band(1.0, 1.0, "kill all")]);
    page.summary["violation"] = json!(MARKUP);
    for (kind, is_red) in [("ok", false), ("wrong", true)] {
        page.summary["counterexample"] = json!([
            operation("unknown", 3.0),
            operation(kind, 5.0),
            operation(kind, 8.0)
        ]);

        let found = page.inspect(&NARROW, "counterexample");
        assert_eq!(
            found["heading"],
            json!([format!("Counterexample: {MARKUP}")])
        );
        assert_eq!(
            column(&found["rows"], 2),
            json!(["kill all", MARKUP, MARKUP, MARKUP])
        );
        assert_eq!(column(&found["marks"], "second"), json!([3, 5, 8]));
        assert_eq!(
            column(&found["marks"], "red"),
            json!([false, is_red, is_red])
        );
    }
}

#[peer_test(weight = 2, timetrap = "2m")]
#[ignore = "slow: starts Chromium"]
async fn each_arrow_of_a_long_cycle_joins_its_transactions() {
    let mut page = Page::of_write_skew();
    for length in [3, 30] {
        let label = |index: usize| format!("T{}", index % length + 1);
        let transaction = |index| {
            let mut row = operation("ok", 0.0);
            row["label"] = json!(label(index));
            row["text"] = json!("append k0-2 7, ".repeat(40));
            row
        };
        let edge = |index: usize| {
            let kind = ["ww", "real-time", "real-time", "wr", "rw"][index % 5];
            let text = format!("{index} {MARKUP}");
            json!({ "from": label(index), "to": label(index + 1), "kind": kind, "text": text })
        };
        page.summary["counterexample"] = (0..length).map(transaction).collect();
        page.summary["cycle"] = (0..length).map(edge).collect();

        let found = page.inspect(&NARROW, "cycle");
        assert_eq!(found["arrows"], page.summary["cycle"]);
        assert_eq!(found["sentences"], column(&page.summary["cycle"], "text"));
        assert_eq!(found["collisions"], json!([]));
    }
}

#[peer_test(weight = 2, timetrap = "2m")]
#[ignore = "slow: starts Chromium"]
async fn nodes_are_in_natural_order_and_faults_are_named_by_their_action() {
    let mut page = Page::of_write_skew();
    let node = |name: &str, label: &str| {
        let mut node = page.summary["nodes"][0].clone();
        node["name"] = json!(name);
        node["label"] = json!(label);
        node["short_name"] = json!(label);
        node
    };
    page.summary["nodes"] = json!([
        node("a@h", "nodes[10]"),
        node("b@h", "nodes[2]"),
        node("c@h", "nodes[1]"),
    ]);
    page.set_cards(&["a", "b", "c"]);
    page.set_bands(&[
        band(1.0, 3.0, "nodes[1]: kill leader"),
        band(1.0, 0.001, "loss 50 %: nodes[1] <-> nodes[2]"),
        band(2.0, 1.0, "nodes[2], nodes[10]: kill"),
        band(3.0, 0.001, "nodes[2]: power loss (1 file changed)"),
        band(3.1, 0.001, "nodes[10]: power loss (1 file changed)"),
        band(5.0, 1.0, &format!("nodes[1]: {MARKUP}")),
        band(6.0, 0.001, "kill all"),
        band(9.99, 0.01, "ring"),
    ]);

    let found = page.inspect(&Browser::DESKTOP, "faults");
    assert_eq!(
        found["lanes"],
        json!(["test", "nodes[1]", "nodes[2]", "nodes[10]"])
    );
    assert_eq!(found["cards"], json!(["nodes[1]", "nodes[2]", "nodes[10]"]));
    let captions = [
        &format!("{MARKUP}: nodes[1]"),
        "kill leader: nodes[1]",
        "kill all",
        "kill: nodes[2], nodes[10]",
        "loss 50 %: nodes[1] <-> nodes[2]",
        "power loss: nodes[10]",
        "ring",
    ];
    assert_eq!(found["captions"], json!(captions));
    says(
        &found["titles"],
        &["3.000 s to 3.001 s: power loss: nodes[2] (1 file changed)"],
    );

    for found in [found, page.inspect(&NARROW, "faults")] {
        assert_eq!(
            found["strips"],
            json!([MARKUP, "kill", "loss", "power loss", "ring"])
        );
        assert_eq!(found["collisions"], json!([]));
    }
}

#[peer_test(weight = 2, timetrap = "2m")]
#[ignore = "slow: starts Chromium"]
async fn the_charts_have_a_gap_without_successes_and_follow_the_zoom() {
    let mut page = Page::of_write_skew();
    page.set_bands(&[band(3.0, 2.0, "kill all")]);
    let periods = json!([
        { "at": 0, "took": 2, "ok": 800, "fail": 0, "unknown": 0, "median": 0.01, "slowest": 1 },
        { "at": 2, "took": 2, "ok": 20, "fail": 0, "unknown": 0, "median": 0.001, "slowest": 0.01 },
        { "at": 4, "took": 2, "ok": 0, "fail": 6000, "unknown": 0 },
        { "at": 6, "took": 2, "ok": 60, "fail": 0, "unknown": 1, "median": 0.001, "slowest": 0.1 },
    ]);
    page.summary["workloads"] = json!([{ "history": "history", "periods": periods }]);
    // The button zooms to the seconds 3 to 9.
    page.summary["counterexample"] = json!([operation("ok", 4.0), operation("wrong", 7.99)]);
    let found = page.inspect(&Browser::DESKTOP, "charts");

    let whole = &found["whole"];
    assert_eq!(
        whole["ok"],
        json!({ "spans": [[0, 2], [2, 4], [6, 8]], "peak": "400" })
    );
    assert_eq!(whole["fail"], json!({ "spans": [[4, 6]], "peak": "3K" }));
    assert_eq!(whole["unknown"]["spans"], json!([[6, 8]]));
    assert_eq!(
        whole["median"],
        json!({ "spans": [[0, 4], [6, 8]], "peak": "10 ms" })
    );
    assert_eq!(
        whole["slowest"],
        json!({ "spans": [[0, 4], [6, 8]], "peak": "1 s" })
    );
    assert_eq!(whole["shaded"], json!([[3, 5]]));

    let zoomed = &found["zoomed"];
    assert_eq!(
        zoomed["ok"],
        json!({ "spans": [[3, 4], [6, 8]], "peak": "30" })
    );
    assert_eq!(
        zoomed["slowest"],
        json!({ "spans": [[3, 4], [6, 8]], "peak": "100 ms" })
    );
    assert_eq!(zoomed["shaded"], json!([[3, 5]]));
}
