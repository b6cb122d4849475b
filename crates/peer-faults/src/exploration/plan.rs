//! Chooses the crash states of an exploration, and their order.

use peer_disk::crash::{Recipe, Snapshot};

/// The number of crash points in one pass through the workload.
const PASS: usize = 64;

pub(super) struct StatePlan {
    /// The index of a crash point, and the recipe for one of its states.
    pub(super) states: Vec<(usize, Recipe)>,
    /// The number of syncs that have more states than the plan takes.
    pub(super) sampled: usize,
}

impl StatePlan {
    /// The last snapshot is the end of the workload. The first state is that snapshot without any
    /// loss, which tests the check itself.
    ///
    /// A budget may end the exploration anywhere. So each crash point gets its first state before
    /// any gets its second. A long workload is covered in passes that each span all of it, and each
    /// pass begins with another kind of state.
    pub(super) fn new(snapshots: &[&Snapshot], seed: u64, per_sync: usize) -> Self {
        let (passes, end) = (snapshots.len().div_ceil(PASS), snapshots.len() - 1);
        let (mut states, mut sampled) = (Vec::new(), 0);
        for (point, snapshot) in snapshots.iter().enumerate() {
            let seed = seed.rotate_left(32).wrapping_add(point as u64);
            let mut recipes = Recipe::plan(snapshot, seed, per_sync.saturating_add(1));
            sampled += usize::from(recipes.len() > per_sync && point != end);
            recipes.truncate(per_sync);
            let (pass, count) = (point % passes, recipes.len());
            recipes.rotate_left(pass % count);
            recipes.retain(|recipe| point != end || !recipe.losses(snapshot).is_empty());
            states.extend(
                recipes
                    .into_iter()
                    .enumerate()
                    .map(|(round, recipe)| ((round, pass), point, recipe)),
            );
        }
        states.sort_by_key(|(order, ..)| *order);
        let states = states.into_iter().map(|(_, point, recipe)| (point, recipe));
        Self {
            states: [(end, Recipe::LOSE_NOTHING)]
                .into_iter()
                .chain(states)
                .collect(),
            sampled,
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use std::collections::HashSet;

    use peer_disk::crash::{Attributes, Content, Kind, PAGE, PAGE_BYTES, Version, Versions};

    use super::*;

    /// A file in which this many pages were overwritten without a sync.
    pub(crate) fn overwritten(pages: u64) -> Snapshot {
        let filled = |byte| {
            let mut content = Content::default();
            content.set_length(pages * PAGE);
            for page in 0..pages {
                content.write(page, &[byte; PAGE_BYTES]);
            }
            Version {
                paths: vec!["db".into()],
                content,
            }
        };
        let attributes = Attributes {
            kind: Kind::File,
            mode: 0o600,
            user: 0,
            group: 0,
            extended: Vec::new(),
        };
        Snapshot::new(vec![Versions::new(attributes, filled(1), filled(2), None)])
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
