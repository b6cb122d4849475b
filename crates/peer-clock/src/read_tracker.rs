//! Finds out which faults a process has read.
//!
//! A read causes no event. It only leaves the version of the formula in the shared memory. So the
//! tracker looks there before each change of the formula, and whenever a witness is asked.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use peer_base::util::mutex::Mutex;

use crate::formula::ClockFormula;
use crate::interface::{InjectedFault, ReadWitness};
use crate::os::pages::SharedPages;

pub(crate) struct ReadTracker {
    pub(crate) pages: SharedPages,
    /// The faults in the published formula that are not known to have been read.
    unread: Mutex<Vec<WatchedFault>>,
}

struct WatchedFault {
    fault: InjectedFault,
    /// Shared with the fault's witness.
    is_read: Arc<AtomicBool>,
}

impl ReadTracker {
    pub(crate) fn new(pages: SharedPages) -> Arc<Self> {
        Arc::new(Self {
            pages,
            unread: Mutex::default(),
        })
    }

    /// Publishes a formula, which contains all skips, and the earlier faults for which `stays` is
    /// true.
    pub(crate) fn publish(
        &self,
        make_formula: impl FnOnce() -> ClockFormula,
        stays: impl Fn(&InjectedFault) -> bool,
    ) -> ClockFormula {
        let mut unread = self.unread.lock();
        self.collect_reads(&mut unread);

        let formula = self.pages.publish(make_formula);
        unread.retain(|watched| watched.fault.is_skip() || stays(&watched.fault));
        formula
    }

    /// Watches a fault that has just been published. The result does not keep the shared memory
    /// open.
    pub(crate) fn watch(self: &Arc<Self>, fault: InjectedFault) -> ReadWitness {
        let is_read = Arc::new(AtomicBool::new(false));
        self.unread.lock().push(WatchedFault {
            fault,
            is_read: Arc::clone(&is_read),
        });

        let tracker = Arc::downgrade(self);
        Box::new(move || {
            if let Some(tracker) = tracker.upgrade() {
                tracker.collect_reads(&mut tracker.unread.lock());
            }
            is_read.load(Ordering::Acquire)
        })
    }

    /// Passes the reads so far on to the witnesses, and no later ones.
    pub(crate) fn close(&self) {
        let mut unread = self.unread.lock();
        self.collect_reads(&mut unread);
        unread.clear();
    }

    /// Removes the faults that have been read from `unread`, and tells their witnesses.
    fn collect_reads(&self, unread: &mut Vec<WatchedFault>) {
        // Any read notices a skip. A fault of the wall clock needs a read of a wrong time.
        let was_read = |watched: &mut WatchedFault| {
            if watched.fault.is_skip() {
                self.pages.was_read()
            } else {
                self.pages.was_wrong_time_read()
            }
        };
        for watched in unread.extract_if(.., was_read) {
            watched.is_read.store(true, Ordering::Release);
        }
    }
}
