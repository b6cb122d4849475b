//! The active faults of a disk.

use std::collections::HashSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use peer_report::facts::disk::loss::PowerLoss;
use peer_report::facts::disk::sync_fault::SyncFault;

use crate::event::{Event, Observer};

/// A limitation of the disk simulation. Each kind is noted at most once on the peer's console.
#[derive(PartialEq, Eq, Hash)]
pub(super) enum SimulationLimit {
    LostTrack,
    Rewrites,
    Ring,
    SyncOutside,
    WriteThrough,
}

/// Flags that other threads read or set without waiting for the controller thread.
#[derive(Debug, Default)]
pub(super) struct Switches {
    pub(super) is_full: AtomicBool,
    /// The number of received calls, other than writes, that the controller thread has not yet
    /// examined.
    pub(super) backlog: AtomicUsize,
    /// True from a power cut until the next start. All syncs block while this is set, so a child
    /// process that briefly outlives the peer cannot make data durable.
    pub(super) is_off: AtomicBool,
    /// Whether a fault is holding or delaying a sync right now.
    pub(super) is_stalled: Arc<AtomicBool>,
}

pub(super) struct Faults {
    observer: Observer,
    pub(super) switches: Arc<Switches>,
    sync: Option<SyncFault>,
    /// The seed with which power losses are torn.
    tear: Option<u64>,
    noted_limits: HashSet<SimulationLimit>,
}

impl Faults {
    pub(super) fn new(observer: Observer) -> Self {
        Self {
            observer,
            switches: Arc::default(),
            sync: None,
            tear: None,
            noted_limits: HashSet::new(),
        }
    }

    pub(super) fn report(&mut self, event: Event) {
        (self.observer)(event);
    }

    pub(super) fn sync(&self) -> Option<SyncFault> {
        if self.switches.is_off.load(Ordering::Acquire) {
            Some(SyncFault::Hold)
        } else {
            self.sync
        }
    }

    pub(super) fn set_sync(&mut self, fault: Option<SyncFault>) {
        self.sync = fault;
        self.report(Event::SyncFault(fault));
    }

    pub(super) fn end_hold(&mut self) {
        if self.sync == Some(SyncFault::Hold) {
            self.set_sync(None);
        }
    }

    pub(super) fn is_full(&self) -> bool {
        self.switches.is_full.load(Ordering::Acquire)
    }

    pub(super) fn set_full(&mut self, is_full: bool) {
        if is_full != self.is_full() {
            self.report(Event::Full(is_full));
            self.switches.is_full.store(is_full, Ordering::Release);
        }
    }

    pub(super) fn tear(&self) -> Option<u64> {
        self.tear
    }

    pub(super) fn set_tear(&mut self, seed: u64) {
        self.tear = Some(seed);
        self.report(Event::Tearing);
    }

    pub(super) fn heal(&mut self) {
        self.tear = None;
        self.heal_io();
    }

    pub(super) fn heal_io(&mut self) {
        self.set_sync(None);
        self.set_full(false);
    }

    /// Reports a power loss. `outside` is a file that the peer has synced outside its directory.
    pub(super) fn lost_power(&mut self, loss: &PowerLoss, outside: Option<PathBuf>) {
        let (is_torn, has_torn) = (loss.seed().is_some(), loss.has_torn());
        self.report(Event::PowerOff {
            summary: loss.summary(),
            is_torn,
            has_torn,
            had_files: loss.had_files(),
        });
        self.not_tested(loss.exempt(), outside);
    }

    /// Reports the files that cannot lose data.
    pub(super) fn not_tested<'a>(
        &mut self,
        exempt: impl IntoIterator<Item = &'a PathBuf>,
        outside: Option<PathBuf>,
    ) {
        let exempt = exempt.into_iter().cloned().map(Event::Exempt);
        outside
            .map(Event::SyncedOutside)
            .into_iter()
            .chain(exempt)
            .for_each(&mut self.observer);
    }

    pub(super) fn power_on(&mut self) {
        self.report(Event::PowerOn);
        self.switches.is_off.store(false, Ordering::Release);
    }

    pub(super) fn note_limit_once(&mut self, remark: SimulationLimit, text: &str) {
        if self.noted_limits.insert(remark) {
            self.report(Event::Note(text.to_owned()));
        }
    }
}
