//! Work that a clock has handed to the tracer.

use std::collections::{BTreeSet, HashSet};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use peer_base::os::processes;
use peer_base::os::procfs::ProcDir;
use peer_base::util::mutex::{Condvar, Mutex};
use peer_base::util::timeouts::KEEPER_ANSWER_TIMEOUT;
use peer_seccomp::Answer;

use crate::interface::{Escape, Event, Observer};
use crate::os::caller::Caller;

static NEXT: AtomicU64 = AtomicU64::new(0);

/// Tracks the unfinished errands of a clock, and reports what escapes from it.
pub(crate) struct Errands {
    pub(crate) observer: Observer,
    reported: Mutex<HashSet<Escape>>,
    open: Mutex<BTreeSet<u64>>,
    finished: Condvar,
}

impl Errands {
    pub(crate) fn new(observer: Observer) -> Arc<Self> {
        Arc::new(Self {
            observer,
            reported: Mutex::default(),
            open: Mutex::default(),
            finished: Condvar::new(),
        })
    }

    pub(crate) fn begin(self: &Arc<Self>, tid: u32, caller: Option<&Caller>) -> Errand {
        let number = NEXT.fetch_add(1, Ordering::SeqCst);
        self.open.lock().insert(number);
        Errand {
            all: Arc::clone(self),
            number,
            tid,
            caller: caller.cloned(),
        }
    }

    pub(crate) fn are_done(&self) -> bool {
        self.open.lock().is_empty()
    }

    /// Waits for the errands that have begun so far.
    pub(crate) fn wait(&self) {
        let next = NEXT.load(Ordering::SeqCst);
        self.finished
            .wait_while_for(self.open.lock(), KEEPER_ANSWER_TIMEOUT, |open| {
                open.range(..next).count() > 0
            });
    }

    pub(crate) fn missed(&self, pid: u32, why: String) {
        (self.observer)(Event::Missed {
            process: format!("the process `{}` (pid {pid})", processes::name(pid)),
            why,
        });
    }

    /// Reports that the kernel has refused an access to a thread, unless the end of that thread
    /// explains it.
    pub(crate) fn refused(&self, tid: u32, escape: Escape) {
        if ProcDir::Task(tid, tid)
            .stat()
            .is_ok_and(|stat| !processes::is_thread_exiting(&stat))
        {
            self.unfollowed(tid, escape);
        }
    }

    pub(crate) fn unfollowed(&self, tid: u32, escape: Escape) {
        if self.reported.lock().insert(escape) {
            (self.observer)(Event::Unfollowed {
                program: processes::name(processes::pid_of_thread(tid)),
                escape,
            });
        }
    }
}

/// Dropping it finishes the errand, and lets its suspended call run, unless that has been answered.
pub(crate) struct Errand {
    pub(crate) all: Arc<Errands>,
    number: u64,
    pub(crate) tid: u32,
    caller: Option<Caller>,
}

impl Errand {
    pub(crate) fn answer(&mut self, answer: Answer) {
        self.caller.take().inspect(|caller| caller.answer(answer));
    }

    /// Reports `escape` if the tracer could not attach.
    pub(crate) fn check(&self, attached: &io::Result<()>, escape: Escape) {
        if attached.is_err() {
            self.all.refused(self.tid, escape);
        }
    }
}

impl Drop for Errand {
    fn drop(&mut self) {
        self.answer(Answer::Continue);
        self.all.open.lock().remove(&self.number);
        self.all.finished.notify_all();
    }
}
