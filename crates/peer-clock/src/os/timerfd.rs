//! Reads and sets timerfds.

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};

use super::time::{self, Timespec};
use crate::formula::Nanos;

/// The setting of a timer, with the layout of an `itimerspec`. The default stops the timer.
#[derive(Clone, Copy, Default)]
#[repr(C)]
pub(crate) struct TimerSetting {
    pub(crate) interval: Timespec,
    pub(crate) expiry: Timespec,
}

impl TimerSetting {
    pub(crate) fn new(interval: Nanos, expiry: Nanos) -> Self {
        Self {
            interval: time::timespec(interval),
            expiry: time::timespec(expiry),
        }
    }

    pub(crate) fn is_running(&self) -> bool {
        self.expiry != [0; 2]
    }

    /// Returns the setting as it is laid out in memory.
    pub(crate) fn words(&self) -> Vec<i64> {
        [self.interval, self.expiry].concat()
    }
}

/// Sets a timerfd, and returns its previous setting.
pub(crate) fn set(timer: &OwnedFd, flags: i32, setting: TimerSetting) -> io::Result<TimerSetting> {
    let mut previous = TimerSetting::default();
    // SAFETY: both settings have the layout of an `itimerspec`.
    let status = unsafe {
        libc::timerfd_settime(
            timer.as_raw_fd(),
            flags,
            (&raw const setting).cast(),
            (&raw mut previous).cast(),
        )
    };

    if status != 0 {
        return Err(io::Error::last_os_error());
    }
    Ok(previous)
}

/// Returns the time until a timerfd expires, or 0 if the file is no running timer.
pub(crate) fn time_left(timer: &OwnedFd) -> Nanos {
    let mut setting = TimerSetting::default();
    // SAFETY: the setting has the layout of an `itimerspec`.
    unsafe { libc::timerfd_gettime(timer.as_raw_fd(), (&raw mut setting).cast()) };
    time::timespec_to_nanos(setting.expiry).unwrap_or_default()
}

/// Sets the number that the next read of a timerfd returns, and wakes its readers. Some kernels
/// cannot do that.
pub(crate) fn set_ticks(timer: &OwnedFd, ticks: u64) -> io::Result<()> {
    const SET_TICKS: rustix::ioctl::Opcode = rustix::ioctl::opcode::write::<u64>(b'T', 0);

    // SAFETY: the request reads one `u64`.
    let status = unsafe { libc::ioctl(timer.as_raw_fd(), SET_TICKS.into(), &raw const ticks) };
    if status != 0 {
        return Err(io::Error::last_os_error());
    }
    Ok(())
}
