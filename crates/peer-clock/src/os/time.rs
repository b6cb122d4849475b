//! The clocks and timers of the machine, in nanoseconds.

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};

use crate::formula::SECOND;

/// One bit for each clock that only a skip moves.
pub(crate) const MONOTONIC_CLOCKS: u32 = 1 << libc::CLOCK_MONOTONIC
    | 1 << libc::CLOCK_MONOTONIC_RAW
    | 1 << libc::CLOCK_MONOTONIC_COARSE
    | 1 << libc::CLOCK_BOOTTIME;
pub(crate) const WALL_CLOCKS: [i32; 4] = [
    libc::CLOCK_REALTIME,
    libc::CLOCK_REALTIME_COARSE,
    libc::CLOCK_TAI,
    libc::CLOCK_REALTIME_ALARM,
];

pub(crate) fn is_monotonic(clock: i32) -> bool {
    MONOTONIC_CLOCKS.unbounded_shr(clock.cast_unsigned()) & 1 == 1
}

pub(crate) fn is_wall(clock: i32) -> bool {
    WALL_CLOCKS.contains(&clock)
}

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
    let mut now = libc::timespec {
        tv_sec: 0,
        tv_nsec: 0,
    };
    // SAFETY: the function writes one `timespec`.
    unsafe { libc::clock_gettime(clock, &raw mut now) };
    now.tv_sec * SECOND + now.tv_nsec
}

pub(crate) fn monotonic() -> i64 {
    read(libc::CLOCK_MONOTONIC)
}

/// Returns the wall clock minus the monotonic clock. It is exact, because the coarse clocks stand
/// still between ticks.
pub(crate) fn base() -> i64 {
    loop {
        let [before, wall, after] = [
            libc::CLOCK_MONOTONIC_COARSE,
            libc::CLOCK_REALTIME_COARSE,
            libc::CLOCK_MONOTONIC_COARSE,
        ]
        .map(read);
        if before == after {
            return wall - before;
        }
    }
}

/// Returns by how much `clock` is ahead of `CLOCK_REALTIME` if it is a wall clock, or else of
/// `CLOCK_MONOTONIC`.
pub(crate) fn lead_of(clock: libc::clockid_t) -> i64 {
    match clock {
        libc::CLOCK_TAI => {
            (read(clock) - read(libc::CLOCK_REALTIME) + SECOND / 2) / SECOND * SECOND
        }
        libc::CLOCK_BOOTTIME => (read(clock) - monotonic()).max(0),
        _ => 0,
    }
}

/// Returns the processor time of a process, or 0 if it has ended.
pub(crate) fn processor_time(pid: u32) -> i64 {
    let mut clock = 0;
    // SAFETY: the function writes one `clockid_t`.
    if unsafe { libc::clock_getcpuclockid(pid.cast_signed(), &raw mut clock) } == 0 {
        read(clock)
    } else {
        0
    }
}

/// Sets the number that the next read of a timerfd returns, and wakes its readers. Some kernels
/// cannot do that.
pub(crate) fn set_ticks(timer: &OwnedFd, ticks: u64) -> bool {
    const SET_TICKS: rustix::ioctl::Opcode = rustix::ioctl::opcode::write::<u64>(b'T', 0);
    // SAFETY: the request reads one `u64`.
    unsafe { libc::ioctl(timer.as_raw_fd(), SET_TICKS.into(), &raw const ticks) == 0 }
}

/// Sets the interval and the expiry of a timerfd. Returns its previous setting.
pub(crate) fn set_timer(
    timer: &OwnedFd,
    flags: i32,
    setting: [Timespec; 2],
) -> io::Result<[Timespec; 2]> {
    let mut old = [[0_i64; 2]; 2];
    // SAFETY: both arrays have the layout of an `itimerspec`.
    match unsafe {
        libc::timerfd_settime(
            timer.as_raw_fd(),
            flags,
            setting.as_ptr().cast(),
            old.as_mut_ptr().cast(),
        )
    } {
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

/// Returns the time since a TCP socket has sent data, unless it has received data in a later tick
/// of the kernel.
pub(crate) fn unanswered_for(socket: OwnedFd) -> Option<i64> {
    const ESTABLISHED: u8 = 1;
    const SYN_SENT: u8 = 2;
    // SAFETY: zeroes are a valid `tcp_info`, and the kernel writes at most `size` bytes.
    let info = unsafe {
        let (mut info, mut size) = (
            std::mem::zeroed::<libc::tcp_info>(),
            size_of::<libc::tcp_info>() as u32,
        );
        libc::getsockopt(
            socket.as_raw_fd(),
            libc::IPPROTO_TCP,
            libc::TCP_INFO,
            (&raw mut info).cast(),
            &raw mut size,
        );
        info
    };
    match (info.tcpi_state, info.tcpi_last_data_sent) {
        (SYN_SENT, _) => Some(0),
        (ESTABLISHED, millis) if millis <= info.tcpi_last_data_recv => {
            Some(i64::from(millis) * 1_000_000)
        }
        _ => None,
    }
}
