//! Reports the exit of a process to its scope, its handles, and its calls in flight.

use std::sync::Arc;
use std::time::{Duration, Instant};

use peer_base::diag::reason::Reason;
use peer_base::util::timeouts::format_duration;
use peer_report::facts::timeline::ActivityKind;

use crate::options::peer_kind::PeerKind;
use crate::options::{PeerDown, ReadyCondition, Shutdown};
use crate::output::exit_explanation::{self, ExitExplanation};
use crate::snapshot::describe;
use crate::state::incarnation::Incarnation;
use crate::state::peer_state::PeerState;
use crate::verdicts::ending::{ExitCause, ProcessEnding};
use crate::verdicts::incident::Incident;
use crate::verdicts::owner::PeerEvent;
use crate::verdicts::unexpected_exit::UnexpectedExit;
use crate::verdicts::verdict::{self, PeerVerdictOptions, ScopeLinkage};

/// An exit within this time of the readiness probe may follow from that probe.
const EXIT_AFTER_PROBE_WINDOW: Duration = Duration::from_millis(250);

/// Returns how the end of the peer reaches its scope. `is_starting` is true if the caller that
/// started the peer learns of the end as a failed start.
pub(crate) fn scope_linkage(
    peer: &Incarnation,
    ending: &ProcessEnding,
    is_linked: bool,
    is_starting: bool,
) -> ScopeLinkage {
    let (options, has_started) = (
        &peer.identity.options,
        peer.lifecycle.state() == PeerState::Running,
    );
    let is_graceful = matches!(options.given.shutdown, Shutdown::Graceful(_));
    match options.given.peer_down {
        _ if is_starting => ScopeLinkage::Starting,
        _ if !is_linked => ScopeLinkage::Unlinked,
        Some(PeerDown::Crash) if has_started => ScopeLinkage::Fatal,
        None | Some(PeerDown::Crash) => ScopeLinkage::Linked,
        // `peer_down` says nothing about a stop that the test has required to be graceful.
        Some(_) if is_graceful && ending.cause() == ExitCause::FailedStop => ScopeLinkage::Linked,
        Some(_) => ScopeLinkage::Tolerant,
    }
}

/// Publishes the exit of a process. `at` is the time at which the process began to exit.
pub(crate) fn publish(peer: &Incarnation, ending: ProcessEnding, at: Instant, bond: ScopeLinkage) {
    let ending = peer.lifecycle.ending.get_or_init(|| ending);
    let (reason, incidents) = (ending.reason(), peer.owner.incidents());
    for child in peer.process.crashed_children() {
        let (node, reason) = (peer.identity.name.to_string(), Reason::Killed(child.signal));
        incidents.add(Incident::ChildCrash {
            node,
            name: child.name,
            reason,
            crashes: peer.identity.options.given.crashes,
        });
    }
    let exit = verdict::is_incident(ending)
        .then(|| Arc::new(build_unexpected_exit(peer, ending, at, bond)));
    if let Some(exit) = &exit {
        if ending.cause() != ExitCause::UnusualStop {
            peer.lifecycle.unexpected.get_or_init(|| Arc::clone(exit));
        }
        incidents.add(Incident::Exit(Arc::clone(exit)));
    }
    let is_stopped = matches!(reason, Reason::Stopped | Reason::ScopeEnded);
    let is_kept = !is_stopped && peer.identity.options.given.peer_down == Some(PeerDown::Continue);
    peer.activities
        .add(ActivityKind::End, reason.to_string().into(), at);
    peer.lifecycle
        .publish(PeerState::Down(reason.clone()), is_kept);
    peer.console.output_arrived.notify_waiters();
    // Report the crash before failing the calls in flight. The test then fails with the linked
    // peer's crash as the cause, and not with a failed call.
    if exit.is_some_and(|exit| incidents.is_fatal(&exit)) {
        let explanation = exit_explanation::explanation_suffix(peer.explanation(reason).as_ref());
        peer.notify_owner(PeerEvent::Crashed(
            describe(peer, &PeerState::Down(reason.clone()), &explanation).to_string(),
        ));
    }
    peer.erlang.end_input();
    peer.link.outbox.close();
    for (function, since) in peer.link.calls.close(reason) {
        peer.activities.add(ActivityKind::Call, function, since);
    }
    let (node, output) = (&peer.identity.node(), &peer.console.last_lines());
    peer.notify_owner(PeerEvent::Down {
        node,
        reason,
        output,
        observations: &peer.lifecycle.observations,
    });
}

fn build_unexpected_exit(
    peer: &Incarnation,
    ending: &ProcessEnding,
    at: Instant,
    bond: ScopeLinkage,
) -> UnexpectedExit {
    let explanation = match ending
        .requests
        .stop
        .as_ref()
        .and_then(|stop| stop.exceeded_limit)
    {
        Some(limit) if ending.cause() == ExitCause::FailedStop => {
            let (text, hang) = (
                format!("it hung for {}", format_duration(limit)),
                peer.crash_site.explain_hang(),
            );
            Some(hang.map_or_else(
                || ExitExplanation::without_location(&text),
                |it| ExitExplanation {
                    text: format!("{text}: {}", it.text),
                    ..it
                },
            ))
        }
        _ => peer
            .explanation(&ending.exit)
            .or_else(|| explain_exit_after_probe(peer, ending, at)),
    };
    UnexpectedExit {
        node: peer.identity.name.to_string(),
        ending: ending.clone(),
        explanation,
        at,
        peer: PeerVerdictOptions {
            linkage: bond,
            is_tool: peer.identity.kind == PeerKind::Tool,
            crashes: peer.identity.options.given.crashes,
        },
        observations: Arc::clone(&peer.lifecycle.observations),
    }
}

/// Explains the exit of a server that finished just after its readiness probe had connected.
fn explain_exit_after_probe(
    peer: &Incarnation,
    ending: &ProcessEnding,
    at: Instant,
) -> Option<ExitExplanation> {
    let probe = match peer.identity.options.given.ready.as_ref()?.0 {
        ReadyCondition::Tcp(_) => "Ready::Tcp",
        ReadyCondition::Unix(_) => "Ready::Unix",
        ReadyCondition::Http(..) => "Ready::Http",
        _ => return None,
    };
    let text = format!(
        "if it serves only one connection, `{probe}` has used that up; write `Ready::Line` instead"
    );
    let follows_probe = at < *peer.lifecycle.ready_at.get()? + EXIT_AFTER_PROBE_WINDOW;
    (follows_probe && ending.cause() == ExitCause::Finished)
        .then(|| ExitExplanation::without_location(text))
}
