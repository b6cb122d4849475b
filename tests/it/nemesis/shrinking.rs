//! How the schedule of a failed run is shrunk.

use peer::prelude::*;
use support::dumps::{bundles, dumping};
use support::outcomes::faults_in;
use support::{Folder, needs, run, says, under_main};

use super::failed_run::{ALWAYS_FAILED, FailedRun};
use super::replay::run_forgetful;

#[peer_test(weight = 2)]
async fn shrinking_leaves_the_fault_that_matters() {
    let failed = run_forgetful(&[("PEER_SHRINK", "10m")]);
    let report = failed.ran.text();
    let last_try = report.lines().rfind(|line| line.contains(", try "));
    says(last_try.expect(&report), &["0 faults, try 3 of 3: passed"]);
    let result = format!("shrunk to 1 fault, {ALWAYS_FAILED}\n    kill all for");
    says(&report, &[&result, "1 failed"]);
    says(&failed.summary["rerun"], &["PEER_NEMESIS=", "/shrunk.txt"]);

    let replayed = run_forgetful(&[("PEER_NEMESIS", failed.suggested("PEER_NEMESIS"))]);
    replayed.ran.says(&["injected 1 of 1 fault"]);
    let violation = failed.summary["violation"].as_str().unwrap();
    assert_eq!(replayed.summary["violation"], violation);
}

#[peer_test]
async fn a_rare_failure_is_retried_and_then_repeated_until_it_is_reliable() -> peer::Result {
    let schedule = priv_dir()?.join("played.txt");
    std::fs::write(&schedule, "peer schedule 1\nkill 0 for 1ms\nend")?;
    let mut subject = under_main!("rarely_fails");
    subject.env("PEER_NEMESIS", &schedule);

    let failed = FailedRun::of(subject.env("PEER_SHRINK", "10m"));
    failed
        .ran
        .says(&[&format!("1 fault, played 3 times, {ALWAYS_FAILED}")]);

    // The first string literal of the suggested regression test is its schedule.
    let regression_test = failed.read("regression.txt");
    std::fs::write(schedule, regression_test.split('"').nth(1).unwrap())?;
    let replayed = FailedRun::of(subject.env("PEER_SHRINK", "off"));
    replayed.ran.says(&["the data is lost"]);
    Ok(())
}

#[peer_test(weight = 2)]
async fn shrinking_compares_first_causes_and_keeps_another_failure() {
    let folder = Folder::new();
    let mut subject = dumping(under_main!("one_cause_at_two_lines"), &folder);
    let ran = run(subject.env("PEER_SHRINK", "10m")).failed();
    ran.says(&["`kill 0 for 1ms`", ALWAYS_FAILED]);

    let [(other_bundle, other_summary), (bundle, _)] = bundles(&folder);
    assert_eq!(faults_in(bundle.join("shrunk.txt")), ["kill"]);
    says(&other_summary["cause"], &["nothing was restarted"]);

    let mut lines = ran.stderr.lines();
    let other_failure = lines.find(|line| line.contains("the other failure: "));
    says(
        other_failure.expect(&ran.stderr),
        &["nothing was restarted", other_bundle.to_str().unwrap()],
    );
}

#[peer_test]
async fn a_result_that_may_have_needless_faults_allows_idle_ones() {
    // The time is over before the first run of the shrinker has ended.
    let failed = FailedRun::of(under_main!("needs_a_long_run").env("PEER_SHRINK", "1ms"));
    says(failed.read("regression.txt"), &["allow_idle_faults"]);
}

#[peer_test]
async fn an_allowed_idle_fault_is_a_note_unless_all_faults_are_idle() -> peer::Result {
    const IDLE_FAULT: &str = "pause it for 1ms when \"never printed\"";

    let file = priv_dir()?.join("shrunk.txt");
    let replay = |lines: String| {
        std::fs::write(&file, format!("peer schedule 8\n{lines}\nend")).unwrap();
        run(under_main!("mended").env("PEER_NEMESIS", &file))
    };

    replay(format!("allow_idle_faults\n{IDLE_FAULT}\nkill 0 for 1ms"))
        .passed()
        .says(&["note (fault)", "never printed"]);
    replay(format!("{IDLE_FAULT}\nkill 0 for 1ms"))
        .failed()
        .says(&["never printed", "Warning::Fault"]);
    replay(format!("allow_idle_faults\n{IDLE_FAULT}"))
        .failed()
        .says(&["never printed", "Warning::Fault"]);
    Ok(())
}

/// Checks that `allow_idle_faults` lets a strict subject pass with `idle_fault` only beside a kill.
#[track_caller]
fn assert_note_only_beside_a_kill(name: &str, idle_fault: &str) {
    let mut subject = under_main!(name);
    let file = priv_dir().unwrap().join("shrunk.txt");
    subject.env("PEER_NEMESIS", &file);
    let mut replay = |faults: &str| {
        let schedule = format!("peer schedule 8\nallow_idle_faults\n{faults}\nend");
        std::fs::write(&file, schedule).unwrap();
        run(&mut subject)
    };

    replay(idle_fault).failed().says(&["Warning::Fault"]);
    replay(&format!("{idle_fault}\nkill 0 for 1ms"))
        .passed()
        .says(&["note (fault)"]);
}

#[peer_group]
mod with_clocks {
    use super::*;

    #[init_per_group]
    async fn needs_clocks() {
        needs::clocks().await;
    }

    #[peer_test]
    async fn an_unread_clock_fault_is_idle() {
        assert_note_only_beside_a_kill("mended_with_clocks", "advance_clock 1h 0 for 1ms");
    }
}

#[peer_group]
mod with_networks {
    use super::*;

    #[init_per_group]
    async fn needs_networks() {
        needs::networks().await;
    }

    #[peer_test(weight = 2)]
    async fn a_network_fault_without_traffic_is_idle() {
        assert_note_only_beside_a_kill("mended_with_a_network", "isolate 0 for 1ms");
    }
}

#[peer_group]
mod with_disks {
    use super::*;

    #[init_per_group]
    async fn needs_disks() {
        needs::disks().await;
    }

    #[peer_test]
    async fn a_delay_that_meets_no_sync_is_idle() {
        assert_note_only_beside_a_kill("mended_with_disks", "delay_syncs 1ms 0 for 1ms");
    }
}
