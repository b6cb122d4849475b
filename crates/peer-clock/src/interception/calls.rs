//! The system calls that a clock intercepts, and what each of them asks for.
#![allow(non_upper_case_globals, reason = "the names of libc")]

use std::sync::LazyLock;

use libc::*;
use peer_base::os::procfs::ProcDir;
use peer_base::util::threads;
use peer_seccomp::{Filter, Rule};

use super::reads::ClockRead;
use crate::deadlines::alarms::AlarmCall;
use crate::deadlines::timed_calls::{self, TimedCall};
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
    let probe = || {
        let filter = Filter::new(&[Rule::always(SYS_clock_gettime)]);
        let Ok(listener) = filter.install() else {
            return false;
        };

        // Without its listener, the filter makes the system call fail.
        drop(listener);
        time::monotonic() > 0
    };
    threads::run_on_new_thread("peer-clock", probe).unwrap_or_default()
});

/// What an intercepted call asks for.
pub(crate) enum Request {
    Exec,
    /// See [`PAGES_REQUEST`].
    SharedPages,
    /// Install a signal handler after which an interrupted call fails.
    InterruptingHandler,
    /// Trace this thread, or else be traced.
    Trace(Option<u32>),
    Read(ClockRead),
    Wait(TimedCall),
    /// Continue a wait after a stop.
    ResumeWait,
    /// Set a timerfd to an absolute time.
    SetTimerfd,
    Alarm(AlarmCall),
    /// Start or stop a POSIX timer with a relative time.
    SetPosixTimer,
    /// Change the clock of the machine, as a time daemon would on seeing a fault.
    SetClock,
    /// The kernel runs this call, by the true clock.
    Unfollowed(Escape),
    Unrelated,
}

/// Returns the rules for all calls that a clock intercepts.
///
/// A call that cannot otherwise fail with `EINTR` must also be in `restart_suspended` of
/// `peer-inspect`.
pub(crate) fn rules() -> Vec<Rule> {
    let with_first_argument = |call, value: c_int| Rule::always(call).when(0, value as u32);
    let mut rules = timed_calls::rules();

    let always_intercepted = [
        SYS_execve,
        SYS_execveat,
        SYS_restart_syscall,
        SYS_io_uring_setup,
        SYS_gettimeofday,
        SYS_settimeofday,
        SYS_time,
        SYS_adjtimex,
        SYS_timer_settime,
        SYS_timer_delete,
        SYS_alarm,
    ];
    rules.extend(always_intercepted.map(Rule::always));
    rules.push(with_first_argument(SYS_setitimer, ITIMER_REAL));
    rules.push(with_first_argument(SYS_getitimer, ITIMER_REAL));
    rules.push(Rule::any_bit(SYS_timerfd_settime, 1, TIMER_ABSTIME as u32));

    let mut clocks = Vec::new();
    if *HAS_FAST_CLOCK {
        clocks.extend((0..u32::BITS.cast_signed()).filter(|clock| is_monotonic(*clock)));
    }
    clocks.extend(WALL_CLOCKS);
    for clock in clocks {
        rules.push(with_first_argument(SYS_clock_gettime, clock));
    }
    for call in [SYS_clock_adjtime, SYS_clock_settime] {
        rules.push(with_first_argument(call, CLOCK_REALTIME));
    }

    for request in [PTRACE_TRACEME, PTRACE_ATTACH, PTRACE_SEIZE] {
        rules.push(with_first_argument(SYS_ptrace, request.cast_signed()));
    }

    // These calls matter only if the argument with this index points to an action or a deadline.
    let pointer_indexes = [
        (SYS_rt_sigaction, 1),
        (SYS_futex_waitv, 3),
        (SYS_futex_wait, 4),
        (SYS_mq_timedsend, 4),
        (SYS_mq_timedreceive, 4),
    ];
    for (call, index) in pointer_indexes {
        rules.extend(Rule::always(call).unless_null(index));
    }
    rules
}

