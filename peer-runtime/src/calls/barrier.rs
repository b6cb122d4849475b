//! Registers the arrivals of a node at the barriers of its scope.

use std::sync::Arc;
use std::time::{Duration, Instant};

use peer_base::diag::reason::Reason;
use peer_base::text::truncate;
use peer_node::api::barrier::{
    self, BarrierArrival, BarrierCallback, BarrierMembers, BarrierOutcome, BarrierParticipant,
    BrokenBarrier,
};
use peer_node::protocol::wire::message::{self, ToPeer};
use peer_report::facts::timeline::ActivityKind;

use crate::state::incarnation::Incarnation;

/// The bytes of a frame that are reserved for a barrier message apart from its error text and
/// console output. The frame limit is always at least 4,096 bytes, so there is room left for the
/// text.
const RESERVED_FRAME_BYTES: usize = 2_048;

/// Registers the node's wait number `id` at the barrier `name`. The node gets its answer later,
/// when that wait has an outcome.
pub(super) fn arrive(
    peer: &Arc<Incarnation>,
    id: u64,
    name: &str,
    members: BarrierMembers,
    timeout: Duration,
) -> Result<(), Reason> {
    // A node that runs this library checks the name before sending it, so an invalid name is a
    // protocol error.
    barrier::check_name(name).map_err(|error| Reason::Protocol(error.to_string()))?;

    let waiting_peer = Arc::clone(peer);
    let barrier_name = Arc::from(name);
    let arrived_at = Instant::now();
    let on_outcome: BarrierCallback = Box::new(move |outcome| {
        waiting_peer
            .activities
            .add(ActivityKind::Barrier, barrier_name, arrived_at);
        send_outcome(&waiting_peer, id, outcome);
    });

    let arrival = BarrierArrival {
        id,
        name: name.to_owned(),
        members,
        timeout,
        on_outcome,
    };
    peer.owner.arrive(participant(peer), arrival);
    Ok(())
}

/// Cancels a wait that the node has given up.
pub(super) fn withdraw(peer: &Incarnation, wait_id: u64) {
    peer.owner.withdraw(&participant(peer), wait_id);
}

fn participant(peer: &Incarnation) -> BarrierParticipant {
    BarrierParticipant::Node(Arc::clone(&peer.identity.name))
}

fn send_outcome(peer: &Incarnation, id: u64, outcome: BarrierOutcome) {
    let verdict = truncate_to_frame(outcome, peer.link.frame_limit);
    let frame = message::to_frame(&ToPeer::Barrier { id, verdict });
    // The send fails if the connection is closed. In that case the node has exited and no longer
    // waits for the answer.
    peer.link.outbox.send(&frame);
}

/// Truncates the text of the outcome so that the message fits into the frame limit of the
/// connection.
fn truncate_to_frame(mut outcome: BarrierOutcome, limit: usize) -> BarrierOutcome {
    let room = limit.saturating_sub(RESERVED_FRAME_BYTES);
    if let BarrierOutcome::Broken(BrokenBarrier { text, output, .. }) = &mut outcome {
        text.truncate(truncate::prefix(text, room).len());
        if text.len() + output.len() > room {
            output.clear();
        }
    }
    outcome
}

#[cfg(test)]
mod tests {
    use peer_node::diag::error::BarrierBreakCause;

    use super::*;

    /// A frame that exceeds the limit would make the node exit.
    #[test]
    fn a_long_explanation_is_truncated_to_the_frame_limit() {
        let reason = Reason::Protocol("no magic".repeat(100));
        let broken_barrier = |text_chars: usize, output_chars: usize| {
            BarrierOutcome::Broken(BrokenBarrier {
                node: Some("n".repeat(128)),
                output: "\u{20ac}".repeat(output_chars),
                ..BrokenBarrier::new(
                    BarrierBreakCause::Down(reason.clone()),
                    "\u{20ac}".repeat(text_chars),
                )
                .with_hint("h".repeat(100))
            })
        };

        for (text, output) in [(10, 10), (10, 2_000), (1_100, 200), (2_000, 2_000)] {
            let whole = broken_barrier(text, output);
            let verdict = truncate_to_frame(whole.clone(), 4_096);
            assert_eq!(verdict == whole, text + output < 100, "{text} {output}");

            let mut frame = Vec::new();
            let answer = ToPeer::Barrier {
                id: u64::MAX,
                verdict,
            };
            assert_eq!(
                message::append(&mut frame, 4_096, &answer, &[]),
                Ok(()),
                "{text} {output}"
            );
        }
    }
}
