//! The random choices of the nemesis, which a seed repeats in every release.

use std::ops::Range;
use std::time::Duration;

use rand::rngs::Xoshiro256PlusPlus;
use rand::{Rng, SeedableRng};

use super::invalid_fault::InvalidFault;
use super::schedule::{MAX_DURATION, Target};

/// The source of random choices. It uses only the generator's raw output, because a new release of
/// `rand` may change how ranges and shuffles are computed.
pub(super) struct Dice(Xoshiro256PlusPlus);

impl Dice {
    pub(super) fn new(seed: u64) -> Self {
        Self(Xoshiro256PlusPlus::seed_from_u64(seed))
    }

    /// Returns a number below `limit`, which must not be zero.
    pub(super) fn below(&mut self, limit: u64) -> u64 {
        self.0.next_u64() % limit
    }

    /// Returns a number below `limit` by scaling a random fraction. Unlike with `below`, a slightly
    /// different `limit` gives only a slightly different number.
    pub(super) fn scaled_below(&mut self, limit: u64) -> u64 {
        let product = u128::from(self.0.next_u64()) * u128::from(limit);
        (product >> u64::BITS) as u64
    }

    /// Returns a seed for one step. It has 32 bits, so that it stays short in a schedule file.
    pub(super) fn step_seed(&mut self) -> u64 {
        self.next_32_bits()
    }

    /// Returns true with the probability `chance`.
    pub(super) fn happens(&mut self, chance: f64) -> bool {
        self.fraction() < chance
    }

    /// Returns the index of one of the weights, with a chance in proportion to that weight. Returns
    /// `None` if no weight is above zero, but draws a number even then.
    pub(super) fn weighted_index(&mut self, weights: &[f64]) -> Option<usize> {
        let total: f64 = weights.iter().sum();
        let mut remaining = self.fraction() * total;
        for (index, &weight) in weights.iter().enumerate() {
            if remaining < weight {
                return Some(index);
            }
            remaining -= weight;
        }
        None
    }

    /// Returns a copy of a random item. `items` must not be empty.
    pub(super) fn choose<T: Clone>(&mut self, items: &[T]) -> T {
        let index = self.below(items.len() as u64) as usize;
        items[index].clone()
    }

    /// Removes and returns a random item. `items` must not be empty.
    pub(super) fn take<T>(&mut self, items: &mut Vec<T>) -> T {
        let index = self.below(items.len() as u64) as usize;
        items.remove(index)
    }

    /// Chooses `count` of the ranks below `node_count`. They are in ascending order.
    pub(super) fn choose_ranks(
        &mut self,
        count: usize,
        node_count: usize,
    ) -> Result<Target, InvalidFault> {
        if !(1..=node_count).contains(&count) {
            return Err(InvalidFault::Count {
                count,
                nodes: node_count,
            });
        }

        let mut ranks: Vec<usize> = (0..node_count).collect();
        while ranks.len() > count {
            self.take(&mut ranks);
        }
        Ok(Target::Ranks(ranks))
    }

    /// Returns all ranks below `node_count` in random order.
    pub(super) fn shuffle_ranks(&mut self, node_count: usize) -> Target {
        let mut remaining: Vec<usize> = (0..node_count).collect();
        let mut shuffled = Vec::with_capacity(node_count);
        while !remaining.is_empty() {
            shuffled.push(self.take(&mut remaining));
        }
        Target::Ranks(shuffled)
    }

    /// Returns the start of `range` plus a whole number of milliseconds. An empty range, such as
    /// `1s..1s`, gives its start.
    pub(super) fn duration_in(
        &mut self,
        range: &Range<Duration>,
    ) -> Result<Duration, InvalidFault> {
        if range.end < range.start || range.end > MAX_DURATION {
            return Err(InvalidFault::TimeRange(range.clone()));
        }

        let width_in_millis = (range.end - range.start).as_millis() as u64;
        let offset = self.below(width_in_millis.max(1));
        Ok(range.start + Duration::from_millis(offset))
    }

    /// Returns a number that is at least 0 and below 1.
    fn fraction(&mut self) -> f64 {
        self.next_32_bits() as f64 / (1_u64 << 32) as f64
    }

    fn next_32_bits(&mut self) -> u64 {
        self.0.next_u64() >> 32
    }
}
