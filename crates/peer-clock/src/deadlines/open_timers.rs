//! Finds the timerfds among a node's descriptors, to shorten them for a skip or to cancel them for
//! a jump.

use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use peer_base::os::copy_descriptor;
use peer_base::os::procfs::{ProcDir, ProcFields};

use super::absolute_timers;
use super::edits::CancelTimer;
use super::node_threads::ThreadsByProcess;
use crate::escapes::{self, EscapeReporter};
use crate::formula::Nanos;
use crate::os::time;
use crate::os::timerfd::{self, TimerSetting};
use crate::tracer_requests::TracerRequests;

/// A timerfd of a node, with a copy of its descriptor.
pub(crate) struct OpenTimer {
    pub(crate) pid: u32,
    fd: RawFd,
    pub(crate) file: OwnedFd,
}

/// How a timerfd depends on the clocks.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum TimerKind {
    /// Its time is relative, or on a monotonic clock.
    Monotonic,
    /// It has a deadline on a wall clock.
    Wall,
    /// Like `Wall`, with `TFD_TIMER_CANCEL_ON_SET`.
    Cancellable,
}

impl TimerKind {
    /// Classifies a timerfd by its `fdinfo`.
    fn of(info: &ProcFields) -> Option<Self> {
        let flags = info.number_with_radix(8, "settime flags")? as i32;
        let is_absolute = flags & libc::TFD_TIMER_ABSTIME != 0;

        Some(if !is_absolute || !absolute_timers::has_wall_clock(info) {
            Self::Monotonic
        } else if flags & libc::TFD_TIMER_CANCEL_ON_SET != 0 {
            Self::Cancellable
        } else {
            Self::Wall
        })
    }
}

/// Returns the timerfds of one kind that these processes have open.
pub(crate) fn find(
    processes: &ThreadsByProcess,
    kind: TimerKind,
    escapes: &EscapeReporter,
) -> Vec<OpenTimer> {
    let mut timers = Vec::new();
    for &pid in processes.keys() {
        for fd in ProcDir::Id(pid).descriptors() {
            if let Some(timer) = open_timer(pid, fd, kind, escapes) {
                timers.push(timer);
            }
        }
    }
    timers
}

/// Returns `None` unless the descriptor is an accessible timerfd of this kind.
fn open_timer(pid: u32, fd: RawFd, kind: TimerKind, escapes: &EscapeReporter) -> Option<OpenTimer> {
    let target = std::fs::read_link(ProcDir::Id(pid).descriptor_path(fd)).ok()?;
    if target.as_os_str() != "anon_inode:[timerfd]" {
        return None;
    }
    let info = ProcDir::Id(pid).descriptor_info(fd).ok()?;
    if TimerKind::of(&info)? != kind {
        return None;
    }

    let is_running = info.get("it_value")? != "(0, 0)";
    match copy_descriptor(pid, fd) {
        Ok(file) => Some(OpenTimer { pid, fd, file }),
        Err(error) => {
            let is_closed = error.raw_os_error() == Some(libc::EBADF);
            if is_running && !is_closed {
                let escape = escapes::inaccessible_timer(kind != TimerKind::Monotonic);
                escapes.report_refused_access(pid, escape);
            }
            None
        }
    }
}

/// Lets the timers expire earlier, and counts the intervals that pass.
pub(crate) fn shorten(timers: &[OpenTimer], by: Nanos) {
    // All are stopped first, so that a timer with several descriptors is shortened only once.
    let mut stopped = Vec::new();
    for timer in timers {
        let Some(stopped_timer) = StoppedTimer::stop(&timer.file) else {
            continue;
        };
        stopped.push(stopped_timer);
    }

    for timer in stopped {
        timer.restart_after(by);
    }
}

/// A timerfd that was running, and what it had when it was stopped.
struct StoppedTimer<'a> {
    file: &'a OwnedFd,
    unread_ticks: u64,
    interval: Nanos,
    left: Nanos,
}

impl<'a> StoppedTimer<'a> {
    /// Returns `None` if the timer does not run, or cannot be read or set.
    fn stop(file: &'a OwnedFd) -> Option<Self> {
        if timerfd::time_left(file) <= 0 {
            return None;
        }

        let info = ProcDir::Own.descriptor_info(file.as_raw_fd()).ok()?;
        let unread_ticks = info.number("ticks")?;
        let setting = timerfd::set(file, 0, TimerSetting::default()).ok()?;
        Some(Self {
            file,
            unread_ticks,
            interval: time::timespec_to_nanos(setting.interval).unwrap_or_default(),
            left: time::timespec_to_nanos(setting.expiry).unwrap_or_default(),
        })
    }

    /// Starts the timer again, as it would be after the time `skipped`.
    fn restart_after(&self, skipped: Nanos) {
        const AT_ONCE: Nanos = 1;

        let overdue = skipped - self.left;
        let (ticks, next_expiry) = if overdue < 0 {
            (self.unread_ticks, -overdue)
        } else if self.interval == 0 {
            (0, AT_ONCE)
        } else {
            let new_ticks = 1 + (overdue / self.interval) as u64;
            let next_expiry = self.interval - overdue % self.interval;
            (self.unread_ticks + new_ticks, next_expiry)
        };

        let replaced = self.set(TimerSetting::new(self.interval, next_expiry));
        if replaced.is_running() {
            // The program has set the timer meanwhile, and that setting stands.
            self.set(replaced);
        } else if ticks > 0 {
            let result = timerfd::set_ticks(self.file, ticks);
            if result.is_err() {
                // The readers get at least one tick.
                self.set(TimerSetting::new(self.interval, AT_ONCE));
            }
        }
    }

    /// Returns the previous setting.
    fn set(&self, setting: TimerSetting) -> TimerSetting {
        timerfd::set(self.file, 0, setting).unwrap_or_default()
    }
}

/// The cancellation of each timer with `TFD_TIMER_CANCEL_ON_SET` by a jump of the clock: the
/// timer's readers wake, and its next read fails.
pub(crate) struct PendingCancellation(Vec<CancelledTimer>);

struct CancelledTimer {
    timer: OpenTimer,
    /// See [`CancelTimer::is_done`].
    is_done: Arc<AtomicBool>,
}

impl PendingCancellation {
    /// Makes the next read of each such timer fail. Call it before the jump.
    pub(crate) fn prepare(processes: &ThreadsByProcess, requests: &Arc<TracerRequests>) -> Self {
        let mut cancelled = Vec::new();
        for timer in find(processes, TimerKind::Cancellable, &requests.escapes) {
            let is_done = Arc::new(AtomicBool::new(false));
            for &tid in &processes[&timer.pid] {
                let editor = CancelTimer {
                    request: Some(requests.begin(tid, None)),
                    fd: timer.fd,
                    is_done: Arc::clone(&is_done),
                };
                peer_inspect::edit_calls(tid, Box::new(editor));
            }
            requests.wait();
            cancelled.push(CancelledTimer { timer, is_done });
        }
        Self(cancelled)
    }

    /// Call it after the jump. Returns the process of one cancelled timer, if there is any.
    pub(crate) fn wake_readers(self, escapes: &EscapeReporter) -> Option<u32> {
        for CancelledTimer { timer, is_done } in &self.0 {
            if is_done.load(Ordering::SeqCst) {
                continue;
            }
            let woken = timerfd::set_ticks(&timer.file, 1);
            if woken.is_err() {
                escapes.report(timer.pid, escapes::call("`TFD_TIMER_CANCEL_ON_SET`", true));
            }
        }
        self.0.first().map(|cancelled| cancelled.timer.pid)
    }
}
