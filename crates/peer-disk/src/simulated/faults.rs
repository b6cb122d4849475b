//! The active faults of a disk, and the events that report them to the disk's owner.

use std::collections::HashSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use peer_report::facts::disk::loss::PowerLoss;
use peer_report::facts::disk::sync_fault::SyncFault;

use crate::event::{DiskEvent, Observer};

/// A limitation of the disk simulation. Each kind is noted at most once on the peer's console.
#[derive(PartialEq, Eq, Hash)]
pub(super) enum SimulationLimit {
    /// After an error, the disk cannot tell what the peer has synced.
    LostTrack,
    /// The disk cannot see that the peer writes a dropped page again with the same bytes.
    UnseenRewrites,
    /// The disk refuses io_uring.
    IoUring,
    /// The peer syncs a file outside its directory.
    SyncOutside,
    /// The peer has a file with synchronous writes.
    WriteThrough,
}

/// The state that other threads read or set without waiting for the controller thread.
#[derive(Debug, Default)]
pub(super) struct SharedState {
    pub(super) is_full: AtomicBool,
    /// The number of received calls, other than writes, that the controller thread has not yet
    /// examined.
    pub(super) unexamined_calls: AtomicUsize,
    /// True from a power cut until the next start. All syncs block while this is set, so a child
    /// process that briefly outlives the peer cannot make data durable.
    pub(super) is_power_off: AtomicBool,
    /// Whether a fault is holding or delaying a sync right now.
    pub(super) is_stalled: Arc<AtomicBool>,
}

pub(super) struct Faults {
    observer: Observer,
    pub(super) shared: Arc<SharedState>,
    /// The fault that the test has injected. See also [`Self::active_sync_fault`].
    sync_fault: Option<SyncFault>,
    /// The seed with which power losses are torn.
    tear_seed: Option<u64>,
    noted_limits: HashSet<SimulationLimit>,
}

impl Faults {
    pub(super) fn new(observer: Observer) -> Self {
        Self {
            observer,
            shared: Arc::default(),
            sync_fault: None,
            tear_seed: None,
            noted_limits: HashSet::new(),
        }
    }

    pub(super) fn report(&mut self, event: DiskEvent) {
        (self.observer)(event);
    }

    /// Returns the fault that applies to syncs now. While the power is off, all syncs are held.
    pub(super) fn active_sync_fault(&self) -> Option<SyncFault> {
        if self.is_power_off() {
            Some(SyncFault::Hold)
        } else {
            self.sync_fault
        }
    }

    pub(super) fn set_sync_fault(&mut self, fault: Option<SyncFault>) {
        self.sync_fault = fault;
        self.report(DiskEvent::SyncFault(fault));
    }

    /// Ends `SyncFault::Hold`, but no other fault.
    pub(super) fn end_hold(&mut self) {
        if self.sync_fault == Some(SyncFault::Hold) {
            self.set_sync_fault(None);
        }
    }

    pub(super) fn is_full(&self) -> bool {
        self.shared.is_full.load(Ordering::Acquire)
    }

    pub(super) fn set_full(&mut self, is_full: bool) {
        if is_full != self.is_full() {
            self.report(DiskEvent::Full(is_full));
            self.shared.is_full.store(is_full, Ordering::Release);
        }
    }

    pub(super) fn tear_seed(&self) -> Option<u64> {
        self.tear_seed
    }

    pub(super) fn set_tear_seed(&mut self, seed: u64) {
        self.tear_seed = Some(seed);
        self.report(DiskEvent::Tearing);
    }

    /// Ends all faults.
    pub(super) fn heal(&mut self) {
        self.tear_seed = None;
        self.heal_io();
    }

    /// Ends the faults of syncs and writes. Power losses stay torn.
    pub(super) fn heal_io(&mut self) {
        self.set_sync_fault(None);
        self.set_full(false);
    }

    pub(super) fn is_power_off(&self) -> bool {
        self.shared.is_power_off.load(Ordering::Acquire)
    }

    pub(super) fn power_on(&mut self) {
        self.report(DiskEvent::PowerOn);
        self.shared.is_power_off.store(false, Ordering::Release);
    }

    /// Reports a power loss, and the files that it has not tested. `synced_outside` is a file that
    /// the peer has synced outside its directory.
    pub(super) fn report_power_loss(&mut self, loss: &PowerLoss, synced_outside: Option<PathBuf>) {
        self.report(DiskEvent::PowerOff {
            summary: loss.summary(),
            is_torn: loss.seed().is_some(),
            has_torn: loss.has_torn(),
            had_files: loss.had_files(),
        });
        self.report_untested_files(loss.exempt(), synced_outside);
    }

    /// Reports the files that cannot lose data.
    pub(super) fn report_untested_files<'a>(
        &mut self,
        exempt_paths: impl IntoIterator<Item = &'a PathBuf>,
        synced_outside: Option<PathBuf>,
    ) {
        if let Some(path) = synced_outside {
            self.report(DiskEvent::SyncedOutside(path));
        }
        for path in exempt_paths {
            self.report(DiskEvent::Exempt(path.clone()));
        }
    }

    pub(super) fn note_limit_once(&mut self, limit: SimulationLimit, text: &str) {
        let is_new = self.noted_limits.insert(limit);
        if is_new {
            self.report(DiskEvent::Note(text.to_owned()));
        }
    }
}
