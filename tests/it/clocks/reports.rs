//! The reports of tests with clocks.

use peer::prelude::*;
use support::dumps::{bundles, dumping, text};
use support::{EmbeddedSource, Folder, needs, run, says, under_main};

const SUBJECTS: EmbeddedSource = EmbeddedSource {
    path: "reports.rs",
    text: include_str!("../../fixtures/under_main/clocks/reports.rs"),
};

#[peer_test]
async fn a_crash_has_its_line_and_the_timeline_has_each_jump() {
    needs::disks().await;

    for trace in ["0", "1"] {
        let folder = Folder::new();
        run(dumping(under_main!("crashes"), &folder).env("PEER_TRACE", trace))
            .failed()
            .says(&["SIGABRT", &SUBJECTS.location("// the crash")]);

        let [(bundle, _)] = bundles(&folder);
        let jumps = [
            "nodes[0]: advance_clock 1h",
            "healed: the clock now shows the true time",
            "is now 2h behind",
        ];
        says(text(bundle.join("timeline.jsonl")), &jumps);
    }
}

#[peer_test]
async fn a_thread_that_waits_for_the_clock_has_a_stack() {
    run(&mut under_main!("hangs"))
        .failed()
        .says(&[&SUBJECTS.location("// the hang")]);
}

#[peer_test]
async fn failures_are_ordered_by_the_true_time() {
    let report = run(&mut under_main!("fails_twice")).failed().text();
    let earlier = report.find("the earlier error").unwrap();
    let later = report.find("the later error").unwrap();
    assert!(earlier < later, "{report}");
}
