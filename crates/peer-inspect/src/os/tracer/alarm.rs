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
const RING_AGAIN: Duration = Duration::from_millis(2);

/// The alarm signal, whose handler does nothing. SIGURG is preferred, because few programs use it
/// and debuggers do not stop on it.
static SIGNAL: LazyLock<c_int> = LazyLock::new(|| {
    extern "C" fn ignore(_: c_int) {}
    // SAFETY: a zeroed action is valid, and its handler does nothing.
    unsafe {
        let (mut action, mut present) = (zeroed::<libc::sigaction>(), zeroed::<libc::sigaction>());
        libc::sigaction(libc::SIGURG, ptr::null(), &raw mut present);
        let signal = if present.sa_sigaction == libc::SIG_DFL {
            libc::SIGURG
        } else {
            libc::SIGRTMAX() - 4
        };
        action.sa_sigaction = ignore as *const () as usize;
        libc::sigaction(signal, &raw const action, ptr::null_mut());
        signal
    }
});

/// A kernel timer that signals one specific thread. It has no effect once that thread has exited.
pub(super) struct Alarm(c_int);

impl Alarm {
    pub(super) fn for_this_thread() -> io::Result<Self> {
        // SAFETY: all-zero bytes are a valid `sigset_t` and a valid `sigevent`. The kernel writes
        // the timer's id to `id`, which has the required type `c_int`.
        unsafe {
            let (mut set, mut event, mut id) =
                (zeroed::<libc::sigset_t>(), zeroed::<libc::sigevent>(), 0);
            libc::sigaddset(&raw mut set, *SIGNAL);
            libc::pthread_sigmask(libc::SIG_UNBLOCK, &raw const set, ptr::null_mut());
            (event.sigev_notify, event.sigev_signo) = (libc::SIGEV_THREAD_ID, *SIGNAL);
            event.sigev_notify_thread_id = thread_id().cast_signed();
            match libc::syscall(
                libc::SYS_timer_create,
                libc::CLOCK_MONOTONIC,
                &raw const event,
                &raw mut id,
            ) {
                0 => Ok(Self(id)),
                _ => Err(io::Error::last_os_error()),
            }
        }
    }

    /// Makes the alarm signal its thread after `delay`, and then repeatedly until the alarm is set
    /// again.
    pub(super) fn set(&self, delay: Duration) {
        // A delay of zero would turn the timer off.
        self.program(delay.max(Duration::from_nanos(1)), RING_AGAIN);
    }

    pub(super) fn turn_off(&self) {
        self.program(Duration::ZERO, Duration::ZERO);
    }

    /// Blocks until the alarm's signal arrives. Call it on the thread that the alarm belongs to.
    pub(super) fn wait(&self) {
        // SAFETY: `pause` has no arguments. It returns after a signal handler has run.
        unsafe { libc::pause() };
    }

    fn program(&self, first: Duration, interval: Duration) {
        let [it_value, it_interval] = [first, interval].map(|time| libc::timespec {
            tv_sec: time.as_secs().cast_signed(),
            tv_nsec: time.subsec_nanos().into(),
        });
        let times = libc::itimerspec {
            it_interval,
            it_value,
        };
        // SAFETY: the timer exists, and the kernel only reads `times`.
        unsafe {
            libc::syscall(
                libc::SYS_timer_settime,
                self.0,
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
        unsafe { libc::syscall(libc::SYS_timer_delete, self.0) };
    }
}
