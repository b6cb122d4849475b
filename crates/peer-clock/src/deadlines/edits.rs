//! The changes that the tracer makes to the system calls of a node.

use std::io;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicI64};
use std::sync::{Arc, Weak};

use peer_inspect::{Editor, Moment, RESTART, RESTART_BY_ACTION, SystemCall};
use peer_seccomp::Answer;

use super::timeouts::{Limit, TimedCall};
use crate::errand::Errand;
use crate::escapes;
use crate::formula::SECOND;
use crate::os::{caller, time};

/// What a wait shares with its editors. It lives until the thread begins another wait, which may
/// have the same registers.
#[derive(Default)]
pub(crate) struct Ticket {
    pub(crate) is_ending: AtomicBool,
    /// The time with which the tracer has started a countdown again.
    pub(crate) restarted_with: AtomicI64,
}

/// Ends a wait with the result of its time-out, or lets a countdown start again with the time that
/// is left.
pub(crate) struct Shorten {
    pub(crate) errand: Errand,
    pub(crate) timed: TimedCall,
    pub(crate) ticket: Weak<Ticket>,
    pub(crate) due: i64,
}

impl Editor for Shorten {
    fn begin(&mut self, attached: io::Result<()>) {
        self.errand
            .check(&attached, escapes::closed_wait(self.timed.is_wall()));
    }

    fn edit(&mut self, call: &mut SystemCall, _: Moment) -> bool {
        let (timed, Some(ticket)) = (self.timed, self.ticket.upgrade()) else {
            return false;
        };
        // A call that was still suspended comes to the clock again.
        if timed.is(call.number, call.arguments)
            && call.is_interrupted()
            && call.result != RESTART_BY_ACTION
        {
            let left = (self.due - time::monotonic()).max(0);
            match timed.limit {
                // Only the kernel can clear the descriptor sets of `select`.
                Limit::Countdown(unit) if left > 0 || !timed.is_sleep() => {
                    if caller::write(
                        self.errand.tid,
                        timed.operand,
                        &[left / SECOND, left % SECOND / unit],
                    )
                    .is_ok()
                    {
                        ticket.restarted_with.store(left / unit * unit, SeqCst);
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
    pub(crate) ticket: Weak<Ticket>,
    pub(crate) is_replaced: bool,
}

impl Editor for Prolong {
    fn begin(&mut self, attached: io::Result<()>) {
        if let Some(errand) = &mut self.errand {
            errand.check(&attached, escapes::closed_wait(true));
            errand.answer(if attached.is_ok() {
                Answer::Value(RESTART)
            } else {
                Answer::Continue
            });
        }
    }

    fn edit(&mut self, call: &mut SystemCall, moment: Moment) -> bool {
        let is_current = self
            .ticket
            .upgrade()
            .is_some_and(|ticket| !ticket.is_ending.load(SeqCst));
        self.errand = None;
        if self.is_replaced {
            let result = if call.is_interrupted() {
                RESTART
            } else {
                call.result
            };
            *call = SystemCall {
                number: self.timed.number,
                arguments: self.timed.args,
                result,
            };
            return false;
        }
        match moment {
            _ if !is_current || !self.timed.is(call.number, call.arguments) => return false,
            Moment::Entry => {
                ((call.number, call.arguments), self.is_replaced) = (self.timed.unlimited(), true)
            }
            Moment::Return => return call.is_interrupted() && call.result != RESTART_BY_ACTION,
        }
        true
    }
}

/// Makes the next read of a timerfd fail with `ECANCELED`. Each thread of the process gets such an
/// editor.
pub(crate) struct Cancel {
    pub(crate) errand: Option<Errand>,
    pub(crate) fd: i32,
    pub(crate) is_done: Arc<AtomicBool>,
}

impl Editor for Cancel {
    fn begin(&mut self, attached: io::Result<()>) {
        self.errand
            .take()
            .inspect(|errand| errand.check(&attached, escapes::closed_timer(true)));
    }

    fn edit(&mut self, call: &mut SystemCall, _: Moment) -> bool {
        const CANCELLED: i64 = -libc::ECANCELED as i64;
        match (call.number, call.result) {
            _ if call.arguments[0] as i32 != self.fd => {}
            (libc::SYS_read | libc::SYS_readv, 1.. | CANCELLED)
                if !self.is_done.swap(true, SeqCst) =>
            {
                call.result = CANCELLED;
            }
            (libc::SYS_timerfd_settime | libc::SYS_close, _) => self.is_done.store(true, SeqCst),
            _ => {}
        }
        !self.is_done.load(SeqCst)
    }
}
