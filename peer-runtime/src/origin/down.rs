//! Reports the exit of a process to its scope, its handles, and its calls in flight.

use std::sync::Arc;
use std::time::Instant;

use peer_base::diag::reason::Reason;
use peer_base::util::timeouts::display;

use super::describe::describe;
use super::handle::LaunchSpec;
use super::incarnation::Incarnation;
use super::kind::PeerKind;
use super::timeline::ActivityKind;
use crate::api::options::{Crashes, PeerDown, Shutdown, StartOptions};
use crate::api::owner::PeerEvent;
use crate::api::unexpected_exit::UnexpectedExit;
use crate::api::verdict::{Cause, Ending};
use crate::diag::explanation::{self, Explanation};
use crate::diag::state::PeerState;

/// Publishes the exit of a process. `at` is the time at which the process began to exit. `is_reported` is true if the
/// caller that started the peer already learns of the exit, as a failed start.
pub(super) fn publish(peer: &Incarnation, launch_spec: &LaunchSpec, ending: Ending, at: Instant, is_reported: bool) {
    let ending = peer.life.ending.get_or_init(|| ending);
    let (reason, cause, options) = (ending.reason(), ending.cause(), &peer.identity.options);
    let has_started = peer.life.state() == PeerState::Running;
    peer.event(PeerEvent::ConsoleEnd);
    if cause != Cause::Requested {
        let exit = peer.life.unexpected.get_or_init(|| Arc::new(record(peer, ending, at, has_started)));
        // The successful exit of a command-line tool is expected, so it is not reported.
        if launch_spec.linked && !is_reported && !(exit.is_tool && cause == Cause::Finished) {
            peer.event(PeerEvent::Exited(Arc::clone(exit)));
        } else if !is_reported && exit.is_crash() {
            peer.event(PeerEvent::UnlinkedCrash(Arc::clone(exit)));
        }
        // The send fails if there are no subscribers.
        let _ = launch_spec.exits.send(Arc::clone(exit));
    }
    let is_stopped = matches!(reason, Reason::Stopped | Reason::ScopeEnded);
    peer.history.add(ActivityKind::End, reason.to_string().into(), at);
    peer.life.publish(PeerState::Down(reason.clone()), !is_stopped && options.peer_down == Some(PeerDown::Continue));
    peer.console.printed.notify_waiters();
    // Report the crash before failing the calls in flight. The test then fails with the linked peer's crash as the
    // cause, and not with a failed call.
    let is_unasked = matches!(cause, Cause::Crash | Cause::Finished);
    if is_unasked && has_started && launch_spec.linked && options.peer_down == Some(PeerDown::Crash) {
        let explanation = explanation::suffix(peer.explanation(reason).as_ref());
        let report = describe(peer, &PeerState::Down(reason.clone()), &explanation).to_string();
        peer.event(PeerEvent::Crashed { report, at, is_trap: reason.is_trap() });
    }
    peer.erlang.end_input();
    peer.link.outbox.close();
    for (function, since) in peer.link.calls.close(reason) {
        peer.history.add(ActivityKind::Call, function, since);
    }
    let (node, output) = (&peer.identity.node(), &peer.console.last_lines());
    peer.event(PeerEvent::Down { node, reason, output, observations: &peer.life.observations });
}

fn record(peer: &Incarnation, ending: &Ending, at: Instant, has_started: bool) -> UnexpectedExit {
    let explanation = match ending.requests.stop.as_ref().and_then(|stop| stop.exceeded) {
        Some(limit) if ending.cause() == Cause::FailedStop => {
            Some(Explanation::without_location(format!("it took longer than {}", display(limit))))
        }
        _ => peer.explanation(&ending.exit),
    };
    UnexpectedExit {
        node: peer.identity.name.to_string(),
        ending: ending.clone(),
        explanation,
        at,
        is_tool: peer.identity.kind == PeerKind::Tool,
        policy: policy(&peer.identity.options, ending.cause(), has_started),
        observations: Arc::clone(&peer.life.observations),
    }
}

/// Returns the crash policy that the options select, or `None` for the default policy. The option `crashes` takes
/// precedence. Without it, the result is `Crashes::Ignore` if OTP's option `peer_down` already decides how this exit is
/// handled.
fn policy(options: &StartOptions, cause: Cause, has_started: bool) -> Option<Crashes> {
    let is_replaced = match (options.peer_down, cause) {
        (None, _) | (Some(PeerDown::Crash), Cause::FailedStop) => false,
        // `PeerDown::Crash` fails the test immediately, but only if the peer had finished starting.
        (Some(PeerDown::Crash), _) => has_started,
        (Some(_), Cause::FailedStop) => !matches!(options.shutdown, Shutdown::Graceful(_)),
        (Some(_), _) => true,
    };
    options.crashes.or(is_replaced.then_some(Crashes::Ignore))
}
