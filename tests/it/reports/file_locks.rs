//! The report of a wait for a file lock: the file, its holders, and whether that is a deadlock.

use std::process::Command;

use peer::prelude::*;
use support::installed::installed;
use support::outcomes::{ANY, failed_summary, lines_like};
use support::under_libtest;

/// The report of a failed test, and the class of its cause.
struct Report {
    text: String,
    class: String,
}

impl Report {
    #[track_caller]
    fn of(subject: &mut Command) -> Self {
        let summary = failed_summary(subject);
        let class = summary["first_cause"]["class"].as_str();
        Self {
            text: summary["cause"].as_str().unwrap().to_owned(),
            class: class.unwrap_or_default().to_owned(),
        }
    }

    /// Asserts that exactly one line matches `pattern`.
    #[track_caller]
    fn assert_line(&self, pattern: &str) {
        let text = &self.text;
        assert_eq!(lines_like(text, pattern), 1, "`{pattern}` in:\n{text}");
    }

    #[track_caller]
    fn assert_no_deadlock(&self) {
        assert!(!self.text.contains("deadlock"), "{}", self.text);
    }

    #[track_caller]
    fn assert_deadlock(&self) {
        assert_eq!(self.class, "proof", "{}", self.text);
        let headline = self.text.lines().next().unwrap();
        assert!(headline.contains("has a deadlock"), "{}", self.text);
    }
}

#[peer_test]
fn each_kind_of_call_names_the_file_and_its_holder() {
    for waiter in [
        "function",
        "closure",
        "async closure",
        "object",
        "runtime",
        "pool",
    ] {
        let report = Report::of(under_libtest!("waiter").env("WAITER", waiter));
        report.assert_line("waits for a lock on `store.lock`, which `nodes[0]` holds");
        report.assert_no_deadlock();
    }
}

#[peer_test]
fn all_holders_of_a_shared_lock_are_named_and_no_others() {
    let report = Report::of(&mut under_libtest!("shared_holders"));
    report.assert_line("`store.lock`, which `nodes[0]` and `nodes[3]` hold");
    report.assert_no_deadlock();
}

#[peer_test]
fn the_test_is_named_although_its_failure_releases_the_lock() {
    let report = Report::of(&mut under_libtest!("test_holds"));
    report
        .assert_line("`nodes[0]` waits for a lock on `store.lock`, which the test's process holds");
}

#[peer_test]
fn only_the_holder_of_an_overlapping_range_is_named() {
    let report = Report::of(&mut under_libtest!("byte_ranges"));
    report.assert_line("5 to 14 of `table`, which `nodes[0]` holds");
    report.assert_line("25 to 34 of `table`, which `nodes[1]` holds");
    report.assert_line("11 to 20 of `table`, which `nodes[1]` holds");
    report.assert_no_deadlock();
}

#[peer_test]
fn a_child_that_has_inherited_the_lock_is_named_instead_of_its_parent() {
    let report = Report::of(&mut under_libtest!("inherited_lock"));
    report.assert_line(&format!(
        "which a child of `nodes[0]` (`sleep`, {ANY}) holds"
    ));
}

#[peer_test]
fn a_deleted_file_leads_to_its_own_holder_even_if_that_is_paused() {
    let report = Report::of(&mut under_libtest!("deleted_file_of_paused_holder"));
    report.assert_line("the deleted file `store.lock`, which `nodes[0]` holds");
    report.assert_no_deadlock();
}

#[peer_test]
fn a_holder_that_cannot_be_seen_is_not_guessed() {
    let report = Report::of(&mut under_libtest!("unseen_holder"));
    report.assert_line("`store.lock`, whose holder was not found");
}

#[peer_test]
fn the_timetrap_shows_the_wait_of_the_test_itself() {
    let report = Report::of(&mut under_libtest!("test_waits"));
    report.assert_line("the test's process waits for a lock on `store.lock`, which `nodes[0]`");
}

#[peer_test]
fn a_kept_child_is_named_as_the_child_of_its_peer() {
    let report = Report::of(&mut under_libtest!("orphan_holds"));
    report.assert_line(&format!(
        "a lock on `store.lock`, which a child of `nodes[0]`{ANY}sleep"
    ));
}

#[peer_test]
fn the_waits_of_a_program_and_of_a_child_are_listed() {
    installed("flock", "util-linux");
    let report = Report::of(&mut under_libtest!("programs_wait"));
    let wait = "waits for a lock on `store.lock`, which `nodes[0]` holds";
    report.assert_line(&format!("` {wait}"));
    report.assert_line(&format!("a child of {ANY}) {wait}"));
}

#[peer_test]
fn a_cycle_of_nodes_is_a_deadlock() {
    for count in 1..=3 {
        let report = Report::of(under_libtest!("cycle").env("NODES", count.to_string()));
        report.assert_deadlock();
        for index in 0..count {
            report.assert_line(&format!("`{index}.lock`, which `nodes[{index}]`"));
        }
    }
}

#[peer_test]
fn the_timetrap_shows_a_deadlock_on_the_parts_of_one_file() {
    let report = Report::of(under_libtest!("cycle_until_timetrap").env("OPEN_FILE_LOCKS", "1"));
    report.assert_deadlock();
    report.assert_line("0 to 9 of `table`, which `nodes[0]` holds");
    report.assert_line("10 to 19 of `table`, which `nodes[1]` holds");
}

#[peer_test]
fn a_cycle_of_programs_is_a_deadlock() {
    installed("flock", "util-linux");
    Report::of(&mut under_libtest!("programs_deadlock")).assert_deadlock();
}

#[peer_test]
fn a_cycle_is_no_proof_if_another_thread_may_release_a_lock() {
    let report = Report::of(&mut under_libtest!("cycle_beside_other_thread"));
    assert_eq!(report.class, "path", "{}", report.text);
    report.assert_line("`0.lock`, which `nodes[0]` holds");
    report.assert_line("may have a deadlock with");
}

#[peer_test]
fn a_cycle_is_no_proof_if_the_test_has_not_timed_out() {
    let report = Report::of(&mut under_libtest!("cycle_beside_wrong_value"));
    assert_ne!(report.class, "proof", "{}", report.text);
    report.assert_no_deadlock();
    report.assert_line("`nodes[0]` waits for a lock on `1.lock`");
}
