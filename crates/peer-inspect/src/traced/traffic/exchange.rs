//! Decides from the kernel's counters whether the last request on a TCP connection has been
//! answered.
//!
//! The status depends on which side sent data last, ignoring HTTP/2 control frames. The counters do
//! not reveal the content of the data, so control frames are recognised by their sizes.
//!
//! Only the server's tasks could show for certain that it is handling a request. But reading them
//! means parsing debug information, which a passing test must not pay for.

use std::time::{Duration, Instant};

use crate::os::{Flow, TcpCounters};

/// The sizes of HTTP/2 control frames, in bytes: `ACK` for a `SETTINGS` acknowledgement, `RESET`
/// for `RST_STREAM` or `WINDOW_UPDATE`, and `PING` for `PING`.
const ACK: u64 = 9;
const RESET: u64 = 13;
const PING: u64 = 17;

/// The size of the connection preface, which an HTTP/2 client sends before its `SETTINGS`.
const PREFACE: u64 = 24;

/// `FIRST_RESPONSE` is the maximum number of TCP segments that a server sends for its handshake and
/// first response. `FIRST_REQUEST` is the minimum number that a client sends for its handshake and
/// first request.
const FIRST_RESPONSE: u32 = 5;
const FIRST_REQUEST: u32 = 3;

/// Half of the default flow-control window. After receiving this many response bytes, a client may
/// send `WINDOW_UPDATE`.
const HALF_WINDOW: u64 = 32 << 10;

