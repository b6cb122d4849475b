//! Wakes a thread that waits for traced threads. That wait has no time-out and no descriptor, so only a signal ends it.

use std::io;
use std::mem::zeroed;
use std::ptr;
use std::sync::LazyLock;
use std::time::Duration;

use libc::c_int;

use crate::os::linux::inspect::own_stack::thread_id;

/// Until an alarm rings again. The thread may have received the signal just before it began to wait.
const RING_AGAIN: Duration = Duration::from_millis(2);

/// The signal, with a handler that does nothing. SIGURG is preferred: hardly any program uses it, and a debugger of this
/// process does not stop at it.
static SIGNAL: LazyLock<c_int> = LazyLock::new(|| {
    extern "C" fn ignore(_: c_int) {}
    // SAFETY: a zeroed action is valid, and its handler does nothing.
    unsafe {
        let (mut action, mut present) = (zeroed::<libc::sigaction>(), zeroed::<libc::sigaction>());
        libc::sigaction(libc::SIGURG, ptr::null(), &raw mut present);
        let signal = if present.sa_sigaction == libc::SIG_DFL { libc::SIGURG } else { libc::SIGRTMAX() - 4 };
        action.sa_sigaction = ignore as *const () as usize;
        libc::sigaction(signal, &raw const action, ptr::null_mut());
        signal
    }
});

/// A timer of the kernel that signals one thread, and no other. It does nothing once that thread has ended.
pub(super) struct Alarm(c_int);

impl Alarm {
    pub(super) fn for_this_thread() -> io::Result<Self> {
        // SAFETY: zeroes are a valid set and a valid event, and the kernel writes the id of the timer, which is a `c_int`.
        unsafe {
            let (mut set, mut event, mut id) = (zeroed::<libc::sigset_t>(), zeroed::<libc::sigevent>(), 0);
            libc::sigaddset(&raw mut set, *SIGNAL);
            libc::pthread_sigmask(libc::SIG_UNBLOCK, &raw const set, ptr::null_mut());
            (event.sigev_notify, event.sigev_signo) = (libc::SIGEV_THREAD_ID, *SIGNAL);
            event.sigev_notify_thread_id = thread_id().cast_signed();
            match libc::syscall(libc::SYS_timer_create, libc::CLOCK_MONOTONIC, &raw const event, &raw mut id) {
                0 => Ok(Self(id)),
                _ => Err(io::Error::last_os_error()),
            }
        }
    }

    /// Rings after `delay`, and then repeatedly until it is set again.
    pub(super) fn set(&self, delay: Duration) {
        // A delay of zero would turn the timer off.
        self.program(delay.max(Duration::from_nanos(1)), RING_AGAIN);
    }

    pub(super) fn turn_off(&self) {
        self.program(Duration::ZERO, Duration::ZERO);
    }

    /// Blocks the thread of this alarm until it rings.
    pub(super) fn wait(&self) {
        // SAFETY: takes nothing, and returns when a handler has run.
        unsafe { libc::pause() };
    }

    fn program(&self, first: Duration, interval: Duration) {
        let [it_value, it_interval] = [first, interval]
            .map(|time| libc::timespec { tv_sec: time.as_secs().cast_signed(), tv_nsec: time.subsec_nanos().into() });
        let times = libc::itimerspec { it_interval, it_value };
        // SAFETY: the timer exists, and the kernel only reads `times`.
        unsafe { libc::syscall(libc::SYS_timer_settime, self.0, 0, &raw const times, 0_usize) };
    }
}

impl Drop for Alarm {
    fn drop(&mut self) {
        // SAFETY: the timer exists, and this is its only owner.
        unsafe { libc::syscall(libc::SYS_timer_delete, self.0) };
    }
}
