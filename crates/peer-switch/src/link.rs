//! A one-way link between two members. It decides whether and when each frame arrives.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};

use crate::protocol::Counts;
use crate::rule::Effect;

/// How long a reordered frame is held, so that later ones overtake it.
const REORDERED: Duration = Duration::from_millis(10);
/// A rate-limited link drops a frame if two conditions hold: the frame would wait for longer than
/// this time, and more than [`BUFFER_BYTES`] are queued ahead of it.
const BUFFER_TIME: Duration = Duration::from_millis(200);
const BUFFER_BYTES: usize = 64 << 10;

/// The queues that a frame waits in: one each for rate, delay and jitter. A queue is identified by
/// the number of the rule that sets that property. Frames under different rules, such as rules for
/// different ports, therefore do not delay each other.
#[derive(Clone, Copy, Default)]
pub(crate) struct Queues {
    rate: u64,
    delay: u64,
    jitter: u64,
}

impl Queues {
    /// Applies the effect of a newer rule. For each property that `newer` sets, the frame moves to
    /// the queue of the rule `number`.
    pub(crate) fn and(self, number: u64, newer: &Effect) -> Self {
        Self {
            rate: newer.rate.map_or(self.rate, |_| number),
            delay: newer.delay.map_or(self.delay, |_| number),
            jitter: newer.jitter.map_or(self.jitter, |_| number),
        }
    }
}

pub(crate) struct Link {
    pub(crate) counts: Counts,
    /// Each link has its own random generator, so that traffic on other links does not affect its
    /// decisions.
    random: Xoshiro256PlusPlus,
    /// For each rate-limiting rule, the time at which the frames already queued finish sending.
    busy_until: BTreeMap<u64, Instant>,
    /// The arrival time of the previous frame, for each pair of delay rule and jitter rule. It
    /// keeps jitter from reordering frames.
    last_arrival: BTreeMap<(u64, u64), Instant>,
}

impl Link {
    pub(crate) fn new(seed: u64, (from, to): (u8, u8)) -> Self {
        let random =
            Xoshiro256PlusPlus::seed_from_u64(seed ^ u64::from(from) << 56 ^ u64::from(to) << 48);
        Self {
            counts: Counts::default(),
            random,
            busy_until: BTreeMap::new(),
            last_arrival: BTreeMap::new(),
        }
    }

    /// How many copies of the next frame arrive.
    pub(crate) fn copies(&mut self, effect: &Effect) -> usize {
        if effect.is_cut || self.happens(effect.loss) {
            0
        } else {
            1 + usize::from(self.happens(effect.duplicate))
        }
    }

    /// Returns the arrival time of a packet of `bytes` bytes, or `None` if the rate limit drops the
    /// packet.
    pub(crate) fn arrival(
        &mut self,
        effect: &Effect,
        queues: Queues,
        bytes: usize,
        now: Instant,
    ) -> Option<Instant> {
        let mut at = now;
        if let Some(rate) = effect.rate {
            let time_for = |bytes: usize| Duration::from_secs_f64(bytes as f64 / rate as f64);
            let busy_until = self.busy_until.entry(queues.rate).or_insert(now);
            if *busy_until > now + BUFFER_TIME.max(time_for(BUFFER_BYTES)) {
                return None;
            }
            *busy_until = now.max(*busy_until) + time_for(bytes);
            at = *busy_until;
        }
        let delay = effect.delay.unwrap_or_default();
        at += match effect.jitter {
            Some(jitter) => {
                let drawn = (delay + jitter.mul_f64(self.random.random_range(0.0..2.0)))
                    .saturating_sub(jitter);
                let last = self
                    .last_arrival
                    .entry((queues.delay, queues.jitter))
                    .or_insert(at);
                *last = (at + drawn).max(*last);
                *last - at
            }
            None => delay,
        };
        Some(if self.happens(effect.reorder) {
            at + REORDERED
        } else {
            at
        })
    }

    /// Resets the link's queues, so that earlier frames no longer delay new frames.
    pub(crate) fn clear(&mut self) {
        self.busy_until.clear();
        self.last_arrival.clear();
    }

    fn happens(&mut self, share: Option<f64>) -> bool {
        share.is_some_and(|share| self.random.random_bool(share))
    }
}
