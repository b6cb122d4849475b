//! What cannot follow a clock, what the user can do about it, and how the clock's owner is told.

use std::collections::HashSet;

use peer_base::os::processes;
use peer_base::os::procfs::ProcDir;
use peer_base::util::mutex::Mutex;

use crate::interface::{Escape, EscapeEvent, EscapeObserver};

/// The remedy if the kernel refuses an access to a process. Docker refuses `pidfd_getfd` by
/// default, and keeps root from tracing other users.
pub(crate) const ACCESS_REMEDY: &str = "if it changes its user or runs in a container, the test \
                                        needs `CAP_SYS_PTRACE` (in Docker, `--cap-add SYS_PTRACE`)";

pub(crate) const IO_URING: Escape = Escape {
    what: "`io_uring`",
    remedy: "turn it off in the server if its time-outs matter",
    is_wall: false,
};

pub(crate) const INACCESSIBLE_ALARM: Escape = Escape {
    what: "`alarm` or `setitimer` in a process that `peer` cannot access",
    remedy: ACCESS_REMEDY,
    is_wall: false,
};

/// A system call that the kernel runs by the true time.
pub(crate) fn call(what: &'static str, is_wall: bool) -> Escape {
    Escape {
        what,
        remedy: "if the test depends on it, configure a short time and wait for that",
        is_wall,
    }
}

pub(crate) fn inaccessible_wait(is_wall: bool) -> Escape {
    Escape {
        what: "a wait that `peer` cannot access",
        remedy: ACCESS_REMEDY,
        is_wall,
    }
}

pub(crate) fn inaccessible_timer(is_wall: bool) -> Escape {
    Escape {
        what: "a timerfd that `peer` cannot access",
        remedy: ACCESS_REMEDY,
        is_wall,
    }
}

/// Passes the escapes of one clock on to its observer.
pub(crate) struct EscapeReporter {
    observer: EscapeObserver,
    reported: Mutex<HashSet<Escape>>,
}

impl EscapeReporter {
    pub(crate) fn new(observer: EscapeObserver) -> Self {
        Self {
            observer,
            reported: Mutex::default(),
        }
    }

    /// Reports that the thread `tid` uses something that does not follow the clock. Each escape is
    /// reported once.
    pub(crate) fn report(&self, tid: u32, escape: Escape) {
        let is_new = self.reported.lock().insert(escape);
        if is_new {
            let program = processes::name(processes::pid_of_thread(tid));
            (self.observer)(EscapeEvent::Unfollowed { program, escape });
        }
    }

    /// Reports that the kernel has refused an access to a thread, unless the end of that thread
    /// explains it.
    pub(crate) fn report_refused_access(&self, tid: u32, escape: Escape) {
        let stat = ProcDir::Task(tid, tid).stat();
        if stat.is_ok_and(|stat| !processes::is_thread_exiting(&stat)) {
            self.report(tid, escape);
        }
    }

    /// Reports that the process `pid` misses the clock, in all or in some of its calls.
    pub(crate) fn report_missed_pid(&self, pid: u32, why: String) {
        let process = format!("the process `{}` (pid {pid})", processes::name(pid));
        self.report_missed(process, why);
    }

    /// Reports that whatever `process` describes misses the clock.
    pub(crate) fn report_missed(&self, process: String, why: String) {
        (self.observer)(EscapeEvent::Missed { process, why });
    }
}
