//! The changes that the tracer makes to the system calls of a node.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Weak};

use peer_inspect::{Editor, Moment, SystemCall};
use peer_seccomp::Answer;

use crate::errand::{Errand, RESTART};
use crate::escapes;
use crate::os::{caller, time};
use crate::timeouts::{Limit, TimedCall};

/// `ERESTARTSYS` of the kernel. A timed call has this result only if it was interrupted while it was suspended.
const NOT_BEGUN: i64 = -512;

/// Ends a wait with the result of its time-out, or lets a countdown start again with the time that is left.
pub(crate) struct Shorten {
    pub(crate) errand: Errand,
    pub(crate) timed: TimedCall,
    /// Lives until the thread begins another wait, which may have the same registers.
    pub(crate) ticket: Weak<AtomicBool>,
    pub(crate) due: i64,
}

impl Editor for Shorten {
    fn begin(&mut self, attached: io::Result<()>) {
        self.errand.check(&attached, escapes::closed_wait(self.timed.is_wall()));
    }

    fn edit(&mut self, call: &mut SystemCall, _: Moment) -> bool {
        let Self { timed, .. } = *self;
        let is_same = timed.is(call.number, call.arguments) && self.ticket.strong_count() > 0;
        if is_same && call.is_interrupted() && call.result != NOT_BEGUN {
            let left @ [seconds, nanos] = time::timespec((self.due - time::monotonic()).max(0));
            match timed.limit {
                // Only the kernel can clear the descriptor sets of `select`.
                Limit::Countdown(unit) if left != [0; 2] || !timed.is_sleep() => {
                    if caller::write(self.errand.tid, timed.operand, &[seconds, nanos / unit]).is_ok() {
                        (call.number, call.result) = (timed.number, RESTART);
                    }
                }
                _ => call.result = timed.timed_out,
            }
        }
        false
    }
}

/// Starts a wait again without its deadline, which the kernel would reach too early.
pub(crate) struct Prolong {
    /// `None` once the call has been interrupted.
    pub(crate) errand: Option<Errand>,
    pub(crate) timed: TimedCall,
    /// As in [`Shorten`]. Its value tells whether the wait is being ended.
    pub(crate) ticket: Weak<AtomicBool>,
    pub(crate) is_replaced: bool,
}

impl Editor for Prolong {
    fn begin(&mut self, attached: io::Result<()>) {
        if let Some(errand) = &mut self.errand {
            errand.check(&attached, escapes::closed_wait(true));
            errand.answer(if attached.is_ok() { Answer::Value(RESTART) } else { Answer::Continue });
        }
    }

    fn edit(&mut self, call: &mut SystemCall, moment: Moment) -> bool {
        let is_current = self.ticket.upgrade().is_some_and(|is_ending| !is_ending.load(SeqCst));
        self.errand = None;
        if self.is_replaced {
            let result = if call.is_interrupted() { RESTART } else { call.result };
            *call = SystemCall { number: self.timed.number, arguments: self.timed.args, result };
            return false;
        }
        match moment {
            _ if !is_current || !self.timed.is(call.number, call.arguments) => return false,
            Moment::Entry => ((call.number, call.arguments), self.is_replaced) = (self.timed.unlimited(), true),
            Moment::Return => return call.is_interrupted() && call.result != NOT_BEGUN,
        }
        true
    }
}

/// Makes the next read of a timerfd fail with `ECANCELED`. Each thread of the process has one.
pub(crate) struct Cancel {
    pub(crate) errand: Option<Errand>,
    pub(crate) fd: i32,
    pub(crate) is_done: Arc<AtomicBool>,
}

impl Editor for Cancel {
    fn begin(&mut self, attached: io::Result<()>) {
        self.errand.take().inspect(|errand| errand.check(&attached, escapes::closed_timer(true)));
    }

    fn edit(&mut self, call: &mut SystemCall, _: Moment) -> bool {
        const CANCELLED: i64 = -libc::ECANCELED as i64;
        match (call.number, call.result) {
            _ if call.arguments[0] as i32 != self.fd => {}
            (libc::SYS_read | libc::SYS_readv, 1.. | CANCELLED) if !self.is_done.swap(true, SeqCst) => {
                call.result = CANCELLED;
            }
            (libc::SYS_timerfd_settime | libc::SYS_close, _) => self.is_done.store(true, SeqCst),
            _ => {}
        }
        !self.is_done.load(SeqCst)
    }
}
