//! Sets up the three standard descriptors of a node. They are reserved for the console and for the
//! test's input, so protocol frames use other descriptors.
//!
//! Standard error remains a pipe that the origin reads. Standard output becomes a duplicate of that
//! pipe, so the origin reads both streams in the order in which they were written. Standard input
//! delivers the input that the test sends.

use std::fs::{File, OpenOptions};
use std::io::{self, IsTerminal};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::fs::OpenOptionsExt;
use std::sync::OnceLock;

use peer_base::os;
use rustix::stdio;

/// The first descriptor number after standard input, output and error.
const FIRST_NON_STDIO_FD: i32 = 3;
/// The node moves its own descriptors to this number or higher, if it can. A server may close all
/// descriptors and then open files, which get the lowest numbers. If the node used low numbers, it
/// would then write protocol frames into those files.
const FIRST_HIGH_FD: i32 = 200;

/// A duplicate of the console descriptor, made before main. It is also used to detect whether the
/// server has closed the node's descriptors.
static CONSOLE: OnceLock<OwnedFd> = OnceLock::new();

/// Copies a descriptor to a number that the server is unlikely to use.
pub(super) fn dup_to_high_fd(fd: impl AsFd) -> io::Result<OwnedFd> {
    let dup_at_least = |lowest| rustix::io::fcntl_dupfd_cloexec(&fd, lowest);
    // Fall back to a low number, because `ulimit -n` may be below `FIRST_HIGH_FD`.
    Ok(dup_at_least(FIRST_HIGH_FD).or_else(|_| dup_at_least(FIRST_NON_STDIO_FD))?)
}

/// Copies standard error before the server can redirect it.
pub(super) fn save_console() -> io::Result<()> {
    let console = dup_to_high_fd(stdio::stderr())?;
    CONSOLE.get_or_init(|| console);
    Ok(())
}

/// The copy of standard error, if [`save_console`] has made one.
pub(super) fn console() -> Option<BorrowedFd<'static>> {
    CONSOLE.get().map(AsFd::as_fd)
}

/// Whether the server has closed the node's own descriptors, for example by closing all
/// descriptors.
pub(super) fn are_closed() -> bool {
    console().is_some_and(|console| rustix::io::fcntl_getfd(console).is_err())
}

/// Copies standard input, which carries the boot specification, to another descriptor.
pub(super) fn dup_stdin() -> io::Result<OwnedFd> {
    dup_to_high_fd(stdio::stdin())
}

/// Copies standard output.
pub(super) fn dup_stdout() -> io::Result<OwnedFd> {
    dup_to_high_fd(stdio::stdout())
}

/// Duplicates standard output for use by protocol frames, and then redirects standard output to the
/// console.
pub(super) fn take_stdout() -> io::Result<OwnedFd> {
    let frame_output = dup_stdout()?;
    stdio::dup2_stdout(stdio::stderr())?;
    Ok(frame_output)
}

/// Replaces standard input with a pipe, and returns the write end. Once the write end is dropped,
/// reads return end-of-file.
pub(super) fn redirect_stdin_to_pipe() -> io::Result<OwnedFd> {
    let (read, write) = io::pipe()?;
    stdio::dup2_stdin(&read)?;
    dup_to_high_fd(write)
}

/// Replaces standard input with the standard input of process `pid` if that is a terminal, and with
/// `/dev/null` otherwise.
pub(super) fn share_terminal_stdin(pid: u32) -> io::Result<()> {
    // `NOCTTY` keeps the terminal from becoming the controlling terminal of this node.
    let origin_stdin = OpenOptions::new()
        .read(true)
        .write(true)
        .custom_flags(rustix::fs::OFlags::NOCTTY.bits().cast_signed())
        .open(os::origin_stdin_path(pid));

    // Do not share a pipe or a file with the origin, because each of the two readers would get only
    // part of the data.
    let terminal = origin_stdin.ok().filter(File::is_terminal);
    match terminal {
        Some(terminal) => Ok(stdio::dup2_stdin(&terminal)?),
        None => redirect_stdin_to_null(),
    }
}

/// Copies standard error.
#[cfg(feature = "erlang")]
pub(super) fn dup_stderr() -> io::Result<OwnedFd> {
    dup_to_high_fd(stdio::stderr())
}

/// Replaces standard input with `/dev/null`.
pub(super) fn redirect_stdin_to_null() -> io::Result<()> {
    Ok(stdio::dup2_stdin(File::open("/dev/null")?)?)
}

/// Redirects standard output and standard error to a new pipe, and returns its read end.
#[cfg(feature = "erlang")]
pub(super) fn redirect_output_to_pipe() -> io::Result<OwnedFd> {
    let (read, write) = io::pipe()?;
    stdio::dup2_stdout(&write)?;
    stdio::dup2_stderr(&write)?;
    Ok(OwnedFd::from(read))
}
