//! The changes that the tracer makes to the system calls of a node.
//!
//! Each change is a [`SyscallEditor`] for one thread. Its `edit` returns whether it wants to see
//! further calls of that thread.

use std::io;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicI64};
use std::sync::{Arc, Weak};

use peer_inspect::{
    RESTART_BY_ACTION, RESTART_UNLESS_HANDLED, SyscallEditor, SyscallMoment, SystemCall,
};
use peer_seccomp::Answer;

use super::timed_calls::{TimedCall, TimeoutForm};
use crate::escapes;
use crate::formula::Nanos;
use crate::os::{caller, time};
use crate::tracer_requests::TracerRequest;

/// What a wait shares with its editors. It lives until the thread begins another wait, which may
/// have the same registers.
#[derive(Default)]
pub(crate) struct WaitTicket {
    pub(crate) is_ending: AtomicBool,
    /// The time with which the tracer has started a countdown again.
    pub(crate) restarted_with: AtomicI64,
}

/// Whether the tracer has interrupted this call while the kernel was running it. A call that was
/// still suspended has the result `RESTART_BY_ACTION`, and comes to the clock again.
fn was_interrupted_in_kernel(call: &SystemCall) -> bool {
    call.is_interrupted() && call.result != RESTART_BY_ACTION
}

/// Ends a wait with the result of its time-out, or lets a countdown start again with the time that
/// is left.
pub(crate) struct ShortenWait {
    pub(crate) request: TracerRequest,
    pub(crate) timed_call: TimedCall,
    pub(crate) ticket: Weak<WaitTicket>,
    pub(crate) due: Nanos,
}

impl SyscallEditor for ShortenWait {
    fn begin(&mut self, attached: io::Result<()>) {
        let escape = escapes::inaccessible_wait(self.timed_call.is_wall());
        self.request.report_unless_attached(&attached, escape);
    }

    fn edit(&mut self, call: &mut SystemCall, _: SyscallMoment) -> bool {
        let Some(ticket) = self.ticket.upgrade() else {
            return false;
        };
        let timed_call = self.timed_call;
        if !timed_call.matches(call.number, call.arguments) || !was_interrupted_in_kernel(call) {
            return false;
        }

        let left = (self.due - time::monotonic()).max(0);
        match timed_call.form {
            // A `select` starts again even if it is due, because only the kernel can clear its
            // descriptor sets.
            TimeoutForm::Countdown(fraction) if left > 0 || !timed_call.is_sleep() => {
                let address = timed_call.timeout_argument;
                if caller::write(self.request.tid, address, &fraction.split(left)).is_ok() {
                    ticket
                        .restarted_with
                        .store(fraction.round_down(left), SeqCst);
                    call.number = timed_call.number;
                    call.result = RESTART_UNLESS_HANDLED;
                }
            }
            _ => call.result = timed_call.timeout_result,
        }
        false
    }
}

/// Starts a wait again without its deadline, which the kernel would reach too early.
///
/// The editor sees the return of the interrupted call, then its new entry, which it replaces, and
/// then the return of the replacement.
pub(crate) struct ProlongWait {
    /// `None` once the call has been interrupted.
    pub(crate) request: Option<TracerRequest>,
    pub(crate) timed_call: TimedCall,
    pub(crate) ticket: Weak<WaitTicket>,
    pub(crate) is_replaced: bool,
}

impl ProlongWait {
    /// Gives the thread the registers of its own call again, when the replacement returns.
    fn restore(&self, call: &mut SystemCall) {
        if call.is_interrupted() {
            call.result = RESTART_UNLESS_HANDLED;
        }
        call.number = self.timed_call.number;
        call.arguments = self.timed_call.args;
    }
}

impl SyscallEditor for ProlongWait {
    fn begin(&mut self, attached: io::Result<()>) {
        let Some(request) = &mut self.request else {
            return;
        };

        request.report_unless_attached(&attached, escapes::inaccessible_wait(true));
        let answer = match attached {
            Ok(()) => Answer::Value(RESTART_UNLESS_HANDLED),
            Err(_) => Answer::Continue,
        };
        request.answer(answer);
    }

    fn edit(&mut self, call: &mut SystemCall, moment: SyscallMoment) -> bool {
        let is_current = self
            .ticket
            .upgrade()
            .is_some_and(|ticket| !ticket.is_ending.load(SeqCst));
        self.request = None;

        if self.is_replaced {
            self.restore(call);
            return false;
        }
        if !is_current || !self.timed_call.matches(call.number, call.arguments) {
            return false;
        }

        match moment {
            SyscallMoment::Return => was_interrupted_in_kernel(call),
            SyscallMoment::Entry => {
                let replacement = self.timed_call.without_deadline();
                call.number = replacement.number;
                call.arguments = replacement.args;
                self.is_replaced = true;
                true
            }
        }
    }
}

/// Makes the next read of a timerfd fail with `ECANCELED`. Each thread of the process gets such an
/// editor.
pub(crate) struct CancelTimer {
    /// `None` once the tracer has attached.
    pub(crate) request: Option<TracerRequest>,
    pub(crate) fd: i32,
    /// Whether a thread has read, set or closed the timerfd. All editors of the timer share it.
    pub(crate) is_done: Arc<AtomicBool>,
}

impl SyscallEditor for CancelTimer {
    fn begin(&mut self, attached: io::Result<()>) {
        if let Some(request) = self.request.take() {
            request.report_unless_attached(&attached, escapes::inaccessible_timer(true));
        }
    }

    fn edit(&mut self, call: &mut SystemCall, _: SyscallMoment) -> bool {
        const CANCELLED: i64 = -libc::ECANCELED as i64;

        let is_about_timer = call.arguments[0] as i32 == self.fd;
        if is_about_timer {
            match (call.number, call.result) {
                (libc::SYS_read | libc::SYS_readv, 1.. | CANCELLED) => {
                    let is_first_read = !self.is_done.swap(true, SeqCst);
                    if is_first_read {
                        call.result = CANCELLED;
                    }
                }
                (libc::SYS_timerfd_settime | libc::SYS_close, _) => {
                    self.is_done.store(true, SeqCst);
                }
                _ => {}
            }
        }
        !self.is_done.load(SeqCst)
    }
}
