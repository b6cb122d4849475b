//! Runs commands in namespaces of their own.

use std::path::Path;
use std::process::Command;

use crate::installed::{installed, skip_unavailable};
use crate::process::{command, run};

/// Returns a command that runs `program` as the first process of a new pid namespace.
pub fn in_pid_namespace(program: &Path) -> Command {
    let unshare = || {
        let mut unshare = command(installed("unshare", "util-linux"));
        unshare.args(["--map-root-user", "--pid", "--kill-child", "--mount-proc"]);
        unshare
    };
    if run(unshare().arg("true")).code != Some(0) {
        skip_unavailable("this machine forbids pid namespaces");
    }

    let mut command = unshare();
    command.arg(program);
    command
}
