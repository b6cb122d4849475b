//! The faults that have begun and are not yet healed. The scheduler and the running faults
//! coordinate through this state.
//!
//! The scheduler adds a fault, and releases it when the schedule ends it. The fault itself updates
//! its [`Stage`], and the runner removes it once it is healed.

use std::collections::{BTreeMap, BTreeSet};

use tokio::sync::watch;

/// How far a fault has come. The variants are in the order in which a fault passes them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stage {
    Beginning,
    InEffect,
    /// The fault is being undone. For a custom fault, this includes its function `end`.
    Ending,
    /// The fault is undone, except that its nodes still have to come back. Other faults may delay
    /// that.
    Restoring,
}

/// The state of one fault on the board.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BoardEntry {
    pub(super) stage: Stage,
    pub(crate) is_custom: bool,
    /// The rank of the node whose event has triggered the fault. Such a fault ends by itself.
    pub(crate) trigger_rank: Option<usize>,
    /// Whether the fault has found nothing to act on.
    pub(super) is_idle: bool,
    /// Whether the fault may end once it has lasted for its duration.
    pub(crate) is_released: bool,
    /// Whether the scheduler has already waited for the healing of this fault, without success.
    pub(crate) is_overdue: bool,
}

#[derive(Debug, Default)]
pub(crate) struct ActiveFaults {
    /// The faults, by the index of their steps.
    pub(super) by_step: BTreeMap<usize, BoardEntry>,
}

impl ActiveFaults {
    pub(crate) fn is_empty(&self) -> bool {
        self.by_step.is_empty()
    }

    /// Returns the faults that have an effect now.
    pub(crate) fn in_effect(&self) -> BTreeSet<usize> {
        let has_effect = |entry: &BoardEntry| entry.stage <= Stage::InEffect && !entry.is_idle;
        self.by_step
            .iter()
            .filter(|(_, entry)| has_effect(entry))
            .map(|(step, _)| *step)
            .collect()
    }

    /// Returns the faults that are not healed although the schedule has ended them. `ongoing` has
    /// the steps that the schedule has not ended. A triggered fault never counts.
    pub(crate) fn lingering<'a>(
        &'a self,
        ongoing: &'a BTreeSet<usize>,
    ) -> impl Iterator<Item = &'a BoardEntry> {
        self.by_step
            .iter()
            .filter(|(step, entry)| !ongoing.contains(step) && entry.trigger_rank.is_none())
            .map(|(_, entry)| entry)
    }

    /// Whether the next fault may begin although some of the lingering faults are not healed. It
    /// may begin while a node boots. But a custom fault follows another custom fault only after the
    /// nodes of that one are back, as membership changes require.
    pub(crate) fn may_begin_next(&self, ongoing: &BTreeSet<usize>, is_custom: bool) -> bool {
        let is_triggered_custom =
            |entry: &BoardEntry| entry.is_custom && entry.trigger_rank.is_some();
        if is_custom && self.by_step.values().any(is_triggered_custom) {
            return false;
        }

        self.lingering(ongoing).all(|entry| {
            let are_both_custom = is_custom && entry.is_custom;
            entry.stage == Stage::Restoring && !are_both_custom
        })
    }
}

/// Holds the [`ActiveFaults`], and wakes the futures that wait for a change of them.
pub(crate) struct Board(watch::Sender<ActiveFaults>);

impl Default for Board {
    fn default() -> Self {
        Self(watch::channel(ActiveFaults::default()).0)
    }
}

impl Board {
    pub(crate) fn read<T>(&self, read: impl FnOnce(&ActiveFaults) -> T) -> T {
        read(&self.0.borrow())
    }

    pub(crate) async fn until(&self, condition: impl FnMut(&ActiveFaults) -> bool) {
        // The wait cannot fail, because `self` is the sender.
        let _ = self.0.subscribe().wait_for(condition).await;
    }

    pub(crate) async fn until_empty(&self) {
        self.until(|faults| faults.is_empty()).await;
    }

    /// Waits until the fault of `step` has been injected, or has left the board.
    pub(crate) async fn until_begun(&self, step: usize) {
        let has_begun = |entry: &BoardEntry| entry.stage > Stage::Beginning;
        self.until(|faults| faults.by_step.get(&step).is_none_or(has_begun))
            .await;
    }

    /// Waits until the fault of `step` is released, or has left the board.
    pub(super) async fn until_released(&self, step: usize) {
        let is_released = |entry: &BoardEntry| entry.is_released;
        self.until(|faults| faults.by_step.get(&step).is_none_or(is_released))
            .await;
    }

    /// Runs `work`. Drops it and returns `None` if a fault is on the board before it completes.
    pub(crate) async fn while_empty<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            () = self.until(|faults| !faults.is_empty()) => None,
            result = work => Some(result),
        }
    }

    /// Adds a fault that is about to begin. `trigger_rank` is the rank of the node whose event has
    /// triggered it.
    pub(crate) fn add(&self, step: usize, is_custom: bool, trigger_rank: Option<usize>) {
        let entry = BoardEntry {
            stage: Stage::Beginning,
            is_custom,
            trigger_rank,
            is_idle: false,
            // A triggered fault ends by itself.
            is_released: trigger_rank.is_some(),
            is_overdue: false,
        };
        self.0.send_modify(|faults| {
            faults.by_step.insert(step, entry);
        });
    }

    pub(crate) fn remove(&self, step: usize) {
        self.0.send_modify(|faults| {
            faults.by_step.remove(&step);
        });
    }

    pub(super) fn set_stage(&self, step: usize, stage: Stage) {
        self.change(step, |entry| entry.stage = stage);
    }

    /// Changes the entry of `step`, if it is on the board.
    pub(crate) fn change(&self, step: usize, change: impl FnOnce(&mut BoardEntry)) {
        self.0.send_modify(|faults| {
            if let Some(entry) = faults.by_step.get_mut(&step) {
                change(entry);
            }
        });
    }

    pub(crate) fn change_all(&self, mut change: impl FnMut(usize, &mut BoardEntry)) {
        self.0.send_modify(|faults| {
            for (step, entry) in &mut faults.by_step {
                change(*step, entry);
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_passes_a_restart_but_not_the_end_of_a_custom_fault() {
        for (stage, was_custom, is_custom, may_begin) in [
            (Stage::Restoring, false, false, true),
            (Stage::Restoring, false, true, true),
            (Stage::Restoring, true, false, true),
            (Stage::Restoring, true, true, false),
            (Stage::Ending, true, false, false),
            (Stage::Beginning, true, false, false),
        ] {
            let board = Board::default();
            board.add(0, true, None);
            board.add(1, was_custom, None);
            board.change(1, |entry| entry.stage = stage);
            assert_eq!(
                board.read(|faults| faults.may_begin_next(&[0].into(), is_custom)),
                may_begin,
                "{stage:?}"
            );
        }
    }
}
