//! Heartbeats, which detect the loss of a connection that can be half-open.

use std::sync::atomic::{AtomicBool, Ordering};

use peer_base::util::timeouts::{MAX_MISSED_HEARTBEATS, heartbeat_interval};
use peer_node::protocol::wire::message::{self, ToPeer};
use tokio::sync::mpsc;
use tokio::time::MissedTickBehavior;

use super::connection::ConnectionEvent;
use crate::state::incarnation::Incarnation;

/// Pings the peer periodically, and reports to `events` if it stays silent for too long. The reader
/// of the connection sets `has_received_data`.
pub(crate) async fn send_heartbeats(
    peer: &Incarnation,
    has_received_data: &AtomicBool,
    events: &mpsc::UnboundedSender<ConnectionEvent>,
) {
    let mut interval = tokio::time::interval(heartbeat_interval());
    // If the origin itself was suspended, `Delay` leaves time to read pending data before the next
    // heartbeat.
    interval.set_missed_tick_behavior(MissedTickBehavior::Delay);

    let mut missed = 0;
    loop {
        interval.tick().await;
        let has_connected = peer.link.hello.get().is_some();
        if !has_connected {
            continue;
        }

        let has_answered = has_received_data.swap(false, Ordering::Relaxed);
        // A paused peer cannot answer, and neither can one that waits for its core file.
        if has_answered || peer.pause.is_paused() || peer.process.is_writing_core() {
            missed = 0;
        } else {
            missed += 1;
        }
        if missed >= MAX_MISSED_HEARTBEATS {
            // The send fails if the control task has already finished.
            let _ = events.send(ConnectionEvent::HeartbeatsMissed);
            return;
        }

        peer.link.probe.lock().on_ping_sent();
        peer.link.outbox.send(&message::to_frame(&ToPeer::Ping));
    }
}
