//! Groups of tests, and the target as a whole.

use std::time::Duration;

use super::moment::Moment;
use crate::protocol::registry::SourceLocation;

/// Every `#[peer_group]` of this executable, and the arguments of `peer::main!`, if it has any.
#[cfg(not(test))]
#[linkme::distributed_slice]
pub static GROUPS: [Group];
/// Empty: the unit tests link this crate twice, and a link-time table may exist only once.
#[cfg(test)]
pub static GROUPS: [Group; 0] = [];

/// A condition that ends the repetition. It is checked on the direct children of each round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Until {
    /// One of them failed.
    AnyFail,
    /// One of them passed.
    AnyOk,
    /// All of them failed.
    AllFail,
    /// All of them passed.
    AllOk,
}

/// How often a test or a group runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Repeat {
    /// The maximum number of rounds. 0 means that it never runs.
    pub rounds: u32,
    /// The condition that ends the repetition earlier, if any.
    pub until: Option<Until>,
}

impl Repeat {
    /// A single round.
    pub const ONCE: Self = Self { rounds: 1, until: None };
}

/// A module of tests, or the target as a whole.
#[derive(Debug)]
pub struct Group {
    /// The path of the module, including the crate. Empty for the target.
    pub module: &'static str,
    /// Where it is defined.
    pub place: SourceLocation,
    /// Runs its tests one after the other, until one fails. Otherwise they run in parallel.
    pub sequence: bool,
    /// Runs its tests in a random order.
    pub shuffle: bool,
    /// The seed of that order. A seed of the run overrides it.
    pub seed: Option<u64>,
    /// How often it runs.
    pub repeat: Repeat,
    /// The time limit of each of its tests and hooks. By default that of the group around it.
    pub timetrap: Option<Duration>,
    /// How many nodes its init starts, for the budget.
    pub weight: Option<u32>,
    /// Whether its hooks and tests share a network.
    pub network: bool,
}

impl Group {
    /// The values of `#[peer_group]` without arguments.
    pub const DEFAULT: Self = Self {
        module: "",
        place: SourceLocation::NONE,
        sequence: false,
        shuffle: false,
        seed: None,
        repeat: Repeat::ONCE,
        timetrap: None,
        weight: None,
        network: false,
    };

    /// The target as a whole.
    pub(crate) fn suite() -> &'static Self {
        GROUPS.iter().find(|group| group.module.is_empty()).unwrap_or(&Self::DEFAULT)
    }

    /// The moments before and after everything in the group.
    pub(crate) fn moments(&self) -> [Moment; 2] {
        match self.module {
            "" => [Moment::InitPerSuite, Moment::EndPerSuite],
            _ => [Moment::InitPerGroup, Moment::EndPerGroup],
        }
    }
}
