//! What the exchanges so far have shown about one server, and the limits that follow from that.
//!
//! A long poll is a miss, like the request to a server that is too slow. So each miss shortens the
//! limit for its server by a third, and all the long polls of a run together take three times the
//! patience. An ordinary request to the same server is told from them by its size, and keeps a
//! quarter of the patience.

use std::collections::HashMap;

use crate::formula::{MILLISECOND, Nanos};

/// A server whose replies take longer than this on average may be answering long polls.
const PROMPT_REPLY: Nanos = 900 * MILLISECOND;
/// At the beginning of a skip, at most this many earlier failures shorten its waits.
const REMEMBERED_FAILURES: u32 = 4;

#[derive(Default)]
pub(super) struct ServerRecord {
    replies: u32,
    /// The time that those replies have taken together.
    reply_time: Nanos,
    misses: u32,
    /// The misses since the last answer, for each size of a request.
    misses_by_size: HashMap<u64, u32>,
    /// How often a doubtful reply has not come.
    false_doubts: u32,
    /// The time until a reply on a socket that does not show whether one is missing.
    pub(super) latency: ExpectedSilence,
    pub(super) pause_within_reply: ExpectedSilence,
}

impl ServerRecord {
    /// Gives the server a new chance, since the test may have repaired it or healed its link.
    pub(super) fn begin_skip(&mut self) {
        self.misses = self.misses.min(REMEMBERED_FAILURES);
        self.false_doubts = self.false_doubts.min(REMEMBERED_FAILURES);
    }

    pub(super) fn reply_limit(&self, request_size: u64, patience: Nanos) -> Nanos {
        let misses_of_size = self.misses_by_size.get(&request_size).copied();
        let for_server = shortened(patience, self.misses);
        let for_size = shortened(patience / 4, misses_of_size.unwrap_or(0));
        for_server.max(for_size)
    }

    pub(super) fn doubt_limit(&self, patience: Nanos) -> Nanos {
        shortened(patience / 4, self.false_doubts)
    }

    /// Whether the server answers nearly all requests, and too soon for long polls.
    pub(super) fn answers_promptly(&self) -> bool {
        self.replies > 10 * self.misses && self.reply_time < PROMPT_REPLY * i64::from(self.replies)
    }

    pub(super) fn record_reply(&mut self, latency: Nanos) {
        self.replies += 1;
        self.reply_time += latency;
    }

    /// Records an exchange that has ended with a reply.
    pub(super) fn record_success(&mut self, request_size: u64) {
        self.misses_by_size.remove(&request_size);
    }

    pub(super) fn record_miss(&mut self, request_size: u64) {
        self.misses += 1;
        *self.misses_by_size.entry(request_size).or_default() += 1;
    }

    pub(super) fn record_false_doubt(&mut self) {
        self.false_doubts += 1;
    }
}

/// Returns what is left of `time` after it has lost a third so many times.
pub(crate) fn shortened(time: Nanos, times: u32) -> Nanos {
    (time as f64 * (2.0_f64 / 3.0).powf(times.into())) as Nanos
}

/// For how long a server may be silent before it sends data that nothing announces.
#[derive(Default)]
pub(super) struct ExpectedSilence {
    waits_in_vain: u32,
    /// What the recent silences suggest.
    learned: Nanos,
}

impl ExpectedSilence {
    /// Without evidence, the limit is a quarter of the patience, then an eighth, a twelfth and so
    /// on.
    pub(super) fn limit(&self, patience: Nanos) -> Nanos {
        let without_evidence = patience / 4 / (i64::from(self.waits_in_vain) + 1);
        without_evidence.max(self.learned.min(patience))
    }

    /// Records a silence that data has ended.
    pub(super) fn record(&mut self, silence: Nanos) {
        const MARGIN_FOR_BUSY_MACHINE: Nanos = 50 * MILLISECOND;
        self.learned = self.learned.max(2 * silence + MARGIN_FOR_BUSY_MACHINE);
    }

    pub(super) fn record_wait_in_vain(&mut self) {
        self.waits_in_vain += 1;
        // A single long silence is forgotten after some dozen exchanges.
        self.learned -= self.learned / 10;
    }
}
