//! Chooses the crash states of an exploration, and their order.
//!
//! The budget may end an exploration anywhere, so each beginning of the plan must be a fair sample:
//!
//! - In each *turn*, each crash point gets one state. So no point gets its second state before all
//!   have had their first.
//! - A turn goes through a long workload in several *passes*, each of which spans all of it.
//! - Each pass begins with another kind of state.
//!
//! For example, take passes of 3 points, and the points 0 to 5, of which 5 is the end of the
//! workload. Each has the states A (loses everything), B (loses nothing) and C (torn):
//!
//! ```text
//!           pass 0      pass 1
//! first                 5B          this state tests the check itself
//! turn 0    0A 2A 4A    1B 3B 5C
//! turn 1    0B 2B 4B    1C 3C 5A
//! turn 2    0C 2C 4C    1A 3A
//! ```

use peer_disk::crash::{Recipe, Snapshot};

const MAX_POINTS_PER_PASS: usize = 64;

pub(super) struct StatePlan {
    /// The index of a crash point, and the recipe for one of its states.
    pub(super) states: Vec<(usize, Recipe)>,
    /// The number of syncs that have more states than the plan takes.
    pub(super) sampled: usize,
}

/// A chosen state, with its place in the order of the plan.
struct ChosenState {
    turn: usize,
    pass: usize,
    point: usize,
    recipe: Recipe,
}

impl StatePlan {
    /// The last of the `snapshots` is the end of the workload.
    pub(super) fn new(snapshots: &[&Snapshot], seed: u64, states_per_sync: usize) -> Self {
        let passes = snapshots.len().div_ceil(MAX_POINTS_PER_PASS);
        let last_point = snapshots.len() - 1;

        let mut chosen = Vec::new();
        let mut sampled = 0;
        for (point, snapshot) in snapshots.iter().enumerate() {
            // Ask for one recipe too many, to learn whether the limit leaves any out.
            let limit = states_per_sync.saturating_add(1);
            let mut recipes = Recipe::plan(snapshot, seed_of_point(seed, point), limit);
            if recipes.len() > states_per_sync && point != last_point {
                sampled += 1;
            }
            recipes.truncate(states_per_sync);

            let pass = point % passes;
            let first_recipe = pass % recipes.len();
            recipes.rotate_left(first_recipe);
            if point == last_point {
                // The plan already begins with this point's state without losses.
                recipes.retain(|recipe| !recipe.losses(snapshot).is_empty());
            }

            for (turn, recipe) in recipes.into_iter().enumerate() {
                chosen.push(ChosenState {
                    turn,
                    pass,
                    point,
                    recipe,
                });
            }
        }

        // The sort is stable, so each pass has its points in the order of the workload.
        chosen.sort_by_key(|state| (state.turn, state.pass));

        let mut states = vec![(last_point, Recipe::LOSE_NOTHING)];
        states.extend(chosen.into_iter().map(|state| (state.point, state.recipe)));
        Self { states, sampled }
    }
}

/// Gives each crash point its own seed. The rotation keeps neighbouring seeds of explorations from
/// sharing the seeds of their points.
fn seed_of_point(seed: u64, point: usize) -> u64 {
    seed.rotate_left(32).wrapping_add(point as u64)
}

#[cfg(test)]
pub(super) mod tests {
    use std::collections::HashSet;

    use peer_disk::crash::{
        FileAttributes, FileContent, FileKind, FileVersion, FileVersions, PAGE_BYTES, PAGE_SIZE,
    };

    use super::*;

    /// A file in which this many pages were overwritten without a sync.
    pub(crate) fn overwritten(pages: u64) -> Snapshot {
        let filled = |byte| {
            let mut content = FileContent::default();
            content.set_length(pages * PAGE_SIZE);
            for page in 0..pages {
                content.write_page(page, &[byte; PAGE_BYTES]);
            }
            FileVersion {
                paths: vec!["db".into()],
                content,
            }
        };
        let attributes = FileAttributes {
            kind: FileKind::File,
            mode: 0o600,
            user: 0,
            group: 0,
            extended: Vec::new(),
        };
        Snapshot::new(vec![FileVersions::new(
            attributes,
            filled(1),
            filled(2),
            None,
        )])
    }

    #[test]
    fn a_short_budget_reaches_all_parts_of_the_workload_and_torn_states() {
        let snapshot = overwritten(6);
        let StatePlan { states, sampled } = StatePlan::new(&[&snapshot; 640], 1, 10);
        assert_eq!(
            (states[0], states.len(), sampled),
            ((639, Recipe::LOSE_NOTHING), 6400, 639)
        );
        assert!(states[1..=64].iter().any(|(point, _)| *point > 600));
        assert!(
            states[..200]
                .iter()
                .any(|(_, recipe)| (1..6).contains(&recipe.losses(&snapshot).len()))
        );
        assert_eq!(
            states[1..=640]
                .iter()
                .map(|(point, _)| point)
                .collect::<HashSet<_>>()
                .len(),
            640
        );
    }
}
