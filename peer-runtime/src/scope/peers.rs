//! The peers of a scope, and the starts in progress.

use std::sync::Arc;

use tokio::sync::watch;

use crate::diag::error::Error;
use crate::origin::{Incarnation, Peer, Snapshot};
use crate::process::host::Stay;
use crate::util::io_thread;
use crate::util::mutex::Mutex;

/// How many peers that are down are kept for a report.
const REMEMBERED: usize = 64;

pub(super) struct Peers {
    /// Every peer that was started, and whether it is linked.
    entries: Mutex<Vec<(Peer, bool)>>,
    /// How many starts and restarts are in progress.
    starting: watch::Sender<usize>,
    has_ended: watch::Sender<bool>,
}

impl Default for Peers {
    fn default() -> Self {
        Self { entries: Mutex::default(), starting: watch::channel(0).0, has_ended: watch::channel(false).0 }
    }
}

struct Starting(Arc<Peers>);

impl Drop for Starting {
    fn drop(&mut self) {
        self.0.starting.send_modify(|count| *count -= 1);
    }
}

impl Peers {
    pub(super) fn starting(self: &Arc<Self>) -> impl Send + use<> {
        self.starting.send_modify(|count| *count += 1);
        Starting(Arc::clone(self))
    }

    pub(super) async fn started(&self) {
        // Fails only without a sender, which `self` has.
        let _ = self.starting.subscribe().wait_for(|count| *count == 0).await;
    }

    /// Adds a peer, unless `check` finds that the scope has ended.
    pub(super) fn add(
        &self,
        peer: &Peer,
        linked: bool,
        check: impl FnOnce() -> Result<(), Error>,
    ) -> Result<(), Error> {
        let mut entries = self.entries.lock();
        // Under the lock: either the end of the scope finds the peer, or this check finds that the scope has ended.
        check()?;
        if entries.iter().any(|(known, _)| known.is(peer)) {
            return Ok(());
        }
        let down = |(peer, _): &(Peer, bool)| peer.current().life.is_down();
        if entries.iter().filter(|entry| down(entry)).count() > REMEMBERED
            && let Some(oldest) = entries.iter().position(down)
        {
            let (forgotten, _) = entries.remove(oldest);
            if let Some(stay) = forgotten.current().identity.stay() {
                io_thread::spawn(stay.leave());
            }
        }
        entries.push((peer.clone(), linked));
        Ok(())
    }

    /// Completes when the scope ends.
    pub(super) fn until_ended(&self) -> impl Future<Output = ()> + Send + use<> {
        let mut has_ended = self.has_ended.subscribe();
        async move { io_thread::is_set(&mut has_ended).await }
    }

    /// Ends the scope with `close`, and returns the linked peers and the others.
    pub(super) fn close(&self, close: impl FnOnce()) -> (Vec<Peer>, Vec<Peer>) {
        let entries = self.entries.lock();
        close();
        self.has_ended.send_replace(true);
        let (linked, others): (Vec<_>, Vec<_>) = entries.iter().cloned().partition(|(_, linked)| *linked);
        let peers = |entries: Vec<(Peer, bool)>| entries.into_iter().map(|(peer, _)| peer).collect();
        (peers(linked), peers(others))
    }

    pub(super) fn clear(&self) {
        self.entries.lock().clear();
    }

    pub(super) fn snapshots(&self) -> Vec<Snapshot> {
        self.entries.lock().iter().map(|(peer, _)| Snapshot::of(&peer.current())).collect()
    }

    pub(super) fn all(&self) -> Vec<Peer> {
        self.entries.lock().iter().map(|(peer, _)| peer.clone()).collect()
    }

    /// The stays of its peers on other hosts.
    pub(super) fn stays(&self) -> Vec<Stay> {
        self.entries.lock().iter().filter_map(|(peer, _)| peer.current().identity.stay()).collect()
    }

    /// The linked peers that are not down.
    pub(super) fn linked(&self) -> Vec<Arc<Incarnation>> {
        let is_up = |peer: &Arc<Incarnation>| !peer.life.is_down();
        self.entries.lock().iter().filter(|(_, linked)| *linked).map(|(peer, _)| peer.current()).filter(is_up).collect()
    }

    /// The linked peers that had begun to end by themselves. Waits until their processes have exited.
    pub(super) async fn ending(&self) -> Vec<Arc<Incarnation>> {
        let asked: Vec<_> = self.linked().into_iter().map(|peer| (peer.life.confirm(), peer)).collect();
        let mut ending = Vec::new();
        for (is_running, peer) in asked {
            ending.extend((!is_running.await).then_some(peer));
        }
        ending
    }

    /// The nodes that can be called and are not down.
    pub(super) fn nodes(&self) -> Vec<Arc<Incarnation>> {
        let is_up = |peer: &Arc<Incarnation>| peer.identity.kind.dialect().is_some() && !peer.life.is_down();
        self.entries.lock().iter().map(|(peer, _)| peer.current()).filter(is_up).collect()
    }
}
