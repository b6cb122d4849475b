//! Holds a node at its start until a debugger is attached.

use std::fs;
use std::io::{self, Write};
use std::thread;

use rustix::process::{PTracer, set_ptracer};

use crate::util::timeouts::{LOOK_AGAIN, debugged};

/// Waits for a debugger if `PEER_DEBUG` is a part of the name of this node. Runs before main, so that the debugger can set
/// breakpoints.
pub(super) fn wait(name: &str) {
    if !debugged().is_some_and(|part| name.contains(part)) {
        return;
    }
    // Some kernels only let ancestors trace a process. Fails on the others.
    let _ = set_ptracer(PTracer::Any);
    let pid = std::process::id();
    // Fails if the console is closed. Then there is no reader.
    let _ = writeln!(io::stderr(), "[peer] waits for a debugger: gdb -p {pid}, then `continue`");
    // Without a deadline, because a person attaches it. The keeper ends this process with its origin.
    while !is_traced() {
        // No event reports a debugger.
        thread::park_timeout(LOOK_AGAIN);
    }
}

fn is_traced() -> bool {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    status.lines().any(|line| line.strip_prefix("TracerPid:").is_some_and(|pid| pid.trim() != "0"))
}
