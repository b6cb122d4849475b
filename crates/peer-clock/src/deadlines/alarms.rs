//! Runs the timer of `alarm` and `setitimer` in place of the kernel.
//!
//! Only a process itself can set that timer, so a skip could not shorten the kernel's. Instead, the
//! clock answers those calls, and its deadline thread sends SIGALRM. As in the kernel, a process
//! has one such timer, which lasts over `execve` and which a fork does not inherit.

use std::collections::HashMap;
use std::io;

use peer_base::os::processes::checked_pid;
use peer_inspect::process_start_time;
use rustix::process::{Signal, kill_process, test_kill_process};

use crate::formula::{Nanos, SECOND};
use crate::os::caller::Caller;
use crate::os::time::{Fraction, Timespec};

/// What `getitimer` shows of a timer that is due, since 0 would mean that it is stopped.
const MICROSECOND: Nanos = 1000;

#[derive(Clone, Copy)]
pub(crate) enum AlarmCall {
    Alarm,
    Setitimer,
    Getitimer,
}

/// The timers of a node's processes, by pid. All times are on the node's monotonic clock.
#[derive(Default)]
pub(crate) struct Alarms(HashMap<u32, ProcessAlarm>);

struct ProcessAlarm {
    /// The start time of the process, which tells it from a later one with the same id.
    process_start: Option<u64>,
    timer: AlarmTimer,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct AlarmTimer {
    /// `None` if the timer is stopped.
    deadline: Option<Nanos>,
    interval: Nanos,
}

impl Alarms {
    /// Performs a call, and returns its result. After an error, the kernel must perform it.
    pub(crate) fn perform(
        &mut self,
        call: AlarmCall,
        caller: &Caller,
        node_now: Nanos,
    ) -> io::Result<i64> {
        let pid = caller.pid();
        let process_start = process_start_time(pid);
        let previous = match self.0.get(&pid) {
            Some(alarm) if alarm.process_start == process_start => alarm.timer,
            _ => AlarmTimer::default(),
        };

        let [first, second, third, ..] = caller.call.args;
        let (timer, result) = match call {
            AlarmCall::Getitimer => {
                caller.write(second, &previous.to_itimerval(node_now))?;
                return Ok(0);
            }
            AlarmCall::Alarm => {
                let timer = AlarmTimer::new(node_now, i64::from(first as u32) * SECOND, 0);
                (timer, previous.seconds_left(node_now))
            }
            AlarmCall::Setitimer => {
                let timer = AlarmTimer::read(caller, second, node_now)?;
                caller.write_unless_null(third, &previous.to_itimerval(node_now))?;
                (timer, 0)
            }
        };

        if timer.deadline.is_none() {
            self.0.remove(&pid);
        } else {
            test_kill_process(checked_pid(pid)?)?;
            self.0.insert(
                pid,
                ProcessAlarm {
                    process_start,
                    timer,
                },
            );
        }
        Ok(result)
    }

    /// Forgets the timer of a process, because the kernel is about to set its own.
    pub(crate) fn forget(&mut self, pid: u32) {
        self.0.remove(&pid);
    }

    /// Sends SIGALRM for each timer that is due.
    ///
    /// Proof of ownership: the process has set the timer itself, and its pid still has the same
    /// start time.
    pub(crate) fn ring(&mut self, node_now: Nanos) {
        for (&pid, alarm) in &mut self.0 {
            if alarm
                .timer
                .deadline
                .is_none_or(|deadline| deadline > node_now)
            {
                continue;
            }

            if process_start_time(pid) == alarm.process_start
                && let Ok(pid) = checked_pid(pid)
            {
                // The process may have ended since the check.
                let _ = kill_process(pid, Signal::ALARM);
                alarm.timer = alarm.timer.after_expiry(node_now);
            } else {
                alarm.timer = AlarmTimer::default();
            }
        }
        self.0.retain(|_, alarm| alarm.timer.deadline.is_some());
    }

    /// Returns the pid and the deadline of each running timer.
    pub(crate) fn deadlines(&self) -> impl Iterator<Item = (u32, Nanos)> {
        self.0
            .iter()
            .filter_map(|(pid, alarm)| Some((*pid, alarm.timer.deadline?)))
    }

