//! Chooses the keys of a workload.

/// How many keys are current at once.
const CURRENT: usize = 3;
/// Outside a revisit, one choice in this many is an old key. That covers the faults that a test
/// injects by hand.
const OLD_ONE_IN: usize = 16;
/// The number of sides of the die that `Keys::choose` needs.
pub(super) const SIDES: usize = CURRENT * OLD_ONE_IN;

/// The keys of a history, which are numbered from 0.
pub(super) struct Keys {
    /// After this many successful operations, a new key replaces the oldest current key. Failed
    /// operations do not count, so the keys do not change during an outage.
    pub(super) successes_per_key: usize,
    /// The old keys below this number have not been chosen since the last fault.
    unvisited: usize,
    /// How many old keys were chosen outside a revisit.
    sampled: usize,
}

impl Keys {
    pub(super) fn new(successes_per_key: usize) -> Self {
        Self {
            successes_per_key,
            unvisited: 0,
            sampled: 0,
        }
    }

    /// Makes half of the next choices go through the old keys. The newest come first, since a fault
    /// hits those most.
    pub(super) fn revisit(&mut self, successes: usize) {
        self.unvisited = successes / self.successes_per_key;
    }

    /// Returns the number of a key. `die` is a random number below [`SIDES`].
    pub(super) fn choose(&mut self, successes: usize, die: usize) -> usize {
        let (old, kind) = (successes / self.successes_per_key, die / CURRENT);
        if self.unvisited > 0 && kind < OLD_ONE_IN / 2 {
            self.unvisited -= 1;
            self.unvisited
        } else if old > 0 && kind == 0 {
            self.sampled += 1;
            self.sampled % old
        } else {
            old + die % CURRENT
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn chosen(keys: &mut Keys, successes: usize, count: usize) -> BTreeSet<usize> {
        (0..count)
            .map(|turn| keys.choose(successes, turn % SIDES))
            .collect()
    }

    #[test]
    fn every_old_key_is_revisited_after_a_fault() {
        let mut keys = Keys::new(10);
        assert_eq!(chosen(&mut keys, 9, SIDES), BTreeSet::from([0, 1, 2]));
        assert_eq!(
            chosen(&mut keys, 500, SIDES),
            BTreeSet::from([1, 2, 3, 50, 51, 52])
        );
        keys.revisit(500);
        assert_eq!(chosen(&mut keys, 500, 3 * SIDES), (0..53).collect());
    }
}
