//! The active faults of a disk, and their descriptions in reports.

use std::collections::HashSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use peer_base::diag::node_id::NodeId;
use peer_base::util::timeouts::display;

use crate::api::owner::{Owner, PeerEvent};
use crate::diag::caveat::{Caveat, Doubt};
use crate::diag::fault_band::FaultBand;
use crate::disk::loss::PowerLoss;
use crate::disk::sync_fault::SyncFault;

const FULL: &str = "the disk is full";

/// A limitation of the disk simulation. Each kind is noted at most once on the peer's console.
#[derive(PartialEq, Eq, Hash)]
pub(super) enum Remark {
    LostTrack,
    Rewrites,
    Ring,
    SyncOutside,
    WriteThrough,
}

/// Flags that other threads read or set without waiting for the controller thread.
#[derive(Default)]
pub(super) struct Switches {
    pub(super) is_full: AtomicBool,
    /// The number of received calls, other than writes, that the controller thread has not yet examined.
    pub(super) backlog: AtomicUsize,
    /// True from a power cut until the next start. All syncs block while this is set, so a child process that briefly
    /// outlives the peer cannot make data durable.
    pub(super) is_off: AtomicBool,
    /// Whether a fault is holding or delaying a sync right now.
    pub(super) is_stalled: Arc<AtomicBool>,
}

pub(super) struct Faults {
    peer: String,
    /// The peer's display name: its label if it has one, otherwise its name.
    shown: String,
    owner: Arc<dyn Owner>,
    pub(super) switches: Arc<Switches>,
    sync: Option<(SyncFault, FaultBand)>,
    full: Option<FaultBand>,
    off: Option<FaultBand>,
    /// The seed with which power losses are torn.
    tear: Option<u64>,
    remarked: HashSet<Remark>,
    /// Warnings that a fault has had no effect. `no_sync` is withdrawn when the fault affects a sync, `no_write` when a
    /// write is refused, `no_file` when a power loss finds a file, and `no_tear` when a torn power loss finds an
    /// unsynced change.
    no_sync: Option<Caveat>,
    no_write: Option<Caveat>,
    no_file: Option<Caveat>,
    no_tear: Option<Caveat>,
}

impl Faults {
    pub(super) fn new(peer: &NodeId, owner: Arc<dyn Owner>) -> Self {
        let (switches, remarked, no_sync, no_write, no_file) = Default::default();
        Self {
            peer: peer.name.to_string(),
            shown: peer.shown().to_owned(),
            owner,
            switches,
            sync: None,
            full: None,
            off: None,
            tear: None,
            no_tear: None,
            remarked,
            no_sync,
            no_write,
            no_file,
        }
    }

    pub(super) fn sync(&self) -> Option<SyncFault> {
        let is_off = self.switches.is_off.load(Ordering::Acquire);
        if is_off { Some(SyncFault::Hold) } else { self.sync.as_ref().map(|(fault, _)| *fault) }
    }

    pub(super) fn set_sync(&mut self, fault: Option<SyncFault>) {
        let before = self.sync.take().inspect(|(_, band)| band.end()).map(|(fault, _)| fault);
        let text = fault.map(|fault| match fault {
            SyncFault::Hold => "syncs are held".to_owned(),
            SyncFault::Delay(delay) => format!("syncs take {}", display(delay)),
            SyncFault::Fail => "syncs fail".to_owned(),
            SyncFault::DropPages => "syncs fail and drop their pages".to_owned(),
        });
        self.sync = fault.zip(text.as_deref().map(|text| self.begin(text)));
        // If this fault is already active, do not raise a second caveat for it.
        if fault != before {
            self.no_sync = text.map(|text| self.raise(Doubt::NoSync(format!("{}: {text}", self.peer))));
        }
    }

    pub(super) fn met_sync(&mut self) {
        self.no_sync.take().inspect(Caveat::withdraw);
    }

    pub(super) fn refused_write(&mut self) {
        self.no_write.take().inspect(Caveat::withdraw);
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
        if is_full == self.is_full() {
            return;
        }
        self.full.take().inspect(FaultBand::end);
        self.full = is_full.then(|| self.begin(FULL));
        self.no_write = is_full.then(|| self.raise(Doubt::NoWrite(format!("{}: {FULL}", self.peer))));
        self.switches.is_full.store(is_full, Ordering::Release);
    }

    pub(super) fn tear(&self) -> Option<u64> {
        self.tear
    }

    pub(super) fn set_tear(&mut self, seed: u64) {
        self.tear = Some(seed);
        self.expect_tear();
    }

    fn expect_tear(&mut self) {
        if self.no_tear.is_none() {
            self.no_tear = Some(self.raise(Doubt::NoTear(self.peer.clone())));
        }
    }

    pub(super) fn heal(&mut self) {
        self.tear = None;
        self.heal_io();
    }

    pub(super) fn heal_io(&mut self) {
        self.set_sync(None);
        self.set_full(false);
    }

    /// Records a power loss for the report. `outside` is a file that the peer has synced outside its directory.
    pub(super) fn lost_power(&mut self, loss: &PowerLoss, outside: Option<PathBuf>) {
        self.off.take().inspect(FaultBand::end);
        self.off = Some(self.begin(&format!("power loss ({})", loss.summary())));
        if loss.seed().is_some() {
            self.expect_tear();
        }
        self.no_tear.iter().filter(|_| loss.has_torn()).for_each(Caveat::withdraw);
        // Keep one warning for all power losses, and withdraw it permanently once any power loss finds files in the
        // directory. It is normal for some power losses to happen before the peer has written anything.
        let no_file = self.no_file.take().unwrap_or_else(|| self.raise(Doubt::NoFile(self.peer.clone())));
        if loss.had_files() {
            no_file.withdraw();
        }
        self.no_file = Some(no_file);
        self.not_tested(loss.exempt(), outside);
    }

    /// Warns about the files that cannot lose data.
    pub(super) fn not_tested<'a>(&self, exempt: impl IntoIterator<Item = &'a PathBuf>, outside: Option<PathBuf>) {
        let node = || self.peer.clone();
        let exempt = exempt.into_iter().map(|path| Doubt::ExemptFile { node: node(), path: path.clone() });
        for doubt in outside.map(|path| Doubt::FileOutside { node: node(), path }).into_iter().chain(exempt) {
            self.raise(doubt);
        }
    }

    /// Warns that a shift of this file's data has saved pages that a failed sync should have dropped.
    pub(super) fn spared_pages(&self, path: PathBuf) {
        self.raise(Doubt::SparedPages { node: self.peer.clone(), path });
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

    fn raise(&self, doubt: Doubt) -> Caveat {
        let caveat = Caveat::new(doubt);
        self.owner.event(&self.peer, PeerEvent::Caveat(caveat.clone()));
        caveat
    }

    fn begin(&self, text: &str) -> FaultBand {
        let band = FaultBand::begin(format!("{}: {text}", self.shown), vec![self.peer.clone()]);
        self.owner.event(&self.peer, PeerEvent::Band(&band));
        band
    }
}
