//! The system calls that involve the wall clock, and what each of them asks for.

use std::ffi::c_long;

use libc::{CLOCK_REALTIME, CLOCK_REALTIME_ALARM, CLOCK_REALTIME_COARSE, CLOCK_TAI};
use peer_base::os::procfs::Proc;
use peer_seccomp::{Notification, Rule};

use crate::os::caller::Caller;

/// A call of `time` with this invalid address returns a descriptor of the clock's shared memory.
pub(crate) const PAGES_REQUEST: u64 = u64::from_be_bytes(*b"theclock");
/// The system call `futex_wait` of Linux 6.7.
const FUTEX_WAIT: c_long = 455;

pub(crate) enum Request {
    Exec,
    Pages,
    Read(Reading),
    /// Wait until the time at the address `deadline`. A futex has the address of its word, and the expected value.
    Wait {
        clock: i32,
        deadline: u64,
        futex: Option<(u64, u32)>,
    },
    SetTimer,
    /// Change the clock of the machine, as a time daemon would on seeing a fault.
    SetClock,
    /// The kernel runs this call, by the true clock.
    Unfollowed(&'static str),
    /// The call turns out not to involve the wall clock.
    Unrelated,
}

pub(crate) enum Reading {
    ClockGettime,
    Gettimeofday,
    Time,
}

pub(crate) fn rules() -> Vec<Rule> {
    use libc::*;
    let always =
        [SYS_execve, SYS_execveat, SYS_gettimeofday, SYS_settimeofday, SYS_time, SYS_adjtimex, SYS_io_uring_setup];
    let absolute = |call| Rule::any_bit(call, 1, TIMER_ABSTIME as u32);
    let on = |call, argument, clock| Rule::always(call).when(argument, clock as u32);
    let with_deadline = [
        // glibc also sets this flag on waits without a deadline.
        Rule::any_bit(SYS_futex, 1, FUTEX_CLOCK_REALTIME as u32).unless_null(3),
        Rule::always(SYS_futex).when(1, FUTEX_LOCK_PI as u32).unless_null(3),
        Rule::always(SYS_futex).when(1, (FUTEX_LOCK_PI | FUTEX_PRIVATE_FLAG) as u32).unless_null(3),
        on(SYS_futex_waitv, 4, CLOCK_REALTIME).unless_null(3),
        on(self::FUTEX_WAIT, 5, CLOCK_REALTIME).unless_null(4),
        Rule::always(SYS_mq_timedsend).unless_null(4),
        Rule::always(SYS_mq_timedreceive).unless_null(4),
    ];
    [
        &always.map(Rule::always)[..],
        &[CLOCK_REALTIME, CLOCK_REALTIME_COARSE, CLOCK_TAI, CLOCK_REALTIME_ALARM]
            .map(|clock| on(SYS_clock_gettime, 0, clock)),
        &[CLOCK_REALTIME, CLOCK_TAI, CLOCK_REALTIME_ALARM]
            .map(|clock| absolute(SYS_clock_nanosleep).when(0, clock as u32)),
        &[absolute(SYS_timerfd_settime), absolute(SYS_timer_settime)],
        &[SYS_clock_adjtime, SYS_clock_settime].map(|call| on(call, 0, CLOCK_REALTIME)),
        with_deadline.as_flattened(),
    ]
    .concat()
}

/// Classifies a call that matches one of the [`rules`], or that a 32-bit program has made.
pub(crate) fn request(caller: &Caller) -> Request {
    let Notification { call, args, tid, .. } = caller.call;
    let adjusts = |timex| caller.read_word(timex).is_ok_and(|modes| ![0, libc::ADJ_OFFSET_SS_READ].contains(&modes));
    let Some(call) = call else { return Request::Unrelated };
    match call {
        libc::SYS_execve | libc::SYS_execveat => Request::Exec,
        libc::SYS_time if args[0] == PAGES_REQUEST => Request::Pages,
        libc::SYS_time => Request::Read(Reading::Time),
        libc::SYS_gettimeofday => Request::Read(Reading::Gettimeofday),
        libc::SYS_clock_gettime | libc::SYS_clock_nanosleep if args[0] as i32 == CLOCK_REALTIME_ALARM => {
            Request::Unfollowed("`CLOCK_REALTIME_ALARM`")
        }
        libc::SYS_clock_gettime => Request::Read(Reading::ClockGettime),
        libc::SYS_clock_nanosleep => Request::Wait { clock: args[0] as i32, deadline: args[2], futex: None },
        libc::SYS_futex => match args[1] as i32 & libc::FUTEX_CMD_MASK {
            libc::FUTEX_WAIT_BITSET => {
                Request::Wait { clock: CLOCK_REALTIME, deadline: args[3], futex: Some((args[0], args[2] as u32)) }
            }
            libc::FUTEX_LOCK_PI | libc::FUTEX_LOCK_PI2 | libc::FUTEX_WAIT_REQUEUE_PI => {
                Request::Unfollowed("`futex` on a mutex with priority inheritance")
            }
            _ => Request::Unrelated,
        },
        libc::SYS_timerfd_settime => Request::SetTimer,
        libc::SYS_timer_settime if may_be_wall_timer(tid, args[0] as i32) => {
            Request::Unfollowed("`timer_settime` with `TIMER_ABSTIME`")
        }
        libc::SYS_futex_waitv => Request::Unfollowed("`futex_waitv`"),
        FUTEX_WAIT => Request::Unfollowed("`futex_wait`"),
        libc::SYS_mq_timedsend => Request::Unfollowed("`mq_timedsend`"),
        libc::SYS_mq_timedreceive => Request::Unfollowed("`mq_timedreceive`"),
        libc::SYS_settimeofday | libc::SYS_clock_settime => Request::SetClock,
        libc::SYS_adjtimex if adjusts(args[0]) => Request::SetClock,
        libc::SYS_clock_adjtime if adjusts(args[1]) => Request::SetClock,
        libc::SYS_adjtimex | libc::SYS_clock_adjtime => Request::Unfollowed("`adjtimex`"),
        libc::SYS_io_uring_setup => Request::Unfollowed("`io_uring`"),
        _ => Request::Unrelated,
    }
}

pub(crate) fn is_wall(clock: i32) -> bool {
    [CLOCK_REALTIME, CLOCK_REALTIME_COARSE, CLOCK_TAI, CLOCK_REALTIME_ALARM].contains(&clock)
}

/// Looks up the clock of a POSIX timer. Some kernels do not list timers.
fn may_be_wall_timer(tid: u32, timer: i32) -> bool {
    let (timers, heading) = (Proc::Id(tid).text("timers").unwrap_or_default(), format!("ID: {timer}"));
    let mut lines = timers.lines().skip_while(|line| *line != heading);
    lines.find_map(|line| line.strip_prefix("ClockID: ")?.parse().ok()).is_none_or(is_wall)
}
