//! Signals. Their numbers differ between systems.

use libc::{SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGQUIT, SIGSEGV, SIGSYS, SIGTRAP, SIGXCPU, SIGXFSZ};

/// The highest signal that fits into a bit set of signals.
const HIGHEST_SIGNAL: i32 = 64;

/// Ignores SIGPIPE, so that writing to a closed pipe is an error. The standard library does the
/// same before every Rust `main`.
pub fn ignore_sigpipe() {
    // SAFETY: SIG_IGN runs no code.
    unsafe { libc::signal(libc::SIGPIPE, libc::SIG_IGN) };
}

/// Resets signals to their default actions. `changed` is a bit set of the signals to reset, and
/// `None` selects all signals. Without the reset, a signal that a parent such as `nohup` ignored
/// would stay ignored in all descendants.
pub fn reset_signals(changed: Option<u64>) {
    let changed = changed.unwrap_or(u64::MAX);
    for signal in 1..=HIGHEST_SIGNAL {
        let signal_bit = 1 << (signal - 1);
        if changed & signal_bit == 0 {
            continue;
        }

        // SAFETY: SIG_DFL runs no code. The C library rejects invalid signal numbers, and the
        // signals that it reserves for itself.
        unsafe { libc::signal(signal, libc::SIG_DFL) };
    }
}

/// Whether this process handles or ignores `signal`. Otherwise the default action applies.
pub fn is_handled_or_ignored(signal: rustix::process::Signal) -> bool {
    // SAFETY: all zeroes is a valid `sigaction`, which the call fills in. With a null new action,
    // the call changes nothing.
    unsafe {
        let mut action: libc::sigaction = std::mem::zeroed();
        let status = libc::sigaction(signal.as_raw(), std::ptr::null(), &raw mut action);
        status == 0 && action.sa_sigaction != libc::SIG_DFL
    }
}

/// Whether this signal results from a processor fault.
pub(crate) fn is_trap(signal: i32) -> bool {
    matches!(signal, SIGSEGV | SIGBUS | SIGILL | SIGFPE)
}

/// Whether this signal reports an error of the process itself.
pub(crate) fn is_crash_signal(signal: i32) -> bool {
    is_trap(signal) || matches!(signal, SIGABRT | SIGSYS | SIGTRAP)
}

/// Whether the default action of this signal dumps core.
pub fn dumps_core(signal: i32) -> bool {
    is_trap(signal)
        || matches!(
            signal,
            SIGABRT | SIGQUIT | SIGSYS | SIGTRAP | SIGXCPU | SIGXFSZ
        )
}

/// The name of a signal, without `SIG`.
pub(crate) fn signal_name(signal: i32) -> Option<&'static str> {
    Some(match signal {
        libc::SIGHUP => "HUP",
        libc::SIGINT => "INT",
        libc::SIGQUIT => "QUIT",
        libc::SIGILL => "ILL",
        libc::SIGTRAP => "TRAP",
        libc::SIGABRT => "ABRT",
        libc::SIGBUS => "BUS",
        libc::SIGFPE => "FPE",
        libc::SIGKILL => "KILL",
        libc::SIGUSR1 => "USR1",
        libc::SIGSEGV => "SEGV",
        libc::SIGUSR2 => "USR2",
        libc::SIGPIPE => "PIPE",
        libc::SIGALRM => "ALRM",
        libc::SIGTERM => "TERM",
        libc::SIGCHLD => "CHLD",
        libc::SIGCONT => "CONT",
        libc::SIGSTOP => "STOP",
        libc::SIGTSTP => "TSTP",
        libc::SIGTTIN => "TTIN",
        libc::SIGTTOU => "TTOU",
        libc::SIGURG => "URG",
        libc::SIGXCPU => "XCPU",
        libc::SIGXFSZ => "XFSZ",
        libc::SIGVTALRM => "VTALRM",
        libc::SIGPROF => "PROF",
        libc::SIGWINCH => "WINCH",
        libc::SIGIO => "IO",
        libc::SIGSYS => "SYS",
        #[cfg(target_os = "linux")]
        libc::SIGSTKFLT => "STKFLT",
        #[cfg(target_os = "linux")]
        libc::SIGPWR => "PWR",
        _ => return None,
    })
}
