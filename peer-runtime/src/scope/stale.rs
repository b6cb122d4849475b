//! The linked peers that have ended with their `#[peer_test]`, although a handle to them is still in use, as in a static.

use std::sync::Weak;

use super::handle::Scope;
use crate::diag::reason::Reason;
use crate::diag::state::PeerState;
use crate::origin::Handle;
use crate::util::mutex::Mutex;

/// Each such peer, and a line about it.
static STALE: Mutex<Vec<(Weak<Handle>, String)>> = Mutex::new(Vec::new());

impl Scope {
    /// Records the peers that the end of this scope has stopped, and to which a handle still exists.
    pub(crate) fn note_stale_handles(&self) {
        for peer in self.0.peers.held() {
            if peer.current().life.state() == PeerState::Down(Reason::ScopeEnded) {
                let line = format!(
                    "`{}` ended with test `{}`, but a handle to it still exists; start a server that tests share with \
                    `peer::start`",
                    peer.name(),
                    self.name()
                );
                STALE.lock().push((peer.weak(), line));
            }
        }
    }
}

/// A line for each of these peers that still has a handle.
pub(crate) fn stale_handles() -> Vec<String> {
    let mut stale = STALE.lock();
    stale.retain(|(handle, _)| handle.strong_count() > 0);
    stale.iter().map(|(_, line)| line.clone()).collect()
}
