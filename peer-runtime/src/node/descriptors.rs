//! The three standard descriptors of a node. They belong to the console and to the test's input; frames use other
//! descriptors.
//!
//! Standard error stays the pipe from the origin. Standard output becomes a copy of it, so that the origin reads both
//! in the order in which they were written. Standard input delivers what the test feeds.

use std::fs::{File, OpenOptions};
use std::io::{self, IsTerminal};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::fs::OpenOptionsExt;
use std::sync::OnceLock;

use rustix::stdio;

use crate::os;

/// The lowest number of a descriptor for frames, above the standard ones.
const FIRST_FREE: i32 = 3;
/// Where the descriptors of the node begin. A server that closes all descriptors gets the lowest numbers for its next
/// files, and the node must not write frames into those.
const ASIDE: i32 = 200;

/// A copy of the console from before main. It also shows whether the server has closed the descriptors of the node.
static CONSOLE: OnceLock<OwnedFd> = OnceLock::new();

/// Copies a descriptor to a number that the server is unlikely to use.
pub(super) fn set_aside(fd: impl AsFd) -> io::Result<OwnedFd> {
    let copy = |lowest| rustix::io::fcntl_dupfd_cloexec(&fd, lowest);
    // `ulimit -n` may be lower.
    Ok(copy(ASIDE).or_else(|_| copy(FIRST_FREE))?)
}

/// Copies standard error before the server can redirect it.
pub(super) fn keep_console() -> io::Result<()> {
    let console = set_aside(stdio::stderr())?;
    CONSOLE.get_or_init(|| console);
    Ok(())
}

pub(super) fn console() -> Option<BorrowedFd<'static>> {
    CONSOLE.get().map(AsFd::as_fd)
}

/// Whether the server has closed descriptors that it did not open.
pub(super) fn are_closed() -> bool {
    console().is_some_and(|console| rustix::io::fcntl_getfd(console).is_err())
}

/// Copies standard input, which carries the boot specification, to another descriptor.
pub(super) fn take_input() -> io::Result<OwnedFd> {
    set_aside(stdio::stdin())
}

/// Copies standard output to another descriptor, for frames, and makes standard output a part of the console.
pub(super) fn take_output() -> io::Result<OwnedFd> {
    let frames = set_aside(stdio::stdout())?;
    stdio::dup2_stdout(stdio::stderr())?;
    Ok(frames)
}

/// Replaces standard input by a pipe, and returns the writing end. When that is dropped, a reader finds the end of the
/// file.
pub(super) fn feed_input() -> io::Result<OwnedFd> {
    let (read, write) = io::pipe()?;
    stdio::dup2_stdin(&read)?;
    set_aside(write)
}

/// Replaces standard input by that of the process `pid` if that is a terminal, and by `/dev/null` otherwise.
pub(super) fn share_input(pid: u32) -> io::Result<()> {
    let input = OpenOptions::new()
        .read(true)
        .write(true)
        .custom_flags(rustix::fs::OFlags::NOCTTY.bits().cast_signed())
        .open(os::input_of_origin(pid))
        .and_then(|file| if file.is_terminal() { Ok(file) } else { Err(io::ErrorKind::Unsupported.into()) })
        // A pipe or a file stays with the origin: of two readers, each would get only a part.
        .or_else(|_| File::open("/dev/null"))?;
    Ok(stdio::dup2_stdin(&input)?)
}

/// Copies standard error.
pub(super) fn copy_errors() -> io::Result<OwnedFd> {
    set_aside(stdio::stderr())
}

/// Makes standard input empty.
pub(super) fn empty_input() -> io::Result<()> {
    Ok(stdio::dup2_stdin(File::open("/dev/null")?)?)
}

/// Replaces standard output and standard error by a pipe, and returns its reading end. Before it, returns a copy of the
/// original standard output, if that carries frames.
pub(super) fn own_console(carries_frames: bool) -> io::Result<(Option<OwnedFd>, OwnedFd)> {
    let frames = if carries_frames { Some(set_aside(stdio::stdout())?) } else { None };
    let (read, write) = io::pipe()?;
    stdio::dup2_stdout(&write)?;
    stdio::dup2_stderr(&write)?;
    Ok((frames, OwnedFd::from(read)))
}
