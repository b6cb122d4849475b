//! Tracks the TCP connections of this process, and the unanswered requests on them.

use std::collections::{BTreeMap, VecDeque};
use std::mem;
use std::ops::Range;
use std::os::fd::RawFd;
use std::time::{Duration, Instant};

use super::exchange::{self, Http2Exchange, Request, RequestStatus};
use crate::os::{self, ProcDir, TcpCounters};
use crate::traced::sockets::Endpoint;

/// How many closed connections are remembered.
const MAX_CLOSED_CONNECTIONS: usize = 256;

/// How many batches of replies are remembered.
const MAX_REPLY_BATCHES: usize = 4096;

/// If a test fails within this time after a request has ended, the request counts as a possible
/// cause of any failure.
pub(crate) const FAILURE_WINDOW: Duration = Duration::from_millis(600);

/// The longest normal gap between two readings of the connections. A longer gap means that no test
/// was being watched.
const MAX_GAP_BETWEEN_READINGS: Duration = Duration::from_secs(5);

/// The observed state of one connection.
///
/// The last request is tracked in two interpretations, because the protocol is unknown until the
/// server is identified.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TrackedConnection {
    pub(crate) endpoint: Endpoint,
    pub(crate) first_seen_at: Instant,
    pub(crate) last_seen_at: Instant,
    /// The last request, if data with the size of an HTTP/2 control frame is ignored.
    pub(crate) http2_request: Option<ObservedRequest>,
    /// The last request, if all data counts.
    pub(crate) plain_request: Option<ObservedRequest>,
}

impl TrackedConnection {
    /// Records that the reading at `now` has found the connection closed.
    fn record_close(&mut self, now: Instant) {
        let requests = [&mut self.http2_request, &mut self.plain_request];

        for observed in requests.into_iter().flatten() {
            // A request that was cancelled before the last reading has already ended.
            if observed.last_seen_at == self.last_seen_at {
                observed.ended_by = now.min(self.last_seen_at + MAX_GAP_BETWEEN_READINGS);
            }
        }
    }

    /// Returns whether the last request has been unanswered for unusually long.
    fn has_hung(&self) -> bool {
        self.http2_request.is_some_and(|observed| {
            observed.unanswered_since().is_some() && observed.age() >= FAILURE_WINDOW / 2
        })
    }
}

/// A request, and when it was observed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ObservedRequest {
    pub(crate) request: Request,
    /// When the request was last observed with its status.
    pub(crate) last_seen_at: Instant,
    /// When the request's connection was found closed. On a busy machine, this can be long after
    /// `last_seen_at`. It equals `last_seen_at` if the connection was not found closed.
    pub(crate) ended_by: Instant,
}

impl ObservedRequest {
    fn new(request: Request, now: Instant) -> Self {
        Self {
            request,
            last_seen_at: now,
            ended_by: now,
        }
    }

    /// Returns how old the request was when it was last observed.
    pub(crate) fn age(self) -> Duration {
        self.last_seen_at
            .saturating_duration_since(self.request.sent_at)
    }

    /// Returns when the request was sent, if it is known to be unanswered.
    pub(crate) fn unanswered_since(self) -> Option<Instant> {
        (self.request.status == RequestStatus::Unanswered).then_some(self.request.sent_at)
    }

    /// Returns whether the request may have been unanswered during `period`, which ends with the
    /// failure.
    pub(crate) fn may_explain(self, period: &Range<Instant>) -> bool {
        self.request.status != RequestStatus::Answered
            && self.request.sent_at <= period.end
            && period.start < self.ended_by
    }
}

/// Returns the period in which a request must have been open to explain a failure. It begins
/// shortly before the failure, or at `since` if that is earlier.
pub(crate) fn period_before_failure(since: Option<Instant>, failed_at: Instant) -> Range<Instant> {
    let shortly_before = failed_at.checked_sub(FAILURE_WINDOW).unwrap_or(failed_at);
    let start = since.map_or(shortly_before, |since| since.min(shortly_before));
    start..failed_at
}

/// The replies that have arrived on one connection between two readings.
#[derive(Clone, Copy)]
pub(super) struct ReceivedReplies {
    pub(super) endpoint: Endpoint,
    /// The time of the earlier reading.
    pub(super) since: Instant,
    pub(super) count: u32,
}

struct OpenConnection {
    tracked: TrackedConnection,
    exchange: Http2Exchange,
    /// The estimated number of replies so far.
    reply_count: u32,
}

