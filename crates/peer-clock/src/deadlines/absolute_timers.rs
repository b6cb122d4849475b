//! Sets a node's absolute timerfds so that they expire by its clock, and sets them again when that
//! clock changes.
//!
//! No copy of a descriptor is kept, because a timer that the program has closed would then stay in
//! its epoll set.

use std::collections::HashMap;
use std::io;
use std::os::fd::{AsRawFd, OwnedFd, RawFd};

use peer_base::os::copy_descriptor;
use peer_base::os::processes;
use peer_base::os::procfs::{ProcDir, ProcFields};
use peer_inspect::process_start_time;

use crate::escapes::{self, EscapeReporter};
use crate::formula::{ClockFormula, Nanos, SECOND};
use crate::os::caller::Caller;
use crate::os::time::{self, Fraction, Timespec};
use crate::os::timerfd::{self, TimerSetting};

/// The arguments of a suspended `timerfd_settime` with an absolute time.
struct SetTimeCall {
    fd: RawFd,
    flags: i32,
    interval: Timespec,
    /// The time on the node's clock, or 0 to stop the timer.
    deadline: Nanos,
    /// Where the program wants the previous setting, or 0.
    previous_address: u64,
}

impl SetTimeCall {
    fn read(caller: &Caller) -> io::Result<Self> {
        let [fd, flags, setting_address, previous_address, ..] = caller.call.args;
        let interval = caller.read_pair(setting_address)?;
        let expiry_address = setting_address + size_of::<Timespec>() as u64;
        Ok(Self {
            fd: fd as RawFd,
            flags: flags as i32,
            interval,
            deadline: caller.read_time(expiry_address, Fraction::Nanos)?,
            previous_address,
        })
    }
}

/// Whether a call of `timerfd_settime` may be about a timer of the wall clock.
pub(crate) fn may_be_wall_timer(caller: &Caller) -> bool {
    let fd = caller.call.args[0] as RawFd;
    match ProcDir::Id(caller.call.tid).descriptor_info(fd) {
        Ok(info) => has_wall_clock(&info),
        Err(error) => error.kind() != io::ErrorKind::NotFound,
    }
}

/// Whether the timerfd with this `fdinfo` runs on a wall clock.
pub(crate) fn has_wall_clock(info: &ProcFields) -> bool {
    info.number("clockid")
        .is_some_and(|clock| time::is_wall(clock as i32))
}

/// Performs a call of `timerfd_settime` with a time on a monotonic clock that is ahead by
/// `skipped`.
pub(crate) fn set_monotonic_timer(caller: &Caller, skipped: Nanos) -> io::Result<()> {
    let call = SetTimeCall::read(caller)?;
    // The time 0 stops a timer, so no other deadline may become 0.
    let expiry = if call.deadline == 0 {
        0
    } else {
        (call.deadline - skipped).max(1)
    };
    let setting = TimerSetting {
        interval: call.interval,
        expiry: time::timespec(expiry),
    };

    let file = copy_descriptor(caller.pid(), call.fd)?;
    let previous = timerfd::set(&file, call.flags, setting)?;
    caller.write_unless_null(call.previous_address, &previous.words())
}

/// The wall-clock timers that have not expired yet.
#[derive(Default)]
pub(crate) struct WallTimers(HashMap<Descriptor, WallTimer>);

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Descriptor {
    pid: u32,
    fd: RawFd,
}

struct WallTimer {
    /// The start time of the process, which tells it from a later one with the same id.
    process_start: Option<u64>,
    flags: i32,
    interval: Timespec,
    /// When the timer expires, on the node's wall clock.
    deadline: Nanos,
    /// When the timer expires, on the machine's monotonic clock.
    due: Nanos,
}

impl WallTimers {
    /// Performs a call of `timerfd_settime` with an absolute time. Returns false if the call stops
    /// the timer, which the kernel must do.
    pub(crate) fn set(
        &mut self,
        caller: &Caller,
        formula: &ClockFormula,
        now: Nanos,
        escapes: &EscapeReporter,
    ) -> io::Result<bool> {
        let pid = caller.pid();
        let call = SetTimeCall::read(caller)?;
        let descriptor = Descriptor { pid, fd: call.fd };

        self.0.remove(&descriptor);
        self.0.retain(|_, timer| timer.due > now);
        if call.deadline == 0 {
            return Ok(false);
        }

        let mut timer = WallTimer {
            process_start: process_start_time(pid),
            flags: call.flags,
            interval: call.interval,
            deadline: call.deadline,
            due: now,
        };
        let previous = timer.arm(&copy_descriptor(pid, call.fd)?, formula, now)?;
        caller.write_unless_null(call.previous_address, &previous.words())?;
        self.0.insert(descriptor, timer);

        if call.interval != [0; 2] {
            let escape = escapes::call("`timerfd_settime` with an interval", true);
            escapes.report(caller.call.tid, escape);
        }
        Ok(true)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the process of each timer, and when it expires on the machine's monotonic clock.
    pub(crate) fn due_times(&self) -> impl Iterator<Item = (u32, Nanos)> {
        self.0
            .iter()
            .map(|(descriptor, timer)| (descriptor.pid, timer.due))
    }

    /// Moves the timers after a change of the clock, and forgets those that no longer run.
    pub(crate) fn follow(&mut self, formula: &ClockFormula, now: Nanos, escapes: &EscapeReporter) {
        for (descriptor, mut timer) in std::mem::take(&mut self.0) {
            let Descriptor { pid, fd } = descriptor;
            if timer.due <= now || process_start_time(pid) != timer.process_start {
                continue;
            }

            let file = match copy_descriptor(pid, fd) {
                Ok(file) => file,
                Err(error) => {
                    let is_closed = error.raw_os_error() == Some(libc::EBADF);
                    if !is_closed && !processes::is_exiting(pid) {
                        escapes.report(pid, escapes::inaccessible_timer(true));
                    }
                    continue;
                }
            };
            if !timer.is_setting_of(&file) {
                continue;
            }

            let armed = timer.arm(&file, formula, now);
            if armed.is_ok() {
                self.0.insert(descriptor, timer);
            }
        }
    }
}

impl WallTimer {
    /// Sets `file` to expire when the node's clock reaches the deadline. Returns the previous
    /// setting.
    fn arm(
        &mut self,
        file: &OwnedFd,
        formula: &ClockFormula,
        now: Nanos,
    ) -> io::Result<TimerSetting> {
        // The kernel would shorten a later time.
        let latest = i64::MAX - SECOND - time::wall_clock_base();
        self.due = formula.reaches(self.deadline, now).min(latest);

        // A deadline in the past stays there, because it sets the phase of an interval.
        let overdue = (formula.wall_time(now) - self.deadline).max(0);
        let expiry = (self.due - overdue).saturating_add(time::wall_clock_base());
        let setting = TimerSetting {
            interval: self.interval,
            expiry: time::timespec(expiry.max(1)),
        };
        timerfd::set(file, self.flags, setting)
    }

    /// Whether the file still has this setting. The program may have closed it, given it a relative
    /// time, or set it through another descriptor.
    fn is_setting_of(&self, file: &OwnedFd) -> bool {
        let info = ProcDir::Own
            .descriptor_info(file.as_raw_fd())
            .unwrap_or_default();

        // The kernel computes the remaining time at some moment between the two readings.
        let before = time::monotonic();
        let left = timerfd::time_left(file);
        let after = time::monotonic();
        has_wall_clock(&info) && left > 0 && (before..=after).contains(&(self.due - left))
    }
}
