//! What a failed run leaves, and how a seed or a schedule file repeats it.

use peer::history::{History, KeyValue};
use peer::prelude::*;
use support::dumps::text;
use support::histories::{explanation, with_single_spaces};
use support::outcomes::failed_summary;
use support::{Harness, run, says, under_main};

use super::failed_run::FailedRun;

/// Runs the subject `forgetful`, which loses data, with these environment variables.
#[track_caller]
pub(super) fn run_forgetful(variables: &[(&str, &str)]) -> FailedRun {
    FailedRun::of(under_main!("forgetful").envs(variables.iter().copied()))
}

#[peer_test(weight = 2)]
async fn the_seed_and_the_file_repeat_the_schedule() -> peer::Result {
    let first = run_forgetful(&[("PEER_TIMETRAP_FACTOR", "7")]);
    let seed = first.suggested("PEER_SEED");
    let executable = Harness::Main.executable();
    first.ran.says(&[
        &format!(
            "{} --exact nemesis::replay::forgetful",
            executable.display()
        ),
        &format!("played.txt PEER_SEED={seed} PEER_TIMETRAP_FACTOR=7 "),
    ]);
    says(
        &first.summary["location"],
        &["tests/fixtures/under_main/nemesis/replay.rs:"],
    );

    let saved_history = History::<KeyValue>::load(first.bundle.join("history.bin"))?;
    let report = with_single_spaces(&first.ran.stdout);
    for line in explanation(&saved_history) {
        says(&report, &[&line]);
    }
    says(
        first.read("history.txt"),
        &["client 1  \"x\"  append \"<b>\""],
    );

    let drawn = first.bundle.join("schedule.txt");
    let played = first.bundle.join("played.txt");
    for (variable, value, expected) in [
        ("PEER_SEED", seed, &drawn),
        ("PEER_NEMESIS", drawn.to_str().unwrap(), &drawn),
        ("PEER_NEMESIS", first.suggested("PEER_NEMESIS"), &played),
        ("PEER_NEMESIS", first.bundle.to_str().unwrap(), &drawn),
    ] {
        let again = run_forgetful(&[(variable, value)]);
        assert_eq!(
            again.read("schedule.txt"),
            text(expected),
            "{variable}={value}"
        );
    }
    Ok(())
}

#[peer_test]
async fn a_panic_that_ends_a_strict_run_is_its_cause() {
    let summary = failed_summary(&mut under_main!("panics_after_an_error"));
    says(&summary["headline"], &["src/log.rs:7:1"]);
    assert_ne!(summary["first_cause"]["class"], "unknown", "{summary}");
}

/// Runs a subject with three rounds and `PEER_SEED=7`. Returns the seeds that its rounds print,
/// and checks that the JSON report has them, too.
fn seeds_of_rounds() -> Vec<String> {
    const BEFORE_SEED: &str = "the nemesis injected 2 faults; PEER_SEED=";

    let mut subject = under_main!("repeated");
    let ran = run(subject.env("PEER_SEED", "7").args(["--format", "json"])).passed();

    let mut seeds = Vec::new();
    for line in ran.stderr.lines() {
        if let Some((_, seed)) = line.split_once(BEFORE_SEED) {
            says(&ran.stdout, &[&format!("[\"{BEFORE_SEED}{seed}\"]")]);
            seeds.push(seed.to_owned());
        }
    }
    seeds
}

#[peer_test]
async fn each_round_that_passes_prints_its_own_seed() {
    let seeds = seeds_of_rounds();
    assert_eq!(seeds.len(), 3, "{seeds:?}");
    assert_eq!(seeds[0], "7");
    assert_ne!(seeds[1], seeds[0]);
    assert_ne!(seeds[2], seeds[1]);

    assert_eq!(
        seeds_of_rounds(),
        seeds,
        "the first seed determines the others"
    );
}

#[peer_test(weight = 2)]
async fn damaged_files_and_invalid_variables_are_refused() -> peer::Result {
    let directory = priv_dir()?;
    let schedule = "peer schedule 1\n\nkill all for ever\nend\n";
    std::fs::write(directory.join("schedule.txt"), schedule)?;
    // A relative path starts at the directory in which the user has typed the command.
    let damaged = run_forgetful(&[("PWD", directory.to_str().unwrap()), ("PEER_NEMESIS", ".")]);
    damaged
        .ran
        .says(&["schedule.txt`, line 3, `kill all for ever`: a time is"]);

    let missing = run_forgetful(&[("PEER_NEMESIS", "missing.txt")]);
    missing.ran.says(&["cannot read `missing.txt`"]);

    let bad_campaign_time = run(under_main!("forgetful").env("PEER_CAMPAIGN", "all night"));
    bad_campaign_time.says(&["PEER_CAMPAIGN is `all night`"]);

    let bad_shrink_time = run_forgetful(&[("PEER_SHRINK", "soon")]);
    bad_shrink_time.ran.says(&["PEER_SHRINK is `soon`"]);
    Ok(())
}