    pub(crate) fn next_deadline(&self) -> Option<Nanos> {
        self.deadlines().map(|(_, deadline)| deadline).min()
    }
}

impl AlarmTimer {
    /// A timer with no time `left` is stopped.
    fn new(node_now: Nanos, left: Nanos, interval: Nanos) -> Self {
        if left == 0 {
            return Self::default();
        }
        Self {
            deadline: Some(node_now.saturating_add(left)),
            interval,
        }
    }

    /// Reads an `itimerval`. Fails if the kernel would refuse it.
    fn read(caller: &Caller, address: u64, node_now: Nanos) -> io::Result<Self> {
        // Linux takes a null pointer for the setting that stops the timer.
        if address == 0 {
            return Ok(Self::default());
        }

        let read_timeval = |address| {
            let [seconds, micros] = caller.read_pair(address)?;
            if micros >= SECOND / MICROSECOND {
                return Err(io::ErrorKind::InvalidInput.into());
            }
            Fraction::Micros.join([seconds, micros])
        };
        let interval = read_timeval(address)?;
        let left = read_timeval(address + size_of::<Timespec>() as u64)?;
        Ok(Self::new(node_now, left, interval))
    }

    fn left(self, node_now: Nanos) -> Nanos {
        self.deadline
            .map_or(0, |deadline| (deadline - node_now).max(MICROSECOND))
    }

    /// Returns the result of `alarm`: the nearest number of seconds, but 0 only for a stopped
    /// timer.
    fn seconds_left(self, node_now: Nanos) -> i64 {
        match self.left(node_now) {
            0 => 0,
            left => (left.saturating_add(SECOND / 2) / SECOND).max(1),
        }
    }

    fn to_itimerval(self, node_now: Nanos) -> Vec<i64> {
        let interval = Fraction::Micros.split(self.interval);
        let left = Fraction::Micros.split(self.left(node_now));
        [interval, left].concat()
    }

    /// Returns the timer after it has expired. An interval keeps its phase, and the periods that
    /// have passed meanwhile give no further signal.
    fn after_expiry(self, node_now: Nanos) -> Self {
        match self.deadline {
            Some(deadline) if self.interval > 0 => {
                let left = self.interval - (node_now - deadline) % self.interval;
                Self::new(node_now, left, self.interval)
            }
            _ => Self::default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt;
    use std::process::Command;

    use super::*;

    #[test]
    fn a_later_process_with_the_same_pid_gets_no_alarm() {
        let fatal_signal = |ticks_earlier: u64| {
            let mut sleeper = Command::new("sleep").arg("1000").spawn().unwrap();
            let alarm = ProcessAlarm {
                process_start: process_start_time(sleeper.id()).map(|start| start - ticks_earlier),
                timer: AlarmTimer::new(0, SECOND, 0),
            };
            Alarms([(sleeper.id(), alarm)].into()).ring(SECOND);

            // Of two pending signals, the kernel delivers the one with the lower number first.
            kill_process(checked_pid(sleeper.id()).unwrap(), Signal::TERM).unwrap();
            sleeper.wait().unwrap().signal()
        };

        assert_eq!(fatal_signal(0), Some(Signal::ALARM.as_raw()));
        assert_eq!(fatal_signal(1), Some(Signal::TERM.as_raw()));
    }

    #[test]
    fn an_interval_keeps_its_phase_and_a_single_alarm_stops() {
        let interval = AlarmTimer::new(100, 10, 30);
        assert_eq!(interval.after_expiry(110).deadline, Some(140));
        assert_eq!(interval.after_expiry(205).deadline, Some(230));
        assert_eq!(AlarmTimer::new(100, 10, 0).after_expiry(205).deadline, None);
    }

    #[test]
    fn only_a_stopped_timer_has_no_time_left() {
        let timer = AlarmTimer::new(0, 10 * SECOND, 0);
        let moments = [0, SECOND / 4, 3 * SECOND / 4, 11 * SECOND];
        assert_eq!(moments.map(|now| timer.seconds_left(now)), [10, 10, 9, 1]);
        assert_eq!(timer.to_itimerval(11 * SECOND), [0, 0, 0, 1]);
        assert_eq!(AlarmTimer::new(5, 0, SECOND).to_itimerval(5), [0; 4]);
    }
}
