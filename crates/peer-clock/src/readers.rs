//! Finds out which faults a process has read. A read causes no event: it only leaves its version in
//! the shared memory.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use peer_base::util::mutex::Mutex;

use crate::formula::Formula;
use crate::interface::{Injected, Witness};
use crate::os::page::Pages;

pub(crate) struct Readers {
    pub(crate) pages: Pages,
    /// The faults in the published formula that are not known to have been read.
    unread: Mutex<Vec<(Injected, Arc<AtomicBool>)>>,
}

impl Readers {
    pub(crate) fn new(pages: Pages) -> Arc<Self> {
        Arc::new(Self {
            pages,
            unread: Mutex::default(),
        })
    }

    /// Publishes a formula, which contains all skips, and the earlier faults for which `stays` is
    /// true.
    pub(crate) fn publish(
        &self,
        make: impl FnOnce() -> Formula,
        stays: impl Fn(&Injected) -> bool,
    ) -> Formula {
        let mut unread = self.unread.lock();
        self.collect(&mut unread);
        let formula = self.pages.publish(make);
        unread.retain(|(fault, _)| fault.is_skip() || stays(fault));
        formula
    }

    /// Watches a fault that has just been published. The result does not keep the shared memory
    /// open.
    pub(crate) fn watch(self: &Arc<Self>, fault: Injected) -> Witness {
        let (readers, is_read) = (Arc::downgrade(self), Arc::<AtomicBool>::default());
        self.unread.lock().push((fault, Arc::clone(&is_read)));
        Box::new(move || {
            readers
                .upgrade()
                .inspect(|readers| readers.collect(&mut readers.unread.lock()));
            is_read.load(Ordering::Acquire)
        })
    }

    /// Passes the reads so far on to the witnesses, and no later ones.
    pub(crate) fn close(&self) {
        let mut unread = self.unread.lock();
        self.collect(&mut unread);
        unread.clear();
    }

    fn collect(&self, unread: &mut Vec<(Injected, Arc<AtomicBool>)>) {
        let read = unread.extract_if(.., |(fault, _)| self.pages.was_read(!fault.is_skip()));
        read.for_each(|(_, is_read)| is_read.store(true, Ordering::Release));
    }
}
