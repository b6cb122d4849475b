//! The random numbers, keys and unique values that the clients of a history draw.

use std::collections::HashMap;

use rand::rngs::Xoshiro256PlusPlus;
use rand::{Rng, SeedableRng};

use super::keys::Keys;
use super::last_writes::LastWrites;

/// The default of `History::successes_per_key`.
const SUCCESSES_PER_KEY: usize = 60;
/// The default for transactions is lower, because their reads return a key's whole past.
const TRANSACTIONS_PER_KEY: usize = 20;

pub(super) struct Choices {
    /// A generator for each client, so that its numbers do not depend on the timing of other
    /// clients.
    generators: HashMap<usize, Xoshiro256PlusPlus>,
    last_unique: u64,
    pub(super) keys: Keys,
    pub(super) last_writes: LastWrites,
}

impl Choices {
    pub(super) fn new(has_transactions: bool) -> Self {
        let successes_per_key = if has_transactions {
            TRANSACTIONS_PER_KEY
        } else {
            SUCCESSES_PER_KEY
        };
        Self {
            generators: HashMap::new(),
            last_unique: 0,
            keys: Keys::new(successes_per_key),
            last_writes: LastWrites::default(),
        }
    }

    /// Returns a number below `count`, which must not be 0. `seed` is called for the first number
    /// of each client.
    pub(super) fn random(
        &mut self,
        client: usize,
        count: usize,
        seed: impl FnOnce() -> u64,
    ) -> usize {
        let generator = self.generators.entry(client).or_insert_with(|| {
            // Mix the seed first, so that neighbouring seeds do not share their clients' sequences.
            let mixed = Xoshiro256PlusPlus::seed_from_u64(seed()).next_u64();
            Xoshiro256PlusPlus::seed_from_u64(mixed ^ client as u64)
        });

        // Use only the raw output, because a new release of `rand` may change how ranges are
        // computed.
        (generator.next_u64() % count as u64) as usize
    }

    pub(super) fn unique(&mut self) -> u64 {
        self.last_unique += 1;
        self.last_unique
    }
}
