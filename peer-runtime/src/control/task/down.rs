//! Reports the exit of a process to its scope, its handles, and its calls in flight.

use std::sync::Arc;
use std::time::{Duration, Instant};

use peer_base::diag::reason::Reason;
use peer_base::util::timeouts::display;
use peer_report::facts::timeline::ActivityKind;

use crate::options::kind::PeerKind;
use crate::options::{PeerDown, ReadyCondition, Shutdown};
use crate::output::last_words::{self, Explanation};
use crate::snapshot::describe;
use crate::state::incarnation::Incarnation;
use crate::state::peer_state::PeerState;
use crate::verdicts::ending::{Cause, Ending};
use crate::verdicts::incident::Incident;
use crate::verdicts::owner::PeerEvent;
use crate::verdicts::unexpected_exit::UnexpectedExit;
use crate::verdicts::verdict::{self, Bond, Traits};

/// An exit within this time of the readiness probe may follow from that probe.
const AFTER_PROBE: Duration = Duration::from_millis(250);

/// Returns how the end of the peer reaches its scope. `is_starting` is true if the caller that
/// started the peer learns of the end as a failed start.
pub(crate) fn bond(
    peer: &Incarnation,
    ending: &Ending,
    is_linked: bool,
    is_starting: bool,
) -> Bond {
    let (options, has_started) = (
        &peer.identity.options,
        peer.life.state() == PeerState::Running,
    );
    let is_graceful = matches!(options.given.shutdown, Shutdown::Graceful(_));
    match options.given.peer_down {
        _ if is_starting => Bond::Starting,
        _ if !is_linked => Bond::Unlinked,
        Some(PeerDown::Crash) if has_started => Bond::Fatal,
        None | Some(PeerDown::Crash) => Bond::Linked,
        // `peer_down` says nothing about a stop that the test has required to be graceful.
        Some(_) if is_graceful && ending.cause() == Cause::FailedStop => Bond::Linked,
        Some(_) => Bond::Loose,
    }
}

/// Publishes the exit of a process. `at` is the time at which the process began to exit.
pub(crate) fn publish(peer: &Incarnation, ending: Ending, at: Instant, bond: Bond) {
    let ending = peer.life.ending.get_or_init(|| ending);
    let (reason, incidents) = (ending.reason(), peer.owner.incidents());
    for child in peer.process.crashed_children() {
        let (node, reason) = (peer.identity.name.to_string(), Reason::Killed(child.signal));
        incidents.add(Incident::Child {
            node,
            name: child.name,
            reason,
            crashes: peer.identity.options.given.crashes,
        });
    }
    let exit = verdict::is_incident(ending).then(|| Arc::new(record(peer, ending, at, bond)));
    if let Some(exit) = &exit {
        if ending.cause() != Cause::UnusualStop {
            peer.life.unexpected.get_or_init(|| Arc::clone(exit));
        }
        incidents.add(Incident::Exit(Arc::clone(exit)));
    }
    let is_stopped = matches!(reason, Reason::Stopped | Reason::ScopeEnded);
    let is_kept = !is_stopped && peer.identity.options.given.peer_down == Some(PeerDown::Continue);
    peer.history
        .add(ActivityKind::End, reason.to_string().into(), at);
    peer.life.publish(PeerState::Down(reason.clone()), is_kept);
    peer.console.printed.notify_waiters();
    // Report the crash before failing the calls in flight. The test then fails with the linked
    // peer's crash as the cause, and not with a failed call.
    if exit.is_some_and(|exit| incidents.is_fatal(&exit)) {
        let explanation = last_words::suffix(peer.explanation(reason).as_ref());
        peer.event(PeerEvent::Crashed(
            describe(peer, &PeerState::Down(reason.clone()), &explanation).to_string(),
        ));
    }
    peer.erlang.end_input();
    peer.link.outbox.close();
    for (function, since) in peer.link.calls.close(reason) {
        peer.history.add(ActivityKind::Call, function, since);
    }
    let (node, output) = (&peer.identity.node(), &peer.console.last_lines());
    peer.event(PeerEvent::Down {
        node,
        reason,
        output,
        observations: &peer.life.observations,
    });
}

fn record(peer: &Incarnation, ending: &Ending, at: Instant, bond: Bond) -> UnexpectedExit {
    let explanation = match ending.requests.stop.as_ref().and_then(|stop| stop.exceeded) {
        Some(limit) if ending.cause() == Cause::FailedStop => {
            let (text, hang) = (
                format!("it hung for {}", display(limit)),
                peer.crash_site.explain_hang(),
            );
            Some(hang.map_or_else(
                || Explanation::without_location(&text),
                |it| Explanation {
                    text: format!("{text}: {}", it.text),
                    ..it
                },
            ))
        }
        _ => peer
            .explanation(&ending.exit)
            .or_else(|| used_up(peer, ending, at)),
    };
    UnexpectedExit {
        node: peer.identity.name.to_string(),
        ending: ending.clone(),
        explanation,
        at,
        peer: Traits {
            bond,
            is_tool: peer.identity.kind == PeerKind::Tool,
            crashes: peer.identity.options.given.crashes,
        },
        observations: Arc::clone(&peer.life.observations),
    }
}

/// Explains the exit of a server that finished just after its readiness probe had connected.
fn used_up(peer: &Incarnation, ending: &Ending, at: Instant) -> Option<Explanation> {
    let probe = match peer.identity.options.given.ready.as_ref()?.0 {
        ReadyCondition::Tcp(_) => "Ready::Tcp",
        ReadyCondition::Unix(_) => "Ready::Unix",
        ReadyCondition::Http(..) => "Ready::Http",
        _ => return None,
    };
    let text = format!(
        "if it serves only one connection, `{probe}` has used that up; write `Ready::Line` instead"
    );
    let follows_probe = at < *peer.life.ready_at.get()? + AFTER_PROBE;
    (follows_probe && ending.cause() == Cause::Finished)
        .then(|| Explanation::without_location(text))
}
