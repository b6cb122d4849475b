//! Loads the machine, and asks about its tools and processes.

use std::fs;

use peer::prelude::*;
use support::clocks::programs::start_shell;
use support::{command, run};

/// Starts two shells that keep processors busy.
pub(crate) async fn start_busy_loops() -> [Peer; 2] {
    let script = "while :; do :; done";
    [start_shell(script).await, start_shell(script).await]
}

/// Whether a process has a tracer.
pub(crate) fn is_traced(peer: &Peer) -> bool {
    let path = format!("/proc/{}/status", peer.os_pid().unwrap());
    !fs::read_to_string(path).unwrap().contains("TracerPid:\t0")
}

/// Whether the C compiler finds the library with this file name.
pub(crate) fn has_library(file_name: &str) -> bool {
    // The compiler prints the bare name of a file that it does not find.
    let ran = run(command("cc").arg(format!("-print-file-name={file_name}")));
    ran.stdout.starts_with('/')
}
