//! Turns the events of a disk into the caveats, the notes and the timeline of a report.

use std::sync::Arc;

use peer_base::diag::node_id::NodeId;
use peer_base::util::timeouts::format_duration;
use peer_disk::Event;
use peer_report::facts::disk::sync_fault::SyncFault;
use peer_runtime::verdicts::fault_band::FaultBand;
use peer_runtime::verdicts::owner::{PeerEvent, PeerOwner};
use peer_runtime::verdicts::pending_warning::{PendingWarning, WarningMessage};

const FULL: &str = "the disk is full";

pub(super) struct Reporter {
    peer: String,
    /// The peer's display name: its label if it has one, otherwise its name.
    shown: String,
    owner: Arc<dyn PeerOwner>,
    sync: Option<(SyncFault, FaultBand)>,
    full: Option<FaultBand>,
    off: Option<FaultBand>,
    /// Warnings that a fault has had no effect. `no_sync` is withdrawn when the fault affects a
    /// sync, `no_write` when a write is refused, `no_file` when a power loss finds a file, and
    /// `no_tear` when a torn power loss finds an unsynced change.
    no_sync: Option<PendingWarning>,
    no_write: Option<PendingWarning>,
    no_file: Option<PendingWarning>,
    no_tear: Option<PendingWarning>,
}

impl Reporter {
    pub(super) fn new(peer: &NodeId, owner: Arc<dyn PeerOwner>) -> Self {
        let (sync, full, off, no_sync, no_write, no_file, no_tear) = Default::default();
        let (peer, shown) = (peer.name.to_string(), peer.display_name().to_owned());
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
            Event::MetSync => drop(self.no_sync.take().inspect(PendingWarning::withdraw)),
            Event::Full(is_full) => {
                self.full.take().inspect(FaultBand::end);
                self.full = is_full.then(|| self.begin(FULL));
                self.no_write = is_full
                    .then(|| self.raise(WarningMessage::NoWrite(format!("{}: {FULL}", self.peer))));
            }
            Event::RefusedWrite => drop(self.no_write.take().inspect(PendingWarning::withdraw)),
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
                    .for_each(PendingWarning::withdraw);
                // Keep one warning for all power losses, and withdraw it permanently once any power
                // loss finds files in the directory. It is normal for some power losses to happen
                // before the peer has written anything.
                let no_file = self
                    .no_file
                    .take()
                    .unwrap_or_else(|| self.raise(WarningMessage::NoFile(self.peer.clone())));
                if had_files {
                    no_file.withdraw();
                }
                self.no_file = Some(no_file);
            }
            Event::PowerOn => drop(self.off.take().inspect(FaultBand::end)),
            Event::SyncedOutside(path) => {
                drop(self.raise(WarningMessage::FileOutside { node: node(), path }))
            }
            Event::Exempt(path) => {
                drop(self.raise(WarningMessage::ExemptFile { node: node(), path }))
            }
            Event::SparedPages(path) => {
                drop(self.raise(WarningMessage::SparedPages { node: node(), path }))
            }
            Event::Note(text) => self.owner.on_event(&self.peer, PeerEvent::Note(&text)),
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
            SyncFault::Delay(delay) => format!("syncs take {}", format_duration(delay)),
            SyncFault::Fail => "syncs fail".to_owned(),
            SyncFault::DropPages => "syncs fail and drop their pages".to_owned(),
        });
        self.sync = fault.zip(text.as_deref().map(|text| self.begin(text)));
        // If this fault is already active, do not raise a second caveat for it.
        if fault != before {
            self.no_sync = text.map(|fault| {
                self.raise(WarningMessage::NoSync {
                    node: self.peer.clone(),
                    fault,
                })
            });
        }
    }

    fn expect_tear(&mut self) {
        if self.no_tear.is_none() {
            self.no_tear = Some(self.raise(WarningMessage::NoTear(self.peer.clone())));
        }
    }

    fn raise(&self, doubt: WarningMessage) -> PendingWarning {
        let caveat = PendingWarning::new(doubt);
        self.owner
            .on_event(&self.peer, PeerEvent::PendingWarning(caveat.clone()));
        caveat
    }

    fn begin(&self, text: &str) -> FaultBand {
        let band = FaultBand::begin(format!("{}: {text}", self.shown), vec![self.peer.clone()]);
        self.owner.on_event(&self.peer, PeerEvent::FaultBand(&band));
        band
    }
}
