//! Nemeses, faults and nodes for the tests of the nemesis.

use peer::nemesis::{Fault, Nemesis};
use peer::prelude::*;

pub fn playing<'a>(nodes: &[Peer], lines: &str) -> Nemesis<'a> {
    Nemesis::new(nodes).schedule(format!("peer schedule 1\n{lines}\nend"))
}

/// A custom fault that does nothing.
pub fn idle(name: &str) -> Fault {
    Fault::custom(name, async |_| Ok(()), async |_| Ok(()))
}

/// A server in its own directory, which runs `script` at each start before it is ready.
pub fn server(script: &str) -> StartOptions {
    let script = format!("{script}\necho ready; exec sleep 1000");
    StartOptions::new()
        .program(("sh", ["-c", &script]))
        .ready(Ready::Line("ready"))
        .own_dir(true)
}
