//! Spawns processes for the single-threaded keeper, and reports when a child has exited.

use std::convert::Infallible;
use std::ffi::{CString, c_char, c_int};
use std::io::{self, PipeReader, Read, Write};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, IntoRawFd, RawFd};
use std::sync::atomic::{AtomicI32, Ordering};
use std::{fs, ptr};

use rustix::io::{Errno, ioctl_fionbio};
use rustix::net::RecvFlags;
use rustix::{process, stdio};

use super::orphans;
use crate::os::children::{SpawnPlan, SpawnStep};
use crate::os::open_files;
use crate::os::processes;
use crate::os::{BeforeMain, exit_now, reset_signals};

/// Received descriptors need no close-on-exec flag, since [`spawn`] closes all other descriptors in
/// the child anyway.
pub(crate) const RECV_CLOSE_ON_EXEC: RecvFlags = RecvFlags::empty();

/// The write end of the pipe that [`SignalFd`] reads.
static SIGCHLD_PIPE_FD: AtomicI32 = AtomicI32::new(-1);

#[derive(Debug)]
pub(crate) struct SignalFd(PipeReader);

impl AsFd for SignalFd {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

/// Blocks every signal but SIGCHLD, whose handler writes to a pipe.
pub(crate) fn block_signals(_: &BeforeMain) -> io::Result<SignalFd> {
    extern "C" fn notify(_: c_int) {
        // SAFETY: `write` is async-signal-safe. The keeper drains the pipe, so the call succeeds
        // and leaves `errno` unchanged.
        unsafe {
            libc::write(
                SIGCHLD_PIPE_FD.load(Ordering::Relaxed),
                [0_u8].as_ptr().cast(),
                1,
            )
        };
    }
    reset_signals(processes::changed_signals());
    let (reader, writer) = io::pipe()?;
    ioctl_fionbio(&reader, true).and(ioctl_fionbio(&writer, true))?;
    SIGCHLD_PIPE_FD.store(writer.into_raw_fd(), Ordering::Relaxed);
    // SAFETY: zeroes are a valid action and a valid set.
    unsafe {
        let (mut action, mut set): (libc::sigaction, libc::sigset_t) = std::mem::zeroed();
        action.sa_sigaction = notify as *const () as usize;
        action.sa_flags = libc::SA_RESTART | libc::SA_NOCLDSTOP;
        libc::sigaction(libc::SIGCHLD, &raw const action, ptr::null_mut());
        libc::sigfillset(&raw mut set);
        libc::sigdelset(&raw mut set, libc::SIGCHLD);
        libc::sigprocmask(libc::SIG_SETMASK, &raw const set, ptr::null_mut());
    }
    Ok(SignalFd(reader))
}

pub(crate) fn close_from(_: &BeforeMain, first: u32) {
    for fd in open_descriptors()
        .unwrap_or_default()
        .into_iter()
        .filter(|fd| fd.unsigned_abs() >= first)
    {
        // SAFETY: before `main`, nothing in this process owns any of these descriptors.
        unsafe { libc::close(fd) };
    }
}

pub(super) fn open_descriptors() -> io::Result<Vec<RawFd>> {
    Ok(fs::read_dir("/dev/fd")?
        .filter_map(|fd| fd.ok()?.file_name().to_str()?.parse().ok())
        .collect())
}

pub(crate) fn spawn(_: &SignalFd, plan: &SpawnPlan<'_>) -> Result<u32, (SpawnStep, io::Error)> {
    let failed = |error| (SpawnStep::Fork, error);
    let tag = CString::new(orphans::tags_env_entry(plan.tag)).unwrap_or_default();
    let is_tag = |variable: &CString| {
        variable.as_bytes().split(|byte| *byte == b'=').next()
            == Some(orphans::TAGS_VARIABLE.as_bytes())
    };
    let (args, env) = (
        null_terminated_pointers(plan.args),
        null_terminated_pointers(plan.env.iter().filter(|it| !is_tag(it)).chain([&tag])),
    );
    // This pipe reports the outcome. A successful `exec` closes it. After a failure, the child
    // writes the failed step and the error to it.
    let (mut outcome, mut report) = io::pipe().map_err(failed)?;
    let mut unwanted = open_descriptors().map_err(failed)?;
    unwanted.retain(|fd| *fd > libc::STDERR_FILENO && *fd != report.as_raw_fd());
    // SAFETY: this process has one thread, and the child never returns from this function.
    let pid = unsafe { libc::fork() };
    if pid == 0 {
        let Err((step, errno)) =
            prepare_child(plan, &unwanted).and_then(|()| execute(plan.programs, &args, &env));
        // Fails if the keeper has ended.
        let _ = postcard::to_extend(&(step, errno.raw_os_error()), Vec::new())
            .map(|bytes| report.write_all(&bytes));
        exit_now(127);
    }
    let child = u32::try_from(pid).map_err(|_| failed(io::Error::last_os_error()))?;
    drop(report);
    let mut bytes = Vec::new();
    let problem = outcome
        .read_to_end(&mut bytes)
        .ok()
        .and_then(|_| postcard::from_bytes(&bytes).ok());
    let Some((step, errno)) = problem else {
        return Ok(child);
    };
    // SAFETY: `pid` is a child of this process that is exiting, and nothing else waits for it.
    unsafe { libc::waitpid(pid, ptr::null_mut(), 0) };
    Err((step, io::Error::from_raw_os_error(errno)))
}

fn null_terminated_pointers<'a>(
    strings: impl IntoIterator<Item = &'a CString>,
) -> Vec<*const c_char> {
    strings
        .into_iter()
        .map(|text| text.as_ptr())
        .chain([ptr::null()])
        .collect()
}

