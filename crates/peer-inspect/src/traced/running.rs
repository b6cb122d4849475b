//! Finds the remote functions that a node's threads are running.

use peer_base::diag::place::trace;
use peer_base::diag::trace::Trace;

use super::thread::Thread;
use crate::view::Functions;

/// Returns the remote functions that a node is running, each as node name, function path and current source location.
pub(super) fn running<'a>(
    node: &'a str,
    threads: &'a [Thread],
    functions: &'a Functions,
) -> impl Iterator<Item = (String, String, Trace)> + 'a {
    // Check that the remote call is still in flight. A remote function can start a thread that keeps running after the
    // function has returned.
    let is_called = move |function: &str| functions.in_flight.iter().any(|(of, name)| of == node && name == function);
    let running = move |thread: &Thread| {
        let function = thread.running(&functions.remote)?;
        let runs = is_called(function) || thread.is_in_own("node::");
        Some((node.to_owned(), function.to_owned(), trace(&thread.frames).filter(|_| runs)?))
    };
    threads.iter().filter_map(running)
}
