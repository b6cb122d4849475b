//! With `--nocapture`, a run shows the output of its shared servers.

use std::process::Command;

use peer::peer_test;
use support::{Harness, command, run, test_name};

use super::assertions::{assert_lacks, assert_lines_end_with};

/// A command that runs all subjects of this module.
fn subjects(harness: Harness) -> Command {
    let mut subjects = command(harness.executable());
    subjects.arg(test_name(module_path!(), ""));
    subjects
}

#[peer_test]
fn nocapture_shows_each_line_once_and_masks_secrets() {
    for harness in [Harness::Libtest, Harness::Main] {
        let ran = run(subjects(harness).arg("--nocapture")).passed();
        for source in ["inner function", "outer function", "init hook", "end hook"] {
            assert_lines_end_with(&ran.stderr, &format!("| from the {source}"), 1);
        }

        ran.says(&["shared::inner ", "| late "]);
        assert_lacks(&ran.text(), "s3cr3t");
    }
}

#[peer_test]
fn a_passing_run_shows_no_line_without_nocapture() {
    for harness in [Harness::Libtest, Harness::Main] {
        let ran = run(&mut subjects(harness)).passed();
        assert_lacks(&ran.text(), "| from the");
    }
}
