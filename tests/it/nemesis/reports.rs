//! What a failed run leaves, and how it is repeated, replayed and shrunk.

use std::path::PathBuf;

use peer::history::{History, KeyValue};
use peer::prelude::*;
use support::dumps::{bundles, dumping, text};
use support::outcomes::{failed_summary, faults_in};
use support::{Folder, Ran, run, says, under_main};

use support::histories::explanation;

/// Outside a campaign, no file says how often a shrunk schedule has failed.
pub(crate) const ALWAYS_FAILED: &str = "which failed 10 of 10 runs";

struct Failed {
    ran: Ran,
    bundle: PathBuf,
    summary: serde_json::Value,
    _folder: Folder,
}

fn fail(variables: &[(&str, &str)]) -> Failed {
    let folder = Folder::new();
    let ran =
        run(dumping(under_main!("forgetful"), &folder).envs(variables.iter().copied())).failed();
    let [(bundle, summary)] = bundles(&folder);
    Failed {
        ran,
        bundle,
        summary,
        _folder: folder,
    }
}

impl Failed {
    /// The value that the report gives a variable.
    fn suggests(&self, variable: &str) -> &str {
        let (_, rest) = self
            .ran
            .stdout
            .split_once(&format!("{variable}="))
            .expect(&self.ran.stdout);
        rest.split(' ').next().unwrap_or_default()
    }
}

#[peer_test(weight = 2)]
async fn the_seed_and_the_file_repeat_the_schedule() -> peer::Result {
    let first = fail(&[]);
    first.ran.says(&[" --exact nemesis::reports::forgetful"]);
    says(
        &first.summary["location"],
        &["under_main/nemesis/reports.rs:"],
    );
    let loaded = History::<KeyValue>::load(first.bundle.join("history.bin"))?;
    let report = first
        .ran
        .stdout
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ");
    explanation(&loaded)
        .iter()
        .for_each(|line| says(&report, &[line]));
    first.ran.says(&[&format!(
        "played.txt PEER_SEED={} ",
        first.suggests("PEER_SEED")
    )]);
    says(
        text(first.bundle.join("history.txt")),
        &["client 1  \"x\"  append \"<b>\""],
    );
    let [drawn, played] = ["schedule.txt", "played.txt"].map(|file| first.bundle.join(file));
    for (variable, value, expected) in [
        ("PEER_SEED", first.suggests("PEER_SEED"), &drawn),
        ("PEER_NEMESIS", drawn.to_str().unwrap(), &drawn),
        ("PEER_NEMESIS", first.suggests("PEER_NEMESIS"), &played),
        ("PEER_NEMESIS", first.bundle.to_str().unwrap(), &drawn),
    ] {
        let again = fail(&[(variable, value)]);
        assert_eq!(
            text(again.bundle.join("schedule.txt")),
            text(expected),
            "{variable}={value}"
        );
    }
    Ok(())
}

#[peer_test(weight = 2)]
async fn shrinking_leaves_the_fault_that_matters() {
    let failed = fail(&[("PEER_SHRINK", "10m")]);
    let report = failed.ran.text();
    says(
        report
            .lines()
            .rfind(|line| line.contains(", try "))
            .expect(&report),
        &["0 faults, try 3 of 3: passed"],
    );
    says(
        &report,
        &[
            &format!("shrunk to 1 fault, {ALWAYS_FAILED}\n    kill all for"),
            "1 failed",
        ],
    );
    says(&failed.summary["rerun"], &["PEER_NEMESIS=", "/shrunk.txt"]);
    let replayed = fail(&[("PEER_NEMESIS", failed.suggests("PEER_NEMESIS"))]);
    replayed.ran.says(&["injected 1 of 1 fault"]);
    assert_eq!(
        replayed.summary["violation"].as_str().unwrap(),
        failed.summary["violation"]
    );
}

