//! Changes a program that has just been executed, before its first instruction.
//!
//! The tracer can make the new process run system calls of the tracer's choice:
//!
//! ```text
//! 1. Let the thread leave `execve`, and save its registers.
//! 2. Point it at a `syscall` instruction, with the number and the arguments of a call.
//! 3. Let it enter and leave that call, and read the result. For another call, go to 2.
//! 4. Restore the saved registers, so that the program begins as usual.
//! ```

use std::io;

use super::editor::RESTART_BY_ACTION;
use crate::os::ptrace::{self, Resume, Stop, StopCause, ThreadEvent};
use crate::os::registers::SyscallRegisters;

/// Releases a suspended `execve` when the tracer is ready, and prepares its new program.
pub trait ExecHandler: Send {
    /// Receives the result of attaching to the thread, and lets the `execve` run.
    fn release(&mut self, attached: io::Result<()>);

    /// Changes the new program. It is called only if the `execve` has succeeded.
    fn prepare(&self, program: &mut NewProgram);
}

/// A process whose only thread is stopped at the end of `execve`.
#[allow(missing_debug_implementations, reason = "it holds registers")]
pub struct NewProgram {
    pid: u32,
    /// The registers with which the program is to begin, once the thread has left `execve`.
    entry_registers: Option<SyscallRegisters>,
    /// Whether a signal such as SIGSTOP has stopped the process during the preparation.
    was_stopped: bool,
    /// The event with which the process has ended during the preparation.
    end_event: Option<ThreadEvent>,
}

impl NewProgram {
    /// Lets `handler` prepare the process `pid`, which is at a [`StopCause::Exec`] stop. Returns
    /// the event that the tracer must handle in place of that stop.
    pub(super) fn prepare(pid: u32, handler: &dyn ExecHandler) -> ThreadEvent {
        let mut program = Self {
            pid,
            entry_registers: None,
            was_stopped: false,
            end_event: None,
        };
        handler.prepare(&mut program);

        if let Some(registers) = program.entry_registers {
            registers.write(pid);
        }
        if program.was_stopped {
            // This makes the thread report its job-control stop again, unless SIGCONT has ended
            // that stop.
            ptrace::interrupt(pid);
        }

        let exec_stop = ThreadEvent::Stopped(Stop {
            tid: pid,
            cause: StopCause::Exec,
        });
        program.end_event.unwrap_or(exec_stop)
    }

    /// Returns the id of the process.
    pub fn pid(&self) -> u32 {
        self.pid
    }

    /// Whether the process has been killed, so that the program will never run.
    pub fn is_killed(&self) -> bool {
        self.end_event.is_some()
            || ptrace::current_stop(self.pid).is_none_or(|stop| stop.cause == StopCause::Exit)
    }

    /// Overwrites a word in the memory of the process, even in its code.
    pub fn write(&self, address: u64, word: u64) -> io::Result<()> {
        ptrace::poke(self.pid, address, word)
    }

    /// Lets the process make a system call, with the `syscall` instruction at the address
    /// `instruction`.
    pub fn call(&mut self, instruction: u64, number: i64, arguments: [u64; 6]) -> io::Result<u64> {
        let entry_registers = match self.entry_registers {
            Some(registers) => registers,
            // The thread is still inside `execve`, so its next stop is the end of that call.
            None => self.run_to_syscall_stop()?,
        };
        self.entry_registers = Some(entry_registers);

        let call_registers = entry_registers.redirected_to_call(instruction, number, arguments);
        loop {
            call_registers.write(self.pid);
            let _at_entry = self.run_to_syscall_stop()?;
            let at_return = self.run_to_syscall_stop()?;

            match at_return.result() {
                // A signal has interrupted the call, so it is made again.
                RESTART_BY_ACTION => {}
                errno @ ..0 => return Err(io::Error::from_raw_os_error(-errno as i32)),
                result => return Ok(result.cast_unsigned()),
            }
        }
    }

    /// Runs the thread until it enters or leaves a system call, and returns its registers. A new
    /// program has no signal handlers, so the signals on the way run none of its code.
    fn run_to_syscall_stop(&mut self) -> io::Result<SyscallRegisters> {
        let tid = self.pid;
        // Resuming from a `Trap` delivers no signal.
        let mut cause = StopCause::Trap;

        while self.end_event.is_none() {
            let is_resumed = Stop { tid, cause }.resume(Resume::ToSyscall);
            if !is_resumed {
                break;
            }

            let event = wait_for_event(&[tid]).unwrap_or(ThreadEvent::Gone(tid));
            match event.stop_cause() {
                Some(StopCause::Syscall) => {
                    return SyscallRegisters::read(tid).ok_or_else(io::Error::last_os_error);
                }
                Some(StopCause::JobControl) => {
                    // Keep the thread running. `prepare` lets the stop take effect afterwards.
                    self.was_stopped = true;
                    cause = StopCause::Trap;
                }
                Some(StopCause::Exit) | None => self.end_event = Some(event),
                Some(other) => cause = other,
            }
        }
        Err(io::Error::other("the tracer has lost the process"))
    }
}

/// Waits for the next event of the only thread in `tids`, or else of any thread. Returns `None` if
/// none of `tids` is traced any more.
///
/// Another thread of this process may consume a stop by waiting for any child. So the alarm of the
/// calling thread must be ringing, and each ring causes a search for such a stop.
pub(super) fn wait_for_event(tids: &[u32]) -> Option<ThreadEvent> {
    loop {
        let result = match tids {
            [only] => ptrace::wait_for_thread(*only),
            _ => ptrace::wait(),
        };
        match result {
            Ok(event) => return Some(event),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(_) => return None,
        }

        if let Some(stop) = tids.iter().find_map(|tid| ptrace::current_stop(*tid)) {
            // If the thread has only just stopped, consume the report, so that the stop is not
            // handled twice.
            let reported = ptrace::poll(stop.tid);
            return Some(reported.unwrap_or(ThreadEvent::Stopped(stop)));
        }
        if !tids.iter().any(|tid| ptrace::is_traced(*tid)) {
            return None;
        }
    }
}
