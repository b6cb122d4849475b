//! Finds the running timers of the kernel that a skip cannot shorten.

use std::collections::HashMap;
use std::io;

use peer_base::os::procfs::ProcDir;
use peer_inspect::copy_descriptor;
use rustix::net::sockopt::{Timeout, socket_timeout};

use super::members::{Processes, blocked_call};
use crate::errand::Errands;
use crate::escapes;
use crate::formula::SECOND;
use crate::os::caller::Caller;
use crate::os::time;

/// When the timers that send signals expire, by process and by the id of a POSIX timer.
#[derive(Default)]
pub(crate) struct Alarms(HashMap<(u32, Option<u32>), i64>);

impl Alarms {
    pub(crate) fn note(&mut self, caller: &Caller, now: i64) -> io::Result<()> {
        let [first, second, third, ..] = caller.call.args;
        let read = |address, unit| match (
            caller.read_time(address, unit)?,
            caller.read_time(address + 16, unit)?,
        ) {
            (1.., 1..) => io::Result::Ok(i64::MAX), // It has an interval.
            (_, left) => Ok(left),
        };
        let (id, left) = match caller.call.call {
            Some(libc::SYS_alarm) => (None, i64::from(first as u32) * SECOND),
            Some(libc::SYS_setitimer) => (None, read(second, 1000)?),
            Some(libc::SYS_timer_settime) => (Some(first as u32), read(third, 1)?),
            _ => (Some(first as u32), 0),
        };
        self.0.insert((caller.pid(), id), now.saturating_add(left));
        self.0.retain(|_, until| *until > now);
        Ok(())
    }

    pub(crate) fn report(&mut self, processes: &Processes, errands: &Errands) {
        self.0
            .retain(|(pid, _), until| *until > time::monotonic() && processes.contains_key(pid));
        for (pid, id) in self.0.keys() {
            let what = if id.is_some() {
                "a POSIX timer"
            } else {
                "`alarm` or `setitimer`"
            };
            errands.unfollowed(*pid, escapes::call(what, false));
        }
    }
}

/// Reports the threads that wait with the time-out of a socket, and those whose waits are hidden.
pub(crate) fn report_waits(processes: &Processes, errands: &Errands) {
    use libc::*;
    let receives = [
        SYS_read,
        SYS_readv,
        SYS_recvfrom,
        SYS_recvmsg,
        SYS_recvmmsg,
        SYS_accept,
        SYS_accept4,
    ];
    let sends = [
        SYS_write,
        SYS_writev,
        SYS_sendto,
        SYS_sendmsg,
        SYS_sendmmsg,
        SYS_sendfile,
        SYS_connect,
    ];
    for (&pid, tids) in processes {
        let timeout = |tid: &u32| {
            let (call, [fd, ..]) = blocked_call(*tid)?;
            let direction = [(receives, Timeout::Recv), (sends, Timeout::Send)]
                .into_iter()
                .find(|it| it.0.contains(&call))?;
            socket_timeout(copy_descriptor(pid, fd as i32).ok()?, direction.1).ok()?
        };
        if tids.iter().find_map(timeout).is_some() {
            errands.unfollowed(
                pid,
                escapes::call(
                    "the time-out of a socket (`SO_RCVTIMEO` or `SO_SNDTIMEO`)",
                    false,
                ),
            );
        }
        if ProcDir::Id(pid)
            .open_memory()
            .is_err_and(|error| error.kind() == io::ErrorKind::PermissionDenied)
        {
            errands.refused(pid, escapes::closed_wait(false));
        }
    }
}
