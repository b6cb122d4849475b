//! Finds the running timers of the kernel that a skip cannot shorten.
#![allow(non_upper_case_globals, reason = "the names of libc")]

use std::collections::HashMap;
use std::io;

use peer_base::os::procfs::ProcDir;
use peer_inspect::copy_descriptor;
use rustix::net::sockopt::{Timeout, socket_timeout};

use super::node_threads::{ThreadsByProcess, blocked_call};
use crate::escapes::{self, EscapeReporter};
use crate::formula::{Nanos, SECOND};
use crate::os::caller::Caller;
use crate::os::time::{self, Fraction, Timespec};

/// When each running timer that sends a signal expires for the last time.
#[derive(Default)]
pub(crate) struct SignalTimers(HashMap<SignalTimer, Nanos>);

#[derive(PartialEq, Eq, Hash)]
struct SignalTimer {
    pid: u32,
    /// The id of a POSIX timer, or `None` for the timer of `alarm` and `setitimer`.
    id: Option<u32>,
}

impl SignalTimers {
    /// Records a call that starts or stops such a timer.
    pub(crate) fn record(&mut self, caller: &Caller, now: Nanos) -> io::Result<()> {
        let [first, second, third, ..] = caller.call.args;
        let (id, running_time) = match caller.call.call {
            Some(libc::SYS_alarm) => (None, i64::from(first as u32) * SECOND),
            Some(libc::SYS_setitimer) => {
                (None, read_running_time(caller, second, Fraction::Micros)?)
            }
            Some(libc::SYS_timer_settime) => (
                Some(first as u32),
                read_running_time(caller, third, Fraction::Nanos)?,
            ),
            _ => (Some(first as u32), 0),
        };

        let pid = caller.pid();
        self.0
            .insert(SignalTimer { pid, id }, now.saturating_add(running_time));
        self.0.retain(|_, last_expiry| *last_expiry > now);
        Ok(())
    }

    /// Reports the timers that still run.
    pub(crate) fn report(&mut self, processes: &ThreadsByProcess, escapes: &EscapeReporter) {
        let now = time::monotonic();
        self.0
            .retain(|timer, last_expiry| *last_expiry > now && processes.contains_key(&timer.pid));

        for timer in self.0.keys() {
            let what = match timer.id {
                Some(_) => "a POSIX timer",
                None => "`alarm` or `setitimer`",
            };
            escapes.report(timer.pid, escapes::call(what, false));
        }
    }
}

/// Reads the setting of a timer, and returns for how long the timer will run.
fn read_running_time(caller: &Caller, address: u64, fraction: Fraction) -> io::Result<Nanos> {
    let interval = caller.read_time(address, fraction)?;
    let first_expiry = caller.read_time(address + size_of::<Timespec>() as u64, fraction)?;

    let repeats = interval > 0 && first_expiry > 0;
    Ok(if repeats { i64::MAX } else { first_expiry })
}

/// Reports the threads that wait with the time-out of a socket, and those whose waits are hidden.
pub(crate) fn report_waits(processes: &ThreadsByProcess, escapes: &EscapeReporter) {
    for (&pid, tids) in processes {
        if tids.iter().any(|tid| waits_with_socket_timeout(pid, *tid)) {
            let what = "the time-out of a socket (`SO_RCVTIMEO` or `SO_SNDTIMEO`)";
            escapes.report(pid, escapes::call(what, false));
        }

        let memory = ProcDir::Id(pid).open_memory();
        if memory.is_err_and(|error| error.kind() == io::ErrorKind::PermissionDenied) {
            escapes.report_refused_access(pid, escapes::inaccessible_wait(false));
        }
    }
}

fn waits_with_socket_timeout(pid: u32, tid: u32) -> bool {
    use libc::*;

    let Some(call) = blocked_call(tid) else {
        return false;
    };
    let direction = match call.number {
        SYS_read | SYS_readv | SYS_recvfrom | SYS_recvmsg | SYS_recvmmsg | SYS_accept
        | SYS_accept4 => Timeout::Recv,
        SYS_write | SYS_writev | SYS_sendto | SYS_sendmsg | SYS_sendmmsg | SYS_sendfile
        | SYS_connect => Timeout::Send,
        _ => return false,
    };

    let Ok(file) = copy_descriptor(pid, call.args[0] as i32) else {
        return false;
    };
    matches!(socket_timeout(file, direction), Ok(Some(_)))
}
