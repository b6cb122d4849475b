//! Records the errors of a peer's calls and messages that no caller receives.

use std::sync::Arc;
use std::time::Instant;

use peer_node::api::mailbox::DeliveryProblem;
use peer_node::diag::error::{Error, ErrorKind};

use crate::link::pending_calls::{Arrival, CallAnswer, CallName};
use crate::state::incarnation::Incarnation;
use crate::state::peer_state::PeerState;
use crate::verdicts::incident::Incident;
use crate::verdicts::lost_error::{LostError, LostKind, Receipt};
use crate::verdicts::owner::PeerEvent;

/// The node has reported that a cast has failed, or that it has lost a message.
pub(super) fn in_node(peer: &Incarnation, text: &str) {
    record(peer, LostError::new(LostKind::Error, text));
    peer.console.note(text);
}

/// A cast or a message could not be sent to the peer.
pub(crate) fn unsent(peer: &Incarnation, error: &Error) {
    let status = peer.life.status();
    let is_down = error.is_noconnection() && status.state != PeerState::Booting;
    let is_ended_by_test =
        status.is_stopping || peer.life.exits.are_allowed() || peer.life.has_left();
    if !(is_down && is_ended_by_test) {
        let kind = if is_down {
            LostKind::NodeDown
        } else {
            LostKind::Error
        };
        record(peer, LostError::new(kind, &error.unwatched_summary()));
    }
    peer.console
        .note(&error.clone().without_output().to_string());
}

/// A message of the peer has not reached an open mailbox.
pub(super) fn undelivered(peer: &Incarnation, problem: &DeliveryProblem) {
    let text = problem.to_string();
    // A node that has outlived its test may go on sending to it.
    let has_outlived_test = problem.is_after_scope() && peer.owner.has_ended();
    if problem.is_loss() && !has_outlived_test {
        record(peer, LostError::new(LostKind::Error, &text));
    }
    peer.event(PeerEvent::Note(&text));
}

/// The caller has stopped waiting for this answer.
pub(super) fn answer(peer: &Incarnation, name: &CallName, arrival: &Arrival) {
    // The node has printed its panic, which is an incident already.
    if !matches!(arrival.answer, CallAnswer::Panic(_))
        && let Some(failure) = arrival.answer.failure()
    {
        record(peer, of_failure(name, &failure, arrival.at));
    }
}

pub(super) fn of_failure(name: &CallName, failure: &str, at: Instant) -> LostError {
    LostError {
        at,
        ..LostError::new(LostKind::Error, &format!("call to `{name}`: {failure}"))
    }
}

/// Returns `None` if the error of a call may be dropped. After a time-out, the function runs on and
/// can still report its own error. The end of a node is judged by itself.
pub(super) fn of_error(error: &Error, at: Instant) -> Option<LostError> {
    let kind = match error.unwatched_kind() {
        ErrorKind::Timeout | ErrorKind::NoConnection(_) | ErrorKind::NoProcess(_) => return None,
        ErrorKind::Panic(_) => LostKind::Panic,
        _ => LostKind::Error,
    };
    Some(LostError {
        at,
        ..LostError::new(kind, &error.unwatched_summary())
    })
}

/// Adds the error to the incidents, unless the test had begun to end the peer before it.
pub(super) fn record(peer: &Incarnation, lost: LostError) -> Option<Arc<LostError>> {
    if peer
        .life
        .end_requested_at
        .get()
        .is_some_and(|request| *request <= lost.at)
    {
        return None;
    }

    let node = Some(Arc::clone(&peer.identity.name));
    let lost = Arc::new(LostError {
        node,
        crashes: peer.identity.options.given.crashes,
        ..lost
    });
    peer.incidents().add(Incident::Lost(Arc::clone(&lost)));
    if lost.kind == LostKind::Error && lost.receipt() == Receipt::Lost {
        peer.event(PeerEvent::Lost(&lost));
    }
    Some(lost)
}
