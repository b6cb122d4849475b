//! Chooses which unsynced changes a power loss undoes.

use std::collections::HashSet;

use rand::rngs::Xoshiro256PlusPlus;
use rand::{Rng, SeedableRng};

use super::content::PAGE;
use super::snapshot::{Loss, Snapshot};

/// With more unsynced pages than this, two seeds so rarely give the same state that a plan does not
/// compare them.
const FEW_PAGES: usize = 256;
/// A plan is complete once this many seeds in a row have given no new state.
const REPEATS: usize = 200;

/// A short description of a list of losses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Recipe {
    /// Loses all changes of the kinds that are set.
    Kinds {
        names: bool,
        lengths: bool,
        pages: bool,
    },
    Only(Loss),
    Seeded(u64),
}

impl Recipe {
    pub const LOSE_NOTHING: Self = Self::Kinds {
        names: false,
        lengths: false,
        pages: false,
    };

    pub fn losses(self, snapshot: &Snapshot) -> Vec<Loss> {
        snapshot.effective(match self {
            Self::Kinds {
                names,
                lengths,
                pages,
            } => {
                let is_lost = |loss: &Loss| match loss {
                    Loss::Names => names,
                    Loss::Reshaping { .. } => lengths && pages,
                    Loss::Length { .. } => lengths,
                    Loss::Page { .. } => pages,
                };
                snapshot.unsynced().filter(is_lost).collect()
            }
            Self::Only(loss) => vec![loss],
            Self::Seeded(seed) => Dice::new(seed).tear(snapshot),
        })
    }

    /// Returns up to `limit` recipes for different states. The two whole states come first. Then
    /// each kind of change is lost or kept as a whole, and then the loss of a single change
    /// alternates with a seeded tear.
    pub fn plan(snapshot: &Snapshot, seed: u64, limit: usize) -> Vec<Self> {
        let has_lengths = snapshot
            .changed()
            .any(|(_, it)| it.has_unsynced_length() || it.reshaped.is_some());
        let kinds =
            [0b111, 0b000, 0b010, 0b011, 0b001, 0b100, 0b110, 0b101].map(|lost| Self::Kinds {
                names: lost & 0b100 != 0 && snapshot.has_unsynced_names,
                lengths: lost & 0b010 != 0 && has_lengths,
                pages: lost & 0b001 != 0,
            });
        let (mut dice, mut singles) = (Dice::new(seed), Vec::from_iter(snapshot.unsynced()));
        let drawn = (0_u64..).map(|turn| match singles.len() {
            count @ 1.. if turn % 2 == 0 => Self::Only(singles.swap_remove(dice.below(count))),
            _ => Self::Seeded(dice.0.next_u64()),
        });
        let is_large = snapshot.unsynced_pages() > FEW_PAGES;
        let (mut plan, mut recipes, mut states, mut repeats) =
            (Vec::new(), HashSet::new(), HashSet::new(), 0);
        for recipe in kinds.into_iter().chain(drawn) {
            if plan.len() == limit || repeats == REPEATS {
                break;
            }
            if recipes.insert(recipe) && (is_large || states.insert(recipe.losses(snapshot))) {
                plan.push(recipe);
                repeats = 0;
            } else {
                repeats += 1;
            }
        }
        plan
    }
}

/// Uses only the generator's raw output, so that a seed keeps its meaning with a new release of
/// `rand`.
struct Dice(Xoshiro256PlusPlus);

impl Dice {
    fn new(seed: u64) -> Self {
        Self(Xoshiro256PlusPlus::seed_from_u64(seed))
    }

    fn below(&mut self, bound: usize) -> usize {
        (self.0.next_u64() % bound as u64) as usize
    }

    fn tear(&mut self, snapshot: &Snapshot) -> Vec<Loss> {
        let loses_names = self.below(2) == 0 && snapshot.has_unsynced_names;
        let mut losses = Vec::from_iter(loses_names.then_some(Loss::Names));
        for (file, versions) in snapshot.changed() {
            if versions.reshaped.is_some() && self.below(4) == 0 {
                losses.push(Loss::Reshaping { file });
            }
            if versions.has_unsynced_length() && self.below(2) == 0 {
                let boundaries = versions.append_boundaries();
                let length = match boundaries.clone().count() {
                    count @ 1.. if self.below(2) == 0 => {
                        (boundaries.start + self.below(count) as u64) * PAGE
                    }
                    _ => versions.synced.content.length(),
                };
                losses.push(Loss::Length { file, length });
            }
            losses.extend(
                self.lost_pages(&versions.unsynced_pages)
                    .into_iter()
                    .map(|page| Loss::Page { file, page }),
            );
        }
        losses
    }

    /// Picks a pattern first. A coin for each page alone would almost never lose exactly one page
    /// of many.
    fn lost_pages(&mut self, pages: &[u64]) -> Vec<u64> {
        if pages.is_empty() {
            return Vec::new();
        }
        let one = self.below(pages.len());
        match self.below(8) {
            0 => Vec::new(),
            1 => pages.to_vec(),
            2 => vec![pages[one]],
            3 => [&pages[..one], &pages[one + 1..]].concat(),
            4 => pages[one..].to_vec(),
            5 => pages[..one].to_vec(),
            _ => pages
                .iter()
                .copied()
                .filter(|_| self.below(2) == 0)
                .collect(),
        }
    }
}
