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
    entries: Mutex<Vec<Entry>>,
    /// How many starts and restarts are in progress.
    starting: watch::Sender<usize>,
    has_ended: watch::Sender<bool>,
}

/// A peer that was started.
struct Entry {
    peer: Peer,
    is_linked: bool,
    /// Whether the end of the scope leaves it running.
    survives: bool,
}

impl Entry {
    /// Whether code outside the scope has a handle to the peer.
    fn is_held(&self) -> bool {
        self.peer.weak().strong_count() > 1
    }

    fn process(&self) -> Process {
        Process { current: self.peer.current(), is_linked: self.is_linked, is_held: self.is_held() }
    }
}

/// The current process of a peer that survives its scope.
pub(super) struct Process {
    pub(super) current: Arc<Incarnation>,
    pub(super) is_linked: bool,
    /// Whether code outside the scope has a handle to the peer.
    pub(super) is_held: bool,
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

    /// Adds a peer, unless `check` finds that the scope has ended. One that survives the scope can still restart then.
    pub(super) fn add(
        &self,
        peer: &Peer,
        linked: bool,
        check: impl FnOnce() -> Result<(), Error>,
    ) -> Result<(), Error> {
        let mut entries = self.entries.lock();
        let known = entries.iter().find(|known| known.peer.is(peer));
        // Under the lock: either the end of the scope finds the peer, or this check finds that the scope has ended.
        if !known.is_some_and(|known| known.survives) {
            check()?;
        }
        if known.is_some() {
            return Ok(());
        }
        let down = |entry: &Entry| entry.peer.current().life.is_down();
        if entries.iter().filter(|entry| down(entry)).count() > REMEMBERED
            && let Some(oldest) = entries.iter().position(down)
        {
            let forgotten = entries.remove(oldest).peer;
            if let Some(stay) = forgotten.current().identity.stay() {
                io_thread::spawn(stay.leave());
            }
        }
        entries.push(Entry { peer: peer.clone(), is_linked: linked, survives: !linked });
        Ok(())
    }

    /// Completes when the scope ends. Never completes for a peer that has survived that end, and restarts.
    pub(super) fn until_ended(&self) -> impl Future<Output = ()> + Send + use<> {
        let mut has_ended = self.has_ended.subscribe();
        let is_survivor = *has_ended.borrow() && !self.survivors().is_empty();
        async move { if is_survivor { std::future::pending().await } else { io_thread::is_set(&mut has_ended).await } }
    }

    /// Lets the linked peers survive to which a handle still exists, and returns them.
    pub(super) fn spare_held(&self) -> Vec<Arc<Incarnation>> {
        let mut entries = self.entries.lock();
        let held = entries.iter_mut().filter(|entry| !entry.survives && entry.is_held());
        held.map(|entry| {
            entry.survives = true;
            entry.peer.current()
        })
        .collect()
    }

    /// The peers to which a handle exists outside the scope.
    pub(super) fn held(&self) -> Vec<Peer> {
        self.entries.lock().iter().filter(|entry| entry.is_held()).map(|entry| entry.peer.clone()).collect()
    }

    /// The peers that survive the scope.
    pub(super) fn survivors(&self) -> Vec<Process> {
        self.entries.lock().iter().filter(|entry| entry.survives).map(Entry::process).collect()
    }

    pub(super) fn processes(&self) -> Vec<Process> {
        self.entries.lock().iter().map(Entry::process).collect()
    }

    /// Ends the scope with `close`, and returns the peers that end with it and the others.
    pub(super) fn close(&self, close: impl FnOnce()) -> (Vec<Peer>, Vec<Peer>) {
        let entries = self.entries.lock();
        close();
        self.has_ended.send_replace(true);
        let peers = |survives| entries.iter().filter(move |it| it.survives == survives).map(|it| it.peer.clone());
        (peers(false).collect(), peers(true).collect())
    }

    /// Drops the peers, except the survivors for which `keeps` returns true.
    pub(super) fn clear(&self, keeps: impl Fn(&Process) -> bool) {
        self.entries.lock().retain(|entry| entry.survives && keeps(&entry.process()));
    }

    /// The nodes of a test by rank, and then the other peers in the order of their starts.
    pub(super) fn snapshots(&self) -> Vec<Snapshot> {
        let mut all: Vec<_> = self.entries.lock().iter().map(|entry| Snapshot::of(&entry.peer.current())).collect();
        // Labels differ only in their numbers, and a shorter number is smaller.
        all.sort_by_key(|peer| peer.id().label.map_or((usize::MAX, None), |label| (label.len(), Some(label))));
        all
    }

    pub(super) fn all(&self) -> Vec<Peer> {
        self.entries.lock().iter().map(|entry| entry.peer.clone()).collect()
    }

    /// The stays of its peers on other hosts.
    pub(super) fn stays(&self) -> Vec<Stay> {
        self.entries.lock().iter().filter_map(|entry| entry.peer.current().identity.stay()).collect()
    }

    /// The linked peers that are not down.
    pub(super) fn linked(&self) -> Vec<Arc<Incarnation>> {
        let is_up = |peer: &Arc<Incarnation>| !peer.life.is_down();
        self.entries
            .lock()
            .iter()
            .filter(|entry| entry.is_linked)
            .map(|entry| entry.peer.current())
            .filter(is_up)
            .collect()
    }

    /// The linked peers that had begun to end by themselves. Asks them at once, and completes when their processes have exited.
    pub(super) fn ending(&self) -> impl Future<Output = Vec<Arc<Incarnation>>> + Send + use<> {
        let asked: Vec<_> = self.linked().into_iter().map(|peer| (peer.life.confirm(), peer)).collect();
        async {
            let mut ending = Vec::new();
            for (is_running, peer) in asked {
                ending.extend((!is_running.await).then_some(peer));
            }
            ending
        }
    }

    /// The nodes that can be called and are not down.
    pub(super) fn nodes(&self) -> Vec<Arc<Incarnation>> {
        let is_up = |peer: &Arc<Incarnation>| peer.identity.kind.dialect().is_some() && !peer.life.is_down();
        self.entries.lock().iter().map(|entry| entry.peer.current()).filter(is_up).collect()
    }
}