#[peer_test]
async fn a_rare_failure_is_retried_and_then_repeated_until_it_is_reliable() -> peer::Result {
    let (folder, file) = (Folder::new(), priv_dir()?.join("played.txt"));
    std::fs::write(&file, "peer schedule 1\nkill 0 for 1ms\nend")?;
    let mut test = dumping(under_main!("rarely_fails"), &folder);
    let ran = run(test.env("PEER_NEMESIS", &file).env("PEER_SHRINK", "10m")).failed();
    ran.says(&[&format!("1 fault, played 3 times, {ALWAYS_FAILED}")]);
    let [(bundle, _)] = bundles(&folder);
    let pasted = text(bundle.join("regression.txt"));
    std::fs::write(file, pasted.split('"').nth(1).unwrap())?;
    run(test.env("PEER_SHRINK", "off"))
        .failed()
        .says(&["the data is lost"]);
    Ok(())
}

#[peer_test(weight = 2)]
async fn shrinking_compares_first_causes_and_keeps_another_failure() {
    let folder = Folder::new();
    let ran =
        run(dumping(under_main!("one_cause_at_two_lines"), &folder).env("PEER_SHRINK", "10m"))
            .failed();
    ran.says(&["`kill 0 for 1ms`", ALWAYS_FAILED]);
    let [(other, summary), (bundle, _)] = bundles(&folder);
    assert_eq!(faults_in(bundle.join("shrunk.txt")), ["kill"]);
    says(&summary["cause"], &["nothing was restarted"]);
    let line = ran
        .stderr
        .lines()
        .find(|line| line.contains("the other failure: "))
        .expect(&ran.stderr);
    says(line, &["nothing was restarted", other.to_str().unwrap()]);
}

#[peer_test]
async fn a_panic_that_ends_a_strict_run_is_its_cause() {
    let summary = failed_summary(&mut under_main!("panics_after_an_error"));
    says(&summary["headline"], &["src/log.rs:7:1"]);
    assert_ne!(summary["first_cause"]["class"], "unknown", "{summary}");
}

#[peer_test]
async fn each_round_that_passes_prints_its_own_seed() {
    let seeds = || {
        let ran = run(under_main!("repeated")
            .env("PEER_SEED", "7")
            .args(["--format", "json"]))
        .passed();
        let lines = ran
            .stderr
            .lines()
            .filter_map(|line| line.split_once("the nemesis injected 2 faults; PEER_SEED="));
        let seeds: Vec<String> = lines.map(|(_, seed)| seed.to_owned()).collect();
        seeds.iter().for_each(|seed| {
            says(
                &ran.stdout,
                &[&format!(
                    "[\"the nemesis injected 2 faults; PEER_SEED={seed}\"]"
                )],
            )
        });
        seeds
    };
    let first = seeds();
    assert!(
        first.len() == 3 && first[0] == "7" && first[1] != "7" && first[1] != first[2],
        "{first:?}"
    );
    assert_eq!(seeds(), first);
}

#[peer_test(weight = 2)]
async fn damaged_files_and_invalid_variables_are_refused() -> peer::Result {
    std::fs::write(
        priv_dir()?.join("schedule.txt"),
        "peer schedule 1\n\nkill all for ever\nend\n",
    )?;
    let typed = [
        ("PWD", &*priv_dir()?.display().to_string()),
        ("PEER_NEMESIS", "."),
    ];
    fail(&typed)
        .ran
        .says(&["schedule.txt`, line 3, `kill all for ever`: a time is"]);
    fail(&[("PEER_NEMESIS", "missing.txt")])
        .ran
        .says(&["cannot read `missing.txt`"]);
    run(under_main!("forgetful").env("PEER_CAMPAIGN", "all night"))
        .says(&["PEER_CAMPAIGN is `all night`"]);
    fail(&[("PEER_SHRINK", "soon")])
        .ran
        .says(&["PEER_SHRINK is `soon`"]);
    Ok(())
}
