//! Sets a node's timerfds so that they expire by its clock, and sets them again when that clock changes.
//!
//! No copy of a descriptor is kept, because a timer that the program has closed would then stay in its epoll set.

use std::collections::HashMap;
use std::io;
use std::os::fd::{AsRawFd, OwnedFd, RawFd};

use peer_base::os::processes::{self, Seen};
use peer_base::os::procfs::{Fields, Proc};
use peer_seccomp::Answer;
use rustix::process::{PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};

use crate::calls::is_wall;
use crate::formula::Formula;
use crate::os::caller::Caller;
use crate::os::time::{self, Timespec};

/// The timers that have not expired yet, by process and descriptor.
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
    match Proc::Id(caller.call.tid).descriptor_info(caller.call.args[0] as RawFd) {
        Ok(info) => has_wall_clock(&info),
        Err(error) => error.kind() != io::ErrorKind::NotFound,
    }
}

impl Timers {
    /// Performs and answers a call of `timerfd_settime` with an absolute time. Calls `unfollowed` if a part of the
    /// setting will not follow the clock.
    pub(crate) fn set(
        &mut self,
        caller: &Caller,
        clock: &Formula,
        now: i64,
        unfollowed: impl FnOnce(&'static str),
    ) -> io::Result<()> {
        let ([fd, flags, new, old, ..], pid) = (caller.call.args, caller.pid());
        let (fd, flags, interval) = (fd as RawFd, flags as i32, caller.read_timespec(new)?);
        let deadline = time::of_timespec(caller.read_timespec(new + size_of::<Timespec>() as u64)?)?;
        self.0.retain(|key, timer| *key != (pid, fd) && timer.due > now);
        // A deadline of zero stops the timer.
        if deadline == 0 {
            caller.answer(Answer::Continue);
            return Ok(());
        }
        let mut timer = Timer { started: started(pid), flags, interval, deadline, due: now };
        caller.write_unless_null(old, timer.arm(&copy(pid, fd)?, clock, now)?.as_flattened())?;
        self.0.insert((pid, fd), timer);
        if flags & libc::TFD_TIMER_CANCEL_ON_SET != 0 {
            unfollowed("`timerfd_settime` with `TFD_TIMER_CANCEL_ON_SET`");
        } else if interval != [0; 2] {
            unfollowed("`timerfd_settime` with an interval");
        }
        caller.answer(Answer::Value(0));
        Ok(())
    }

    /// Moves the timers after a change of the clock. Returns whether there were any.
    pub(crate) fn follow(&mut self, clock: &Formula, now: i64) -> bool {
        self.0.retain(|&(pid, fd), timer| {
            let is_pending = timer.due > now && started(pid) == timer.started;
            is_pending && copy(pid, fd).is_ok_and(|file| timer.is_in(&file) && timer.arm(&file, clock, now).is_ok())
        });
        !self.0.is_empty()
    }
}

impl Timer {
    fn arm(&mut self, file: &OwnedFd, clock: &Formula, now: i64) -> io::Result<[Timespec; 2]> {
        self.due = clock.reaches(self.deadline, now);
        // A deadline in the past stays there, because it sets the phase of an interval.
        let overdue = (clock.at(now) - self.deadline).max(0);
        let expiry = (self.due - overdue).saturating_add(time::base()).max(1);
        time::set_timer(file, self.flags, [self.interval, time::timespec(expiry)])
    }

    /// Whether the file still has this setting. The filter does not report a `close`, nor a relative setting.
    fn is_in(&self, file: &OwnedFd) -> bool {
        let info = Proc::Own.descriptor_info(file.as_raw_fd()).unwrap_or_default();
        has_wall_clock(&info)
            && info.number_in(8, "settime flags") == Some(self.flags as u64)
            && info.get("it_value") != Some("(0, 0)")
    }
}

fn has_wall_clock(info: &Fields) -> bool {
    info.number("clockid").is_some_and(|clock| is_wall(clock as i32))
}

fn started(pid: u32) -> Option<u64> {
    Seen::read(pid).map(|process| process.started)
}

fn copy(pid: u32, fd: RawFd) -> io::Result<OwnedFd> {
    Ok(pidfd_getfd(pidfd_open(processes::pid(pid)?, PidfdFlags::empty())?, fd, PidfdGetfdFlags::empty())?)
}
