//! The faults that a disk has at the moment, and how reports show them.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::api::owner::{Owner, PeerEvent};
use crate::diag::fault_band::FaultBand;
use crate::disk::sync_fault::SyncFault;
use crate::util::timeouts::display;

/// A limit of the simulation that the console of a peer mentions once.
#[derive(PartialEq, Eq, Hash)]
pub(super) enum Remark {
    LostTrack,
    Ring,
    SyncOutside,
    WriteThrough,
}

/// What other threads read or set without waiting for the disk.
#[derive(Default)]
pub(super) struct Switches {
    pub(super) is_full: AtomicBool,
    /// From the cut of the power until the next start. A child that outlives its parent for a moment syncs nothing.
    pub(super) is_off: AtomicBool,
}

pub(super) struct Faults {
    peer: String,
    owner: Arc<dyn Owner>,
    pub(super) switches: Arc<Switches>,
    sync: Option<(SyncFault, FaultBand)>,
    full: Option<FaultBand>,
    off: Option<FaultBand>,
    remarked: HashSet<Remark>,
}

impl Faults {
    pub(super) fn new(peer: &str, owner: Arc<dyn Owner>) -> Self {
        let (switches, remarked) = Default::default();
        Self { peer: peer.to_owned(), owner, switches, sync: None, full: None, off: None, remarked }
    }

    pub(super) fn sync(&self) -> Option<SyncFault> {
        let is_off = self.switches.is_off.load(Ordering::Acquire);
        if is_off { Some(SyncFault::Hold) } else { self.sync.as_ref().map(|(fault, _)| *fault) }
    }

    pub(super) fn set_sync(&mut self, fault: Option<SyncFault>) {
        self.sync.take().inspect(|(_, band)| band.end());
        self.sync = fault.map(|fault| match fault {
            SyncFault::Hold => (fault, self.begin("syncs are held")),
            SyncFault::Delay(delay) => (fault, self.begin(&format!("syncs take {}", display(delay)))),
            SyncFault::Fail => (fault, self.begin("syncs fail")),
        });
    }

    pub(super) fn end_hold(&mut self) {
        if matches!(self.sync, Some((SyncFault::Hold, _))) {
            self.set_sync(None);
        }
    }

    pub(super) fn is_full(&self) -> bool {
        self.full.is_some()
    }

    pub(super) fn set_full(&mut self, is_full: bool) {
        self.full.take().inspect(FaultBand::end);
        self.full = is_full.then(|| self.begin("the disk is full"));
        self.switches.is_full.store(is_full, Ordering::Release);
    }

    pub(super) fn heal(&mut self) {
        self.set_sync(None);
        self.set_full(false);
    }

    pub(super) fn lost_power(&mut self, summary: &str) {
        self.off.take().inspect(FaultBand::end);
        self.off = Some(self.begin(&format!("power loss ({summary})")));
    }

    pub(super) fn power_on(&mut self) {
        self.off.take().inspect(FaultBand::end);
        self.switches.is_off.store(false, Ordering::Release);
    }

    pub(super) fn remark(&mut self, remark: Remark, text: &str) {
        if self.remarked.insert(remark) {
            self.owner.event(&self.peer, PeerEvent::Note(text));
        }
    }

    fn begin(&self, text: &str) -> FaultBand {
        let band = FaultBand::begin(format!("{}: {text}", self.peer), vec![self.peer.clone()]);
        self.owner.event(&self.peer, PeerEvent::Band(&band));
        band
    }
}
