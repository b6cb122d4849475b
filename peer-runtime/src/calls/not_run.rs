//! Warns of the calls that did not run because of how the test is written.
//!
//! Such a call ends with an error, which an assertion such as `is_err` or `is_timeout` takes for the
//! failure that it expects. So the warning stands even if the test receives that error.

use std::sync::Arc;

use peer_node::diag::error::{DetailedKind, Error, ErrorWatcher};

use crate::link::pending_calls::{CallName, CallerKind};
use crate::state::incarnation::Incarnation;
use crate::state::moment::Moment;
use crate::verdicts::call_warning::CallWarning;
use crate::verdicts::lost_error::one_line;
use crate::verdicts::pending_warning::{PendingWarning, WarningMessage};

fn warn(peer: &Incarnation, warning: CallWarning) -> PendingWarning {
    peer.owner.warn_caller(WarningMessage::Call(warning))
}

/// Warns if `error`, with which a call has failed before its function began, is a refusal.
pub(super) fn warn_if_refused(
    peer: &Incarnation,
    name: &CallName,
    caller: CallerKind,
    error: &mut Error,
) {
    // No test is about the refusal of a closure. But a test may check that an older server lacks a
    // function, or that a limit holds. It shows that by asking the error what it is.
    let check = match error.unwatched_kind() {
        DetailedKind::Undef if name.closure.is_some() => None,
        DetailedKind::Undef => Some("is_undef()"),
        DetailedKind::BadArg => Some("is_badarg()"),
        DetailedKind::Codec | DetailedKind::TooLarge | DetailedKind::Released => Some("kind()"),
        _ => return,
    };
    if check.is_some() && caller == CallerKind::Library {
        return;
    }

    warn_of_refusal(peer, name, error, check);
}

/// Warns of the `error` of a call on an object that the test's own restart has ended. Unlike a node
/// that is down, the restarted node looks as if it could run the call.
pub(super) fn warn_of_old_handle(
    peer: &Incarnation,
    name: &CallName,
    error: &mut Error,
) -> PendingWarning {
    warn_of_refusal(peer, name, error, Some("is_noconnection()"))
}

/// Like [`warn_of_old_handle`], for a request of a history or the function of a role. Those expect
/// errors, so the test would go on without that object's node.
pub(super) fn warn_of_old_handle_in_workload(
    peer: &Incarnation,
    name: &CallName,
    error: &mut Error,
) -> PendingWarning {
    warn_of_refusal(peer, name, error, None)
}

/// With a `check`, the test can withdraw the warning by asking `error` for its kind.
fn warn_of_refusal(
    peer: &Incarnation,
    name: &CallName,
    error: &mut Error,
    check: Option<&'static str>,
) -> PendingWarning {
    let refused = CallWarning::Refused {
        call: name.with_location(),
        problem: one_line(&error.unwatched_text()),
        remedy: error.unwatched_hint().map(one_line),
        check,
    };
    let warning = warn(peer, refused);
    if check.is_some() {
        error.add_watcher(Arc::new(ExpectedRefusal(warning.clone())));
    }
    warning
}

/// Withdraws the warning about a refusal when the test asks for the kind of its error.
struct ExpectedRefusal(PendingWarning);

impl ErrorWatcher for ExpectedRefusal {
    fn on_refusal_read(&self) {
        self.0.withdraw();
    }
}

/// Warns of a call that was made before `operation` ended its node, and first polled after that.
pub(super) fn warn_of_late_poll(peer: &Incarnation, name: &CallName, operation: &'static str) {
    let call = name.with_location();
    warn(peer, CallWarning::PolledTooLate { call, operation });
}

/// Warns if the test has ended the node since it `made` a call that it now drops without a poll.
pub(super) fn warn_if_never_polled(peer: &Incarnation, name: &CallName, made: Moment) {
    if let Some(operation) = peer.lifecycle.end_attempt_since(made) {
        warn_of_late_poll(peer, name, operation);
    }
}

/// How a caller has stopped waiting for a call that was sent.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum GivenUp {
    TimedOut,
    /// The caller has dropped the future. That can be a time-out of its own, or the end of a task.
    Dropped,
    /// Like `Dropped`, while the call still waits in the queue of drops.
    DroppedBehindDestructor,
}

/// Warns if the call `seq` has got no result for a reason other than what its function waits for.
pub(super) fn warn_if_hindered(
    peer: &Incarnation,
    name: &CallName,
    seq: u64,
    caller: CallerKind,
    given_up: GivenUp,
) {
    let is_judged = match caller {
        CallerKind::Test => true,
        // `eventually` tries again after a time-out, and drops its last attempt when it fails.
        CallerKind::PolledCondition => given_up != GivenUp::TimedOut,
        CallerKind::Library => false,
    };
    if !is_judged || peer.pause.is_paused() {
        return;
    }
    let Some(reason) = find_reason(peer, name, seq, given_up) else {
        return;
    };

    // A call that is answered after all may only have been slow, like the one before it. And a
    // condition may drop its own calls, and succeed in a later attempt.
    let is_excused_by_answer = matches!(reason, CallWarning::AfterLateResult { .. })
        || caller == CallerKind::PolledCondition;
    let warning = warn(peer, reason);
    if is_excused_by_answer {
        peer.link.calls.on_answer(seq, move || warning.withdraw());
    }
}

fn find_reason(
    peer: &Incarnation,
    name: &CallName,
    seq: u64,
    given_up: GivenUp,
) -> Option<CallWarning> {
    let call = name.with_location();
    let user_of_object = match given_up {
        GivenUp::TimedOut => peer.link.calls.waits_for(seq),
        // Concurrent calls may be dropped together, as at the end of the test.
        GivenUp::Dropped => peer.link.calls.waits_for_abandoned(seq),
        GivenUp::DroppedBehindDestructor => return Some(CallWarning::BehindDestructor { call }),
    };
    if let Some(earlier) = user_of_object {
        let earlier = earlier.with_location();
        return Some(CallWarning::BehindCall { call, earlier });
    }

    let earlier = peer.link.late_results.rival_of(name)?.with_location();
    Some(CallWarning::AfterLateResult { call, earlier })
}