/// Classifies a call that matches one of the [`rules`], or that a 32-bit program has made.
pub(crate) fn classify(caller: &Caller) -> Request {
    let Some(call) = caller.call.call else {
        return Request::Unrelated;
    };
    let args = caller.call.args;
    let first = args[0] as c_int;
    let second = args[1] as c_int;

    match call {
        SYS_execve | SYS_execveat => Request::Exec,
        SYS_rt_sigaction if installs_interrupting_handler(caller) => Request::InterruptingHandler,
        SYS_ptrace if args[0] == u64::from(PTRACE_TRACEME) => Request::Trace(None),
        SYS_ptrace => Request::Trace(Some(args[1] as u32)),

        SYS_time if args[0] == PAGES_REQUEST => Request::SharedPages,
        SYS_time => Request::Read(ClockRead::Time),
        SYS_gettimeofday => Request::Read(ClockRead::Gettimeofday),
        SYS_clock_gettime | SYS_clock_nanosleep if first == CLOCK_REALTIME_ALARM => {
            unfollowed("`CLOCK_REALTIME_ALARM`", true)
        }
        SYS_clock_gettime if is_wall(first) => Request::Read(ClockRead::Wall),
        SYS_clock_gettime => Request::Read(ClockRead::Monotonic),

        SYS_timerfd_settime => Request::SetTimerfd,
        SYS_timer_settime => classify_posix_timer(caller.call.tid, first, second),
        SYS_timer_delete => Request::SetPosixTimer,
        SYS_alarm => Request::Alarm(AlarmCall::Alarm),
        SYS_setitimer => Request::Alarm(AlarmCall::Setitimer),
        SYS_getitimer => Request::Alarm(AlarmCall::Getitimer),

        SYS_settimeofday | SYS_clock_settime => Request::SetClock,
        SYS_adjtimex if adjusts_clock(caller, args[0]) => Request::SetClock,
        SYS_clock_adjtime if adjusts_clock(caller, args[1]) => Request::SetClock,
        SYS_adjtimex | SYS_clock_adjtime => unfollowed("`adjtimex`", true),

        SYS_restart_syscall => Request::ResumeWait,
        SYS_futex if TimedCall::decode(call, args).is_none() => {
            let is_wall =
                second & FUTEX_CMD_MASK == FUTEX_LOCK_PI || second & FUTEX_CLOCK_REALTIME != 0;
            unfollowed("`futex` on a mutex with priority inheritance", is_wall)
        }
        SYS_futex_waitv => unfollowed("`futex_waitv`", is_wall(args[4] as c_int)),
        SYS_futex_wait => unfollowed("`futex_wait`", is_wall(args[5] as c_int)),
        SYS_mq_timedsend => unfollowed("`mq_timedsend`", true),
        SYS_mq_timedreceive => unfollowed("`mq_timedreceive`", true),
        SYS_io_uring_setup => Request::Unfollowed(escapes::IO_URING),
        _ => TimedCall::decode(call, args).map_or(Request::Unrelated, Request::Wait),
    }
}

fn unfollowed(what: &'static str, is_wall: bool) -> Request {
    Request::Unfollowed(escapes::call(what, is_wall))
}

/// Whether the `timex` at this address asks for a change, and not only for a reading.
fn adjusts_clock(caller: &Caller, timex_address: u64) -> bool {
    caller
        .read_word(timex_address)
        .is_ok_and(|modes| modes != 0 && modes != ADJ_OFFSET_SS_READ)
}

/// Whether `rt_sigaction` installs a handler without `SA_RESTART`, for a signal that can arrive at
/// any moment.
fn installs_interrupting_handler(caller: &Caller) -> bool {
    let [signal, action_address, ..] = caller.call.args;
    let is_synchronous = matches!(
        signal as c_int,
        SIGSEGV | SIGBUS | SIGILL | SIGFPE | SIGABRT | SIGTRAP | SIGSYS | SIGPIPE
    );
    if is_synchronous {
        return false;
    }

    let Ok([handler, flags]) = caller.read_pair(action_address) else {
        return false;
    };
    handler as usize > SIG_IGN && flags as c_int & SA_RESTART == 0
}

/// Classifies a call of `timer_settime`.
fn classify_posix_timer(tid: u32, timer: c_int, flags: c_int) -> Request {
    let clock = clock_of_posix_timer(tid, timer);
    if !is_wall(clock) && !is_monotonic(clock) {
        // Such a timer usually counts processor time.
        Request::Unrelated
    } else if flags & TIMER_ABSTIME != 0 {
        unfollowed("`timer_settime` with `TIMER_ABSTIME`", is_wall(clock))
    } else {
        Request::SetPosixTimer
    }
}

/// Looks up the clock of a POSIX timer. Some kernels do not list timers, and then it may be the
/// wall clock.
fn clock_of_posix_timer(tid: u32, timer: c_int) -> clockid_t {
    let timers = ProcDir::Id(tid).read_text("timers").unwrap_or_default();
    let heading = format!("ID: {timer}");
    timers
        .lines()
        .skip_while(|line| *line != heading)
        .find_map(|line| line.strip_prefix("ClockID: ")?.parse().ok())
        .unwrap_or(CLOCK_REALTIME)
}
