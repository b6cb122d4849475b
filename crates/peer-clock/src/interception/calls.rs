//! The system calls that a clock intercepts, and what each of them asks for.
#![allow(non_upper_case_globals, reason = "the names of libc")]

use std::sync::LazyLock;

use libc::*;
use peer_base::os::procfs::ProcDir;
use peer_base::util::threads;
use peer_seccomp::{Filter, Notification, Rule};

use crate::deadlines::timeouts::{self, TimedCall};
use crate::escapes;
use crate::interface::Escape;
use crate::os::caller::Caller;
use crate::os::time::{self, WALL_CLOCKS, is_monotonic, is_wall};

/// A call of `time` with this invalid address returns a descriptor of the clock's shared memory.
pub(crate) const PAGES_REQUEST: u64 = u64::from_be_bytes(*b"theclock");
/// This call is new in Linux 6.7.
const SYS_futex_wait: c_long = 455;

/// Whether the vDSO reads the monotonic clock without a system call. Otherwise, that call must not
/// be intercepted, because our own code in the node adds the skipped time to its result.
static HAS_FAST_CLOCK: LazyLock<bool> = LazyLock::new(|| {
    // Without its listener, the filter makes the call fail.
    let probe = || {
        Filter::new(&[Rule::always(SYS_clock_gettime)])
            .install()
            .map(drop)
            .is_ok()
            && time::monotonic() > 0
    };
    threads::run_on_new_thread("peer-clock", probe).unwrap_or_default()
});

pub(crate) enum Request {
    Exec,
    Pages,
    /// Install a signal handler after which an interrupted call fails.
    InterruptingHandler,
    /// Trace this thread, or else be traced.
    Trace(Option<u32>),
    Read(Reading),
    Wait(TimedCall),
    /// Continue a wait after a stop.
    Resume,
    SetTimer,
    /// Start or stop a timer that sends a signal.
    SetAlarm,
    /// Change the clock of the machine, as a time daemon would on seeing a fault.
    SetClock,
    /// The kernel runs this call, by the true clock.
    Unfollowed(Escape),
    Unrelated,
}

pub(crate) enum Reading {
    Monotonic,
    ClockGettime,
    Gettimeofday,
    Time,
}

/// A call that cannot otherwise fail with `EINTR` must also be in `restart_suspended` of
/// `peer-inspect`.
pub(crate) fn rules() -> Vec<Rule> {
    let on = |call, first| Rule::always(call).when(0, first as u32);
    let monotonic = (0..32).filter(|clock| is_monotonic(*clock) && *HAS_FAST_CLOCK);
    let with_pointer = [
        (SYS_rt_sigaction, 1),
        (SYS_futex_waitv, 3),
        (SYS_futex_wait, 4),
        (SYS_mq_timedsend, 4),
        (SYS_mq_timedreceive, 4),
    ];
    timeouts::rules()
        .chain(
            [
                SYS_execve,
                SYS_execveat,
                SYS_restart_syscall,
                SYS_io_uring_setup,
            ]
            .map(Rule::always),
        )
        .chain([SYS_gettimeofday, SYS_settimeofday, SYS_time, SYS_adjtimex].map(Rule::always))
        .chain([SYS_timer_settime, SYS_timer_delete, SYS_alarm].map(Rule::always))
        .chain([
            on(SYS_setitimer, ITIMER_REAL),
            Rule::any_bit(SYS_timerfd_settime, 1, TIMER_ABSTIME as u32),
        ])
        .chain(
            monotonic
                .chain(WALL_CLOCKS)
                .map(|clock| on(SYS_clock_gettime, clock)),
        )
        .chain([SYS_clock_adjtime, SYS_clock_settime].map(|call| on(call, CLOCK_REALTIME)))
        .chain(
            [PTRACE_TRACEME, PTRACE_ATTACH, PTRACE_SEIZE]
                .map(|request| on(SYS_ptrace, request.cast_signed())),
        )
        .chain(
            with_pointer
                .into_iter()
                .flat_map(|(call, at)| Rule::always(call).unless_null(at)),
        )
        .collect()
}

