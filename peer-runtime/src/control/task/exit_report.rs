//! Reports the exit of a process to its scope, its handles, and its calls in flight.

use std::sync::Arc;
use std::time::{Duration, Instant};

use peer_base::diag::reason::Reason;
use peer_base::util::timeouts::format_duration;
use peer_report::facts::description::PeerDescription;
use peer_report::facts::timeline::ActivityKind;

use crate::options::{PeerDown, ReadyCondition, Shutdown};
use crate::output::exit_explanation::{self, ExitExplanation, format_exit};
use crate::snapshot::file_search::is_from_workspace;
use crate::snapshot::{describe, describe_calls};
use crate::state::crash_log::{CoreEvidence, CrashRecord};
use crate::state::incarnation::Incarnation;
use crate::state::peer_state::PeerState;
use crate::verdicts::ending::{ExitCause, ProcessEnding};
use crate::verdicts::incident::Incident;
use crate::verdicts::owner::PeerEvent;
use crate::verdicts::unexpected_exit::UnexpectedExit;
use crate::verdicts::verdict::{self, PeerVerdictOptions, ScopeLinkage};

/// An exit within this time of the readiness probe may follow from that probe.
const EXIT_AFTER_PROBE_WINDOW: Duration = Duration::from_millis(250);

/// Returns how the end of a linked peer reaches its scope, which depends on the option `peer_down`.
pub(super) fn linkage_of_linked_peer(peer: &Incarnation, ending: &ProcessEnding) -> ScopeLinkage {
    let options = &peer.identity.options.given;
    let has_started = peer.lifecycle.state() == PeerState::Running;
    let is_graceful = matches!(options.shutdown, Shutdown::Graceful(_));

    match options.peer_down {
        Some(PeerDown::Crash) if has_started => ScopeLinkage::Fatal,
        None | Some(PeerDown::Crash) => ScopeLinkage::Linked,
        // `peer_down` says nothing about a stop that the test has required to be graceful.
        Some(PeerDown::Stop | PeerDown::Continue)
            if is_graceful && ending.cause() == ExitCause::FailedStop =>
        {
            ScopeLinkage::Linked
        }
        Some(PeerDown::Stop | PeerDown::Continue) => ScopeLinkage::Tolerant,
    }
}

/// Records the incidents and the evidence of an exit, sets the state to `Down`, and fails the calls in flight.
pub(crate) fn publish(
    peer: &Incarnation,
    ending: ProcessEnding,
    core: Option<CoreEvidence>,
    exit_began_at: Instant,
    linkage: ScopeLinkage,
) {
    let ending = peer.lifecycle.ending.get_or_init(|| ending);
    let reason = ending.reason();

    record_crashed_children(peer);
    let unexpected_exit = record_unexpected_exit(peer, ending, exit_began_at, linkage);
    record_crash(peer, ending, exit_began_at, unexpected_exit.clone(), core);
    peer.activities
        .add(ActivityKind::End, reason.to_string().into(), exit_began_at);

    let peer_down = peer.identity.options.given.peer_down;
    peer.lifecycle.publish_down(reason.clone(), peer_down);
    // Wake the waits for a line, so that they see that the peer is down.
    peer.console.output_arrived.notify_waiters();

    // Report the crash before failing the calls in flight. The test then fails with the linked
    // peer's crash as the cause, and not with a failed call.
    if unexpected_exit.is_some_and(|exit| peer.incidents().is_fatal(&exit)) {
        let explanation = exit_explanation::explanation_suffix(peer.explanation(reason).as_ref());
        let text = describe(peer, &PeerState::Down(reason.clone()), &explanation).to_string();
        peer.notify_owner(PeerEvent::Crashed(text));
    }

    peer.erlang.end_input();
    peer.link.outbox.close();
    for (function, began_at) in peer.link.calls.close(reason) {
        peer.activities.add(ActivityKind::Call, function, began_at);
    }

    peer.notify_owner(PeerEvent::Down {
        node: &peer.identity.node(),
        reason,
        output: &peer.console.last_lines(),
        observations: &peer.lifecycle.observations,
    });
}

pub(super) fn record_crashed_children(peer: &Incarnation) {
    for child in peer.process.take_crashed_children() {
        peer.incidents().add(Incident::ChildCrash {
            node: peer.identity.name.to_string(),
            name: child.name,
            reason: Reason::Killed(child.signal),
            crashes: peer.identity.options.given.crashes,
        });
    }
}

