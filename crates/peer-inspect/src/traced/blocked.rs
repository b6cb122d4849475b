//! Finds the source location of a system call in which a thread of another process is blocked.
//!
//! `ptrace` cannot stop a thread in a call that a seccomp filter has suspended, such as a sync on a
//! simulated disk. So the stack is read through `/proc`, which does not give the frame pointer, and
//! the unwinder recovers that register's value. If it has to guess, the function that the user's
//! code has called is not named.

use std::fmt;

use peer_base::diag::location::Location;
use peer_base::diag::stack_frame::{StackFrame, versioned_package_name};
use peer_base::diag::user_frames;

use super::code::names::Lines;
use super::sample::{self, Sample};
use super::thread::Thread;
use super::unwind;
use crate::os::ProcDir;
use crate::os::stack_copy::ProcessStackCopy;

/// The maximum number of bytes that are copied from the stack.
const STACK: usize = 64 << 10;
/// The crates that only pass a system call on.
const WRAPPERS: [&str; 6] = ["fs-err", "libc", "memmap2", "nix", "rustix", "tokio"];

/// A copy of the stack of a blocked thread. It is cheap to take, and can be symbolized after the
/// process has ended.
pub struct BlockedStack(Option<ProcessStackCopy>);

impl fmt::Debug for BlockedStack {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BlockedStack")
            .field("is_copied", &self.0.is_some())
            .finish_non_exhaustive()
    }
}

impl BlockedStack {
    /// Copies the stack of the thread `tid`, without stopping or tracing it.
    pub fn take(tid: u32) -> Self {
        Self(copy(tid))
    }

    /// Describes where a dependency has made the call, if one has, and where the user's code is.
    /// Returns `None` without debug information.
    pub fn path(&self) -> Option<String> {
        let sample = Sample::of_blocked(self.0.as_ref()?).ok()?;
        let Thread {
            frames, is_guessed, ..
        } = unwind::threads(&sample, Lines::All).pop()?;
        let library = frames
            .iter()
            .take_while(|frame| !frame.is_user_code())
            .find_map(in_dependency);
        let first = frames
            .iter()
            .position(StackFrame::is_user_code)
            .filter(|_| is_guessed)
            .unwrap_or(0);
        match (library, user_frames::format_with_callers(&frames[first..])) {
            (Some(library), Some(user)) => Some(format!("at {library}\n  called {user}")),
            (Some(library), None) => Some(format!("at {library}")),
            (None, user) => user,
        }
    }
}

fn copy(tid: u32) -> Option<ProcessStackCopy> {
    let process = ProcDir::for_pid(tid);
    let (mut thread, maps) = (
        sample::read_blocked(&process.open_memory().ok()?, tid, STACK)?,
        process.maps().ok()?,
    );
    thread.trim(&maps);
    thread.stack.shrink_to_fit();
    let maps = maps
        .split_inclusive('\n')
        .filter(|line| line.contains(" r-xp "))
        .collect();
    Some(ProcessStackCopy {
        threads: vec![thread],
        maps,
        executable: process.executable_name().ok()?,
        status: String::new(),
    })
}

/// Returns the location of a frame in a downloaded crate, such as `redb-4.1.0/src/db.rs:7:5`.
fn in_dependency(frame: &StackFrame) -> Option<Location> {
    let location @ Location { file, .. } = frame.location.as_ref()?;
    let mut folders = file.match_indices("/src/").map(|(at, _)| &file[..at]);
    let package = folders.find(|folder| {
        versioned_package_name(folder).is_some_and(|name| !WRAPPERS.contains(&name))
    })?;
    Some(Location {
        file: file[package.rfind('/').map_or(0, |at| at + 1)..].to_owned(),
        ..*location
    })
}
