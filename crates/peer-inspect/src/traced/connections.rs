//! Tracks the TCP connections of this process, and the unanswered requests on them.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use super::exchange::{self, Exchange, Request, Status};
use super::sockets::Endpoint;
use crate::os::{self, Proc};

/// How many closed connections are remembered.
const CLOSED: usize = 256;

/// If a test fails within this time after a request has ended, the request counts as a possible cause of the failure.
pub(super) const RELATED: Duration = Duration::from_millis(600);

/// The longest normal gap between two readings of the connections. A longer gap means that no test was being watched.
const LONGEST_GAP: Duration = Duration::from_secs(5);

/// The observed state of one connection.
#[derive(Clone, Copy, Debug)]
pub(super) struct Tracked {
    pub(super) endpoint: Endpoint,
    /// When the connection was first seen, and when it was last seen.
    pub(super) seen: [Instant; 2],
    /// The last request, in two interpretations: `framed` assumes HTTP/2, and `plain` assumes any other protocol. Both
    /// are tracked, because the protocol is unknown until the server is identified.
    pub(super) framed: Option<Seen>,
    pub(super) plain: Option<Seen>,
}

/// A request with its status. `at` is the time at which the request was last observed with that status.
#[derive(Clone, Copy, Debug)]
pub(super) struct Seen {
    pub(super) request: Request,
    pub(super) at: Instant,
    /// When the request's connection was found closed. On a busy machine, this can be long after `at`. It equals `at`
    /// if the connection was not found closed.
    pub(super) until: Instant,
}

impl Seen {
    pub(super) fn age(self) -> Duration {
        self.at.saturating_duration_since(self.request.sent_at)
    }

    pub(super) fn unanswered_since(self) -> Option<Instant> {
        (self.request.status == Status::Unanswered).then_some(self.request.sent_at)
    }

    /// Returns whether the request may have been unanswered until shortly before `failed_at`.
    pub(super) fn may_explain(self, failed_at: Instant) -> bool {
        self.request.status != Status::Answered && self.request.sent_at <= failed_at && failed_at < self.until + RELATED
    }
}

pub(super) struct Connections {
    /// The open connections, keyed by socket inode.
    open: BTreeMap<u64, (Exchange, Tracked)>,
    closed: VecDeque<Tracked>,
}

impl Connections {
    pub(super) const fn new() -> Self {
        Self { open: BTreeMap::new(), closed: VecDeque::new() }
    }

    /// Reads the counters of all connections. Returns the time of that reading.
    pub(super) fn update(&mut self) -> Instant {
        let (mut before, now) = (std::mem::take(&mut self.open), Instant::now());
        // Asking each descriptor for its counters is cheaper than finding out first which ones are sockets.
        for descriptor in Proc::Own.descriptors() {
            let Some(counters) = os::tcp_counters(descriptor) else { continue };
            let Some(inode) = os::socket_inode(descriptor).filter(|it| !self.open.contains_key(it)) else { continue };
            let new = || {
                let (local, remote) = os::connection_addresses(descriptor)?;
                let endpoint = Endpoint::new(local, remote);
                Some((Exchange::default(), Tracked { endpoint, seen: [now; 2], framed: None, plain: None }))
            };
            let Some((mut exchange, mut tracked)) = before.remove(&inode).or_else(new) else { continue };
            // `update` returns `None` for a cancelled request. In that case keep the previous entry, which records when
            // the request was last seen.
            let seen = |request| Seen { request, at: now, until: now };
            tracked.framed = exchange.update(counters, now).map(seen).or(tracked.framed);
            (tracked.plain, tracked.seen[1]) = (exchange::plain_request(&counters, now).map(seen), now);
            self.open.insert(inode, (exchange, tracked));
        }
        for (_, mut tracked) in before.into_values() {
            let requests = tracked.framed.iter_mut().chain(&mut tracked.plain).filter(|it| it.at == tracked.seen[1]);
            requests.for_each(|seen| seen.until = now.min(seen.at + LONGEST_GAP));
            self.closed.push_back(tracked);
        }
        self.closed.drain(..self.closed.len().saturating_sub(CLOSED));
        now
    }

    pub(super) fn all(&self) -> Vec<Tracked> {
        self.closed.iter().chain(self.open.values().map(|(_, tracked)| tracked)).copied().collect()
    }
}
