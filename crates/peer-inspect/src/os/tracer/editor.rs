//! Lets other crates change the system calls of a thread.

use std::io;
use std::ops::RangeInclusive;

use super::blocking::INTERRUPTED;
use crate::os::ptrace::{self, Stop, StopCause};
use crate::os::registers::SyscallRegisters;

/// `ERESTARTSYS` of the kernel: the result of an interrupted call that has no time-out, or that a
/// seccomp filter had suspended. The call starts again, unless a signal handler without
/// `SA_RESTART` runs.
pub const RESTART_BY_ACTION: i64 = -512;
/// `ERESTARTNOINTR` of the kernel: the call starts again, even after a signal handler.
pub const RESTART_ALWAYS: i64 = -513;
/// `ERESTARTNOHAND` of the kernel: the call starts again, unless a signal handler runs.
pub const RESTART_UNLESS_HANDLED: i64 = -514;
/// All of the kernel's codes for a restart, from `ERESTART_RESTARTBLOCK` to `ERESTARTSYS`.
const RESTART_CODES: RangeInclusive<i64> = -516..=RESTART_BY_ACTION;

/// The result that the registers show while a thread enters a system call.
const RESULT_AT_ENTRY: i64 = -(libc::ENOSYS as i64);

/// Sees the stops of one thread after the tracer has interrupted it, and may change its system
/// calls.
pub trait SyscallEditor: Send {
    /// Receives the result of attaching to the thread. If that has succeeded, the thread stops
    /// before it runs more of its code.
    fn begin(&mut self, attached: io::Result<()>);

    /// Handles a stop, and may change `call`. Returns whether the editor also needs the next stop,
    /// which comes at the latest when a system call begins or ends.
    fn edit(&mut self, call: &mut SystemCall, moment: SyscallMoment) -> bool;
}

/// The system call that a stopped thread is entering or leaving.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SystemCall {
    /// The number of the call. It is negative if the thread is not in a system call.
    pub number: i64,
    /// The arguments. The program expects these registers to be unchanged after the call.
    pub arguments: [u64; 6],
    /// The result of the call. A negative result is a negated error number.
    pub result: i64,
}

/// Where a thread has stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyscallMoment {
    /// At the beginning of a call, which a seccomp filter has not seen yet.
    Entry,
    /// On the way back to its own code. The kernel may still restart an interrupted call.
    Return,
}

impl SystemCall {
    /// Whether the result is `EINTR`, or one of the kernel's codes for a restart.
    pub fn is_interrupted(&self) -> bool {
        self.number >= 0 && (self.result == INTERRUPTED || RESTART_CODES.contains(&self.result))
    }
}

#[derive(Default)]
pub(super) struct EditOutcome {
    pub(super) has_changed_call: bool,
    pub(super) needs_next_stop: bool,
}

/// Shows a stop to the editors of its thread, oldest first, and removes those that are done.
pub(super) fn run_all(editors: &mut Vec<Box<dyn SyscallEditor>>, stop: &Stop) -> EditOutcome {
    let Some(registers) = SyscallRegisters::read(stop.tid) else {
        return EditOutcome::default();
    };
    if matches!(stop.cause, StopCause::Exit | StopCause::Exec) {
        return EditOutcome::default();
    }

    let original = SystemCall {
        number: registers.number(),
        arguments: registers.arguments(),
        result: registers.result(),
    };
    let is_syscall_stop = stop.cause == StopCause::Syscall;
    let moment = if is_syscall_stop && original.result == RESULT_AT_ENTRY {
        SyscallMoment::Entry
    } else {
        SyscallMoment::Return
    };

    let mut call = original;
    editors.retain_mut(|editor| editor.edit(&mut call, moment));

    let has_changed_call = call != original;
    if has_changed_call {
        registers
            .with_call(call.number, call.arguments)
            .with_result(call.result)
            .write(stop.tid);
    }

    let mut needs_next_stop = !editors.is_empty();
    if is_syscall_stop && call.is_interrupted() {
        // The kernel restarts a call only while its thread checks for signals. An interruption
        // makes the thread do that, and stop once more.
        let stops_again = ptrace::interrupt(stop.tid);
        needs_next_stop |= stops_again;
    }

    EditOutcome {
        has_changed_call,
        needs_next_stop,
    }
}
