//! Creates the file descriptors for a new process, and the origin's ends of its pipes.

use std::fs::File;
use std::io;
use std::os::fd::{BorrowedFd, OwnedFd};
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::net::UnixStream;

use peer_base::util::name;
use peer_keeper::wire::SPAWN_DESCRIPTOR_COUNT;

use super::request::{OutputPipes, SpawnRequest, StdinMode, working_directory_error};
use crate::os;

/// The origin's ends of a process's pipes: standard input, frames, and console output.
type OriginPipeEnds = (OwnedFd, Option<OwnedFd>, Option<OwnedFd>);

/// Returns the descriptors for the new process (working directory, stdin, stdout, stderr), and the
/// origin's ends of the pipes.
pub(super) fn create(
    request: &SpawnRequest,
) -> io::Result<([OwnedFd; SPAWN_DESCRIPTOR_COUNT], OriginPipeEnds)> {
    os::open_files::raise_if_needed();
    let mut options = File::options();
    options.read(true).custom_flags(
        (os::OPEN_TO_ENTER | rustix::fs::OFlags::DIRECTORY)
            .bits()
            .cast_signed(),
    );
    let directory = match &request.current_dir {
        None => options.open(".")?,
        Some(path) => options.open(path).map_err(|error| {
            // If this process has run out of file descriptors, return the error unchanged, because
            // the directory is not the cause.
            if name::is_out_of_descriptors(&error) {
                error
            } else {
                working_directory_error(&error)
            }
        })?,
    };
    let (stdin_read, stdin) = match request.stdin {
        StdinMode::Pipe => pipe()?,
        StdinMode::Socket => {
            UnixStream::pair().map(|(theirs, ours)| (theirs.into(), ours.into()))?
        }
        StdinMode::Null => (File::open("/dev/null")?.into(), pipe()?.1),
    };
    let (mut frames, mut console) = (None, None);
    let (out, err) = match request.output {
        OutputPipes::Inherited => (
            duplicate_or_null(rustix::stdio::stdout())?,
            duplicate_or_null(rustix::stdio::stderr())?,
        ),
        OutputPipes::Separate => {
            let (read, out) = pipe()?;
            frames = Some(read);
            let (read, err) = pipe()?;
            console = Some(read);
            (out, err)
        }
        OutputPipes::Console => {
            let (read, out) = pipe()?;
            console = Some(read);
            let err = out.try_clone()?;
            (out, err)
        }
    };
    for fd in [Some(&stdin), frames.as_ref(), console.as_ref()]
        .into_iter()
        .flatten()
    {
        rustix::io::ioctl_fionbio(fd, true)?;
        if let Some(user) = &request.user {
            // On Linux, only the owner of a pipe can open it again as `/dev/stderr`. Other systems
            // refuse the change.
            let _ = std::os::unix::fs::fchown(fd, Some(user.uid), Some(user.gid));
        }
    }
    Ok((
        [directory.into(), stdin_read, out, err],
        (stdin, frames, console),
    ))
}

/// Copies a standard descriptor of this process; opens `/dev/null` if it is closed.
fn duplicate_or_null(fd: BorrowedFd<'_>) -> io::Result<OwnedFd> {
    match rustix::io::fcntl_dupfd_cloexec(fd, 3) {
        Err(rustix::io::Errno::BADF) => Ok(File::options().write(true).open("/dev/null")?.into()),
        copied => Ok(copied?),
    }
}

/// Creates a pipe, and returns its read end and its write end.
fn pipe() -> io::Result<(OwnedFd, OwnedFd)> {
    let (read, write) = io::pipe()?;
    Ok((OwnedFd::from(read), OwnedFd::from(write)))
}
