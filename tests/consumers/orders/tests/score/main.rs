//! Runs the failing tests of the target `cases` under both runners, and scores the first lines of
//! their reports. It needs PostgreSQL, `redis-server` and nextest.
//!
//! `cargo test -p orders --test score -- --nocapture` shows the table.

mod labels;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use labels::{BUGS, Bug, WRONG_TESTS};
use serde_json::Value;

/// The bugs whose decisive fact is no warning or error. The first block must have that of every
/// other bug.
const UNEXPLAINED: [&str; 3] = [
    "quiet::a_screened_order_is_paid",
    "quiet::a_new_price_is_shown",
    "hangs::a_staging_shop_takes_payments",
];

struct Report {
    summary: Value,
    /// How many lines the terminal shows.
    lines: usize,
}

impl Report {
    fn cause(&self) -> &str {
        self.summary["cause"].as_str().unwrap()
    }

    /// The number of the first line of the cause that has the decisive fact.
    fn position(&self, bug: &Bug) -> Option<usize> {
        self.cause()
            .lines()
            .position(|line| bug.decisive.iter().any(|fact| line.contains(fact)))
            .map(|at| at + 1)
    }

    fn accuses_other_than(&self, programs: &[&str]) -> bool {
        let is_named = |program: &&str| self.cause().starts_with(&format!("`{program}"));
        self.summary["first_cause"]["class"] == "proof" && !programs.iter().any(is_named)
    }
}

fn summaries(folder: &Path) -> Vec<(PathBuf, Value)> {
    match fs::read(folder.join("summary.json")) {
        Ok(text) => vec![(folder.to_owned(), serde_json::from_slice(&text).unwrap())],
        Err(_) => fs::read_dir(folder)
            .into_iter()
            .flatten()
            .flat_map(|it| summaries(&it.unwrap().path()))
            .collect(),
    }
}

/// Runs the cases, four at a time. The output stays beside their bundles.
fn run(runner: &[&str]) -> Vec<Report> {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("orders-{}", runner[0]));
    drop(fs::remove_dir_all(&folder));
    let mut cargo = Command::new(env!("CARGO"));
    cargo
        .args(runner)
        .args(["-p", "orders", "--test", "cases", "--no-fail-fast"])
        .env("PEER_DUMP_DIR", &folder);
    cargo.envs([
        ("RUST_TEST_THREADS", "4"),
        ("NEXTEST_TEST_THREADS", "4"),
        ("RUST_BACKTRACE", "1"),
    ]);
    let output = cargo
        .env_remove("RUST_TEST_NOCAPTURE")
        .env_remove("GITHUB_STEP_SUMMARY")
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    fs::write(folder.with_extension("txt"), &text).unwrap();
    let report = |(bundle, summary): (PathBuf, Value)| {
        summary["directory"]
            .as_str()
            .inspect(|kept| drop(fs::remove_dir_all(kept)));
        let before = &text[..text
            .find(&format!("its bundle: {}/", bundle.display()))
            .unwrap()];
        let first = summary["cause"].as_str().unwrap().lines().next().unwrap();
        // The last two lines have the bundle and the command.
        Report {
            lines: before[before.rfind(first).unwrap()..].matches('\n').count() + 2,
            summary,
        }
    };
    summaries(&folder).into_iter().map(report).collect()
}

/// Prints the score, and returns the reports that are wrong or lack their fact.
fn score(reports: &[Report]) -> Vec<String> {
    let of = |test: &str| reports.iter().find(|report| report.summary["name"] == test);
    let (mut missed, mut first) = (Vec::new(), 0);
    for bug in &BUGS {
        let position = of(bug.test).map(|report| report.position(bug));
        first += usize::from(position == Some(Some(1)));
        let place = position.map(|it| {
            it.map_or("not in the first block".to_owned(), |line| {
                format!("line {line}")
            })
        });
        println!(
            "{:<64} {}",
            bug.test,
            place.as_deref().unwrap_or("no report")
        );
        let is_lost = position.flatten().is_none() && !UNEXPLAINED.contains(&bug.test);
        missed.extend(is_lost.then(|| format!("{} lacks its fact", bug.test)));
        let is_wrong = of(bug.test).is_some_and(|report| report.accuses_other_than(bug.programs));
        missed.extend(is_wrong.then(|| format!("{} accuses the wrong program", bug.test)));
    }
    for test in WRONG_TESTS {
        let is_fact = |line: &&str| line.contains("` logged ") || line.contains("` warned ");
        let report = of(test).expect(test);
        let head = if report.cause().starts_with("unproven") {
            "a harmless fact"
        } else {
            "the failure"
        };
        println!(
            "{test:<64} begins with {head}; logged facts: {}",
            report.cause().lines().filter(is_fact).count()
        );
        missed.extend(
            report
                .accuses_other_than(&[])
                .then(|| format!("{test} accuses a healthy program")),
        );
    }
    let mut lines = Vec::from_iter(reports.iter().map(|report| report.lines));
    lines.sort_unstable();
    println!(
        "the fact is first for {first} of {} bugs; median of {} lines",
        BUGS.len(),
        lines[lines.len() / 2]
    );
    missed
}

#[test]
fn reports_have_the_decisive_fact_and_accuse_no_innocent_program() {
    let missed = [&["test"][..], &["nextest", "run"]].map(|runner| {
        println!("model-labelled cases under `cargo {}`", runner[0]);
        score(&run(runner))
    });
    assert!(missed.iter().all(Vec::is_empty), "{missed:#?}");
}
