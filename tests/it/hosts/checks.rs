//! Checks that apply to every kind of host.

use support::hosts::HostSpec;
use support::{Harness, root, run};

use super::subjects::{assert_passes, direct_subject_on, subject_on};

/// The source of the subjects of these checks.
const SUBJECTS_FILE: &str = "tests/fixtures/under_main/hosts/checks.rs";

/// Checks all that a test can do with a node on the host, and that a server runs there which cargo
/// has built on this machine.
#[track_caller]
pub(super) fn all_works(host: &HostSpec) {
    // The subject has its own time limit, which `PEER_TIMETRAP_FACTOR` extends.
    let executable = Harness::Main.executable();
    assert_passes(direct_subject_on(&executable, host, "checks::all_works"));
}

#[track_caller]
pub(super) fn a_server_runs(host: &HostSpec) {
    assert_passes(subject_on(host, "checks::a_server_runs"));
}

#[track_caller]
pub(super) fn a_crash_has_its_line(host: &HostSpec) {
    assert_passes(subject_on(host, "checks::a_crash_has_its_line"));
}

/// Checks that a report begins with the line at which a node hangs, or at which its task panicked.
pub(super) fn reports_have_the_line(host: &HostSpec) {
    let hang = format!(
        "`under_main::hosts::checks::lock_twice`, at {}",
        marked_location("blocks")
    );
    assert_report_begins_with(host, "checks::blocks", &hang);
    assert_report_begins_with(host, "checks::panics", &marked_location("panics"));
}

/// The location of the line in [`SUBJECTS_FILE`] that ends with the comment `// <- mark`.
fn marked_location(mark: &str) -> String {
    let source = std::fs::read_to_string(root().join(SUBJECTS_FILE)).unwrap();
    let comment = format!("// <- {mark}");
    let index = source.lines().position(|line| line.ends_with(&comment));
    format!("{SUBJECTS_FILE}:{}:", index.unwrap() + 1)
}

#[track_caller]
fn assert_report_begins_with(host: &HostSpec, subject: &str, expected: &str) {
    let ran = run(&mut subject_on(host, subject)).failed();
    let (_, report) = ran.stdout.split_once(" ----\n").unwrap();
    let (first_block, _) = report.split_once("\n\n").unwrap();
    assert!(
        first_block.contains(expected),
        "`{expected}` is missing in the first block:\n{}",
        ran.text()
    );
}