/// Keeps the evidence of a process that has crashed, whatever the verdict on that crash is.
fn record_crash(
    peer: &Incarnation,
    ending: &ProcessEnding,
    exit_began_at: Instant,
    exit: Option<Arc<UnexpectedExit>>,
    core: Option<CoreEvidence>,
) {
    let has_failed = matches!(ending.cause(), ExitCause::Crash | ExitCause::FailedStop);
    if !has_failed && core.is_none() {
        return;
    }

    let explanation = match &exit {
        Some(exit) => exit.explanation.clone(),
        None => peer.explanation(&ending.exit),
    };
    let state = PeerState::Down(ending.exit.clone());
    let node = PeerDescription {
        crash: Some(format_exit(&ending.exit, explanation.as_ref())),
        crash_location: explanation.and_then(|explanation| explanation.location),
        calls: describe_calls(&peer.link.calls.in_flight()),
        is_foreign: !is_from_workspace(peer),
        ..describe(peer, &state, "")
    };
    peer.crash_log.add(CrashRecord {
        node,
        at: exit_began_at,
        lifetime: peer.identity.spawned_at..=Instant::now(),
        core,
        exit,
    });
}

/// Adds the exit to the incidents. Returns `None` if the process has ended as requested.
fn record_unexpected_exit(
    peer: &Incarnation,
    ending: &ProcessEnding,
    exit_began_at: Instant,
    linkage: ScopeLinkage,
) -> Option<Arc<UnexpectedExit>> {
    if !verdict::is_incident(ending) {
        return None;
    }

    let exit = Arc::new(UnexpectedExit {
        node: peer.identity.name.to_string(),
        ending: ending.clone(),
        explanation: explain_exit(peer, ending, exit_began_at),
        at: exit_began_at,
        peer: PeerVerdictOptions {
            linkage,
            is_tool: peer.identity.is_tool(),
            crashes: peer.identity.options.given.crashes,
        },
        observations: Arc::clone(&peer.lifecycle.observations),
    });

    // An unusual status after a stop may be just the program's habit. It is an incident, but the
    // peer's own state treats it as a normal stop.
    if ending.cause() != ExitCause::UnusualStop {
        peer.lifecycle.unexpected.get_or_init(|| Arc::clone(&exit));
    }
    peer.incidents().add(Incident::Exit(Arc::clone(&exit)));
    Some(exit)
}

/// Returns the text that follows the exit status in reports, if more than the status is known.
fn explain_exit(
    peer: &Incarnation,
    ending: &ProcessEnding,
    exit_began_at: Instant,
) -> Option<ExitExplanation> {
    if let Some(limit) = ending.exceeded_stop_limit()
        && ending.cause() == ExitCause::FailedStop
    {
        return Some(explain_hung_stop(peer, limit));
    }

    peer.explanation(&ending.exit)
        .or_else(|| explain_exit_after_probe(peer, ending, exit_began_at))
}

fn explain_hung_stop(peer: &Incarnation, limit: Duration) -> ExitExplanation {
    let text = format!("it hung for {}", format_duration(limit));
    match peer.crash_site.explain_hang() {
        Some(hang) => ExitExplanation {
            text: format!("{text}: {}", hang.text),
            ..hang
        },
        None => ExitExplanation::without_location(text),
    }
}

/// Explains the exit of a server that finished just after its readiness probe had connected.
fn explain_exit_after_probe(
    peer: &Incarnation,
    ending: &ProcessEnding,
    exit_began_at: Instant,
) -> Option<ExitExplanation> {
    let probe = match peer.identity.options.given.ready.as_ref()?.condition() {
        ReadyCondition::Tcp(_) => "Ready::Tcp",
        ReadyCondition::Unix(_) => "Ready::Unix",
        ReadyCondition::Http(..) => "Ready::Http",
        _ => return None,
    };

    let ready_at = *peer.lifecycle.ready_at.get()?;
    let follows_probe = exit_began_at < ready_at + EXIT_AFTER_PROBE_WINDOW;
    if !follows_probe || ending.cause() != ExitCause::Finished {
        return None;
    }

    Some(ExitExplanation::without_location(format!(
        "if it serves only one connection, `{probe}` has used that up; write `Ready::Line` instead"
    )))
}
