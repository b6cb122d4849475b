//! Finds the node for which a test waited in vain, and says where that node is.

use super::Functions;
use super::place::{path, user_frame};
use super::sampled::Sampled;
use super::thread::Thread;
use crate::stack_frame::StackFrame;

/// Says what keeps a node from answering. That is, in this order: a signal has stopped it, its threads wait for each other,
/// a thread waits for a lock, or it still runs a remote function. Nodes that `failure` names come first.
pub(super) fn blocked(sampled: &Sampled, functions: &Functions, failure: &str) -> Option<String> {
    if let Some((node, _)) = sampled.nodes.iter().find(|(_, sample)| sample.is_stopped()) {
        return Some(format!("`{node}` does not run: a signal such as SIGSTOP has stopped it"));
    }
    let mut nodes: Vec<_> = sampled.threads().collect();
    nodes.sort_by_key(|(node, _)| !failure.contains(node));
    let deadlock = nodes.iter().find_map(|(node, threads)| Some(format!("`{node}` {}", deadlock(threads)?)));
    // A call may only wait for a server on another node, and that server for a lock.
    let lock = || {
        nodes.iter().find_map(|(node, threads)| {
            let thread = threads.iter().find(|thread| thread.waits_for_lock())?;
            let function = running(node, std::slice::from_ref(thread), functions).next();
            let does =
                function.map_or_else(|| "waits".to_owned(), |(_, function, _)| format!("still runs `{function}`,"));
            Some(format!("`{node}` {does} {}", path(&thread.frames)?))
        })
    };
    deadlock.or_else(lock).or_else(|| {
        let (node, function, place) =
            nodes.iter().find_map(|(node, threads)| running(node, threads, functions).next())?;
        Some(format!("`{node}` still runs `{function}`, {place}"))
    })
}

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
        let runs = is_called(function) || thread.is_in_call();
        Some((node.to_owned(), function.to_owned(), path(&thread.frames).filter(|_| runs)?))
    };
    threads.iter().filter_map(running)
}

/// The place of a thread and that of its caller, in one line.
fn one_line(frames: &[StackFrame]) -> Option<String> {
    Some(path(frames)?.lines().take(2).map(str::trim).collect::<Vec<_>>().join(", "))
}

/// Describes threads that wait for each other's locks.
fn deadlock(threads: &[Thread]) -> Option<String> {
    let waiting: Vec<&Thread> = threads.iter().filter(|thread| thread.waits_for_lock()).collect();
    // The guard of a lock refers to the lock, so its address is on the stack of the holder. It is on the stacks of those
    // that wait for it, too. If it is on the stack of another thread, that one may hold the lock, and release it.
    let is_elsewhere =
        |lock: u64| threads.iter().any(|thread| !thread.waits_for_lock() && thread.words.contains(&lock));
    let holder = |thread: &&Thread| {
        let lock = thread.futex.filter(|lock| !is_elsewhere(*lock))?;
        waiting.iter().position(|other| other.futex != Some(lock) && other.words.contains(&lock))
    };
    let holders: Vec<Option<usize>> = waiting.iter().map(holder).collect();
    (0..waiting.len()).find_map(|first| {
        let chain = std::iter::successors(holders[first], |&thread| holders[thread]).take(waiting.len());
        let chain: Vec<usize> = chain.collect();
        let end = chain.iter().position(|thread| *thread == first)?;
        let places: Option<Vec<String>> =
            chain[..=end].iter().map(|thread| one_line(&waiting[*thread].frames)).collect();
        Some(format!("has a deadlock: its threads wait for each other\n  {}", places?.join("\n  ")))
    })
}

impl Thread {
    /// The remote function that it runs, if any.
    fn running<'a>(&self, remote: &'a [String]) -> Option<&'a str> {
        // The outermost one was called. It may call others.
        let of_frame = |frame: &StackFrame| remote.iter().find(|name| frame.is_part_of(name));
        self.frames.iter().rev().find_map(of_frame).map(String::as_str)
    }

    /// Whether it runs a function for the origin.
    fn is_in_call(&self) -> bool {
        self.frames.iter().any(|frame| frame.function.starts_with("peer_runtime::node::"))
    }

    fn waits_for_lock(&self) -> bool {
        let callee = user_frame(&self.frames).and_then(|(_, callee)| callee);
        self.futex.is_some()
            && callee.is_some_and(|callee| callee.function.contains("lock") && !callee.function.contains("block"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn thread(futex: Option<u64>, words: &[u64], line: u32) -> Thread {
        let frame =
            |function: &str, location: String| StackFrame { function: function.to_owned(), location: Some(location) };
        let frames = vec![
            frame("std::sync::poison::mutex::Mutex<T>::lock", "/rustc/1/mutex.rs:1:1".to_owned()),
            frame("bank::transfer::{{closure}}", format!("src/bank.rs:{line}:5")),
        ];
        Thread { frames, futex, words: words.to_vec() }
    }

    #[test]
    fn a_cycle_of_locks_is_a_deadlock() {
        let cycle = [thread(None, &[], 1), thread(Some(16), &[8, 24], 2), thread(Some(24), &[16], 3)];
        let expected = "at src/bank.rs:3:5 in `Mutex::lock`\n  at src/bank.rs:2:5 in `Mutex::lock`";
        assert!(deadlock(&cycle).unwrap().ends_with(expected));
        assert_eq!(deadlock(&[thread(Some(16), &[8], 2), thread(None, &[16], 3)]), None);
        let held_elsewhere = [thread(Some(16), &[24], 1), thread(Some(24), &[16], 2), thread(None, &[24], 3)];
        assert_eq!(deadlock(&held_elsewhere), None);
    }

    #[test]
    fn a_remote_function_is_found_by_its_path() {
        let remote = ["bank::trans".to_owned(), "bank::transfer".to_owned()];
        assert_eq!(thread(None, &[], 1).running(&remote), Some("bank::transfer"));
    }
}
