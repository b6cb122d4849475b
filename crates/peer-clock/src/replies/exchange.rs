//! Decides for how long a step waits for one connection.
//!
//! An *exchange* begins when a node sends data. A step waits until the reply has arrived, and then
//! *lingers* for a moment, because more of the reply may follow. If the reply does not come within
//! the limit, the step goes ahead, and that is a *miss*.
//!
//! A long poll is a miss, too. So each miss shortens the limit for its server by a third, and all
//! the long polls of a run together take three times the patience. An ordinary request to the same
//! server is told from them by its size, and keeps a quarter of the patience.

use std::collections::HashMap;

use crate::formula::{MILLISECOND, Nanos};

/// The shortest wait. Once a run has used up its time for waiting, it is also the longest.
const MIN_WAIT: Nanos = 2 * MILLISECOND;
/// What is added to the expected pause within a reply, for a busy machine.
const PAUSE_MARGIN: Nanos = 50 * MILLISECOND;

/// What has happened on a connection since the last look.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Observation {
    /// The number of bytes that the node has sent, or 1 if only the fact is known.
    pub(super) sent: u64,
    pub(super) has_received: bool,
    /// The state of the reply. It counts only if the node has sent or received something.
    pub(super) reply: Reply,
    /// For how long the connection has been silent.
    pub(super) age: Nanos,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Reply {
    /// Nothing has arrived since the node last sent data.
    Missing,
    /// The reply may be missing, or the data is still on its way to the other end.
    Doubtful,
    /// The reply has begun, or nothing shows that it is missing.
    Begun,
    /// Nothing more can be expected.
    Complete,
}

/// Why a step waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Awaited {
    /// Data that may never come.
    PossibleData,
    MissingReply,
}

#[derive(Clone, Copy)]
pub(crate) struct ReplyLimits {
    pub(crate) patience: Nanos,
    /// Whether the run has time left to wait for [`Awaited::MissingReply`].
    pub(crate) has_time_for_replies: bool,
    /// The same for [`Awaited::PossibleData`].
    pub(crate) has_time_for_possible_data: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Decision {
    GoOn,
    Wait(Awaited),
    /// Go on although the reply is missing after this time.
    Miss {
        waited: Nanos,
    },
    /// Go on although the reply of a server that has always answered is missing, because the run
    /// has no time left.
    OutOfTime,
}

/// What the exchanges so far have shown about one server.
#[derive(Default)]
pub(super) struct ServerRecord {
    has_answered: bool,
    misses: u32,
    /// The misses since the last answer, for each size of a request.
    misses_by_size: HashMap<u64, u32>,
    /// How often a doubtful reply has not come.
    false_doubts: u32,
    /// How many exchanges have lingered to their end.
    lingerings: u32,
    /// For how long the server may pause within a reply, to judge by the recent ones.
    expected_pause: Nanos,
}

impl ServerRecord {
    fn reply_limit(&self, request_size: u64, patience: Nanos) -> Nanos {
        let misses_of_size = self.misses_by_size.get(&request_size).copied();
        let for_server = shortened(patience, self.misses);
        let for_size = shortened(patience / 4, misses_of_size.unwrap_or(0));
        for_server.max(for_size)
    }

    fn linger_time(&self, patience: Nanos) -> Nanos {
        let without_evidence = patience / 4 / (i64::from(self.lingerings) + 1);
        without_evidence.max(self.expected_pause.min(patience))
    }
}

/// Returns what is left of `time` after it has lost a third so many times.
fn shortened(time: Nanos, times: u32) -> Nanos {
    (time as f64 * (2.0_f64 / 3.0).powf(times.into())) as Nanos
}

#[derive(Default)]
pub(super) enum ConnectionState {
    #[default]
    Idle,
    Exchanging(Exchange),
    /// A step has gone ahead without a reply. Until data arrives, the connection is taken to be
    /// one-way, and no step waits for it.
    Unanswered,
}

pub(super) struct Exchange {
    began: Nanos,
    last_traffic: Nanos,
    request_size: u64,
    reply: Reply,
    /// Whether a step has waited for this exchange.
    was_awaited: bool,
}

impl ConnectionState {
    pub(super) fn is_reply_missing(&self) -> bool {
        matches!(self, Self::Exchanging(exchange) if exchange.reply == Reply::Missing)
    }

