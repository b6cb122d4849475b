//! Many restarts of one peer leak no descriptors, threads or memory.

use std::process::Stdio;

use peer::prelude::*;
use support::{Harness, run, test_name};

#[peer_test(timetrap = "off")]
fn a_restart_in_a_loop_leaks_nothing() {
    let name = test_name(module_path!(), "restarts_200_times");
    let mut subject = Harness::Libtest.subject_without_limit(&name);
    // With a single filter, every thread would belong to the selected test.
    subject.arg("another_test");
    // The peers print too much to show.
    subject.stderr(Stdio::null());

    let ran = run(&mut subject).passed();
    ran.says(&["running 1 test"]);
    let output = ran.text();
    assert_eq!(output.matches("200 restarts: ").count(), 2, "{output}");
}
