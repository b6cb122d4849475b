//! Code that the macros generate passes strict lints, and keeps the attributes of its tests.
//!
//! The lints are checked when the subjects are compiled. These run under libtest, because the
//! compiler omits the generated `#[test]` functions under any other harness.

use peer::prelude::*;
use support::{Harness, command, run, test_name};

#[peer_test]
fn tests_under_strict_lints_pass_or_stay_ignored() {
    let module = test_name(module_path!(), "");
    let ran = run(command(Harness::Libtest.executable()).arg(module)).passed();
    ran.says(&["9 passed; 0 failed; 2 ignored"]);
}
