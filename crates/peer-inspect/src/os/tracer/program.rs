//! Changes a program that has just been executed, before its first instruction.

use std::io;

use super::editor::RESTART_BY_ACTION;
use crate::os::ptrace::{self, Resume, Stop, StopCause, Waited};
use crate::os::registers::Call;

/// A suspended `execve`, and what is to happen to its program.
pub trait Execution: Send {
    /// Learns whether the thread is traced, and lets the `execve` run.
    fn release(&mut self, attached: io::Result<()>);

    /// Runs if the `execve` has succeeded.
    fn prepare(&self, program: &mut NewProgram);
}

/// A process whose only thread is stopped at the end of `execve`.
#[allow(missing_debug_implementations, reason = "it holds registers")]
pub struct NewProgram {
    pid: u32,
    /// The registers with which the program is to begin, once the thread has left `execve`.
    entry: Option<Call>,
    /// Whether a signal such as SIGSTOP has stopped the process meanwhile.
    was_stopped: bool,
    /// The event with which the process has ended meanwhile.
    end: Option<Waited>,
}

impl NewProgram {
    /// Lets `execution` prepare the process `pid`, which is at a [`StopCause::Exec`] stop. Returns
    /// the event that the tracer must handle in place of that stop.
    pub(super) fn prepare(pid: u32, execution: &dyn Execution) -> Waited {
        let mut program = Self {
            pid,
            entry: None,
            was_stopped: false,
            end: None,
        };
        execution.prepare(&mut program);
        program.entry.inspect(|entry| entry.write(pid));
        if program.was_stopped {
            // This makes the thread report its job-control stop again, unless SIGCONT has ended
            // that stop.
            ptrace::interrupt(pid);
        }
        program.end.unwrap_or(Waited::Stopped(Stop {
            tid: pid,
            cause: StopCause::Exec,
        }))
    }

    /// Returns the id of the process.
    pub fn pid(&self) -> u32 {
        self.pid
    }

    /// Whether the process has been killed, so that the program will never run.
    pub fn is_killed(&self) -> bool {
        self.end.is_some()
            || ptrace::current_stop(self.pid).is_none_or(|stop| stop.cause == StopCause::Exit)
    }

    /// Overwrites a word in the memory of the process, even in its code.
    pub fn write(&self, address: u64, word: u64) -> io::Result<()> {
        ptrace::poke(self.pid, address, word)
    }

    /// Lets the process make a system call, with the `syscall` instruction at the address
    /// `instruction`.
    pub fn call(&mut self, instruction: u64, number: i64, arguments: [u64; 6]) -> io::Result<u64> {
        let entry = self.entry.map_or_else(|| self.step(), Ok)?;
        self.entry = Some(entry);
        loop {
            entry
                .redirected(instruction, number, arguments)
                .write(self.pid);
            self.step()?;
            match self.step()?.result() {
                RESTART_BY_ACTION => {}
                errno @ ..0 => return Err(io::Error::from_raw_os_error(-errno as i32)),
                result => return Ok(result.cast_unsigned()),
            }
        }
    }

    /// Runs the thread until it enters or leaves a system call. A new program has no signal
    /// handlers, so the signals on the way run none of its code.
    fn step(&mut self) -> io::Result<Call> {
        let mut cause = StopCause::Trap;
        while self.end.is_none()
            && (Stop {
                tid: self.pid,
                cause,
            })
            .resume(Resume::ToCall)
        {
            cause = match next_event(&[self.pid]).unwrap_or(Waited::Gone(self.pid)) {
                Waited::Stopped(Stop {
                    cause: StopCause::Call,
                    ..
                }) => {
                    return Call::read(self.pid).ok_or_else(io::Error::last_os_error);
                }
                Waited::Stopped(Stop {
                    cause: StopCause::JobControl,
                    ..
                }) => {
                    self.was_stopped = true;
                    StopCause::Trap
                }
                Waited::Stopped(stop) if stop.cause != StopCause::Exit => stop.cause,
                end => {
                    self.end = Some(end);
                    break;
                }
            };
        }
        Err(io::Error::other("the tracer has lost the process"))
    }
}

/// Waits for the next event of the only thread in `tids`, or else of any thread. Returns `None` if
/// none of `tids` is traced any more.
///
/// Another thread of this process may consume a stop by waiting for any child. So the alarm of the
/// calling thread must be ringing, and each ring causes a search for such a stop.
pub(super) fn next_event(tids: &[u32]) -> Option<Waited> {
    loop {
        match if let [only] = tids {
            ptrace::wait_for_thread(*only)
        } else {
            ptrace::wait()
        } {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            waited => return waited.ok(),
        }
        if let Some(stop) = tids.iter().find_map(|tid| ptrace::current_stop(*tid)) {
            return Some(ptrace::poll(stop.tid).unwrap_or(Waited::Stopped(stop)));
        }
        tids.iter().find(|tid| ptrace::is_traced(**tid))?;
    }
}
