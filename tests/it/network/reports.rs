//! What a test with a network reports, and leaves in its bundle.

use std::path::PathBuf;

use peer::prelude::*;
use peer_runtime::verdicts::pending_warning::WarningMessage;
use serde_json::Value;
use support::dumps::{bundles, dumping, text};
use support::fixtures::suite;
use support::installed::installed;
use support::outcomes::{ANY, lines_like};
use support::*;

/// Returns the report with single spaces, and the bundle.
fn fail(test: &str, folder: &Folder) -> (String, PathBuf) {
    let ran = run(dumping(
        suite("under_main", &[&format!("network::reports::{test}")]),
        folder,
    )
    .env("PEER_SEED", "7"))
    .failed();
    let [(bundle, _)] = bundles(folder);
    (
        ran.text().split_whitespace().collect::<Vec<_>>().join(" "),
        bundle,
    )
}

#[peer_test]
async fn faults_and_frames_are_reported() {
    let (folder, again) = (Folder::new(), Folder::new());
    let (report, bundle) = fail("after_faults", &folder);
    says(
        &report,
        &[
            "(PEER_SEED=7)",
            "from to passed dropped overload nodes[0] nodes[1] 3 5 0 nodes[1] nodes[2]",
            "s isolate: nodes[0]",
        ],
    );
    says(
        &report,
        &[
            "to the end loss 50 %: nodes[1] <-> nodes[2]",
            &WarningMessage::NoTraffic("cut: nodes[0] -> nodes[2], port 2380".into()).to_string(),
        ],
    );
    assert!(
        !report.contains(&WarningMessage::NoTraffic("isolate: nodes[0]".into()).to_string()),
        "{report}"
    );
    assert_eq!(
        text(bundle.join("network.txt")),
        text(fail("after_faults", &again).1.join("network.txt"))
    );

    let timeline = text(bundle.join("timeline.jsonl"));
    let events = timeline
        .lines()
        .map(|line| serde_json::from_str::<Value>(line).unwrap());
    let lanes: Vec<_> = events
        .filter(|it| it["kind"] == "band")
        .map(|it| it["nodes"].as_array().unwrap().len())
        .collect();
    assert_eq!(lanes, [2, 1, 2]);
}

#[peer_test]
async fn tshark_opens_the_capture() {
    let (tshark, folder) = (installed("tshark", "tshark"), Folder::new());
    let capture = fail("after_faults", &folder).1.join("network.pcapng");
    let fields = [
        "-c8",
        "-Tfields",
        "-eip.src",
        "-eudp.dstport",
        "-eframe.comment",
    ];
    let packets = run(command(tshark).arg("-nr").arg(capture).args(fields))
        .passed()
        .stdout;
    assert_eq!(
        packets,
        "198.19.1.1\t7000\t\n".repeat(3) + &"198.19.1.1\t7000\tdropped: cut\n".repeat(5)
    );
}

#[peer_test]
async fn a_flood_is_reported_as_overload() {
    let folder = Folder::new();
    let (report, bundle) = fail("after_a_flood", &folder);
    says(report, &["was overloaded and lost frames"]);
    assert!(bundle.join("network.pcapng").metadata().unwrap().len() < 4 << 20);
}

#[peer_test]
async fn a_pass_notes_a_fault_without_traffic() {
    run(&mut suite(
        "under_main",
        &["network::reports::passes_without_traffic"],
    ))
    .passed()
    .says(&[&WarningMessage::NoTraffic("isolate: nodes[0]".into()).to_string()]);
    let text = run(&mut suite(
        "under_main",
        &["network::reports::idle_fault_of_a_group"],
    ))
    .passed()
    .text();
    assert_ne!(
        lines_like(&text, WarningMessage::NoTraffic(format!("{ANY}port 2830"))),
        0,
        "{text}"
    );
}

#[peer_test]
async fn stacks_and_crash_dumps_have_their_lines() {
    let (source, folder) = (
        text(root().join("tests/fixtures/under_main/network/reports.rs")),
        Folder::new(),
    );
    let location = |mark| {
        format!(
            "reports.rs:{}",
            source
                .lines()
                .position(|line| line.ends_with(mark))
                .unwrap()
                + 1
        )
    };
    let (report, bundle) = fail("hangs_and_crashes", &folder);
    says(report, &["SIGABRT", &location("crashes here")]);
    says(text(bundle.join("stacks.txt")), &[&location("waits here")]);
    let dump = dumps::below(&bundle)
        .into_iter()
        .find(|file| file.to_string_lossy().contains("crash_dump"));
    says(text(dump.unwrap()), &[&location("crashes here")]);
}

#[peer_test]
async fn a_failure_during_the_stop_has_a_capture() {
    assert!(
        fail("leaks_at_its_end", &Folder::new())
            .1
            .join("network.pcapng")
            .exists()
    );
}
