//! Asks a process to stop, as specified by the peer's option `shutdown`.

use peer_node::protocol::wire::message::{self, ToPeer};

use super::backtraces;
use super::incarnation::Incarnation;
use crate::api::options::{Shutdown, Signal};
use crate::api::owner::PeerEvent;
use crate::diag::caveat::{Caveat, Doubt, Escalation};

/// Asks the process to stop. Returns whether the request could be sent.
pub(super) async fn ask(peer: &Incarnation) -> bool {
    // Resume the node first, because a paused node cannot act on the request.
    peer.undo_pause().await;
    backtraces::fetch_all(peer).await;
    let by_signal = |signal: Signal| {
        peer.console.note(&format!("sent {signal} to stop it"));
        peer.process.signal(peer.identity.os_pid(), signal);
        true
    };
    match (peer.identity.options.shutdown, peer.identity.kind.dialect()) {
        (Shutdown::Close, _) => {
            peer.link.outbox.close();
            true
        }
        (Shutdown::Signal(signal, _), _) => by_signal(signal),
        (_, None) => by_signal(Signal::Term),
        (Shutdown::Halt | Shutdown::HaltWithin(_), _) => peer.link.outbox.send(&message::small(&ToPeer::Halt)),
        (Shutdown::Graceful(_), _) => peer.link.outbox.send(&message::small(&ToPeer::Shutdown)),
    }
}

/// Reports that a stop had to be escalated to SIGKILL.
pub(super) fn report_escalation(peer: &Incarnation, why: Escalation) {
    peer.console.note(&format!("{why}: killed"));
    peer.event(PeerEvent::Caveat(Caveat::new(Doubt::Killed { node: peer.identity.name.to_string(), why })));
}
