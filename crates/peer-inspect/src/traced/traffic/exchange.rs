//! Decides from the kernel's counters whether the last request on a TCP connection has been
//! answered.
//!
//! For each direction, the counters give the number of bytes and segments, and the time since the
//! last data. In a plain protocol, a request is unanswered if the client has sent data last. HTTP/2
//! also sends control frames, which are neither requests nor responses. The counters do not reveal
//! the content of the data, so control frames are recognised by their sizes.
//!
//! This is how successive readings of one HTTP/2 connection are interpreted:
//!
//! ```text
//! sent since the    received since     interpretation                  last request
//! last reading      the last reading
//! 79 bytes          49 bytes           the preface and the handshakes  none
//! 90 bytes          nothing            a request                       id 169, unanswered
//! 17 bytes          17 bytes           a PING and its answer           id 169, unanswered
//! nothing           100 bytes          a response                      id 169, answered
//! 90 bytes          nothing            the next request                id 276, unanswered
//! 13 bytes          nothing            RST_STREAM cancels it           none
//! ```
//!
//! Only the server's tasks could show for certain that it is handling a request. But reading them
//! means parsing debug information, which a passing test must not pay for.

use std::cmp::Ordering;
use std::time::{Duration, Instant};

use crate::os::{TcpCounters, TcpFlow};

/// The size of an HTTP/2 frame without a payload, in bytes.
const FRAME_HEADER_SIZE: u64 = 9;
/// The size of the frame that acknowledges `SETTINGS`.
const SETTINGS_ACK_SIZE: u64 = FRAME_HEADER_SIZE;
/// The size of a `RST_STREAM` frame.
const RESET_SIZE: u64 = 13;
/// The size of a `WINDOW_UPDATE` frame. The counters cannot distinguish it from `RST_STREAM`.
const WINDOW_UPDATE_SIZE: u64 = RESET_SIZE;
/// The size of a `PING` frame.
const PING_SIZE: u64 = 17;
/// The size of one setting in a `SETTINGS` frame.
const SETTING_SIZE: u64 = 6;
/// The number of settings that HTTP/2 defines.
const MAX_SETTINGS: u64 = 6;
/// The size of the connection preface, which an HTTP/2 client sends before its `SETTINGS`.
const PREFACE_SIZE: u64 = 24;
/// The size of the shortest HTTP/1 response that has a date header.
const MIN_HTTP1_RESPONSE_SIZE: u64 = 64;

/// The maximum number of TCP segments that a server sends for its handshake and first response.
const MAX_SEGMENTS_OF_FIRST_RESPONSE: u32 = 5;
/// The minimum number of TCP segments that a client sends for its handshake and first request.
const MIN_SEGMENTS_OF_FIRST_REQUEST: u32 = 3;

/// The maximum number of `RST_STREAM` frames that are recognised between two readings.
const MAX_RESETS: u64 = 64;

/// Half of the default flow-control window. After receiving this many response bytes, a client may
/// send `WINDOW_UPDATE`.
const HALF_WINDOW: u64 = 32 << 10;

/// The kernel's minimum delay for a delayed acknowledgement, minus one tick of the kernel's clock.
const MIN_ACK_DELAY: Duration = Duration::from_millis(30);

/// The variants are ordered by how likely it is that the request still waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RequestStatus {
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
    pub(crate) status: RequestStatus,
}

impl Request {
    /// Takes the last data that was sent on a connection as a request.
    fn from_last_sent(counters: &TcpCounters, read_at: Instant, status: RequestStatus) -> Self {
        Self {
            id: counters.sent.bytes,
            sent_at: read_at.checked_sub(counters.sent.age).unwrap_or(read_at),
            status,
        }
    }
}

/// The counters of a connection at one moment, and its last request at that moment.
#[derive(Clone, Copy, Default)]
struct Reading {
    counters: TcpCounters,
    request: Option<Request>,
}

/// Follows the requests on one connection of this process, assuming that it may speak HTTP/2.
#[derive(Default)]
pub(super) struct Http2Exchange {
    /// The last reading before the most recent data transfer.
    earlier: Reading,
    latest: Reading,
}

