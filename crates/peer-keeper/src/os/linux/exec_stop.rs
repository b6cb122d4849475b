//! Stops a new process before the first instruction of its program, so that a tracer can attach in
//! time.
//!
//! A SIGSTOP from the parent alone can come too late: on a busy machine, the program may have
//! crashed by then. `PTRACE_TRACEME` is not used, because the program would lose its file
//! capabilities and its set-user-ID bit.

use std::ffi::c_int;

use peer_base::util::timeouts::{Deadline, KEEPER_ANSWER_TIMEOUT};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, waitid};

use super::signals::SignalFd;

/// The `fcntl` command that selects the signal for `O_ASYNC`. The crate `libc` lacks it for the GNU
/// C library.
const F_SETSIG: c_int = 10;

/// Makes the kernel send SIGSTOP to this process during its next successful `execve`. It only makes
/// system calls, so a child may call it. If one of them fails, there is no signal.
///
/// `execve` closes both ends of a pipe, and closing the first end sends the signal to the owner of
/// the other.
pub(super) fn stop_at_exec() {
    let mut ends = [0; 2];
    // SAFETY: `pipe2` writes two descriptors to `ends`, and the other calls change only those
    // descriptors.
    unsafe {
        if libc::pipe2(ends.as_mut_ptr(), libc::O_CLOEXEC) != 0 {
            return;
        }

        for end in ends {
            // The default signal is SIGIO, which would kill the process.
            if libc::fcntl(end, F_SETSIG, libc::SIGSTOP) == 0 {
                libc::fcntl(end, libc::F_SETOWN, libc::getpid());
                libc::fcntl(end, libc::F_SETFL, libc::O_ASYNC);
            }
        }
    }
}

/// Sends SIGSTOP to a child that has called [`stop_at_exec`], in case the kernel does not. The
/// child must be known to be inside `execve`, where both signals cause a single stop.
pub(super) fn ensure_stop(child: Pid) {
    // This fails only if the child has exited.
    let _ = rustix::process::kill_process(child, Signal::STOP);
}

/// Waits until a child that has called [`stop_at_exec`] has stopped or exited. An earlier SIGCONT
/// would be lost, and the child would never run. The wait ends at the latest when the origin has
/// given up the spawn.
pub(super) fn wait_for_stop(signals: &SignalFd, child: Pid) {
    let options = WaitIdOptions::STOPPED
        | WaitIdOptions::EXITED
        | WaitIdOptions::NOWAIT
        | WaitIdOptions::NOHANG;
    let is_running = || matches!(waitid(WaitId::Pid(child), options), Ok(None));

    let deadline = Deadline::after(KEEPER_ANSWER_TIMEOUT);
    while is_running() && !deadline.remaining().is_zero() {
        let timeout = Timespec::try_from(deadline.remaining()).ok();
        // An error only causes another check.
        let _ = poll(&mut [PollFd::new(signals, PollFlags::IN)], timeout.as_ref());
        // The signal may be about another child, but the keeper looks for exited children after
        // each request.
        signals.discard_pending();
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::CommandExt;
    use std::process::Command;

    use super::*;

    #[test]
    fn a_program_stops_before_its_loader_runs_and_resumes_on_one_signal() {
        let mut command = Command::new("sh");
        let prepare = || {
            stop_at_exec();
            Ok(())
        };
        // SAFETY: `prepare` only makes system calls.
        unsafe { command.pre_exec(prepare) };
        let mut child = command.args(["-c", "exit 7"]).spawn().unwrap();
        let pid = Pid::from_child(&child);

        let options = WaitIdOptions::STOPPED | WaitIdOptions::EXITED;
        waitid(WaitId::Pid(pid), options).unwrap();
        let maps = std::fs::read_to_string(format!("/proc/{}/maps", child.id())).unwrap();
        rustix::process::kill_process(pid, Signal::CONT).unwrap();

        assert_eq!(child.wait().unwrap().code(), Some(7));
        assert!(maps.contains("sh\n") && !maps.contains("libc.so"), "{maps}");
    }
}
