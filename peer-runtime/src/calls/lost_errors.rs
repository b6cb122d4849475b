//! Records the errors of a peer's calls and messages that no caller receives.
//!
//! Each becomes an incident, which can cause a warning. Errors are read with their `unwatched_`
//! methods here, because another read would count as their receipt by the test.

use std::sync::Arc;
use std::time::Instant;

use peer_node::api::mailbox::DeliveryProblem;
use peer_node::diag::error::{DetailedKind, Error};

use crate::link::pending_calls::{CallAnswer, CallName, ReceivedAnswer};
use crate::state::incarnation::Incarnation;
use crate::state::peer_state::PeerState;
use crate::verdicts::incident::Incident;
use crate::verdicts::lost_error::{ErrorReceipt, LostError, LostErrorKind};
use crate::verdicts::owner::PeerEvent;

/// Records the node's report that a cast has failed, or that it has lost a message.
pub(super) fn record_from_node(peer: &Incarnation, text: &str) {
    record(peer, LostError::new(LostErrorKind::Error, text));
    peer.console.note(text);
}

/// Records that a cast or a message could not be sent to the peer. If the peer is down because the
/// test or a fault has ended it, the loss is expected, and only the console notes it.
pub(crate) fn record_unsent(peer: &Incarnation, error: &Error, sent_at: Option<&str>) {
    let status = peer.lifecycle.status();
    // A booting peer refuses with the same kind of error as one that is stopping or down.
    let is_down_or_stopping = error.is_noconnection() && status.state != PeerState::Booting;
    let is_ended_on_purpose = status.is_stopping
        || peer.lifecycle.exit_allowance.is_allowed()
        || peer.lifecycle.has_allowed_exit();

    let text = match error.unwatched_hint() {
        Some(hint) => format!("{}; {hint}", error.unwatched_summary()),
        None => error.unwatched_summary(),
    };
    let lost_error = |kind| LostError::new(kind, &text).sent_at(sent_at);
    if !is_down_or_stopping {
        record(peer, lost_error(LostErrorKind::Error));
    } else if !is_ended_on_purpose {
        record(peer, lost_error(LostErrorKind::NodeDown));
    }

    peer.console
        .note(&error.clone().without_output().to_string());
}

/// Records that a message of the peer has not reached an open mailbox.
pub(super) fn record_undelivered(
    peer: &Incarnation,
    problem: &DeliveryProblem,
    sent_at: Option<&str>,
) {
    let text = problem.to_string();
    // A node that has outlived its test may go on sending to it.
    let has_outlived_test = problem.is_after_scope() && peer.owner.has_ended();
    if problem.is_loss() && !has_outlived_test {
        let lost = LostError::new(LostErrorKind::Error, &text);
        record(peer, lost.sent_at(sent_at));
    }
    peer.notify_owner(PeerEvent::Note(&text));
}

/// Records the failure, if any, in an answer for which the caller has stopped waiting.
pub(super) fn record_abandoned_answer(
    peer: &Incarnation,
    name: &CallName,
    received: &ReceivedAnswer,
) {
    // The node has printed its panic, which is an incident already.
    if matches!(received.answer, CallAnswer::Panic(_)) {
        return;
    }

    if let Some(failure) = received.answer.describe_failure() {
        record(peer, from_call_failure(name, &failure, received.at));
    }
}

/// Builds the record of a call whose answer, which arrived `at` that time, describes `failure`.
pub(super) fn from_call_failure(name: &CallName, failure: &str, at: Instant) -> LostError {
    let text = format!("call to {}: {failure}", name.with_location());
    LostError {
        at,
        ..LostError::new(LostErrorKind::Error, &text)
    }
}

/// Builds the record of a failed call. Returns `None` for the errors that the test need not
/// receive: after a time-out, the remote function runs on and can still report its own error, and
/// the exit of a node gets its own verdict.
pub(super) fn from_call_error(name: &CallName, error: &Error, at: Instant) -> Option<LostError> {
    let kind = match error.unwatched_kind() {
        DetailedKind::Timeout | DetailedKind::NoConnection(_) | DetailedKind::NoProcess(_) => {
            return None;
        }
        DetailedKind::Panic(_) => LostErrorKind::Panic,
        _ => LostErrorKind::Error,
    };
    Some(LostError {
        kind,
        ..from_call_failure(name, &error.unwatched_text(), at)
    })
}

/// Adds the error to the incidents. Returns `None`, and records nothing, if the test had begun to
/// end the peer before the error.
pub(super) fn record(peer: &Incarnation, lost: LostError) -> Option<Arc<LostError>> {
    if let Some(requested_at) = peer.lifecycle.end_requested_at.get()
        && *requested_at <= lost.at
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

    // Tell the scope only of an ordinary error that is already certain to be lost.
    if lost.kind == LostErrorKind::Error && lost.receipt() == ErrorReceipt::Lost {
        peer.notify_owner(PeerEvent::Lost(&lost));
    }
    Some(lost)
}
