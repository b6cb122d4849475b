//! Creates seeds. A seed also says how the nemesis draws from it, so that `PEER_SEED` alone repeats
//! a schedule, and a new way of drawing changes no seed that was stored.
//!
//! A seed of versions 2 to 5 is its version times 10^15, plus a number below 2^32. Any other number
//! has version 1.

use rand::rand_core::UnwrapErr;
use rand::rngs::{SysRng, Xoshiro256PlusPlus};
use rand::{Rng, SeedableRng};

/// Seeds stay below 2^53, so JavaScript reads them from JSON without loss.
const VERSION: u64 = 1_000_000_000_000_000;

/// A way of drawing a schedule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Drawing {
    /// Version 1: the default faults ignore the roles.
    WithoutRoles,
    /// Version 2: the default faults include some on each role.
    WithRoles,
    /// Version 3, for the rounds of a campaign: the seed also varies the mix of faults and their
    /// timing.
    Varied,
    /// Version 4: like version 2, but a trigger on a sync has no delay by default, and so holds
    /// that sync.
    Holding,
    /// Version 5, for the rounds of a campaign: like versions 3 and 4 together, with the additions
    /// of `combination.rs`.
    Combined,
}

impl Drawing {
    pub(crate) fn of(seed: u64) -> Self {
        match (seed / VERSION, u32::try_from(seed % VERSION)) {
            (2, Ok(_)) => Self::WithRoles,
            (3, Ok(_)) => Self::Varied,
            (4, Ok(_)) => Self::Holding,
            (5, Ok(_)) => Self::Combined,
            _ => Self::WithoutRoles,
        }
    }

    pub(crate) fn is_varied(self) -> bool {
        matches!(self, Self::Varied | Self::Combined)
    }

    fn seed(self, number: u32) -> u64 {
        let version = match self {
            Self::WithoutRoles => 0,
            Self::WithRoles => 2,
            Self::Varied => 3,
            Self::Holding => 4,
            Self::Combined => 5,
        };
        version * VERSION + u64::from(number)
    }

    /// Derives the seed of a later round from that of the first.
    pub(crate) fn of_round(self, first: u64, round: u32) -> u64 {
        // Mix the first seed before adding the round, so that the seeds 1 and 2 share no rounds.
        let mixed = |seed| Xoshiro256PlusPlus::seed_from_u64(seed).next_u64();
        self.seed((mixed(mixed(first).wrapping_add(round.into())) >> 32) as u32)
    }
}

pub(crate) fn fresh() -> u64 {
    Drawing::Holding.seed(UnwrapErr(SysRng).next_u32())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn a_seed_has_version_1_unless_this_module_made_it() {
        for seed in [
            0,
            7,
            u32::MAX.into(),
            1_798_700_000_000,
            2 * VERSION - 1,
            2 * VERSION + (1 << 32),
            u64::MAX,
        ] {
            assert_eq!(Drawing::of(seed), Drawing::WithoutRoles, "{seed}");
        }
        assert_eq!(Drawing::of(fresh()), Drawing::Holding);
        for drawing in [
            Drawing::WithoutRoles,
            Drawing::WithRoles,
            Drawing::Varied,
            Drawing::Holding,
            Drawing::Combined,
        ] {
            assert_eq!(Drawing::of(drawing.of_round(7, 2)), drawing);
        }
    }

    #[test]
    fn neighbouring_seeds_share_no_round() {
        let rounds = |first| (2..102).map(move |round| Drawing::Varied.of_round(first, round));
        assert_eq!(
            (0..10).flat_map(rounds).collect::<BTreeSet<_>>().len(),
            1000
        );
    }
}