impl Http2Exchange {
    /// Processes a new reading of the counters. Returns the last request, unless the client has
    /// cancelled it.
    pub(super) fn update(&mut self, counters: TcpCounters, read_at: Instant) -> Option<Request> {
        let previous = self.latest.counters;
        let has_new_data = previous.sent.bytes != counters.sent.bytes
            || previous.received.bytes != counters.received.bytes;
        if has_new_data {
            self.earlier = self.latest;
        }

        // Re-evaluate even if no new data was transferred, because later acknowledgements reveal
        // the order of the earlier traffic.
        let request = last_http2_request(&self.earlier, &counters, read_at);
        self.latest = Reading { counters, request };
        request
    }
}

/// Returns the last request on a connection whose protocol has no control frames.
pub(super) fn last_plain_request(counters: &TcpCounters, read_at: Instant) -> Option<Request> {
    if counters.sent.bytes == 0 {
        return None;
    }

    let status = if counters.received.bytes == 0 {
        RequestStatus::Unanswered
    } else {
        status_by_last_sender(counters)
    };
    Some(Request::from_last_sent(counters, read_at, status))
}

/// Returns the last request, given an `earlier` reading and the counters as they are `now`.
fn last_http2_request(earlier: &Reading, now: &TcpCounters, read_at: Instant) -> Option<Request> {
    let Some(sent_after_preface) = now.sent.bytes.checked_sub(PREFACE_SIZE) else {
        // An HTTP/2 client would have sent at least the preface.
        return last_plain_request(now, read_at);
    };
    let has_received_only_handshake = is_handshake(now.received.bytes);
    if is_handshake(sent_after_preface) && has_received_only_handshake {
        return None;
    }

    let sent = Transfer::between(earlier.counters.sent, now.sent);
    let received = Transfer::between(earlier.counters.received, now.received);
    let has_response = !received.is_only_control_frames() && !has_received_only_handshake;

    if sent.is_only_control_frames() {
        // No new request was sent, so only the status of the earlier one can have changed.
        let mut request = earlier.request?;
        if has_response {
            request.status = RequestStatus::Answered;
        } else if sent.has_reset() {
            // The frame cannot be a `WINDOW_UPDATE`, which is only sent after a response.
            return None;
        }
        return Some(request);
    }

    let status = if has_response {
        // If the client has sent data after the response, that data may be only a control frame.
        let may_be_control_frame =
            may_be_late_settings_ack(&earlier.counters, now) || received.bytes >= HALF_WINDOW;
        match status_by_last_sender(now) {
            RequestStatus::Unanswered if may_be_control_frame => RequestStatus::Unclear,
            status => status,
        }
    } else {
        RequestStatus::Unanswered
    };
    Some(Request::from_last_sent(now, read_at, status))
}

/// Returns whether the last data sent may be a late `SETTINGS` acknowledgement. A client
/// acknowledges `SETTINGS` only when it reads them, which may be after the first response has
/// arrived.
fn may_be_late_settings_ack(before: &TcpCounters, now: &TcpCounters) -> bool {
    let is_first_response = before.received.bytes == 0 || is_handshake(before.received.bytes);
    is_first_response
        && now.sent.segments >= MIN_SEGMENTS_OF_FIRST_REQUEST
        && now.received.segments <= MAX_SEGMENTS_OF_FIRST_RESPONSE
}

/// Derives the status from which side sent data last, assuming that there are no control frames.
fn status_by_last_sender(counters: &TcpCounters) -> RequestStatus {
    match counters.sent.age.cmp(&counters.received.age) {
        Ordering::Greater => RequestStatus::Answered,
        Ordering::Less => RequestStatus::Unanswered,
        // The last send and the last receive fell within one tick of the kernel's clock, which is
        // common on loopback. A send soon after a receive would have set `has_replied`. If that
        // flag is not set, the receive came last.
        Ordering::Equal if !counters.has_replied => RequestStatus::Answered,
        // The server's TCP acknowledgement was delayed, so the server sent no response: a response
        // would have carried the acknowledgement without a delay.
        Ordering::Equal if counters.ack_age + MIN_ACK_DELAY <= counters.sent.age => {
            RequestStatus::Unanswered
        }
        Ordering::Equal => RequestStatus::Unclear,
    }
}