impl OpenConnection {
    /// Starts to track the connection of a descriptor.
    fn new(descriptor: RawFd, now: Instant) -> Option<Self> {
        let (local, remote) = os::connection_addresses(descriptor)?;
        Some(Self {
            tracked: TrackedConnection {
                endpoint: Endpoint::new(local, remote),
                first_seen_at: now,
                last_seen_at: now,
                http2_request: None,
                plain_request: None,
            },
            exchange: Http2Exchange::default(),
            reply_count: 0,
        })
    }

    fn update(&mut self, counters: TcpCounters, now: Instant) {
        // A long request or reply has several segments, so the lower count is the closer estimate.
        self.reply_count = counters.sent.segments.min(counters.received.segments);

        // A cancelled request is not returned. In that case keep the previous entry, which records
        // when the request was last seen.
        if let Some(request) = self.exchange.update(counters, now) {
            self.tracked.http2_request = Some(ObservedRequest::new(request, now));
        }
        self.tracked.plain_request = exchange::last_plain_request(&counters, now)
            .map(|request| ObservedRequest::new(request, now));

        self.tracked.last_seen_at = now;
    }
}

/// The open and the recently closed connections of this process.
pub(super) struct Connections {
    /// The open connections, keyed by socket inode.
    open: BTreeMap<u64, OpenConnection>,
    /// The closed connections, oldest first.
    closed: VecDeque<TrackedConnection>,
    /// The replies on all connections, oldest first.
    pub(super) replies: VecDeque<ReceivedReplies>,
    last_read_at: Option<Instant>,
}

impl Connections {
    pub(super) const fn new() -> Self {
        Self {
            open: BTreeMap::new(),
            closed: VecDeque::new(),
            replies: VecDeque::new(),
            last_read_at: None,
        }
    }

    /// Reads the counters of all connections. Returns the time of that reading.
    pub(super) fn update(&mut self) -> Instant {
        let mut not_seen_again = mem::take(&mut self.open);
        let now = Instant::now();

        // Asking each descriptor for its counters is cheaper than finding out first which ones are
        // sockets.
        for descriptor in ProcDir::Own.descriptors() {
            let Some(counters) = os::tcp_counters(descriptor) else {
                continue;
            };
            let Some(inode) = os::socket_inode(descriptor) else {
                continue;
            };
            if self.open.contains_key(&inode) {
                // Another descriptor refers to the same socket.
                continue;
            }

            let known = not_seen_again.remove(&inode);
            if let Some(mut connection) = known.or_else(|| OpenConnection::new(descriptor, now)) {
                let earlier_reply_count = connection.reply_count;
                connection.update(counters, now);
                self.record_new_replies(&connection, earlier_reply_count);
                self.open.insert(inode, connection);
            }
        }

        for mut connection in not_seen_again.into_values() {
            connection.tracked.record_close(now);
            self.closed.push_back(connection.tracked);
        }

        self.forget_oldest();
        self.last_read_at = Some(now);
        now
    }

    /// Records the replies since the last reading. The first reading records none, because it
    /// cannot tell when they have arrived.
    fn record_new_replies(&mut self, connection: &OpenConnection, earlier_count: u32) {
        if let Some(since) = self.last_read_at
            && connection.reply_count > earlier_count
        {
            self.replies.push_back(ReceivedReplies {
                endpoint: connection.tracked.endpoint,
                since,
                count: connection.reply_count - earlier_count,
            });
        }
    }

    /// Removes the closed connections and the replies that exceed their limits.
    fn forget_oldest(&mut self) {
        while self.closed.len() > MAX_CLOSED_CONNECTIONS {
            // A request that hung may explain a failure much later. So forget another connection,
            // if there is one in the older half.
            let index = self
                .closed
                .iter()
                .take(MAX_CLOSED_CONNECTIONS / 2)
                .position(|connection| !connection.has_hung())
                .unwrap_or(0);
            self.closed.remove(index);
        }

        let excess = self.replies.len().saturating_sub(MAX_REPLY_BATCHES);
        self.replies.drain(..excess);
    }

    /// Returns the closed connections, followed by the open ones.
    pub(super) fn all(&self) -> Vec<TrackedConnection> {
        let open = self.open.values().map(|connection| &connection.tracked);
        self.closed.iter().chain(open).copied().collect()
    }
}
