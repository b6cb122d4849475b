//! With `--nocapture`, each process of a run shows the output of the shared servers that it uses.

use std::process::Command;

use peer::peer_test;
use support::{Folder, Harness, run, test_name};

use super::assertions::assert_lines_end_with;
use crate::databases::under_fake_nextest;

#[peer_test]
fn a_later_process_shows_the_output_of_a_function_that_another_has_called() {
    let mut tests = Command::new(Harness::Libtest.executable());
    for name in ["calls_the_outer_function", "calls_only_the_inner_function"] {
        tests.arg(test_name(module_path!(), name));
    }

    let folder = Folder::new();
    let script = r#""$1" --exact "$2" --nocapture && "$1" --exact "$3" --nocapture; exit"#;
    let mut runner = under_fake_nextest(&tests, script);
    runner
        .env("ASK", folder.path("ask"))
        .env("ANSWER", folder.path("answer"));

    let ran = run(&mut runner).passed();
    assert_lines_end_with(&ran.stderr, "| up", 1);
    assert_lines_end_with(&ran.stderr, "| from the later test", 1);
}