    pub(super) fn observe(&mut self, seen: Observation, server: &mut ServerRecord, now: Nanos) {
        if matches!(self, Self::Unanswered) && seen.has_received {
            *self = Self::Idle;
        }

        let traffic_at = now - seen.age;
        match self {
            Self::Idle if seen.sent > 0 => {
                *self = Self::Exchanging(Exchange {
                    began: traffic_at,
                    last_traffic: traffic_at,
                    request_size: seen.sent,
                    reply: seen.reply,
                    was_awaited: false,
                });
            }
            Self::Exchanging(exchange) if seen.sent > 0 || seen.has_received => {
                if seen.sent > 0 {
                    exchange.request_size = seen.sent;
                } else if exchange.reply == Reply::Begun {
                    let pause = traffic_at - exchange.last_traffic;
                    server.expected_pause = server.expected_pause.max(2 * pause + PAUSE_MARGIN);
                }
                exchange.last_traffic = traffic_at;
                exchange.reply = seen.reply;
            }
            _ => {}
        }

        if seen.reply == Reply::Complete {
            *self = Self::Idle;
        }
    }

    pub(super) fn decide(
        &mut self,
        server: &mut ServerRecord,
        limits: ReplyLimits,
        now: Nanos,
    ) -> Decision {
        let Self::Exchanging(exchange) = self else {
            return Decision::GoOn;
        };

        let awaited = if exchange.reply == Reply::Missing {
            Awaited::MissingReply
        } else {
            Awaited::PossibleData
        };
        let has_time = match awaited {
            Awaited::MissingReply => limits.has_time_for_replies,
            Awaited::PossibleData => limits.has_time_for_possible_data,
        };
        let earliest_end = exchange.began + MIN_WAIT;
        let planned_end = exchange.planned_end(server, limits.patience);
        if now < earliest_end || (has_time && now < planned_end) {
            exchange.was_awaited = true;
            return Decision::Wait(awaited);
        }

        let is_cut_short = now < planned_end;
        let (next_state, decision) = exchange.end(server, is_cut_short, now);
        *self = next_state;
        decision
    }
}

impl Exchange {
    fn planned_end(&self, server: &ServerRecord, patience: Nanos) -> Nanos {
        // The limit is for the whole exchange, so that it also ends a loop of long polls.
        let limit = server.reply_limit(self.request_size, patience);
        let latest_end = self.began.saturating_add(limit);

        let silence = match self.reply {
            Reply::Missing => return latest_end,
            Reply::Doubtful => shortened(patience / 4, server.false_doubts),
            Reply::Begun | Reply::Complete => server.linger_time(patience),
        };
        latest_end.min(self.last_traffic.saturating_add(silence))
    }

    /// Records the outcome of the exchange, when the step stops waiting for it.
    fn end(
        &self,
        server: &mut ServerRecord,
        is_cut_short: bool,
        now: Nanos,
    ) -> (ConnectionState, Decision) {
        match self.reply {
            // The request is older than the skip, like that of an idle subscription.
            Reply::Missing if !self.was_awaited && !is_cut_short => {
                (ConnectionState::Unanswered, Decision::GoOn)
            }
            Reply::Missing if is_cut_short && server.has_answered && server.misses == 0 => {
                (ConnectionState::Unanswered, Decision::OutOfTime)
            }
            Reply::Missing => {
                server.misses += 1;
                *server.misses_by_size.entry(self.request_size).or_default() += 1;
                let waited = now - self.began;
                (ConnectionState::Unanswered, Decision::Miss { waited })
            }
            Reply::Doubtful => {
                server.false_doubts += 1;
                (ConnectionState::Idle, Decision::GoOn)
            }
            Reply::Begun | Reply::Complete => {
                server.has_answered = true;
                server.misses_by_size.remove(&self.request_size);
                server.lingerings += 1;
                // A single long pause is forgotten after some dozen exchanges.
                server.expected_pause -= server.expected_pause / 10;
                (ConnectionState::Idle, Decision::GoOn)
            }
        }
    }
}

#[cfg(test)]
mod tests;
