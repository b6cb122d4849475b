//! Sets a node's absolute timerfds so that they expire by its clock, and sets them again when that
//! clock changes.
//!
//! No copy of a descriptor is kept, because a timer that the program has closed would then stay in
//! its epoll set.

use std::collections::HashMap;
use std::io;
use std::os::fd::{AsRawFd, OwnedFd, RawFd};

use peer_base::os::processes;
use peer_base::os::procfs::{ProcDir, ProcFields};
use peer_inspect::{copy_descriptor, started};

use crate::formula::{Formula, SECOND};
use crate::os::caller::Caller;
use crate::os::time::{self, Timespec, is_wall};

/// The wall-clock timers that have not expired yet, by process and descriptor.
#[derive(Default)]
pub(crate) struct Timers(HashMap<(u32, RawFd), Timer>);

struct Timer {
    /// The start time of the process, which tells it from a later one with the same id.
    started: Option<u64>,
    flags: i32,
    interval: Timespec,
    deadline: i64,
    /// When the timer expires, on the monotonic clock.
    due: i64,
}

/// Whether a call of `timerfd_settime` may be about a timer of the wall clock.
pub(crate) fn may_be_wall(caller: &Caller) -> bool {
    match ProcDir::Id(caller.call.tid).descriptor_info(caller.call.args[0] as RawFd) {
        Ok(info) => has_wall_clock(&info),
        Err(error) => error.kind() != io::ErrorKind::NotFound,
    }
}

/// Performs a call of `timerfd_settime` with a time on a monotonic clock that is ahead by
/// `skipped`.
pub(crate) fn set_monotonic(caller: &Caller, skipped: i64) -> io::Result<()> {
    let [fd, flags, new, old, ..] = caller.call.args;
    let (interval, deadline) = (
        caller.read_pair(new)?,
        caller.read_time(new + size_of::<Timespec>() as u64, 1)?,
    );
    let setting = [
        interval,
        time::timespec((deadline - skipped).max(deadline.min(1))),
    ];
    let previous = time::set_timer(
        &copy_descriptor(caller.pid(), fd as RawFd)?,
        flags as i32,
        setting,
    )?;
    caller.write_unless_null(old, previous.as_flattened())
}

impl Timers {
    /// Performs a call of `timerfd_settime` with an absolute time. Calls `unfollowed` if a part of
    /// the setting will not follow the clock. Returns false if the call stops the timer, which the
    /// kernel must do.
    pub(crate) fn set(
        &mut self,
        caller: &Caller,
        clock: &Formula,
        now: i64,
        unfollowed: impl FnOnce(&'static str),
    ) -> io::Result<bool> {
        let ([fd, flags, new, old, ..], pid) = (caller.call.args, caller.pid());
        let (fd, flags, interval) = (fd as RawFd, flags as i32, caller.read_pair(new)?);
        let deadline = caller.read_time(new + size_of::<Timespec>() as u64, 1)?;
        self.0
            .retain(|key, timer| *key != (pid, fd) && timer.due > now);
        if deadline == 0 {
            return Ok(false);
        }
        let mut timer = Timer {
            started: started(pid),
            flags,
            interval,
            deadline,
            due: now,
        };
        caller.write_unless_null(
            old,
            timer
                .arm(&copy_descriptor(pid, fd)?, clock, now)?
                .as_flattened(),
        )?;
        self.0.insert((pid, fd), timer);
        if interval != [0; 2] {
            unfollowed("`timerfd_settime` with an interval");
        }
        Ok(true)
    }

    pub(crate) fn dues(&self) -> impl Iterator<Item = i64> {
        self.0.values().map(|timer| timer.due)
    }

    /// Moves the timers after a change of the clock. Returns whether there were any. Calls `lost`
    /// with each process whose descriptors have become inaccessible.
    pub(crate) fn follow(&mut self, clock: &Formula, now: i64, lost: impl Fn(u32)) -> bool {
        self.0.retain(|&(pid, fd), timer| {
            timer.due > now
                && started(pid) == timer.started
                && match copy_descriptor(pid, fd) {
                    Ok(file) => timer.is_in(&file) && timer.arm(&file, clock, now).is_ok(),
                    Err(error) => {
                        if error.raw_os_error() != Some(libc::EBADF) && !processes::is_exiting(pid)
                        {
                            lost(pid);
                        }
                        false
                    }
                }
        });
        !self.0.is_empty()
    }
}

impl Timer {
    fn arm(&mut self, file: &OwnedFd, clock: &Formula, now: i64) -> io::Result<[Timespec; 2]> {
        // The kernel would shorten a later time.
        self.due = clock
            .reaches(self.deadline, now)
            .min(i64::MAX - SECOND - time::base());
        // A deadline in the past stays there, because it sets the phase of an interval.
        let overdue = (clock.at(now) - self.deadline).max(0);
        let expiry = (self.due - overdue).saturating_add(time::base()).max(1);
        time::set_timer(file, self.flags, [self.interval, time::timespec(expiry)])
    }

    /// Whether the file still has this setting. The program may have closed it, given it a relative
    /// time, or set it through another descriptor.
    fn is_in(&self, file: &OwnedFd) -> bool {
        let info = ProcDir::Own
            .descriptor_info(file.as_raw_fd())
            .unwrap_or_default();
        let (before, left, after) = (time::monotonic(), time::timer_left(file), time::monotonic());
        has_wall_clock(&info) && left > 0 && (before..=after).contains(&(self.due - left))
    }
}

pub(crate) fn has_wall_clock(info: &ProcFields) -> bool {
    info.number("clockid")
        .is_some_and(|clock| is_wall(clock as i32))
}
