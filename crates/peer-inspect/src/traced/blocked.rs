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

use super::code::names::LineScope;
use super::sample::{self, Sample};
use super::symbolize;
use crate::os::ProcDir;
use crate::os::stack_copy::ProcessStackCopy;

/// The maximum number of bytes that are copied from the stack.
const MAX_STACK_SIZE: usize = 64 << 10;
/// The crates that only pass a system call on.
const WRAPPER_CRATES: [&str; 6] = ["fs-err", "libc", "memmap2", "nix", "rustix", "tokio"];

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
        Self(copy_blocked_thread(tid))
    }

    /// Describes the source location of the call in the user's code. If that code made the call
    /// through a dependency, the location in the dependency comes first.
    /// Returns `None` without debug information.
    pub fn describe_location(&self) -> Option<String> {
        let sample = Sample::from_local_copy(self.0.as_ref()?).ok()?;
        let thread = symbolize::only_thread(&sample, LineScope::AllCode)?;
        let frames = &thread.frames;

        let library = frames
            .iter()
            .take_while(|frame| !frame.is_user_code())
            .find_map(location_in_dependency);

        // With a guessed frame pointer, the frames inside the user's innermost frame may belong to
        // calls that have already returned. So the description of the user's code omits them.
        let first_trusted = if thread.is_guessed {
            frames
                .iter()
                .position(StackFrame::is_user_code)
                .unwrap_or(0)
        } else {
            0
        };
        let user = user_frames::format_with_callers(&frames[first_trusted..]);

        match (library, user) {
            (Some(library), Some(user)) => Some(format!("at {library}\n  called {user}")),
            (Some(library), None) => Some(format!("at {library}")),
            (None, user) => user,
        }
    }
}

/// Copies only what is needed to symbolize the stack later, so that the copy is small.
fn copy_blocked_thread(tid: u32) -> Option<ProcessStackCopy> {
    let process = ProcDir::for_pid(tid);
    let memory = process.open_memory().ok()?;
    let mut thread = sample::copy_blocked_stack(&memory, tid, MAX_STACK_SIZE)?;
    let maps = process.maps().ok()?;

    thread.trim(&maps);
    thread.stack.shrink_to_fit();
    let code_maps = maps
        .split_inclusive('\n')
        .filter(|line| line.contains(" r-xp "))
        .collect();

    Some(ProcessStackCopy {
        threads: vec![thread],
        maps: code_maps,
        executable: process.executable_name().ok()?,
        status: String::new(),
    })
}

/// Returns the location of a frame in a downloaded crate, such as `redb-4.1.0/src/db.rs:7:5`.
fn location_in_dependency(frame: &StackFrame) -> Option<Location> {
    let location = frame.location.as_ref()?;
    let file = &location.file;

    let package_folder = file
        .match_indices("/src/")
        .map(|(end, _)| &file[..end])
        .find(|folder| {
            versioned_package_name(folder).is_some_and(|name| !WRAPPER_CRATES.contains(&name))
        })?;
    let package_name_start = package_folder.rfind('/').map_or(0, |slash| slash + 1);

    Some(Location {
        file: file[package_name_start..].to_owned(),
        ..*location
    })
}