/// Returns whether `bytes` is exactly the size of the HTTP/2 handshake that one side sends. The
/// handshake consists of `SETTINGS`, an acknowledgement, and possibly a `WINDOW_UPDATE` and a
/// `PING`.
fn is_handshake(bytes: u64) -> bool {
    if bytes >= MIN_HTTP1_RESPONSE_SIZE {
        return false;
    }

    let sizes_after_settings = [
        0,
        WINDOW_UPDATE_SIZE,
        SETTINGS_ACK_SIZE,
        SETTINGS_ACK_SIZE + WINDOW_UPDATE_SIZE,
        SETTINGS_ACK_SIZE + PING_SIZE,
    ];
    sizes_after_settings
        .into_iter()
        .filter_map(|size| bytes.checked_sub(size))
        .any(is_size_of_settings_frame)
}

fn is_size_of_settings_frame(bytes: u64) -> bool {
    (0..=MAX_SETTINGS).any(|count| bytes == FRAME_HEADER_SIZE + count * SETTING_SIZE)
}

/// The data transferred in one direction between two readings of the counters.
#[derive(Clone, Copy)]
struct Transfer {
    bytes: u64,
    segments: u64,
}

impl Transfer {
    fn between(before: TcpFlow, now: TcpFlow) -> Self {
        Self {
            bytes: now.bytes.saturating_sub(before.bytes),
            segments: now.segments.wrapping_sub(before.segments).into(),
        }
    }

    /// Returns whether the transfer is empty, or its size matches one control frame per segment.
    fn is_only_control_frames(self) -> bool {
        if self.bytes == 0 {
            return true;
        }

        // A control frame has 9, 13 or 17 bytes, so the possible totals are 4 bytes apart.
        let step = RESET_SIZE - SETTINGS_ACK_SIZE;
        let smallest = SETTINGS_ACK_SIZE * self.segments;
        let largest = PING_SIZE * self.segments;
        (smallest..=largest).contains(&self.bytes) && (self.bytes - smallest).is_multiple_of(step)
    }

    /// Returns whether the size matches at least one `RST_STREAM`, with a `PING` in each other
    /// segment.
    fn has_reset(self) -> bool {
        (1..=self.segments.min(MAX_RESETS)).any(|resets| {
            let pings = self.segments - resets;
            self.bytes == resets * RESET_SIZE + pings * PING_SIZE
        })
    }
}

#[cfg(test)]
mod tests {
    use super::RequestStatus::*;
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
        /// The counters are read.
        Read,
    }
    use Step::*;

    /// The preface and the handshakes of an HTTP/2 connection.
    const HTTP2: [Step; 6] = [Send(24), Send(46), Receive(40), Receive(9), Send(9), Read];

    fn add_segment(flow: &mut TcpFlow, bytes: u64) {
        flow.bytes += bytes;
        flow.segments += 1;
        flow.age = Duration::ZERO;
    }

    /// Simulates the steps of all `parts`, and returns the last request as it is read 300 ms later.
    fn request(parts: &[&[Step]]) -> Option<Request> {
        let mut exchange = Http2Exchange::default();
        let mut counters = TcpCounters::default();
        let mut now = Instant::now();

        for step in parts.concat().into_iter().chain([Wait(300)]) {
            match step {
                Send(bytes) => {
                    add_segment(&mut counters.sent, bytes);
                    counters.has_replied = counters.received.bytes > 0;
                }
                Receive(bytes) => {
                    add_segment(&mut counters.received, bytes);
                    counters.ack_age = Duration::ZERO;
                    counters.has_replied = false;
                }
                Wait(millis) => {
                    let time = Duration::from_millis(millis);
                    counters.sent.age += time;
                    counters.received.age += time;
                    counters.ack_age += time;
                    now += time;
                }
                Ack => counters.ack_age = Duration::ZERO,
                Read => {
                    exchange.update(counters, now);
                }
            }
        }
        exchange.update(counters, now)
    }

    fn status(parts: &[&[Step]]) -> Option<RequestStatus> {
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
