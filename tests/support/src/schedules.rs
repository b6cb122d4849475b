//! Nemeses, faults and nodes for the tests of the nemesis.

use std::ops::Range;

use peer::nemesis::{Fault, Nemesis};
use peer::prelude::*;

/// A nemesis that plays a schedule with these lines.
pub fn playing<'a>(nodes: &[Peer], lines: &str) -> Nemesis<'a> {
    Nemesis::new(nodes).schedule(format!("peer schedule 1\n{lines}\nend"))
}

/// A nemesis that draws both the duration of each fault and the gap after it from `times`.
pub fn brief_nemesis<'a>(nodes: &[Peer], times: Range<Duration>) -> Nemesis<'a> {
    Nemesis::new(nodes).lasting(times.clone()).gaps(times)
}

/// Converts a range of milliseconds.
pub fn millis(range: Range<u64>) -> Range<Duration> {
    Duration::from_millis(range.start)..Duration::from_millis(range.end)
}

/// A custom fault that does nothing.
pub fn idle_fault(name: &str) -> Fault {
    Fault::custom(name, do_nothing, do_nothing)
}

/// A `begin` or `end` function for a custom fault.
pub async fn do_nothing(_node: Peer) -> peer::Result {
    Ok(())
}

/// A `begin` function for a custom fault. It makes the node exit with status 7, and does not wait
/// for that.
pub async fn request_exit(node: Peer) -> peer::Result {
    node.cast(exit_with, (7,));
    Ok(())
}

#[remote]
pub fn exit_with(status: i32) {
    peer::node::halt(status);
}

/// A server in its own directory, which runs `script` at each start before it is ready.
pub fn scripted_server(script: &str) -> StartOptions {
    let script = format!("{script}\necho ready; exec sleep 1000");
    StartOptions::new()
        .program(("sh", ["-c", &script]))
        .ready(Ready::Line("ready"))
        .own_dir(true)
}

/// A server that prints `boot N` at its Nth start.
pub fn boot_counting_server() -> StartOptions {
    scripted_server("echo >> boots; echo boot $(wc -l < boots)")
}

/// How often a [`boot_counting_server`] has started.
pub fn boot_count(server: &Peer) -> usize {
    let boots = server.priv_dir().unwrap().join("boots");
    crate::dumps::text(boots).lines().count()
}
