//! Tells from the kernel's counters what has happened on a TCP connection.

use super::exchange::{Observation, Reply};
use crate::os::socket::{TcpCounters, TcpPhase};

/// Observes a connection to a server outside of the clocks. `before` has the counters of the last
/// look, at which the reply `was_missing` or not.
pub(super) fn observe_request(
    before: &TcpCounters,
    now: &TcpCounters,
    was_missing: bool,
) -> Observation {
    let sent = now.bytes_written.saturating_sub(before.bytes_written);
    let has_received = now.bytes_received > before.bytes_received;

    let reply = if now.phase != TcpPhase::Open {
        Reply::Complete
    } else if sent == 0 {
        Reply::Begun
    } else if !has_received || now.has_unacknowledged {
        // A reply would have carried the acknowledgement.
        Reply::Missing
    } else {
        reply_after_both_ways(before, now, was_missing)
    };
    Observation {
        sent,
        has_received,
        reply,
        age: now.since_sent.min(now.since_received),
    }
}

/// Finds out which direction came last, if the node has both sent and received data.
fn reply_after_both_ways(before: &TcpCounters, now: &TcpCounters, was_missing: bool) -> Reply {
    if now.since_received < now.since_sent {
        return Reply::Begun;
    }
    let was_acknowledged_alone = now.since_acknowledged < now.since_received;
    if now.since_received > now.since_sent || was_acknowledged_alone {
        return Reply::Missing;
    }

    // Both happened in one tick of the kernel, as is usual on loopback. Most requests and replies
    // have one segment each, so count those.
    let requests = now.segments_sent.wrapping_sub(before.segments_sent);
    let replies = now.segments_received.wrapping_sub(before.segments_received);
    if requests.saturating_add(was_missing.into()) > replies {
        Reply::Doubtful
    } else {
        Reply::Begun
    }
}

/// Observes a connection between two skipping nodes. Only the way to the `other_end` takes real
/// time, as with Nagle's algorithm or a test network.
pub(super) fn observe_transit(
    before: &TcpCounters,
    now: &TcpCounters,
    other_end: &TcpCounters,
) -> Observation {
    let is_on_its_way = now.phase == TcpPhase::Open && now.bytes_written > other_end.bytes_received;
    Observation {
        sent: now.bytes_written.saturating_sub(before.bytes_written),
        has_received: false,
        reply: if is_on_its_way {
            Reply::Doubtful
        } else {
            Reply::Complete
        },
        age: 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One request and one reply, in the same tick.
    fn exchanged() -> TcpCounters {
        TcpCounters {
            bytes_written: 10,
            bytes_received: 20,
            segments_sent: 1,
            segments_received: 1,
            since_sent: 8,
            since_received: 8,
            since_acknowledged: 8,
            ..TcpCounters::default()
        }
    }

    fn reply_after(change: fn(&mut TcpCounters)) -> Reply {
        let mut now = exchanged();
        change(&mut now);
        observe_request(&TcpCounters::default(), &now, false).reply
    }

    #[test]
    fn the_direction_that_came_last_decides() {
        assert_eq!(reply_after(|now| now.bytes_received = 0), Reply::Missing);
        assert_eq!(reply_after(|now| now.since_sent = 4), Reply::Missing);
        assert_eq!(reply_after(|now| now.since_received = 4), Reply::Begun);
        assert_eq!(
            reply_after(|now| now.phase = TcpPhase::Other),
            Reply::Complete
        );
    }

    #[test]
    fn within_one_tick_the_acknowledgement_and_the_segments_decide() {
        assert_eq!(reply_after(|_| {}), Reply::Begun);
        assert_eq!(
            reply_after(|now| now.has_unacknowledged = true),
            Reply::Missing
        );
        assert_eq!(
            reply_after(|now| now.since_acknowledged = 0),
            Reply::Missing
        );
        assert_eq!(reply_after(|now| now.segments_sent = 2), Reply::Doubtful);

        let after_missing_reply = observe_request(&TcpCounters::default(), &exchanged(), true);
        assert_eq!(after_missing_reply.reply, Reply::Doubtful);
    }

    #[test]
    fn data_between_nodes_is_awaited_until_it_has_arrived() {
        let reply_if_received = |bytes_received| {
            let other_end = TcpCounters {
                bytes_received,
                ..TcpCounters::default()
            };
            observe_transit(&TcpCounters::default(), &exchanged(), &other_end).reply
        };
        assert_eq!(
            [9, 10].map(reply_if_received),
            [Reply::Doubtful, Reply::Complete]
        );
    }
}
