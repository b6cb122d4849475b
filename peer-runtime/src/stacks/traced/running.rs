//! The remote functions that the threads of a node run.

use super::place::path;
use super::thread::Thread;
use crate::stacks::view::Functions;

/// The remote functions that a node runs: its name, that of the function, and where the function is.
pub(super) fn running<'a>(
    node: &'a str,
    threads: &'a [Thread],
    functions: &'a Functions,
) -> impl Iterator<Item = (String, String, String)> + 'a {
    // A thread that a function has started may run on when the function has returned.
    let is_called = move |function: &str| functions.in_flight.iter().any(|(of, name)| of == node && name == function);
    let running = move |thread: &Thread| {
        let function = thread.running(&functions.remote)?;
        let runs = is_called(function) || thread.is_in("peer_runtime::node::");
        Some((node.to_owned(), function.to_owned(), path(&thread.frames).filter(|_| runs)?))
    };
    threads.iter().filter_map(running)
}
