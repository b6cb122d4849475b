//! What a test with a network reports, and leaves in its bundle.

use std::process::Command;

use peer::prelude::*;
use peer_runtime::facade::verdicts::WarningMessage;
use serde_json::Value;
use support::dumps::{below, text};
use support::fixtures::suite;
use support::histories::with_single_spaces;
use support::installed::installed;
use support::outcomes::{ANY, lines_like};
use support::{Harness, command, root, run, says, test_name};

use crate::nemesis::failed_run::FailedRun;

/// A command that runs a subject with captured output, so that only its report is printed.
fn subject(name: &str) -> Command {
    let name = test_name(module_path!(), name);
    suite(Harness::Main.target(), &["--exact", &name])
}

fn run_failing(name: &str) -> FailedRun {
    FailedRun::of(subject(name).env("PEER_SEED", "7"))
}

/// The warning about a fault that no frame has met.
fn no_traffic(fault: &str) -> String {
    WarningMessage::NoTraffic(fault.into()).to_string()
}

/// For each fault in a timeline, the number of nodes on whose lanes it is drawn.
fn nodes_per_band(timeline: &str) -> Vec<usize> {
    timeline
        .lines()
        .map(|line| serde_json::from_str::<Value>(line).unwrap())
        .filter(|event| event["kind"] == "band")
        .map(|band| band["nodes"].as_array().unwrap().len())
        .collect()
}

#[peer_test]
async fn a_report_names_a_proxy_that_would_get_the_requests_of_the_test() {
    let report_with_exceptions = |list| {
        let mut subject = subject("after_faults");
        subject
            .env("http_proxy", "http://127.0.0.1:9")
            .envs([("no_proxy", list), ("NO_PROXY", list)]);
        FailedRun::of(&mut subject).ran.text()
    };

    says(report_with_exceptions("localhost"), &["`http_proxy`"]);
    let report = report_with_exceptions("localhost,198.19.0.0/16");
    assert!(!report.contains("`http_proxy`"), "{report}");
}

#[peer_test]
async fn faults_and_frames_are_reported() {
    let failed = run_failing("after_faults");
    let report = with_single_spaces(&failed.ran.text());
    says(
        &report,
        &[
            "(PEER_SEED=7)",
            "from to passed dropped overload nodes[0] nodes[1] 3 5 0 nodes[1] nodes[2]",
            "s isolate: nodes[0]",
            "to the end loss 50 %: nodes[1] <-> nodes[2]",
            &no_traffic("cut: nodes[0] -> nodes[2], port 2380"),
        ],
    );
    assert!(
        !report.contains(&no_traffic("isolate: nodes[0]")),
        "{report}"
    );
    assert_eq!(nodes_per_band(&failed.read("timeline.jsonl")), [2, 1, 2]);

    // The same seed loses the same frames.
    let again = run_failing("after_faults");
    assert_eq!(again.read("network.txt"), failed.read("network.txt"));
}

#[peer_test]
async fn tshark_opens_the_capture() {
    let mut tshark = command(installed("tshark", "tshark"));
    let failed = run_failing("after_faults");

    tshark
        .arg("-nr")
        .arg(failed.bundle.join("network.pcapng"))
        .args(["-c8", "-Tfields"])
        .args(["-eip.src", "-eudp.dstport", "-eframe.comment"]);
    let packets = run(&mut tshark).passed().stdout;

    let passed = "198.19.1.1\t7000\t\n".repeat(3);
    let dropped = "198.19.1.1\t7000\tdropped: cut\n".repeat(5);
    assert_eq!(packets, passed + &dropped);
}

#[peer_test]
async fn a_flood_is_reported_as_overload() {
    let failed = run_failing("after_a_flood");
    let report = with_single_spaces(&failed.ran.text());
    says(report, &["was overloaded and lost frames"]);

    let capture = failed.bundle.join("network.pcapng");
    let bytes = capture.metadata().unwrap().len();
    assert!(bytes < 4 << 20, "the capture has {bytes} bytes");
}

#[peer_test]
async fn a_pass_notes_a_fault_without_traffic() {
    let of_a_test = run(&mut subject("passes_without_traffic")).passed();
    of_a_test.says(&[&no_traffic("isolate: nodes[0]")]);

    let of_a_group = run(&mut subject("idle_fault_of_a_group::passes"))
        .passed()
        .text();
    let warnings = lines_like(&of_a_group, no_traffic(&format!("{ANY}port 2830")));
    assert_ne!(warnings, 0, "{of_a_group}");
}

/// The location of the line of the subjects that ends with this comment.
fn location_of(comment: &str) -> String {
    let source = text(root().join("tests/fixtures/under_main/network/reports.rs"));
    let index = source.lines().position(|line| line.ends_with(comment));
    format!("reports.rs:{}", index.unwrap() + 1)
}

#[peer_test]
async fn stacks_and_crash_dumps_have_their_lines() {
    let failed = run_failing("hangs_and_crashes");
    let crash = location_of("crashes here");
    failed.ran.says(&["SIGABRT", &crash]);
    says(failed.read("stacks.txt"), &[&location_of("waits here")]);

    let mut files = below(&failed.bundle).into_iter();
    let crash_dump = files.find(|file| file.to_string_lossy().contains("crash_dump"));
    says(text(crash_dump.unwrap()), &[&crash]);
}

#[peer_test]
async fn a_failure_during_the_stop_has_a_capture() {
    let failed = run_failing("leaks_at_its_end");
    assert!(failed.bundle.join("network.pcapng").exists());
}
