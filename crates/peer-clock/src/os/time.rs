//! The clocks of the machine, and the forms in which system calls take a time.

use std::io;

use crate::formula::{Nanos, SECOND};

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

pub(crate) fn timespec(time: Nanos) -> Timespec {
    [time / SECOND, time % SECOND]
}

/// Fails if the kernel would refuse the value.
pub(crate) fn timespec_to_nanos([seconds, nanos]: Timespec) -> io::Result<Nanos> {
    if seconds < 0 || !(0..SECOND).contains(&nanos) {
        return Err(io::ErrorKind::InvalidInput.into());
    }
    Ok(seconds.saturating_mul(SECOND).saturating_add(nanos))
}

/// The unit of the second field of a time, which follows its seconds.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Fraction {
    /// The time is a `timespec`.
    Nanos,
    /// The time is a `timeval`.
    Micros,
}

impl Fraction {
    fn unit(self) -> Nanos {
        match self {
            Self::Nanos => 1,
            Self::Micros => 1000,
        }
    }

    pub(crate) fn round_down(self, time: Nanos) -> Nanos {
        time / self.unit() * self.unit()
    }

    /// Returns the two fields of `time`.
    pub(crate) fn split(self, time: Nanos) -> [i64; 2] {
        [time / SECOND, time % SECOND / self.unit()]
    }

    /// Returns the time that has these two fields. Fails if the kernel would refuse them.
    pub(crate) fn join(self, [seconds, fraction]: [i64; 2]) -> io::Result<Nanos> {
        if self == Self::Nanos {
            return timespec_to_nanos([seconds, fraction]);
        }

        // `select` accepts more than a second of microseconds.
        let [more_seconds, nanos] = timespec(fraction.saturating_mul(self.unit()));
        timespec_to_nanos([seconds.saturating_add(more_seconds), nanos])
    }
}

/// Returns 0 if the clock cannot be read.
pub(crate) fn read(clock: libc::clockid_t) -> Nanos {
    let mut now = libc::timespec {
        tv_sec: 0,
        tv_nsec: 0,
    };
    // SAFETY: the function writes one `timespec`.
    unsafe { libc::clock_gettime(clock, &raw mut now) };
    now.tv_sec * SECOND + now.tv_nsec
}

pub(crate) fn monotonic() -> Nanos {
    read(libc::CLOCK_MONOTONIC)
}

/// Returns the wall clock minus the monotonic clock. It is exact, because the coarse clocks stand
/// still between ticks.
pub(crate) fn wall_clock_base() -> Nanos {
    loop {
        let before = read(libc::CLOCK_MONOTONIC_COARSE);
        let wall = read(libc::CLOCK_REALTIME_COARSE);
        let after = read(libc::CLOCK_MONOTONIC_COARSE);
        if before == after {
            return wall - before;
        }
    }
}

/// Returns by how much `clock` is ahead of `CLOCK_REALTIME` if it is a wall clock, or else of
/// `CLOCK_MONOTONIC`.
pub(crate) fn lead_of(clock: libc::clockid_t) -> Nanos {
    match clock {
        libc::CLOCK_TAI => {
            // The lead is a whole number of seconds, so rounding removes the time between the
            // reads.
            let lead = read(clock) - read(libc::CLOCK_REALTIME);
            (lead + SECOND / 2) / SECOND * SECOND
        }
        libc::CLOCK_BOOTTIME => (read(clock) - monotonic()).max(0),
        _ => 0,
    }
}

/// Returns the processor time of a process, or 0 if it has ended.
pub(crate) fn cpu_time(pid: u32) -> Nanos {
    let mut clock = 0;
    // SAFETY: the function writes one `clockid_t`.
    let status = unsafe { libc::clock_getcpuclockid(pid.cast_signed(), &raw mut clock) };
    if status == 0 { read(clock) } else { 0 }
}

/// Returns the processor time of a thread of this process, or 0 if it has ended.
pub(crate) fn own_thread_cpu_time(tid: u32) -> Nanos {
    // The C library computes this id only from a `pthread_t`. The low bits select the exact time of
    // one thread.
    const OF_THREAD: libc::clockid_t = 0b110;
    read((!tid.cast_signed() << 3) | OF_THREAD)
}
