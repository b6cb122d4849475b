//! A peer that fails after its test has ended, while the process is still running.

use peer::prelude::*;
use support::{Folder, run};

use super::{only_summary, subjects};

#[peer_test]
fn a_peer_that_fails_between_the_end_of_its_test_and_the_exit_fails_no_run() {
    for end in ["exit", "abort", "panic"] {
        let folder = Folder::new();
        let mut test = subjects(&["late_exits::loses_a_directory"], &folder);
        test.env("END", end);
        run(test.env("WHEN", "after")).passed();

        run(test.env("WHEN", "during")).failed();
        // Only the second run has left a bundle.
        only_summary(&folder);
    }
}
