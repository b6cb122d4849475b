//! Pauses a node at startup until a debugger is attached.

use std::io::{self, Write};
use std::thread;

use peer_base::os::{self, processes};
use peer_base::util::timeouts::{LOOK_AGAIN, debugged};

/// Waits for a debugger if this node's name contains the value of `PEER_DEBUG`. Runs before main, so that the debugger
/// can set breakpoints.
pub(super) fn wait(name: &str) {
    if !debugged().is_some_and(|part| name.contains(part)) {
        return;
    }
    let debugger = os::allow_debugger();
    let pid = std::process::id();
    // Writing fails only if the console is closed, and then nobody would read the message.
    let _ = writeln!(io::stderr(), "[peer] waits for a debugger: {debugger} -p {pid}, then `continue`");
    // There is no deadline, because a person attaches the debugger. If the origin exits, the keeper (the helper process
    // that supervises this node) ends this process.
    while !processes::is_debugged() {
        // Poll, because no event signals that a debugger has attached.
        thread::park_timeout(LOOK_AGAIN);
    }
}
