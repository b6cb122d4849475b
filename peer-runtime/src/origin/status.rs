//! How far the life of a peer has got.

use crate::diag::reason::Reason;
use crate::diag::state::PeerState;

#[derive(Debug)]
pub(super) struct Status {
    pub(super) state: PeerState,
    /// It is a node with the option `ready`, and has neither reported its start nor become ready.
    pub(super) awaits_both: bool,
    /// It is being stopped.
    pub(super) ending: bool,
    /// Whether it is down, and `PeerDown::Continue` lets `stop` succeed once.
    pub(super) kept: bool,
}

impl Status {
    /// Why there is no process to end, if so. The reason is set if the peer is down.
    pub(super) fn no_process(&self) -> Option<(Option<Reason>, String)> {
        match &self.state {
            PeerState::Down(reason) => Some((Some(reason.clone()), format!("the node is already down: {reason}"))),
            _ if self.ending => {
                Some((None, "the node is already stopping; `gone()` waits until it is down".to_owned()))
            }
            _ => None,
        }
    }
}
