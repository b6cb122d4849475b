//! Tracks the TCP connections of this process, and the unanswered requests on them.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::time::{Duration, Instant};

use super::exchange::{self, Exchange, Request, Status};
use crate::os::{self, ProcDir};
use crate::traced::sockets::Endpoint;

/// How many closed connections are remembered.
const CLOSED: usize = 256;

/// How many series of replies are remembered.
const REPLIES: usize = 4096;

/// If a test fails within this time after a request has ended, the request counts as a possible
/// cause of any failure.
pub(crate) const RELATED: Duration = Duration::from_millis(600);

/// The longest normal gap between two readings of the connections. A longer gap means that no test
/// was being watched.
const LONGEST_GAP: Duration = Duration::from_secs(5);

/// The observed state of one connection.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Tracked {
    pub(crate) endpoint: Endpoint,
    /// When the connection was first seen, and when it was last seen.
    pub(crate) seen: [Instant; 2],
    /// The last request, in two interpretations: `framed` assumes HTTP/2, and `plain` assumes any
    /// other protocol. Both are tracked, because the protocol is unknown until the server is
    /// identified.
    pub(crate) framed: Option<Seen>,
    pub(crate) plain: Option<Seen>,
}

/// A request with its status. `at` is the time at which the request was last observed with that
/// status.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Seen {
    pub(crate) request: Request,
    pub(crate) at: Instant,
    /// When the request's connection was found closed. On a busy machine, this can be long after
    /// `at`. It equals `at` if the connection was not found closed.
    pub(crate) until: Instant,
}

impl Seen {
    pub(crate) fn age(self) -> Duration {
        self.at.saturating_duration_since(self.request.sent_at)
    }

    pub(crate) fn unanswered_since(self) -> Option<Instant> {
        (self.request.status == Status::Unanswered).then_some(self.request.sent_at)
    }

    /// Returns whether the request may have been unanswered during `period`, which ends with the
    /// failure.
    pub(crate) fn may_explain(self, period: &Range<Instant>) -> bool {
        self.request.status != Status::Answered
            && self.request.sent_at <= period.end
            && period.start < self.until
    }
}

/// Returns the period in which a request must have been open to explain a failure. It begins
/// shortly before the failure, or at `since` if that is earlier.
pub(crate) fn period(since: Option<Instant>, failed_at: Instant) -> Range<Instant> {
    let shortly_before = failed_at.checked_sub(RELATED).unwrap_or(failed_at);
    since.map_or(shortly_before, |since| since.min(shortly_before))..failed_at
}

pub(crate) struct Connections {
    /// The open connections, keyed by socket inode. Each has the number of its replies so far.
    open: BTreeMap<u64, (Exchange, Tracked, u32)>,
    closed: VecDeque<Tracked>,
    /// How many replies have arrived on a connection since a time, up to the next reading.
    pub(crate) replies: VecDeque<(Endpoint, Instant, u32)>,
    read_at: Option<Instant>,
}

impl Connections {
    pub(crate) const fn new() -> Self {
        Self {
            open: BTreeMap::new(),
            closed: VecDeque::new(),
            replies: VecDeque::new(),
            read_at: None,
        }
    }

    /// Reads the counters of all connections. Returns the time of that reading.
    pub(crate) fn update(&mut self) -> Instant {
        let (mut before, now) = (std::mem::take(&mut self.open), Instant::now());
        // Asking each descriptor for its counters is cheaper than finding out first which ones are
        // sockets.
        for descriptor in ProcDir::Own.descriptors() {
            let Some(counters) = os::tcp_counters(descriptor) else {
                continue;
            };
            let Some(inode) = os::socket_inode(descriptor).filter(|it| !self.open.contains_key(it))
            else {
                continue;
            };
            let new = || {
                let (local, remote) = os::connection_addresses(descriptor)?;
                let endpoint = Endpoint::new(local, remote);
                Some((
                    Exchange::default(),
                    Tracked {
                        endpoint,
                        seen: [now; 2],
                        framed: None,
                        plain: None,
                    },
                    0,
                ))
            };
            let Some((mut exchange, mut tracked, earlier)) = before.remove(&inode).or_else(new)
            else {
                continue;
            };
            // A long request or reply has several segments, so the lower count is the closer one.
            let replies = counters.sent.segments.min(counters.received.segments);
            let since = self.read_at.filter(|_| replies > earlier);
            self.replies
                .extend(since.map(|since| (tracked.endpoint, since, replies - earlier)));
            // `update` returns `None` for a cancelled request. In that case keep the previous
            // entry, which records when the request was last seen.
            let seen = |request| Seen {
                request,
                at: now,
                until: now,
            };
            tracked.framed = exchange.update(counters, now).map(seen).or(tracked.framed);
            (tracked.plain, tracked.seen[1]) =
                (exchange::plain_request(&counters, now).map(seen), now);
            self.open.insert(inode, (exchange, tracked, replies));
        }
        for (_, mut tracked, _) in before.into_values() {
            let requests = tracked
                .framed
                .iter_mut()
                .chain(&mut tracked.plain)
                .filter(|it| it.at == tracked.seen[1]);
            requests.for_each(|seen| seen.until = now.min(seen.at + LONGEST_GAP));
            self.closed.push_back(tracked);
        }
        while self.closed.len() > CLOSED {
            // A request that hung may explain a failure much later, so forget other connections
            // first.
            let has_hung = |it: &Tracked| {
                it.framed.is_some_and(|seen| {
                    seen.unanswered_since().is_some() && seen.age() >= RELATED / 2
                })
            };
            self.closed.remove(
                self.closed
                    .iter()
                    .take(CLOSED / 2)
                    .position(|it| !has_hung(it))
                    .unwrap_or(0),
            );
        }
        self.replies
            .drain(..self.replies.len().saturating_sub(REPLIES));
        self.read_at = Some(now);
        now
    }

    pub(crate) fn all(&self) -> Vec<Tracked> {
        self.closed
            .iter()
            .chain(self.open.values().map(|(_, tracked, _)| tracked))
            .copied()
            .collect()
    }
}