/// Runs in the child.
fn prepare_child(plan: &SpawnPlan<'_>, unwanted: &[RawFd]) -> Result<(), (SpawnStep, Errno)> {
    let [input, output, errors] = plan.stdio;
    let redirected = stdio::dup2_stdin(input)
        .and(stdio::dup2_stdout(output))
        .and(stdio::dup2_stderr(errors));
    redirected
        .and(process::setsid())
        .map_err(|errno| (SpawnStep::Fork, errno))?;
    if let Err(errno) = process::fchdir(plan.directory)
        && plan.is_directory_required
    {
        return Err((SpawnStep::Directory, errno));
    }
    // Set the child's nice value. This cannot raise the priority above the keeper's, so it needs no
    // permission.
    let _ = process::setpriority_process(None, plan.nice);
    open_files::set_soft_limit(plan.open_files_limit);
    // SAFETY: `umask` and `close` accept any number, and all zeroes is an empty signal set. The
    // child never drops the values that own these descriptors. `setgroups` reads as many groups as
    // the list has.
    unsafe {
        if let Some(mask) = plan.umask {
            libc::umask(mask as libc::mode_t);
        }
        libc::sigprocmask(libc::SIG_SETMASK, &std::mem::zeroed(), ptr::null_mut());
        if let Some(user) = plan.user
            && (libc::setgroups(user.groups.len() as _, user.groups.as_ptr()) != 0
                || libc::setgid(user.gid) != 0
                || libc::setuid(user.uid) != 0)
        {
            return Err((
                SpawnStep::User,
                Errno::from_io_error(&io::Error::last_os_error()).unwrap_or(Errno::PERM),
            ));
        }
        for fd in unwanted {
            libc::close(*fd);
        }
    }
    Ok(())
}

/// Executes the first of `programs` that can be executed.
fn execute(
    programs: &[CString],
    args: &[*const c_char],
    env: &[*const c_char],
) -> Result<Infallible, (SpawnStep, Errno)> {
    let mut refused = Errno::NOENT;
    for program in programs {
        // SAFETY: both lists have C strings, and end with a null pointer.
        unsafe { libc::execve(program.as_ptr(), args.as_ptr(), env.as_ptr()) };
        match Errno::from_io_error(&io::Error::last_os_error()) {
            Some(Errno::NOENT | Errno::NOTDIR) | None => {}
            Some(Errno::ACCESS) => refused = Errno::ACCESS,
            Some(other) => return Err((SpawnStep::Execute, other)),
        }
    }
    Err((SpawnStep::Execute, refused))
}
