//! Finds the timerfds among a node's descriptors, to shorten them for a skip or to cancel them for
//! a jump.

use std::os::fd::{AsRawFd, OwnedFd, RawFd};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use peer_base::os::procfs::ProcDir;
use peer_inspect::copy_descriptor;

use super::edits::Cancel;
use super::members::Processes;
use super::timers;
use crate::errand::Errands;
use crate::escapes;
use crate::os::time::{self, timespec};

pub(crate) struct OpenTimer {
    pid: u32,
    fd: RawFd,
    pub(crate) file: OwnedFd,
}

/// How a timerfd depends on the clocks.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Kind {
    /// Its time is relative, or on a monotonic clock.
    Monotonic,
    Wall,
    /// Like `Wall`, with `TFD_TIMER_CANCEL_ON_SET`.
    Cancellable,
}

pub(crate) fn find(processes: &Processes, wanted: Kind, errands: &Errands) -> Vec<OpenTimer> {
    let open = |pid, fd| {
        std::fs::read_link(ProcDir::Id(pid).descriptor_path(fd))
            .ok()
            .filter(|it| it.as_os_str() == "anon_inode:[timerfd]")?;
        let info = ProcDir::Id(pid).descriptor_info(fd).ok()?;
        let flags = info.number_with_radix(8, "settime flags")? as i32;
        let kind = match timers::has_wall_clock(&info) && flags & libc::TFD_TIMER_ABSTIME != 0 {
            true if flags & libc::TFD_TIMER_CANCEL_ON_SET != 0 => Kind::Cancellable,
            true => Kind::Wall,
            false => Kind::Monotonic,
        };
        let (copied, is_running) = (
            (kind == wanted).then(|| copy_descriptor(pid, fd))?,
            info.get("it_value")? != "(0, 0)",
        );
        if is_running
            && copied
                .as_ref()
                .is_err_and(|error| error.raw_os_error() != Some(libc::EBADF))
        {
            errands.refused(pid, escapes::closed_timer(kind != Kind::Monotonic));
        }
        Some(OpenTimer {
            pid,
            fd,
            file: copied.ok()?,
        })
    };
    processes
        .keys()
        .flat_map(|&pid| {
            ProcDir::Id(pid)
                .descriptors()
                .filter_map(move |fd| open(pid, fd))
        })
        .collect()
}

/// Lets the timers expire earlier, and counts the intervals that pass.
pub(crate) fn shorten(timers: &[OpenTimer], by: i64) {
    // All are stopped first, so that a timer with several descriptors is shortened only once.
    let running = timers
        .iter()
        .map(|timer| &timer.file)
        .filter(|file| time::timer_left(file) > 0);
    let stop = |file: &OwnedFd| {
        let unread = ProcDir::Own
            .descriptor_info(file.as_raw_fd())
            .ok()?
            .number("ticks")?;
        Some((unread, time::set_timer(file, 0, Default::default()).ok()?))
    };
    for (file, (unread, setting)) in running
        .filter_map(|file| Some((file, stop(file)?)))
        .collect::<Vec<_>>()
    {
        let [interval, left] = setting.map(|time| time::of_timespec(time).unwrap_or_default());
        let (ticks, next) = match by - left {
            ..0 => (unread, left - by),
            _ if interval == 0 => (0, 1),
            overdue => (
                unread + 1 + (overdue / interval) as u64,
                interval - overdue % interval,
            ),
        };
        let set = |setting| time::set_timer(file, 0, setting).unwrap_or_default();
        match set([interval, next].map(timespec)) {
            // The program has set the timer meanwhile.
            newer if newer[1] != [0; 2] => _ = set(newer),
            _ if ticks > 0 && !time::set_ticks(file, ticks) => _ = set([interval, 1].map(timespec)),
            _ => {}
        }
    }
}

/// Calls `jump`, and cancels each timer with `TFD_TIMER_CANCEL_ON_SET`: its readers wake, and the
/// next read fails. Returns the process of such a timer.
pub(crate) fn cancel(
    processes: &Processes,
    errands: &Arc<Errands>,
    jump: impl FnOnce(),
) -> Option<u32> {
    let timers = Vec::from_iter(
        find(processes, Kind::Cancellable, errands)
            .into_iter()
            .map(|it| (it, Arc::<AtomicBool>::default())),
    );
    for (OpenTimer { pid, fd, .. }, is_done) in &timers {
        for tid in &processes[pid] {
            let (errand, is_done) = (Some(errands.begin(*tid, None)), Arc::clone(is_done));
            peer_inspect::edit_calls(
                *tid,
                Box::new(Cancel {
                    errand,
                    fd: *fd,
                    is_done,
                }),
            );
        }
        errands.wait();
    }
    jump();
    for (OpenTimer { pid, file, .. }, is_done) in &timers {
        if !is_done.load(Ordering::SeqCst) && !time::set_ticks(file, 1) {
            errands.unfollowed(*pid, escapes::call("`TFD_TIMER_CANCEL_ON_SET`", true));
        }
    }
    timers.first().map(|(timer, _)| timer.pid)
}
