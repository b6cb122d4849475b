//! The random choices of the nemesis, which a seed repeats in every release.

use std::ops::Range;
use std::time::Duration;

use rand::rngs::Xoshiro256PlusPlus;
use rand::{Rng, SeedableRng};

use super::bad_fault::BadFault;
use super::schedule::{LONGEST, Target};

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

    /// Like `below`, but a slightly different `limit` gives a slightly different number.
    pub(super) fn share_of(&mut self, limit: u64) -> u64 {
        ((u128::from(self.0.next_u64()) * u128::from(limit)) >> u64::BITS) as u64
    }

    /// Returns a seed for one step. It has 32 bits, so that it stays short in a schedule file.
    pub(super) fn seed(&mut self) -> u64 {
        self.0.next_u64() >> 32
    }

    pub(super) fn happens(&mut self, chance: f64) -> bool {
        self.fraction() < chance
    }

    /// Returns the index of one of the weights, with a chance in proportion to it.
    pub(super) fn weighted(&mut self, weights: impl Iterator<Item = f64> + Clone) -> Option<usize> {
        let mut left = self.fraction() * weights.clone().sum::<f64>();
        weights
            .into_iter()
            .position(|weight| (left < weight, left -= weight).0)
    }

    fn fraction(&mut self) -> f64 {
        self.seed() as f64 / (1_u64 << 32) as f64
    }

    pub(super) fn take<T>(&mut self, items: &mut Vec<T>) -> T {
        items.remove(self.below(items.len() as u64) as usize)
    }

    pub(super) fn ranks(&mut self, count: usize, nodes: usize) -> Result<Target, BadFault> {
        if !(1..=nodes).contains(&count) {
            return Err(BadFault::Count { count, nodes });
        }
        let mut ranks: Vec<usize> = (0..nodes).collect();
        while ranks.len() > count {
            self.take(&mut ranks);
        }
        Ok(Target::Ranks(ranks))
    }

    /// Returns all ranks in random order.
    pub(super) fn order(&mut self, nodes: usize) -> Target {
        let mut ranks: Vec<usize> = (0..nodes).collect();
        Target::Ranks((0..nodes).map(|_| self.take(&mut ranks)).collect())
    }

    pub(super) fn time(&mut self, range: &Range<Duration>) -> Result<Duration, BadFault> {
        let width = range
            .end
            .checked_sub(range.start)
            .filter(|_| range.end <= LONGEST);
        let width = width.ok_or_else(|| BadFault::TimeRange(range.clone()))?;
        Ok(range.start + Duration::from_millis(self.below((width.as_millis() as u64).max(1))))
    }
}
