//! What a bundle keeps: files, retried attempts, terminated tests, and the text of users.

use std::path::Path;

use serde_json::Value;
use support::dumps::{BOTH, below, bundles, dumping, location, remove_kept, text};
use support::runs::{assert_has_line, start};
use support::suite::{cargo, executable, suite};
use support::{Folder, run, says};

fn entry<'a>(summary: &'a Value, name: &str) -> Option<&'a Value> {
    summary["files"]
        .as_array()
        .unwrap()
        .iter()
        .find(|file| file["source"].as_str().unwrap().ends_with(name))
}

#[test]
fn files_are_kept_as_they_were_at_the_failure() {
    let folder = Folder::new();
    run(dumping(suite(BOTH[1], &["leaves_files"]), &folder).env("OUTSIDE", folder.path("")))
        .failed();
    let [(bundle, summary)] = bundles(&folder);
    let file = |name| {
        entry(&summary, name).unwrap_or_else(|| panic!("no {name} in {:#}", summary["files"]))
    };
    let copy = |name| text(bundle.join(file(name)["path"].as_str().unwrap()));
    assert_eq!(
        [".rows #1?", "named.log", "open.log"].map(copy),
        ["at the failure", "named", "deleted"]
    );
    assert_eq!(
        text(file(".rows #1?")["source"].as_str().unwrap()),
        "at the shutdown"
    );
    let log = copy("server.log");
    assert!(log.len() == 16 << 20 && log.ends_with("the last line\n"));
    for (name, why) in [
        ("server.log", "only the last"),
        ("table", "too large"),
        (".env", "secret"),
        ("tls.pem", "secret"),
        ("admin.sock", "socket"),
        ("link", "a link"),
        ("/data", "outside `priv_dir()`"),
    ] {
        says(&file(name)["note"], &[why]);
    }
    assert_eq!(entry(&summary, "input"), None);
    for path in below(&folder.path("dumps")) {
        let name = path
            .strip_prefix(folder.path(""))
            .unwrap()
            .to_str()
            .unwrap();
        assert!(
            !name.contains(['"', ':', '<', '>', '|', '*', '?', '\r', '\n']) && !name.contains("/."),
            "{name}"
        );
        assert!(path.symlink_metadata().unwrap().is_file(), "{name}");
    }
    remove_kept(&summary);
}

#[test]
fn logs_come_first_and_files_beyond_the_limit_are_listed() {
    let folder = Folder::new();
    run(&mut dumping(
        suite(BOTH[0], &["leaves_too_many_files"]),
        &folder,
    ))
    .failed();
    let [(bundle, summary)] = bundles(&folder);
    assert_eq!(text(bundle.join("files/server.log")), "the largest file");
    let left_out = summary["files"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|file| file["note"].is_string())
        .count();
    assert!(left_out >= 101, "{left_out}");
    assert_eq!(below(&bundle.join("files")).len() + left_out, 1101);
    remove_kept(&summary);
}

#[test]
fn a_flaky_test_keeps_the_bundle_of_its_failed_attempt() {
    for target in BOTH {
        let folder = Folder::new();
        let ran = run(&mut dumping(suite(target, &["is_flaky"]), &folder)).passed();
        let [(bundle, summary)] = bundles(&folder);
        ran.says(&["flaky", bundle.to_str().unwrap()]);
        assert!(
            summary["version"] == 1 && summary["attempt"] == 1 && summary["retried"] == true,
            "{summary}"
        );
        says(
            text(
                bundle.join(
                    summary["reports"]
                        .as_array()
                        .unwrap()
                        .last()
                        .unwrap()
                        .as_str()
                        .unwrap(),
                ),
            ),
            &["SIGABRT", "core file: "],
        );
        says(
            text(bundle.join("../../index.html")),
            &["<td>flaky", "evidence-is_flaky-attempt-1/index.html"],
        );
        says(
            text(folder.path("summary.md")),
            &[
                " on attempt 1 of 2",
                "is **flaky**: it passed on attempt 2 of 2",
            ],
        );
    }
}