/// Classifies a call that matches one of the [`rules`], or that a 32-bit program has made.
pub(crate) fn request(caller: &Caller) -> Request {
    let Notification {
        call, args, tid, ..
    } = caller.call;
    let adjusts = |timex| {
        caller
            .read_word(timex)
            .is_ok_and(|modes| ![0, ADJ_OFFSET_SS_READ].contains(&modes))
    };
    let unfollowed = |what, is_wall| Request::Unfollowed(escapes::call(what, is_wall));
    let (Some(call), [first, second, ..]) = (call, args.map(|argument| argument as c_int)) else {
        return Request::Unrelated;
    };
    match call {
        SYS_execve | SYS_execveat => Request::Exec,
        SYS_rt_sigaction if interrupts(caller) => Request::InterruptingHandler,
        SYS_ptrace => {
            Request::Trace((args[0] != u64::from(PTRACE_TRACEME)).then_some(args[1] as u32))
        }
        SYS_time if args[0] == PAGES_REQUEST => Request::Pages,
        SYS_time => Request::Read(Reading::Time),
        SYS_gettimeofday => Request::Read(Reading::Gettimeofday),
        SYS_clock_gettime | SYS_clock_nanosleep if first == CLOCK_REALTIME_ALARM => {
            unfollowed("`CLOCK_REALTIME_ALARM`", true)
        }
        SYS_clock_gettime => Request::Read(if is_wall(first) {
            Reading::ClockGettime
        } else {
            Reading::Monotonic
        }),
        SYS_futex if TimedCall::decode(call, args).is_none() => {
            let is_wall =
                second & FUTEX_CMD_MASK == FUTEX_LOCK_PI || second & FUTEX_CLOCK_REALTIME != 0;
            unfollowed("`futex` on a mutex with priority inheritance", is_wall)
        }
        SYS_restart_syscall => Request::Resume,
        SYS_timerfd_settime => Request::SetTimer,
        SYS_timer_settime => match clock_of_timer(tid, first) {
            clock if !is_wall(clock) && !is_monotonic(clock) => Request::Unrelated,
            clock if second & TIMER_ABSTIME != 0 => {
                unfollowed("`timer_settime` with `TIMER_ABSTIME`", is_wall(clock))
            }
            _ => Request::SetAlarm,
        },
        SYS_timer_delete | SYS_setitimer | SYS_alarm => Request::SetAlarm,
        SYS_futex_waitv => unfollowed("`futex_waitv`", is_wall(args[4] as c_int)),
        SYS_futex_wait => unfollowed("`futex_wait`", is_wall(args[5] as c_int)),
        SYS_mq_timedsend => unfollowed("`mq_timedsend`", true),
        SYS_mq_timedreceive => unfollowed("`mq_timedreceive`", true),
        SYS_settimeofday | SYS_clock_settime => Request::SetClock,
        SYS_adjtimex if adjusts(args[0]) => Request::SetClock,
        SYS_clock_adjtime if adjusts(args[1]) => Request::SetClock,
        SYS_adjtimex | SYS_clock_adjtime => unfollowed("`adjtimex`", true),
        SYS_io_uring_setup => Request::Unfollowed(escapes::IO_URING),
        _ => TimedCall::decode(call, args).map_or(Request::Unrelated, Request::Wait),
    }
}

/// Whether `rt_sigaction` installs a handler without `SA_RESTART`, for a signal that can arrive at
/// any moment.
fn interrupts(caller: &Caller) -> bool {
    let [signal, action, ..] = caller.call.args;
    let is_interrupting =
        |[handler, flags]: [i64; 2]| handler as usize > SIG_IGN && flags as c_int & SA_RESTART == 0;
    !matches!(
        signal as c_int,
        SIGSEGV | SIGBUS | SIGILL | SIGFPE | SIGABRT | SIGTRAP | SIGSYS | SIGPIPE
    ) && caller.read_pair(action).is_ok_and(is_interrupting)
}

/// Looks up the clock of a POSIX timer. Some kernels do not list timers, and then it may be the
/// wall clock.
fn clock_of_timer(tid: u32, timer: i32) -> i32 {
    let (timers, heading) = (
        ProcDir::Id(tid).read_text("timers").unwrap_or_default(),
        format!("ID: {timer}"),
    );
    let mut lines = timers.lines().skip_while(|line| *line != heading);
    lines
        .find_map(|line| line.strip_prefix("ClockID: ")?.parse().ok())
        .unwrap_or(CLOCK_REALTIME)
}
