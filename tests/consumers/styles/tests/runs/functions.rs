//! Shared functions, across test files and under both runners.

use std::path::{Path, PathBuf};

use peer::block_on;
use peer::prelude::*;

use crate::run::{LONG, RUNNERS, Ran, Run, Runner, planted, send};
use crate::storms::has_ended;

const BOTH: &[&str] = &["functions", "functions_main"];

fn count(ran: &Ran, line: &str) -> usize {
    ran.record.iter().filter(|it| it.starts_with(line)).count()
}

/// Waits for the run and for the host of its server. Returns whether the server's directory was
/// kept, and removes it.
fn finish(run: Run) -> (Ran, bool) {
    let pids = run.recorded("server");
    block_on(eventually(LONG, async || {
        pids.iter().all(|pid| has_ended(*pid))
    }))
    .unwrap();
    let ran = run.finish();
    let server = ran
        .record
        .iter()
        .find(|line| line.starts_with("server"))
        .unwrap();
    let is_kept = std::fs::remove_dir_all(server.splitn(4, ' ').last().unwrap()).is_ok();
    (ran, is_kept)
}

fn files(directory: &Path) -> Vec<PathBuf> {
    let Ok(entries) = directory.read_dir() else {
        return vec![directory.to_owned()];
    };
    entries
        .flat_map(|entry| files(&entry.unwrap().path()))
        .collect()
}

#[test]
fn a_function_runs_once_for_each_set_of_arguments_and_only_if_it_is_used() {
    for (runner, filter) in [
        (Runner::Libtest, &["uses"][..]),
        (Runner::Nextest, &["-E", "test(uses)"]),
    ] {
        let (ran, is_kept) = finish(Run::of_targets(runner, BOTH, filter, "ping"));
        assert!(
            ran.has_passed
                && !is_kept
                && !ran.text.contains("[peer]")
                && !ran.text.contains("LEAK"),
            "{}",
            ran.text
        );
        let lines = [
            "server",
            "schema 2",
            "schema 3",
            "cached",
            "test",
            "after uses_and_returns true",
            "end true",
        ];
        assert_eq!(
            lines.map(|line| count(&ran, line)),
            [1, 1, 1, 0, 3, 1, 1],
            "{:?}",
            ran.record
        );
    }
}

#[test]
fn a_failure_is_reported_once_and_fails_each_caller() {
    for runner in RUNNERS {
        let (ran, _) = finish(Run::of_targets(
            runner,
            BOTH,
            &["--", "uses_and_panics", "uses_with"],
            "fails",
        ));
        assert_eq!(["schema", "test"].map(|line| count(&ran, line)), [1, 0]);
        let has = |text| {
            ["uses_and_panics", "uses_with_attribute"]
                .map(|test| ran.section(test).expect(&ran.text).contains(text))
        };
        let [first, second] = has("no such column");
        assert!(
            has("the migration has failed") == [true; 2] && first != second,
            "{}",
            ran.text
        );
    }
}

#[test]
fn a_skip_passes_no_plain_test() {
    for (target, passes) in [("functions", false), ("functions_main", true)] {
        let (ran, _) = finish(Run::start(Runner::Libtest, target, &["uses"], 1, "skips"));
        assert!(
            ran.has_passed == passes && ran.text.contains("no database here"),
            "{}",
            ran.text
        );
    }
}