#[test]
fn a_terminated_run_reports_where_its_nodes_hang() {
    for target in BOTH {
        let folder = Folder::new();
        executable(target);
        let run = start(
            dumping(cargo(&["test"], &[target]), &folder),
            &["evidence::deadlocks"],
            None,
        );
        run.hangs(2);
        run.terminate();
        let ran = run.ended();
        let [(bundle, summary)] = bundles(&folder);
        ran.says(&[
            summary["cause"].as_str().unwrap().lines().last().unwrap(),
            bundle.to_str().unwrap(),
        ]);
        assert_eq!(summary["verdict"], "interrupted");
        says(text(bundle.join("stacks.txt")), &[&location("let _second")]);
    }
}

#[test]
fn a_test_under_libtest_may_handle_sigterm_itself() {
    run(&mut suite(BOTH[1], &["handles_sigterm_itself"]))
        .passed()
        .says(&["1 passed"]);
}

#[test]
fn the_summary_and_the_timeline_have_the_cause_and_the_faults() {
    let folder = Folder::new();
    run(&mut dumping(
        suite(BOTH[0], &["asserts_after_a_crash"]),
        &folder,
    ))
    .failed();
    let [(bundle, summary)] = bundles(&folder);
    says(&summary["cause"], &[&location("// the bug")]);
    says(
        &summary["first_cause"]["location"],
        &[&location("// the bug")],
    );
    says(&summary["sources"][0]["text"], &["// the bug"]);
    let events: Vec<Value> = text(bundle.join("timeline.jsonl"))
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    let kinds = events.iter().map(|event| event["kind"].as_str().unwrap());
    let marks: Vec<_> = kinds
        .filter(|kind| ["fault", "crash", "failure"].contains(kind))
        .collect();
    assert_eq!(
        marks,
        [
            "fault", "fault", "fault", "fault", "crash", "fault", "crash", "failure"
        ]
    );
    let book = text(Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/src/formats.md"));
    for field in events
        .iter()
        .chain([&summary])
        .flat_map(|object| object.as_object().unwrap().keys())
    {
        assert!(
            book.split_once("## Bundles")
                .unwrap()
                .1
                .contains(&format!("`{field}`")),
            "{field} is not documented"
        );
    }
    remove_kept(&summary);
}

#[test]
fn text_of_users_is_no_workflow_command() {
    for flag in ["--nocapture", "--format=pretty", "--format=json"] {
        let folder = Folder::new();
        let mut command = dumping(suite(BOTH[0], &["asserts_after_a_crash", flag]), &folder);
        // Without nextest, `--nocapture` lets the standard library print the panic.
        let printed = run(command.env("GITHUB_ACTIONS", "true").env("NEXTEST", "1"))
            .failed()
            .text();
        says(&printed, &["error]b", ":error::c"]);
        assert!(
            !printed
                .lines()
                .any(|line| line.contains("##[") || line.trim().starts_with("::")),
            "{printed}"
        );
        says(
            text(folder.path("summary.md")),
            &[" `` ", "`Vec<u8>` *a* ##[error]b ``\n"],
        );
        remove_kept(&bundles::<1>(&folder)[0].1);
    }
}

#[test]
fn a_test_that_exits_the_process_leaves_a_bundle() {
    for target in BOTH {
        let folder = Folder::new();
        let ran = run(&mut dumping(
            suite(target, &["--ignored", "--exact", "hanging::exits"]),
            &folder,
        ))
        .failed();
        let [(bundle, summary)] = bundles(&folder);
        ran.says(&[bundle.to_str().unwrap()]);
        assert_eq!(summary["nodes"][0]["state"], "running");
        assert_eq!(summary["verdict"], "failed");
        assert_has_line(
            &text(folder.path("summary.md")),
            &["hanging::exits", "failed", "std::process::exit"],
        );
    }
}

#[test]
fn a_location_in_an_installed_program_shows_no_source_of_the_workspace() {
    let folder = Folder::new();
    run(&mut dumping(
        suite(BOTH[0], &["an_installed_program"]),
        &folder,
    ))
    .failed();
    let [(bundle, summary)] = bundles(&folder);
    says(&summary["cause"], &["src/lib.rs:1:1"]);
    says(text(bundle.join("timeline.jsonl")), &[r#""kind":"panic""#]);
    let is_of_test =
        |source: &serde_json::Value| source["location"].as_str().unwrap().contains("evidence.rs");
    assert!(
        summary["sources"]
            .as_array()
            .unwrap()
            .iter()
            .all(is_of_test),
        "{summary:#}"
    );
}