/// The kernel's minimum delay for a delayed acknowledgement, minus one tick of the kernel's clock.
const DELAYED_ACK: Duration = Duration::from_millis(30);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Status {
    Answered,
    /// The counters do not show whether the request was answered: they would be the same in both
    /// cases.
    Unclear,
    Unanswered,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Request {
    /// Identifies the request by the total bytes sent on the connection, up to and including the
    /// request.
    pub(crate) id: u64,
    pub(crate) sent_at: Instant,
    pub(crate) status: Status,
}

/// The request state of one connection of this process.
#[derive(Default)]
pub(crate) struct Exchange {
    /// The last request and the counters, as they were before the most recent data transfer.
    earlier: (Option<Request>, TcpCounters),
    latest: (Option<Request>, TcpCounters),
}

impl Exchange {
    /// Processes the counters that were read at time `at`. Returns the last request, unless the
    /// client has cancelled it.
    pub(crate) fn update(&mut self, now: TcpCounters, at: Instant) -> Option<Request> {
        let last = self.latest.1;
        if (last.sent.bytes, last.received.bytes) != (now.sent.bytes, now.received.bytes) {
            self.earlier = self.latest;
        }
        // Re-evaluate even if no new data was transferred, because later acknowledgements reveal
        // the order of the earlier traffic.
        self.latest = (last_request(self.earlier.0, &self.earlier.1, &now, at), now);
        self.latest.0
    }
}

/// Returns the last request on a connection whose protocol has no control frames.
pub(super) fn plain_request(now: &TcpCounters, at: Instant) -> Option<Request> {
    let status = if now.received.bytes == 0 {
        Status::Unanswered
    } else {
        by_order(now)
    };
    let sent_at = at.checked_sub(now.sent.age).unwrap_or(at);
    (now.sent.bytes > 0).then_some(Request {
        id: now.sent.bytes,
        sent_at,
        status,
    })
}

/// Returns the last request, given the `earlier` request and the traffic between the readings
/// `before` and `now`.
fn last_request(
    earlier: Option<Request>,
    before: &TcpCounters,
    now: &TcpCounters,
    at: Instant,
) -> Option<Request> {
    if now
        .sent
        .bytes
        .checked_sub(PREFACE)
        .is_some_and(is_handshake)
        && is_handshake(now.received.bytes)
    {
        return None;
    }
    if now.sent.bytes < PREFACE {
        return plain_request(now, at);
    }
    let (sent, received) = (
        Traffic::between(before.sent, now.sent),
        Traffic::between(before.received, now.received),
    );
    let has_response = !received.is_control() && !is_handshake(now.received.bytes);
    if sent.is_control() {
        // A `WINDOW_UPDATE` has the same size as a `RST_STREAM`, but is only sent after a response.
        let is_cancelled = !has_response && sent.has_reset();
        let request = earlier.filter(|_| !is_cancelled)?;
        return Some(if has_response {
            Request {
                status: Status::Answered,
                ..request
            }
        } else {
            request
        });
    }
    // The last data sent may be a late `SETTINGS` acknowledgement rather than a request. A client
    // acknowledges `SETTINGS` only when it reads them, which may be after the first response has
    // arrived.
    let may_be_late_ack = (before.received.bytes == 0 || is_handshake(before.received.bytes))
        && now.sent.segments >= FIRST_REQUEST
        && now.received.segments <= FIRST_RESPONSE;
    let status = match by_order(now) {
        _ if !has_response => Status::Unanswered,
        Status::Unanswered if may_be_late_ack || received.bytes >= HALF_WINDOW => Status::Unclear,
        status => status,
    };
    Some(Request {
        id: now.sent.bytes,
        sent_at: at.checked_sub(now.sent.age).unwrap_or(at),
        status,
    })
}

/// Derives the status from which side sent data last, assuming that there are no control frames.
fn by_order(now: &TcpCounters) -> Status {
    match now.sent.age.cmp(&now.received.age) {
        std::cmp::Ordering::Greater => Status::Answered,
        std::cmp::Ordering::Less => Status::Unanswered,
        // The last send and the last receive fell within one tick of the kernel's clock, which is
        // common on loopback. A send soon after a receive would have set `has_replied`. If that
        // flag is not set, the receive came last.
        _ if !now.has_replied => Status::Answered,
        // The server's TCP acknowledgement was delayed, so the server sent no response: a response
        // would have carried the acknowledgement without a delay.
        _ if now.ack_age + DELAYED_ACK <= now.sent.age => Status::Unanswered,
        _ => Status::Unclear,
    }
}

/// Returns whether `bytes` is exactly the size of the HTTP/2 handshake that one side sends. The
/// handshake consists of `SETTINGS`, an acknowledgement, and possibly a `WINDOW_UPDATE` and a
/// `PING`.
fn is_handshake(bytes: u64) -> bool {
    /// The size of the shortest HTTP/1 response that has a date header.
    const RESPONSE: u64 = 64;
    let is_settings = |bytes: u64| (0..=6).any(|settings| bytes == ACK + 6 * settings);
    let others = [0, RESET, ACK, ACK + RESET, ACK + PING];
    bytes < RESPONSE
        && others
            .into_iter()
            .any(|others| bytes.checked_sub(others).is_some_and(is_settings))
}

/// The data transferred in one direction between two readings of the counters.
#[derive(Clone, Copy)]
struct Traffic {
    bytes: u64,
    segments: u64,
}

impl Traffic {
    fn between(before: Flow, now: Flow) -> Self {
        let segments = now.segments.wrapping_sub(before.segments).into();
        Self {
            bytes: now.bytes.saturating_sub(before.bytes),
            segments,
        }
    }

    /// Returns whether the traffic is empty, or its size matches one control frame per segment.
    fn is_control(self) -> bool {
        let is_in_range = (ACK * self.segments..=PING * self.segments).contains(&self.bytes);
        self.bytes == 0
            || is_in_range && (self.bytes - ACK * self.segments).is_multiple_of(RESET - ACK)
    }

    /// Returns whether this control traffic includes a frame with the size of `RST_STREAM`.
    fn has_reset(self) -> bool {
        let pings = |resets: u64| self.segments - resets;
        self.bytes > 0
            && (1..=self.segments.min(64))
                .any(|resets| self.bytes == RESET * resets + PING * pings(resets))
    }
}

#[cfg(test)]
mod tests {
    use super::Status::*;
    use super::*;

    /// An event on a simulated connection. `Send` and `Receive` transfer that many bytes in one
    /// segment.
    #[derive(Clone, Copy)]
    enum Step {
        Send(u64),
        Receive(u64),
        /// Milliseconds pass.
        Wait(u64),
        /// The acknowledgement of the last data arrives.
        Ack,
        Read,
    }
    use Step::*;

    const HTTP2: [Step; 6] = [Send(24), Send(46), Receive(40), Receive(9), Send(9), Read];

    fn request(parts: &[&[Step]]) -> Option<Request> {
        let (mut exchange, mut now, mut at) =
            (Exchange::default(), TcpCounters::default(), Instant::now());
        let more = |flow: Flow, bytes| Flow {
            bytes: flow.bytes + bytes,
            segments: flow.segments + 1,
            age: Duration::ZERO,
        };
        for step in parts.concat().into_iter().chain([Wait(300)]) {
            match step {
                Send(bytes) => {
                    (now.sent, now.has_replied) = (more(now.sent, bytes), now.received.bytes > 0)
                }
                Receive(bytes) => {
                    (now.received, now.ack_age, now.has_replied) =
                        (more(now.received, bytes), Duration::ZERO, false);
                }
                Wait(time) => {
                    let time = Duration::from_millis(time);
                    [&mut now.sent.age, &mut now.received.age, &mut now.ack_age]
                        .into_iter()
                        .for_each(|age| *age += time);
                    at += time;
                }
                Ack => now.ack_age = Duration::ZERO,
                Read => _ = exchange.update(now, at),
            }
        }
        exchange.update(now, at)
    }

    fn status(parts: &[&[Step]]) -> Option<Status> {
        request(parts).map(|request| request.status)
    }

    #[test]
    fn a_connection_without_a_request_has_none() {
        assert_eq!(status(&[]), None);
        assert_eq!(status(&[&[Receive(100)]]), None);
        assert_eq!(status(&[&HTTP2]), None);
        assert_eq!(
            status(&[&[Send(24), Read, Send(46), Read, Receive(49)]]),
            None
        );
        assert_eq!(
            status(&[
                &HTTP2,
                &[Send(17), Receive(17), Read, Receive(17), Send(17)]
            ]),
            None
        );
    }

    #[test]
    fn a_response_answers_the_request() {
        for between in [&[][..], &[Wait(4)], &[Read], &[Wait(500), Read]] {
            assert_eq!(
                status(&[&[Send(90)], between, &[Receive(120)]]),
                Some(Answered)
            );
            assert_eq!(
                status(&[&[Send(5)], between, &[Receive(3)]]),
                Some(Answered)
            );
            assert_eq!(
                status(&[&HTTP2, &[Send(90)], between, &[Receive(60), Receive(40)]]),
                Some(Answered)
            );
        }
    }

    #[test]
    fn a_request_behind_answered_ones_is_unanswered() {
        assert!((1..200).all(|size| status(&[&[Send(size)]]) == Some(Unanswered)));
        for between in [&[][..], &[Wait(4)], &[Read]] {
            let steps = [
                &[Send(90), Receive(120)],
                between,
                &[Send(90), Read, Wait(40), Ack],
            ];
            assert_eq!(status(&steps), Some(Unanswered));
        }
    }

    #[test]
    fn control_frames_are_no_response() {
        assert_eq!(
            status(&[&[
                Send(24),
                Send(150),
                Receive(40),
                Send(9),
                Wait(4),
                Receive(9)
            ]]),
            Some(Unanswered)
        );
        let waiting = [Send(90), Receive(100), Read, Send(40), Receive(13), Read];
        let pings = [
            Wait(500),
            Send(17),
            Receive(17),
            Read,
            Receive(17),
            Send(17),
        ];
        let [before, after] =
            [&[][..], &pings].map(|pings| request(&[&HTTP2, &waiting, pings]).unwrap());
        assert_eq!((after.id, after.status), (before.id, Unanswered));
    }

    #[test]
    fn control_frames_are_no_request() {
        for frame in [9, 13, 17] {
            assert_eq!(
                status(&[
                    &HTTP2,
                    &[Send(90), Read, Receive(100), Wait(4), Send(frame)]
                ]),
                Some(Answered)
            );
        }
        assert_eq!(
            status(&[&HTTP2, &[Send(90), Receive(100), Read, Wait(500), Send(17)]]),
            Some(Answered)
        );
    }

    #[test]
    fn a_reset_cancels_the_request() {
        assert_eq!(status(&[&HTTP2, &[Send(90), Read, Send(13)]]), None);
        assert_eq!(
            status(&[&HTTP2, &[Send(90), Read, Send(17), Receive(17), Send(13)]]),
            None
        );
    }

    #[test]
    fn what_may_be_a_control_frame_behind_a_response_is_unclear() {
        assert_eq!(
            status(&[&[
                Send(24),
                Send(150),
                Receive(49),
                Receive(100),
                Wait(4),
                Send(9)
            ]]),
            Some(Unclear)
        );
        assert_eq!(
            status(&[&HTTP2, &[Send(90), Receive(1 << 20), Wait(4), Send(13)]]),
            Some(Unclear)
        );
        assert_eq!(
            status(&[&[Send(90), Receive(120), Send(90), Ack]]),
            Some(Unclear)
        );
    }
}
