//! Wakes a tracing thread that is blocked in `waitpid`. That call has no time-out and no descriptor
//! to poll, so only a signal can interrupt it.

use std::io;
use std::mem::zeroed;
use std::ptr;
use std::sync::LazyLock;
use std::time::Duration;

use libc::c_int;

use crate::os::thread_id;

/// The interval at which an alarm repeats. One signal is not enough: it may arrive just before the
/// thread begins to wait.
const REPEAT_INTERVAL: Duration = Duration::from_millis(2);

/// If SIGURG is taken, the alarm uses the real-time signal that lies this far below `SIGRTMAX`.
const FALLBACK_SIGNAL_OFFSET: c_int = 4;

/// The alarm signal. Its first use installs a handler that does nothing.
static ALARM_SIGNAL: LazyLock<c_int> = LazyLock::new(|| {
    let signal = choose_signal();
    install_empty_handler(signal);
    signal
});

/// Prefers SIGURG, because few programs use it and debuggers do not stop on it.
fn choose_signal() -> c_int {
    // SAFETY: all-zero bytes are a valid `sigaction`.
    let mut present: libc::sigaction = unsafe { zeroed() };
    // SAFETY: without a new action, the call only writes to `present`.
    unsafe { libc::sigaction(libc::SIGURG, ptr::null(), &raw mut present) };

    if present.sa_sigaction == libc::SIG_DFL {
        libc::SIGURG
    } else {
        libc::SIGRTMAX() - FALLBACK_SIGNAL_OFFSET
    }
}

/// Installs a handler without `SA_RESTART`, so that the signal interrupts `waitpid`.
fn install_empty_handler(signal: c_int) {
    extern "C" fn do_nothing(_: c_int) {}

    // SAFETY: all-zero bytes are a valid `sigaction`.
    let mut action: libc::sigaction = unsafe { zeroed() };
    action.sa_sigaction = do_nothing as *const () as usize;
    // SAFETY: the action is valid, and its handler does nothing.
    unsafe { libc::sigaction(signal, &raw const action, ptr::null_mut()) };
}

fn unblock_in_this_thread(signal: c_int) {
    // SAFETY: all-zero bytes are a valid `sigset_t`, and the calls use only that set.
    unsafe {
        let mut set: libc::sigset_t = zeroed();
        libc::sigaddset(&raw mut set, signal);
        libc::pthread_sigmask(libc::SIG_UNBLOCK, &raw const set, ptr::null_mut());
    }
}

/// A kernel timer that signals one specific thread. It has no effect once that thread has exited.
pub(super) struct Alarm {
    timer_id: c_int,
}

impl Alarm {
    pub(super) fn for_this_thread() -> io::Result<Self> {
        let signal = *ALARM_SIGNAL;
        unblock_in_this_thread(signal);

        // SAFETY: all-zero bytes are a valid `sigevent`.
        let mut event: libc::sigevent = unsafe { zeroed() };
        event.sigev_notify = libc::SIGEV_THREAD_ID;
        event.sigev_signo = signal;
        event.sigev_notify_thread_id = thread_id().cast_signed();

        let mut timer_id: c_int = 0;
        // SAFETY: the kernel reads `event`, and writes the timer's id, which is a `c_int`.
        let result = unsafe {
            libc::syscall(
                libc::SYS_timer_create,
                libc::CLOCK_MONOTONIC,
                &raw const event,
                &raw mut timer_id,
            )
        };
        if result != 0 {
            return Err(io::Error::last_os_error());
        }
        Ok(Self { timer_id })
    }

    /// Makes the alarm signal its thread after `delay`, and then repeatedly until the alarm is set
    /// again.
    pub(super) fn set(&self, delay: Duration) {
        // A delay of zero would turn the timer off.
        self.set_timer(delay.max(Duration::from_nanos(1)), REPEAT_INTERVAL);
    }

    pub(super) fn turn_off(&self) {
        self.set_timer(Duration::ZERO, Duration::ZERO);
    }

    /// Blocks until the alarm's signal arrives. Call it on the thread that the alarm belongs to.
    pub(super) fn wait(&self) {
        // SAFETY: `pause` has no arguments. It returns after a signal handler has run.
        unsafe { libc::pause() };
    }

    fn set_timer(&self, delay: Duration, interval: Duration) {
        let times = libc::itimerspec {
            it_interval: to_timespec(interval),
            it_value: to_timespec(delay),
        };
        // SAFETY: the timer exists, and the kernel only reads `times`.
        unsafe {
            libc::syscall(
                libc::SYS_timer_settime,
                self.timer_id,
                0,
                &raw const times,
                0_usize,
            )
        };
    }
}

impl Drop for Alarm {
    fn drop(&mut self) {
        // SAFETY: the timer exists, and this is its only owner.
        unsafe { libc::syscall(libc::SYS_timer_delete, self.timer_id) };
    }
}

fn to_timespec(duration: Duration) -> libc::timespec {
    libc::timespec {
        tv_sec: duration.as_secs().cast_signed(),
        tv_nsec: duration.subsec_nanos().into(),
    }
}
