//! The system calls that wait for a limited time: where each has its time-out, and what it returns
//! at that time-out.
#![allow(non_upper_case_globals, reason = "the names of libc")]

use libc::*;
use peer_seccomp::Rule;

use self::TimeoutForm::{Countdown, Millis, Relative};
use crate::os::time::{Fraction, is_monotonic, is_wall};

const SYS_io_pgetevents: c_long = 333;

/// How an argument of a system call gives the time-out.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum TimeoutForm {
    /// A number of milliseconds.
    Millis,
    /// The address of a duration.
    Relative,
    /// The address of a duration, which an interruption replaces with the remaining time.
    Countdown(Fraction),
    /// The address of a time on this clock.
    Absolute(clockid_t),
}

struct CallLayout {
    number: c_long,
    /// The index of the argument with the time-out.
    timeout_index: usize,
    /// The usual form of the time-out. The flags of some calls choose another one.
    form: TimeoutForm,
    /// The error number at the time-out, or 0 if the call then succeeds.
    errno: c_int,
}

impl CallLayout {
    const fn new(number: c_long, timeout_index: usize, form: TimeoutForm, errno: c_int) -> Self {
        Self {
            number,
            timeout_index,
            form,
            errno,
        }
    }
}

const LAYOUTS: [CallLayout; 14] = [
    CallLayout::new(SYS_epoll_wait, 3, Millis, 0),
    CallLayout::new(SYS_epoll_pwait, 3, Millis, 0),
    CallLayout::new(SYS_epoll_pwait2, 3, Relative, 0),
    CallLayout::new(SYS_poll, 2, Millis, 0),
    CallLayout::new(SYS_ppoll, 2, Countdown(Fraction::Nanos), 0),
    CallLayout::new(SYS_select, 4, Countdown(Fraction::Micros), 0),
    CallLayout::new(SYS_pselect6, 4, Countdown(Fraction::Nanos), 0),
    CallLayout::new(SYS_nanosleep, 0, Relative, 0),
    CallLayout::new(SYS_clock_nanosleep, 2, Relative, 0),
    CallLayout::new(SYS_futex, 3, Relative, ETIMEDOUT),
    CallLayout::new(SYS_rt_sigtimedwait, 2, Relative, EAGAIN),
    CallLayout::new(SYS_semtimedop, 3, Relative, EAGAIN),
    CallLayout::new(SYS_io_getevents, 4, Relative, 0),
    CallLayout::new(SYS_io_pgetevents, 4, Relative, 0),
];

/// The commands of `futex` that take a time-out.
const FUTEX_WAITS: [c_int; 5] = [
    FUTEX_WAIT,
    FUTEX_WAIT_BITSET,
    FUTEX_LOCK_PI,
    FUTEX_LOCK_PI2,
    FUTEX_WAIT_REQUEUE_PI,
];

/// Returns the rules that suspend these calls if they have a time-out.
pub(crate) fn rules() -> Vec<Rule> {
    const SIGN_BIT: u32 = 1 << 31;

    let mut rules = Vec::new();
    for layout in &LAYOUTS {
        let index = layout.timeout_index;
        if layout.form == Millis {
            // Only a positive number is a time-out.
            let is_not_zero = Rule::any_bit(layout.number, index, u32::MAX);
            rules.push(is_not_zero.when_bits(index, SIGN_BIT, 0));
        } else if layout.number == SYS_futex {
            for command in FUTEX_WAITS {
                let has_command =
                    Rule::always(SYS_futex).when_bits(1, FUTEX_CMD_MASK as u32, command as u32);
                rules.extend(has_command.unless_null(index));
            }
        } else {
            rules.extend(Rule::always(layout.number).unless_null(index));
        }
    }
    rules
}

/// The number and the arguments of a system call.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct RawCall {
    pub(crate) number: c_long,
    pub(crate) args: [u64; 6],
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct TimedCall {
    pub(crate) number: c_long,
    pub(crate) args: [u64; 6],
    pub(crate) form: TimeoutForm,
    /// The argument with the time-out.
    pub(crate) timeout_argument: u64,
    /// What the call returns at its time-out.
    pub(crate) timeout_result: i64,
}

impl TimedCall {
    /// Returns `None` if the call is no wait that can follow a clock.
    pub(crate) fn decode(number: c_long, args: [u64; 6]) -> Option<Self> {
        let layout = LAYOUTS.iter().find(|layout| layout.number == number)?;
        let index = layout.timeout_index;
        let clock = args[0] as c_int;
        let flags = args[1] as c_int;

        let form = match number {
            SYS_futex => futex_timeout_form(flags)?,
            SYS_clock_nanosleep if !is_wall(clock) && !is_monotonic(clock) => return None,
            SYS_clock_nanosleep if flags & TIMER_ABSTIME != 0 => TimeoutForm::Absolute(clock),
            // The next argument of a sleep is the address for its remaining time.
            SYS_clock_nanosleep | SYS_nanosleep if args[index] == args[index + 1] => {
                Countdown(Fraction::Nanos)
            }
            _ => layout.form,
        };
        Some(Self {
            number,
            args,
            form,
            timeout_argument: args[index],
            timeout_result: (-layout.errno).into(),
        })
    }

    /// Whether the call has a deadline on the wall clock.
    pub(crate) fn is_wall(&self) -> bool {
        matches!(self.form, TimeoutForm::Absolute(clock) if is_wall(clock))
    }

    pub(crate) fn is_absolute(&self) -> bool {
        matches!(self.form, TimeoutForm::Absolute(_))
    }

    pub(crate) fn is_sleep(&self) -> bool {
        matches!(self.number, SYS_nanosleep | SYS_clock_nanosleep)
    }

    /// Whether a thread with these registers is in this call, which the kernel may have resumed
    /// after a stop.
    pub(crate) fn matches(&self, number: c_long, args: [u64; 6]) -> bool {
        (number == self.number || number == SYS_restart_syscall) && args == self.args
    }

    /// Returns the call that waits for the same event as this one, but without its wall-clock
    /// deadline. Only a sleep and a futex can have such a deadline.
    pub(crate) fn without_deadline(&self) -> RawCall {
        let number = if self.is_sleep() {
            SYS_pause
        } else {
            SYS_futex
        };
        let [word, flags, value, _deadline, other_word, bits] = self.args;
        RawCall {
            number,
            args: [word, flags, value, 0, other_word, bits],
        }
    }

    /// Returns a result after which an event loop computes its time-out again, if the call has one.
    pub(crate) fn spurious_result(&self) -> Option<i64> {
        if self.is_sleep() || self.is_absolute() {
            None
        } else if self.number == SYS_futex {
            Some(0)
        } else {
            Some((-EINTR).into())
        }
    }
}

/// Returns `None` for the commands with priority inheritance.
fn futex_timeout_form(flags: c_int) -> Option<TimeoutForm> {
    let clock = if flags & FUTEX_CLOCK_REALTIME != 0 {
        CLOCK_REALTIME
    } else {
        CLOCK_MONOTONIC
    };
    match flags & FUTEX_CMD_MASK {
        FUTEX_WAIT => Some(Relative),
        FUTEX_WAIT_BITSET => Some(TimeoutForm::Absolute(clock)),
        _ => None,
    }
}
