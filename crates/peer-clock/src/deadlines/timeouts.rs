//! The system calls that wait for a limited time: where each has its limit, and what it returns at
//! that limit.
#![allow(non_upper_case_globals, reason = "the names of libc")]

use libc::*;
use peer_seccomp::Rule;

use crate::os::time::{is_monotonic, is_wall};

const SYS_io_pgetevents: c_long = 333;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Limit {
    Millis,
    /// The address of a duration.
    After,
    /// The address of a duration, which an interruption replaces with the rest. Its fraction has
    /// this many nanoseconds.
    Countdown(i64),
    /// The address of a time on this clock.
    At(clockid_t),
}

/// Each call with the index and the form of its limit, and its error number at that limit.
const CALLS: [(c_long, usize, Limit, c_int); 14] = [
    (SYS_epoll_wait, 3, Limit::Millis, 0),
    (SYS_epoll_pwait, 3, Limit::Millis, 0),
    (SYS_epoll_pwait2, 3, Limit::After, 0),
    (SYS_poll, 2, Limit::Millis, 0),
    (SYS_ppoll, 2, Limit::Countdown(1), 0),
    (SYS_select, 4, Limit::Countdown(1000), 0),
    (SYS_pselect6, 4, Limit::Countdown(1), 0),
    (SYS_nanosleep, 0, Limit::After, 0),
    (SYS_clock_nanosleep, 2, Limit::After, 0),
    (SYS_futex, 3, Limit::After, ETIMEDOUT),
    (SYS_rt_sigtimedwait, 2, Limit::After, EAGAIN),
    (SYS_semtimedop, 3, Limit::After, EAGAIN),
    (SYS_io_getevents, 4, Limit::After, 0),
    (SYS_io_pgetevents, 4, Limit::After, 0),
];

pub(crate) fn rules() -> impl Iterator<Item = Rule> {
    let futexes = [
        FUTEX_WAIT,
        FUTEX_WAIT_BITSET,
        FUTEX_LOCK_PI,
        FUTEX_LOCK_PI2,
        FUTEX_WAIT_REQUEUE_PI,
    ]
    .map(|command| Rule::always(SYS_futex).when_bits(1, FUTEX_CMD_MASK as u32, command as u32));
    CALLS
        .into_iter()
        .flat_map(move |(call, at, limit, _)| match limit {
            // Only a positive number is a limit.
            Limit::Millis => vec![Rule::any_bit(call, at, u32::MAX).when_bits(at, 1 << 31, 0)],
            _ if call == SYS_futex => futexes.map(|rule| rule.unless_null(at)).concat(),
            _ => Rule::always(call).unless_null(at).to_vec(),
        })
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct TimedCall {
    pub(crate) number: c_long,
    pub(crate) args: [u64; 6],
    pub(crate) limit: Limit,
    /// The argument with the limit.
    pub(crate) operand: u64,
    /// The result at the limit.
    pub(crate) timed_out: i64,
}

impl TimedCall {
    pub(crate) fn decode(number: c_long, args: [u64; 6]) -> Option<Self> {
        let (_, at, limit, errno) = CALLS.into_iter().find(|(call, ..)| *call == number)?;
        let [clock, flags] = [args[0] as c_int, args[1] as c_int];
        let limit = match number {
            SYS_futex => match flags & FUTEX_CMD_MASK {
                FUTEX_WAIT => limit,
                FUTEX_WAIT_BITSET if flags & FUTEX_CLOCK_REALTIME != 0 => Limit::At(CLOCK_REALTIME),
                FUTEX_WAIT_BITSET => Limit::At(CLOCK_MONOTONIC),
                _ => return None,
            },
            SYS_clock_nanosleep if !is_wall(clock) && !is_monotonic(clock) => return None,
            SYS_clock_nanosleep if flags & TIMER_ABSTIME != 0 => Limit::At(clock),
            SYS_clock_nanosleep | SYS_nanosleep if args[at] == args[at + 1] => Limit::Countdown(1),
            _ => limit,
        };
        Some(Self {
            number,
            args,
            limit,
            operand: args[at],
            timed_out: (-errno).into(),
        })
    }

    pub(crate) fn is_wall(&self) -> bool {
        matches!(self.limit, Limit::At(clock) if is_wall(clock))
    }

    pub(crate) fn is_sleep(&self) -> bool {
        matches!(self.number, SYS_nanosleep | SYS_clock_nanosleep)
    }

    /// Whether a thread with these registers is in this call, which the kernel may have resumed
    /// after a stop.
    pub(crate) fn is(&self, number: c_long, args: [u64; 6]) -> bool {
        [self.number, SYS_restart_syscall].contains(&number) && args == self.args
    }

    /// Returns the call that waits for the same event as this one, but without its wall-clock
    /// deadline.
    pub(crate) fn unlimited(&self) -> (c_long, [u64; 6]) {
        let [word, flags, value, _, other, bits] = self.args;
        (
            if self.is_sleep() {
                SYS_pause
            } else {
                SYS_futex
            },
            [word, flags, value, 0, other, bits],
        )
    }

    /// Returns a result after which an event loop computes its time-out again.
    pub(crate) fn spurious(&self) -> Option<i64> {
        let is_computed = !self.is_sleep() && !matches!(self.limit, Limit::At(_));
        is_computed.then_some(if self.number == SYS_futex {
            0
        } else {
            (-EINTR).into()
        })
    }
}
