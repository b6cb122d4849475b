//! Holds a node at its start until a debugger is attached.

use std::io::{self, Write};
use std::thread;

use crate::os::{self, processes};
use crate::util::timeouts::{LOOK_AGAIN, debugged};

/// Waits for a debugger if `PEER_DEBUG` is a part of the name of this node. Runs before main, so that the debugger can set
/// breakpoints.
pub(super) fn wait(name: &str) {
    if !debugged().is_some_and(|part| name.contains(part)) {
        return;
    }
    let debugger = os::allow_debugger();
    let pid = std::process::id();
    // Fails if the console is closed. Then there is no reader.
    let _ = writeln!(io::stderr(), "[peer] waits for a debugger: {debugger} -p {pid}, then `continue`");
    // Without a deadline, because a person attaches it. The keeper ends this process with its origin.
    while !processes::is_debugged() {
        // No event reports a debugger.
        thread::park_timeout(LOOK_AGAIN);
    }
}
