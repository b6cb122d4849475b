//! Runs subjects that start their nodes on a host that the driver chooses.

use std::path::Path;
use std::process::Command;

use support::hosts::HostSpec;
use support::{Harness, Ran, command, run, without_harness};

/// The subject that only starts a node.
pub(super) const STARTS_A_NODE: &str = "failures::starts_a_node";

/// A command that runs a subject with this host, within the time limit of [`command`]. `name` is
/// relative to `tests/fixtures/under_main/hosts`.
///
/// The harness captures the output, because many drivers check the reports that it prints then.
pub(super) fn subject_on(host: &HostSpec, name: &str) -> Command {
    select_subject(command(Harness::Main.executable()), host, name)
}

/// Like [`subject_on`], but the child is `executable` itself, so that a signal reaches it.
pub(super) fn direct_subject_on(executable: &Path, host: &HostSpec, name: &str) -> Command {
    let mut command = Command::new(executable);
    without_harness(&mut command);
    select_subject(command, host, name)
}

fn select_subject(mut command: Command, host: &HostSpec, name: &str) -> Command {
    command.args(["--exact", &format!("hosts::{name}")]);
    host.pass_to(&mut command);
    command
}

/// Runs [`STARTS_A_NODE`] with this host.
#[track_caller]
pub(super) fn start_a_node_on(host: &HostSpec) -> Ran {
    run(&mut subject_on(host, STARTS_A_NODE))
}

/// Asserts that a subject passes, and does not skip.
#[track_caller]
pub(super) fn assert_passes(mut subject: Command) {
    run(&mut subject).passed().says(&[" 1 passed"]);
}
