//! The clocks and timers of the machine, in nanoseconds.

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};

use crate::formula::SECOND;

/// A `timespec`: seconds and nanoseconds.
pub(crate) type Timespec = [i64; 2];

pub(crate) fn timespec(nanos: i64) -> Timespec {
    [nanos / SECOND, nanos % SECOND]
}

/// Fails if the kernel would refuse the value.
pub(crate) fn of_timespec([seconds, nanos]: Timespec) -> io::Result<i64> {
    if seconds < 0 || !(0..SECOND).contains(&nanos) {
        return Err(io::ErrorKind::InvalidInput.into());
    }
    Ok(seconds.saturating_mul(SECOND).saturating_add(nanos))
}

pub(crate) fn read(clock: libc::clockid_t) -> i64 {
    let mut now = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: the function writes one `timespec`.
    unsafe { libc::clock_gettime(clock, &raw mut now) };
    now.tv_sec * SECOND + now.tv_nsec
}

pub(crate) fn monotonic() -> i64 {
    read(libc::CLOCK_MONOTONIC)
}

/// Returns the wall clock minus the monotonic clock. It is exact, because the coarse clocks stand still between ticks.
pub(crate) fn base() -> i64 {
    loop {
        let [before, wall, after] =
            [libc::CLOCK_MONOTONIC_COARSE, libc::CLOCK_REALTIME_COARSE, libc::CLOCK_MONOTONIC_COARSE].map(read);
        if before == after {
            return wall - before;
        }
    }
}

/// Returns the whole seconds by which `clock` is ahead of `CLOCK_REALTIME`.
pub(crate) fn lead_of(clock: libc::clockid_t) -> i64 {
    if clock == libc::CLOCK_TAI { (read(clock) - read(libc::CLOCK_REALTIME) + SECOND / 2) / SECOND * SECOND } else { 0 }
}

/// Sets the interval and the expiry of a timerfd. Returns its previous setting.
pub(crate) fn set_timer(timer: &OwnedFd, flags: i32, setting: [Timespec; 2]) -> io::Result<[Timespec; 2]> {
    let mut old = [[0_i64; 2]; 2];
    // SAFETY: both arrays have the layout of an `itimerspec`.
    match unsafe { libc::timerfd_settime(timer.as_raw_fd(), flags, setting.as_ptr().cast(), old.as_mut_ptr().cast()) } {
        0 => Ok(old),
        _ => Err(io::Error::last_os_error()),
    }
}

/// Returns the time until a timerfd expires, or 0 if the file is no running timer.
pub(crate) fn timer_left(timer: &OwnedFd) -> i64 {
    let mut setting = [[0_i64; 2]; 2];
    // SAFETY: the array has the layout of an `itimerspec`.
    unsafe { libc::timerfd_gettime(timer.as_raw_fd(), setting.as_mut_ptr().cast()) };
    of_timespec(setting[1]).unwrap_or_default()
}
