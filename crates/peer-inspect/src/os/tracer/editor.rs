//! Lets other crates change the system calls of a thread.

use std::io;

use super::blocking::INTERRUPTED;
use crate::os::ptrace::{self, Stop, StopCause};
use crate::os::registers::Call;

/// `ERESTARTSYS` of the kernel: the result of an interrupted call that has no time-out, or that a
/// seccomp filter had suspended. The call starts again, unless a signal handler without
/// `SA_RESTART` runs.
pub const RESTART_BY_ACTION: i64 = -512;
/// `ERESTARTNOINTR` of the kernel: the call starts again, even after a signal handler.
pub const RESTART_ALWAYS: i64 = -513;
/// `ERESTARTNOHAND` of the kernel: the call starts again, unless a signal handler runs.
pub const RESTART: i64 = -514;

/// Sees the stops of one thread, from an interruption on.
pub trait Editor: Send {
    /// Learns whether the thread is traced. If so, the thread stops before it runs more of its
    /// code.
    fn begin(&mut self, attached: io::Result<()>);

    /// Returns whether the editor also needs the next stop, which comes at the latest when a system
    /// call begins or ends.
    fn edit(&mut self, call: &mut SystemCall, moment: Moment) -> bool;
}

/// The system call that a stopped thread is entering or leaving.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SystemCall {
    /// Negative if the thread is not in a system call.
    pub number: i64,
    /// The program expects these registers to be unchanged after the call.
    pub arguments: [u64; 6],
    /// A negative result is a negated error number.
    pub result: i64,
}

/// Where a thread has stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moment {
    /// At the beginning of a call, which a seccomp filter has not seen yet.
    Entry,
    /// On the way back to its own code. The kernel may still restart an interrupted call.
    Return,
}

impl SystemCall {
    /// Whether the result is `EINTR`, or one of the kernel's codes for a restart.
    pub fn is_interrupted(&self) -> bool {
        self.number >= 0 && matches!(self.result, INTERRUPTED | -516..=-512)
    }
}

pub(super) struct Edited {
    pub(super) is_changed: bool,
    pub(super) needs_next_stop: bool,
}

/// Shows a stop to the editors of its thread, oldest first, and removes those that are done.
pub(super) fn apply(editors: &mut Vec<Box<dyn Editor>>, stop: &Stop) -> Edited {
    let Some(registers) =
        Call::read(stop.tid).filter(|_| !matches!(stop.cause, StopCause::Exit | StopCause::Exec))
    else {
        return Edited {
            is_changed: false,
            needs_next_stop: false,
        };
    };
    let before = SystemCall {
        number: registers.number(),
        arguments: registers.arguments(),
        result: registers.result(),
    };
    let (mut call, is_at_call) = (before, stop.cause == StopCause::Call);
    let moment = if is_at_call && call.result == -i64::from(libc::ENOSYS) {
        Moment::Entry
    } else {
        Moment::Return
    };
    editors.retain_mut(|editor| editor.edit(&mut call, moment));
    if call != before {
        registers
            .replaced(call.number, call.arguments)
            .with_result(call.result)
            .write(stop.tid);
    }
    // A call can be restarted only while its thread checks for signals, which an interruption makes
    // it do.
    let stops_again = is_at_call && call.is_interrupted() && ptrace::interrupt(stop.tid);
    Edited {
        is_changed: call != before,
        needs_next_stop: stops_again || !editors.is_empty(),
    }
}
