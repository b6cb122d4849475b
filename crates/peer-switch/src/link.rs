//! A one-way link between two members. It decides whether and when each frame arrives.
//!
//! A frame first waits until the rate limit has let it through, and then travels for the delay. For
//! packets of 1,000 bytes, a rate of 100,000 bytes per second, and a delay of 50 ms:
//!
//! ```text
//! frame    sent at    passes the rate limit    arrives at
//! A         0 ms       0 ms to 10 ms           60 ms
//! B         1 ms      10 ms to 20 ms           70 ms
//! C        35 ms      35 ms to 45 ms           95 ms
//! ```
//!
//! Jitter changes the delay of each frame at random, but keeps the frames in order. Only the effect
//! `reorder` lets a frame overtake another one under the same rules.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};

use crate::protocol::Counts;
use crate::rule::{Direction, Effect};

/// The extra delay of a reordered frame, during which later frames overtake it.
const REORDER_DELAY: Duration = Duration::from_millis(10);

/// A rate-limited link drops a frame if two conditions hold: the frame would wait for longer than
/// this time, and more than [`MAX_QUEUED_BYTES`] are queued ahead of it.
const MAX_QUEUE_TIME: Duration = Duration::from_millis(200);
const MAX_QUEUED_BYTES: usize = 64 << 10;

/// The combined effect of the rules that match a frame, and the queues in which the frame waits.
///
/// A queue is identified by the numbers of the rules that set its properties, with 0 for no rule.
/// Frames under different rules, such as rules for different ports, therefore do not delay each
/// other.
#[derive(Default)]
pub(crate) struct LinkConditions {
    pub(crate) effect: Effect,
    rate_rule: u64,
    delay_queue: DelayQueue,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct DelayQueue {
    delay_rule: u64,
    jitter_rule: u64,
}

impl LinkConditions {
    /// Adds the effect of the rule `number`. For each property that the rule sets, its value
    /// replaces the earlier one, and the frame moves to the queue of this rule.
    pub(crate) fn add_newer_rule(&mut self, number: u64, effect: &Effect) {
        self.effect = self.effect.combined_with(*effect);
        if effect.rate.is_some() {
            self.rate_rule = number;
        }
        if effect.delay.is_some() {
            self.delay_queue.delay_rule = number;
        }
        if effect.jitter.is_some() {
            self.delay_queue.jitter_rule = number;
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
    /// The arrival time of the previous frame of each queue. It keeps jitter from reordering
    /// frames.
    last_arrival: BTreeMap<DelayQueue, Instant>,
}

impl Link {
    pub(crate) fn new(network_seed: u64, direction: Direction) -> Self {
        // The member numbers go into the two highest bytes, which gives each link another seed.
        let link_bits = (u64::from(direction.from) << 56) | (u64::from(direction.to) << 48);
        Self {
            counts: Counts::default(),
            random: Xoshiro256PlusPlus::seed_from_u64(network_seed ^ link_bits),
            busy_until: BTreeMap::new(),
            last_arrival: BTreeMap::new(),
        }
    }

    /// Decides how many copies of the next frame arrive, on a link that is not cut.
    pub(crate) fn draw_copies(&mut self, effect: &Effect) -> usize {
        let is_lost = self.draw(effect.loss);
        if is_lost {
            return 0;
        }

        let is_duplicated = self.draw(effect.duplicate);
        if is_duplicated { 2 } else { 1 }
    }

    /// Queues a packet of `bytes` bytes, and returns its arrival time. Returns `None` if the rate
    /// limit drops the packet.
    pub(crate) fn schedule(
        &mut self,
        conditions: &LinkConditions,
        bytes: usize,
        sent_at: Instant,
    ) -> Option<Instant> {
        let departure = self.pass_rate_limit(conditions, bytes, sent_at)?;
        let mut arrival = self.pass_delay(conditions, departure);

        let is_reordered = self.draw(conditions.effect.reorder);
        if is_reordered {
            arrival += REORDER_DELAY;
        }
        Some(arrival)
    }

    /// Returns when the last byte of a packet has passed the rate limit, or `None` if the queue is
    /// full.
    fn pass_rate_limit(
        &mut self,
        conditions: &LinkConditions,
        bytes: usize,
        sent_at: Instant,
    ) -> Option<Instant> {
        let Some(rate) = conditions.effect.rate else {
            return Some(sent_at);
        };
        let time_to_send = |bytes: usize| Duration::from_secs_f64(bytes as f64 / rate as f64);

        let busy_until = self
            .busy_until
            .entry(conditions.rate_rule)
            .or_insert(sent_at);
        let max_wait = MAX_QUEUE_TIME.max(time_to_send(MAX_QUEUED_BYTES));
        if *busy_until > sent_at + max_wait {
            return None;
        }

        *busy_until = sent_at.max(*busy_until) + time_to_send(bytes);
        Some(*busy_until)
    }

    /// Returns when a packet arrives, after its delay and jitter.
    fn pass_delay(&mut self, conditions: &LinkConditions, departure: Instant) -> Instant {
        let delay = conditions.effect.delay.unwrap_or_default();
        let Some(jitter) = conditions.effect.jitter else {
            return departure + delay;
        };

        // The delay varies by up to `jitter` in both directions, but is never negative.
        let random_part = jitter.mul_f64(self.random.random_range(0.0..2.0));
        let varied_delay = (delay + random_part).saturating_sub(jitter);

        let last_arrival = self
            .last_arrival
            .entry(conditions.delay_queue)
            .or_insert(departure);
        *last_arrival = (departure + varied_delay).max(*last_arrival);
        *last_arrival
    }

    /// Resets the link's queues, so that earlier frames no longer delay new frames.
    pub(crate) fn clear_queues(&mut self) {
        self.busy_until.clear();
        self.last_arrival.clear();
    }

    /// Returns true with this probability. Without a probability, it draws no random number.
    fn draw(&mut self, probability: Option<f64>) -> bool {
        match probability {
            Some(probability) => self.random.random_bool(probability),
            None => false,
        }
    }
}
