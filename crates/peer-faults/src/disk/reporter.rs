//! Turns the events of a disk into the caveats, the notes and the timeline of a report.

use std::sync::Arc;

use peer_base::diag::node_id::NodeId;
use peer_base::util::timeouts::display;
use peer_disk::Event;
use peer_report::facts::disk::sync_fault::SyncFault;
use peer_runtime::verdicts::caveat::{Caveat, Doubt};
use peer_runtime::verdicts::fault_band::FaultBand;
use peer_runtime::verdicts::owner::{Owner, PeerEvent};

const FULL: &str = "the disk is full";

pub(super) struct Reporter {
    peer: String,
    /// The peer's display name: its label if it has one, otherwise its name.
    shown: String,
    owner: Arc<dyn Owner>,
    sync: Option<(SyncFault, FaultBand)>,
    full: Option<FaultBand>,
    off: Option<FaultBand>,
    /// Warnings that a fault has had no effect. `no_sync` is withdrawn when the fault affects a
    /// sync, `no_write` when a write is refused, `no_file` when a power loss finds a file, and
    /// `no_tear` when a torn power loss finds an unsynced change.
    no_sync: Option<Caveat>,
    no_write: Option<Caveat>,
    no_file: Option<Caveat>,
    no_tear: Option<Caveat>,
}

impl Reporter {
    pub(super) fn new(peer: &NodeId, owner: Arc<dyn Owner>) -> Self {
        let (sync, full, off, no_sync, no_write, no_file, no_tear) = Default::default();
        let (peer, shown) = (peer.name.to_string(), peer.shown().to_owned());
        Self {
            peer,
            shown,
            owner,
            sync,
            full,
            off,
            no_sync,
            no_write,
            no_file,
            no_tear,
        }
    }

    pub(super) fn report(&mut self, event: Event) {
        let node = || self.peer.clone();
        match event {
            Event::SyncFault(fault) => self.set_sync(fault),
            Event::MetSync => drop(self.no_sync.take().inspect(Caveat::withdraw)),
            Event::Full(is_full) => {
                self.full.take().inspect(FaultBand::end);
                self.full = is_full.then(|| self.begin(FULL));
                self.no_write =
                    is_full.then(|| self.raise(Doubt::NoWrite(format!("{}: {FULL}", self.peer))));
            }
            Event::RefusedWrite => drop(self.no_write.take().inspect(Caveat::withdraw)),
            Event::Tearing => self.expect_tear(),
            Event::PowerOff {
                summary,
                is_torn,
                has_torn,
                had_files,
            } => {
                self.off.take().inspect(FaultBand::end);
                self.off = Some(self.begin(&format!("power loss ({summary})")));
                if is_torn {
                    self.expect_tear();
                }
                self.no_tear
                    .iter()
                    .filter(|_| has_torn)
                    .for_each(Caveat::withdraw);
                // Keep one warning for all power losses, and withdraw it permanently once any power
                // loss finds files in the directory. It is normal for some power losses to happen
                // before the peer has written anything.
                let no_file = self
                    .no_file
                    .take()
                    .unwrap_or_else(|| self.raise(Doubt::NoFile(self.peer.clone())));
                if had_files {
                    no_file.withdraw();
                }
                self.no_file = Some(no_file);
            }
            Event::PowerOn => drop(self.off.take().inspect(FaultBand::end)),
            Event::SyncedOutside(path) => {
                drop(self.raise(Doubt::FileOutside { node: node(), path }))
            }
            Event::Exempt(path) => drop(self.raise(Doubt::ExemptFile { node: node(), path })),
            Event::SparedPages(path) => drop(self.raise(Doubt::SparedPages { node: node(), path })),
            Event::Note(text) => self.owner.event(&self.peer, PeerEvent::Note(&text)),
        }
    }

    fn set_sync(&mut self, fault: Option<SyncFault>) {
        let before = self
            .sync
            .take()
            .inspect(|(_, band)| band.end())
            .map(|(fault, _)| fault);
        let text = fault.map(|fault| match fault {
            SyncFault::Hold => "syncs are held".to_owned(),
            SyncFault::Delay(delay) => format!("syncs take {}", display(delay)),
            SyncFault::Fail => "syncs fail".to_owned(),
            SyncFault::DropPages => "syncs fail and drop their pages".to_owned(),
        });
        self.sync = fault.zip(text.as_deref().map(|text| self.begin(text)));
        // If this fault is already active, do not raise a second caveat for it.
        if fault != before {
            self.no_sync = text.map(|fault| {
                self.raise(Doubt::NoSync {
                    node: self.peer.clone(),
                    fault,
                })
            });
        }
    }

    fn expect_tear(&mut self) {
        if self.no_tear.is_none() {
            self.no_tear = Some(self.raise(Doubt::NoTear(self.peer.clone())));
        }
    }

    fn raise(&self, doubt: Doubt) -> Caveat {
        let caveat = Caveat::new(doubt);
        self.owner
            .event(&self.peer, PeerEvent::Caveat(caveat.clone()));
        caveat
    }

    fn begin(&self, text: &str) -> FaultBand {
        let band = FaultBand::begin(format!("{}: {text}", self.shown), vec![self.peer.clone()]);
        self.owner.event(&self.peer, PeerEvent::Band(&band));
        band
    }
}
