//! Finds the running timers of the kernel that a skip cannot shorten.
#![allow(non_upper_case_globals, reason = "the names of libc")]

use std::collections::HashMap;
use std::io;

use peer_base::os::copy_descriptor;
use peer_base::os::procfs::ProcDir;
use rustix::net::sockopt::{Timeout, socket_timeout};

use super::node_threads::{ThreadsByProcess, blocked_call};
use crate::escapes::{self, EscapeReporter};
use crate::formula::Nanos;
use crate::os::caller::Caller;
use crate::os::time::{self, Fraction, Timespec};

/// When each timer of the kernel that sends a signal expires for the last time.
#[derive(Default)]
pub(crate) struct SignalTimers(HashMap<SignalTimer, Nanos>);

#[derive(PartialEq, Eq, Hash)]
struct SignalTimer {
    pid: u32,
    /// The id of a POSIX timer, or `None` for an alarm that the clock could not take over.
    id: Option<u32>,
}

impl SignalTimers {
    /// Records a call of `timer_settime` or `timer_delete`.
    pub(crate) fn record_posix_timer(&mut self, caller: &Caller, now: Nanos) -> io::Result<()> {
        let [id, _, setting_address, ..] = caller.call.args;
        let running_time = if caller.call.call == Some(libc::SYS_timer_settime) {
            read_running_time(caller, setting_address)?
        } else {
            0
        };

        let timer = SignalTimer {
            pid: caller.pid(),
            id: Some(id as u32),
        };
        self.0.insert(timer, now.saturating_add(running_time));
        self.0.retain(|_, last_expiry| *last_expiry > now);
        Ok(())
    }

    /// Whether the kernel runs the timer of `alarm` and `setitimer` for this process.
    pub(crate) fn has_alarm_of(&self, caller: &Caller) -> bool {
        self.0
            .keys()
            .any(|timer| timer.id.is_none() && timer.pid == caller.pid())
    }

    /// Records that the kernel may run an alarm of this process from now on, with an unknown time.
    pub(crate) fn record_unknown_alarm(&mut self, pid: u32) {
        self.0.insert(SignalTimer { pid, id: None }, Nanos::MAX);
    }

    /// Reports the timers that still run.
    pub(crate) fn report(&mut self, processes: &ThreadsByProcess, escapes: &EscapeReporter) {
        let now = time::monotonic();
        self.0
            .retain(|timer, last_expiry| *last_expiry > now && processes.contains_key(&timer.pid));

        for timer in self.0.keys() {
            let escape = match timer.id {
                Some(_) => escapes::call("a POSIX timer", false),
                None => escapes::INACCESSIBLE_ALARM,
            };
            escapes.report(timer.pid, escape);
        }
    }
}

/// Reads the setting of a timer, and returns for how long the timer will run.
fn read_running_time(caller: &Caller, address: u64) -> io::Result<Nanos> {
    let interval = caller.read_time(address, Fraction::Nanos)?;
    let first_expiry = caller.read_time(address + size_of::<Timespec>() as u64, Fraction::Nanos)?;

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
