//! Asks a process to stop, as its option `shutdown` says.

use std::time::Duration;

use super::backtraces;
use super::incarnation::Incarnation;
use crate::api::options::{Shutdown, Signal};
use crate::api::owner::PeerEvent;
use crate::diag::caveat::{Caveat, Doubt};
use crate::protocol::wire::message::{self, ToPeer};
use crate::util::timeouts::display;

/// Returns whether the request could be sent.
pub(super) async fn ask(peer: &Incarnation) -> bool {
    // A paused node could not follow the request.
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

/// Reports that the stop needs SIGKILL: after this time, or else because the process is suspended.
pub(super) fn report_escalation(peer: &Incarnation, after: Option<Duration>) {
    peer.console.note(&match after {
        Some(grace) => format!("did not stop within {}: killed", display(grace)),
        None => "did not run, because a signal such as SIGSTOP had stopped it: killed".to_owned(),
    });
    peer.event(PeerEvent::Caveat(Caveat::new(Doubt::Killed { node: peer.identity.name.to_string(), after })));
}
