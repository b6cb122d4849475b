//! Two test files that share a module with a migration function. Their tests are in
//! `tests/fixtures/suites/two_files`, and check which template they get.

use peer::prelude::*;
use support::databases::needs_postgres;
use support::fixtures;
use support::installed::installed_by;

use crate::databases::run_to_the_end;

const TARGETS: [&str; 2] = ["suite_first_file", "suite_second_file"];

#[peer_test(timetrap = "off")]
fn both_files_pass_under_cargo_test() {
    needs_postgres();
    let mut cargo = fixtures::cargo(&["test"], &TARGETS);

    let text = run_to_the_end(&mut cargo).passed().text();
    assert_eq!(text.matches("2 passed; 0 failed").count(), 2, "{text}");
}

/// All four tests use one server here, on which a second call of the common function would fail.
#[peer_test(timetrap = "off")]
fn under_nextest_both_files_share_only_the_common_function() {
    needs_postgres();
    installed_by("cargo-nextest", "cargo install --locked cargo-nextest");
    let mut nextest = fixtures::cargo(&["nextest", "run", "--color=never"], &TARGETS);

    let ran = run_to_the_end(&mut nextest).passed();
    ran.says(&["4 tests run: 4 passed"]);
}