#[test]
fn each_report_has_the_output_and_the_logs_of_the_server() {
    let (ran, is_kept) = finish(Run::of_targets(Runner::Nextest, BOTH, &["uses"], "wrong"));
    for test in ["uses_and_panics", "uses_and_returns", "uses_with_attribute"] {
        assert!(
            ran.section(test)
                .expect(&ran.text)
                .contains("request: the reason"),
            "{test}: {}",
            ran.text
        );
        assert_eq!(
            count(&ran, &format!("after {test} false")),
            1,
            "{:?}",
            ran.record
        );
    }
    let files = files(&priv_dir().unwrap());
    assert_eq!(
        ["server.log", "table"].map(|name| files.iter().filter(|it| it.ends_with(name)).count()),
        [3, 0]
    );
    let is_in_order = |file: &PathBuf| {
        let timeline = std::fs::read_to_string(file).unwrap();
        timeline
            .split_once(r#""kind":"failure""#)
            .unwrap()
            .0
            .contains("request: the reason")
    };
    assert_eq!(
        Vec::from_iter(
            files
                .iter()
                .filter(|it| it.ends_with("timeline.jsonl"))
                .map(is_in_order)
        ),
        [true; 3]
    );
    assert!(is_kept);
}

#[test]
fn the_output_is_saved_for_a_plain_test_without_a_report() {
    let (ran, is_kept) = finish(Run::start(
        Runner::Libtest,
        "functions",
        &["uses_and_returns"],
        2,
        "wrong",
    ));
    assert!(is_kept);
    let has_line = |file: &PathBuf| {
        std::fs::read_to_string(file).is_ok_and(|it| it.contains("request: the reason"))
    };
    assert!(
        files(&priv_dir().unwrap()).iter().any(has_line),
        "{}",
        ran.text
    );
}

#[test]
fn a_crash_heads_the_report_however_the_test_reaches_the_server() {
    let of_main = [
        "uses_with_attribute",
        "local_hook::crashes",
        "shared_hook::crashes",
    ]
    .map(|it| ("functions_main", it));
    for (target, test) in of_main
        .into_iter()
        .chain([("functions", "uses_and_panics")])
    {
        let (ran, _) = finish(Run::start(Runner::Libtest, target, &[test], 2, "segv"));
        assert!(
            !ran.has_passed
                && ran
                    .section(test)
                    .expect(&ran.text)
                    .contains(&planted("segv")),
            "{}",
            ran.text
        );
    }
}

#[test]
fn an_unnoticed_crash_fails_the_run_in_spite_of_retries() {
    for (target, test) in [
        ("functions", "uses_and_returns"),
        ("functions_main", "uses_with_attribute"),
    ] {
        for (runner, filters) in [
            (Runner::Libtest, &[test][..]),
            (Runner::Nextest, &[test, "--retries=1"]),
        ] {
            let (ran, _) = finish(Run::start(runner, target, filters, 2, "unnoticed"));
            assert!(
                !ran.has_passed && ran.text.contains("SIGABRT"),
                "{}",
                ran.text
            );
        }
    }
}

#[test]
fn a_crash_fails_the_run_if_a_static_hides_the_call() {
    let ran = Run::start(Runner::Libtest, "functions", &["cached"], 1, "").finish();
    assert!(
        !ran.has_passed && ran.text.contains("2 passed") && ran.text.contains("SIGABRT"),
        "{}",
        ran.text
    );
}

#[test]
fn a_panic_of_the_server_is_a_warning_of_its_user() {
    for target in BOTH {
        let (ran, _) = finish(Run::start(
            Runner::Libtest,
            target,
            &["uses_and_returns", "uses_with"],
            1,
            "warns",
        ));
        assert!(
            ran.has_passed && ran.text.matches("warning (panic)").count() == 1,
            "{}",
            ran.text
        );
    }
}

#[test]
fn a_cycle_of_calls_times_out() {
    let ran = Run::start(Runner::Libtest, "functions", &["cycle"], 1, "").finish();
    assert!(
        ran.has_passed && ran.text.contains("1 passed"),
        "{}",
        ran.text
    );
}

#[test]
fn a_killed_run_leaves_no_process_and_no_directory() {
    // The shell around the run may end within the half second for which a test outlives its runner.
    peer::allow(peer::Warning::Leak);
    for runner in RUNNERS {
        for (mode, last) in [("init_hangs", "schema"), ("test_hangs", "test")] {
            let run = Run::of_targets(runner, BOTH, &["uses_and_panics"], mode);
            run.recorded(last);
            send("KILL", run.pid());
            let (ran, is_kept) = finish(run);
            assert!(
                !is_kept && count(&ran, "end") == 1,
                "{runner:?}, {mode}: {}",
                ran.text
            );
        }
    }
}

#[test]
fn servers_stop_in_reverse_order_however_the_run_ends() {
    // The shell around the run may end within the half second for which a test outlives its runner.
    peer::allow(peer::Warning::Leak);
    for (runner, target) in [
        (Runner::Libtest, "stops"),
        (Runner::Libtest, "functions_main"),
        (Runner::Nextest, "stops"),
    ] {
        let runs = [None, Some("TERM"), Some("KILL")].map(|signal| {
            let mode = signal.map_or("", |_| "test_hangs");
            let run = Run::of_targets(runner, &[target], &["stops"], mode);
            run.recorded("test");
            if let Some(signal) = signal {
                send(signal, run.pid());
            }
            (signal, run)
        });
        for (signal, run) in runs {
            println!("{runner:?}, {target}, {signal:?}");
            for line in run.record() {
                if let Some(pid) = line.strip_prefix("start ") {
                    block_on(eventually(LONG, async || has_ended(pid.parse().unwrap()))).unwrap();
                }
            }

            let ran = run.finish();
            let stops = ran
                .record
                .iter()
                .filter_map(|line| line.strip_prefix("stop "));
            assert_eq!(
                Vec::from_iter(stops),
                [
                    "hook", "proxy", "deaf", "service", "crashing", "paused", "database"
                ],
                "{}",
                ran.text
            );
            assert_eq!(ran.has_passed, signal.is_none(), "{}", ran.text);
            assert!(
                signal.is_some() || !ran.text.contains("[peer]"),
                "{}",
                ran.text
            );
        }
    }
}
