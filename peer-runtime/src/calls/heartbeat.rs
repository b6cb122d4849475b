//! Heartbeats, which detect the loss of a connection that can be half-open.

use std::sync::atomic::{AtomicBool, Ordering};

use peer_base::util::timeouts::{MAX_MISSED_HEARTBEATS, heartbeat_interval};
use peer_node::protocol::wire::message::{self, ToPeer};
use tokio::sync::mpsc;
use tokio::time::MissedTickBehavior;

use super::connection::ConnectionEvent;
use crate::state::incarnation::Incarnation;

pub(crate) async fn send_heartbeats(
    peer: &Incarnation,
    needed: bool,
    heard: &AtomicBool,
    events: &mpsc::UnboundedSender<ConnectionEvent>,
) {
    if !needed {
        return;
    }
    let mut beat = tokio::time::interval(heartbeat_interval());
    // If the origin itself was suspended, `Delay` leaves time to read pending data before the next
    // heartbeat.
    beat.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut missed = 0;
    loop {
        beat.tick().await;
        if peer.link.hello.get().is_none() {
            continue;
        }
        // A paused peer cannot answer.
        missed = if heard.swap(false, Ordering::Relaxed) || peer.pause.is_paused() {
            0
        } else {
            missed + 1
        };
        if missed >= MAX_MISSED_HEARTBEATS {
            // The send fails if the control process has already finished.
            let _ = events.send(ConnectionEvent::HeartbeatsMissed);
            return;
        }
        peer.link.probe.lock().on_ping_sent();
        peer.link.outbox.send(&message::to_frame(&ToPeer::Ping));
    }
}
