//! A value that changes on any path is a warning that names the field, or a note if the change may
//! be intended.

use std::process::Command;

use peer::peer_test;
use support::runs::assert_has_line;
use support::{run, under_libtest};

fn sends(way: &str, strict: &str) -> Command {
    let mut subject = under_libtest!("sends_a_value");
    subject.env("WAY", way).env("PEER_STRICT", strict);
    subject
}

#[peer_test]
fn each_path_warns_of_a_dropped_field() {
    for (way, subject) in [
        ("argument", "::take`"),
        ("argument of a closure", "closure at"),
        ("argument of an object", "closure at"),
        ("argument by name", "::take`"),
        ("cast", "::take`"),
        ("result", "warnings.rs:"),
        ("result by name", "warnings.rs:"),
        ("result in a node", "warnings.rs:"),
        ("message to a node", "`statuses`"),
        ("message to the test", "`statuses`"),
        ("shared result", "`shared_status`"),
    ] {
        let text = run(&mut sends(way, "0")).passed().text();
        assert_has_line(&text, &["warning (lost)", "`leaderId`", subject]);
        assert_eq!(text.matches("warning (").count(), 1, "{way}: {text}");
    }
}

#[peer_test]
fn a_shared_fixture_warns_of_a_dropped_field() {
    let mut subject = under_libtest!("fixture::takes_it");
    let text = run(subject.env("PEER_STRICT", "0")).passed().text();
    assert_has_line(&text, &["warning (lost)", "`leaderId`"]);
}

#[peer_test]
fn the_warning_fails_a_strict_test_and_explains_a_failure() {
    run(&mut sends("result", "1"))
        .failed()
        .says(&["`leaderId`"]);
    run(&mut sends("failed assertion", "0"))
        .failed()
        .says(&["`leaderId`"]);
}

#[peer_test]
fn a_subset_of_a_result_is_silent() {
    let text = run(&mut sends("subset of a result", "1")).passed().text();
    assert!(!text.contains("(lost)"), "{text}");
}

#[peer_test]
fn an_argument_with_a_further_field_is_one_note() {
    let text = run(&mut sends("subset of an argument", "1"))
        .passed()
        .text();
    assert_has_line(&text, &["note (lost)", "`uptime`"]);
    assert_eq!(text.matches("(lost)").count(), 1, "{text}");
}
