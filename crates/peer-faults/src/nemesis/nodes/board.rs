//! The faults that have begun and are not yet healed. The player and the running faults coordinate
//! through this state.

use std::collections::{BTreeMap, BTreeSet};

use tokio::sync::watch;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stage {
    Beginning,
    InEffect,
    /// The fault is being undone. For a custom fault, this includes its function `end`.
    Ending,
    /// Only the nodes still have to come back, which other faults may prevent.
    Restoring,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Entry {
    pub(super) stage: Stage,
    pub(crate) is_custom: bool,
    /// The rank of the node whose event has triggered the fault. Such a fault ends by itself.
    pub(crate) source: Option<usize>,
    /// Whether the fault has found nothing to act on.
    pub(super) is_idle: bool,
    /// Whether the fault may end once it has lasted for its duration.
    pub(crate) is_released: bool,
    /// Whether the player has already waited in vain for the fault to be healed.
    pub(crate) is_overdue: bool,
}

/// The faults, by the index of their steps.
#[derive(Debug, Default)]
pub(crate) struct Faults(pub(crate) BTreeMap<usize, Entry>);

impl Faults {
    /// Returns the faults that have an effect now.
    pub(crate) fn in_effect(&self) -> BTreeSet<usize> {
        let has_effect = |entry: &Entry| entry.stage <= Stage::InEffect && !entry.is_idle;
        self.0
            .iter()
            .filter(|(_, entry)| has_effect(entry))
            .map(|(step, _)| *step)
            .collect()
    }

    /// Returns the faults that the schedule has already ended. `during` are those that it has not.
    pub(crate) fn lingering<'a>(
        &'a self,
        during: &'a BTreeSet<usize>,
    ) -> impl Iterator<Item = &'a Entry> {
        self.0
            .iter()
            .filter(|(step, entry)| !during.contains(step) && entry.source.is_none())
            .map(|(_, entry)| entry)
    }

    /// Whether the next fault may begin although some of the lingering faults are not healed. It
    /// may begin while a node boots. But a custom fault follows another only after its nodes are
    /// back, as membership changes require.
    pub(crate) fn admit(&self, during: &BTreeSet<usize>, is_custom: bool) -> bool {
        let waits_for_trigger = is_custom
            && self
                .0
                .values()
                .any(|entry| entry.is_custom && entry.source.is_some());
        !waits_for_trigger
            && self
                .lingering(during)
                .all(|entry| entry.stage == Stage::Restoring && !(is_custom && entry.is_custom))
    }
}

pub(crate) struct Board(watch::Sender<Faults>);

impl Default for Board {
    fn default() -> Self {
        Self(watch::channel(Faults::default()).0)
    }
}

impl Board {
    pub(crate) fn read<T>(&self, read: impl FnOnce(&Faults) -> T) -> T {
        read(&self.0.borrow())
    }

    pub(crate) async fn until(&self, holds: impl FnMut(&Faults) -> bool) {
        // The wait cannot fail, because `self` is the sender.
        let _ = self.0.subscribe().wait_for(holds).await;
    }

    pub(crate) async fn until_empty(&self) {
        self.until(|faults| faults.0.is_empty()).await;
    }

    pub(crate) async fn until_begun(&self, step: usize) {
        self.until(|faults| {
            faults
                .0
                .get(&step)
                .is_none_or(|entry| entry.stage > Stage::Beginning)
        })
        .await;
    }

    /// Runs `work`, unless a fault begins first.
    pub(crate) async fn while_empty<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            () = self.until(|faults| !faults.0.is_empty()) => None,
            result = work => Some(result),
        }
    }

    pub(crate) fn add(&self, step: usize, is_custom: bool, source: Option<usize>) {
        let (stage, is_released) = (Stage::Beginning, source.is_some());
        let entry = Entry {
            stage,
            is_custom,
            source,
            is_idle: false,
            is_released,
            is_overdue: false,
        };
        self.0
            .send_modify(|faults| _ = faults.0.insert(step, entry));
    }

    pub(crate) fn remove(&self, step: usize) {
        self.0.send_modify(|faults| _ = faults.0.remove(&step));
    }

    pub(crate) fn change(&self, step: usize, change: impl FnOnce(&mut Entry)) {
        self.0
            .send_modify(|faults| _ = faults.0.get_mut(&step).map(change));
    }

    pub(crate) fn change_all(&self, mut change: impl FnMut(usize, &mut Entry)) {
        self.0.send_modify(|faults| {
            faults
                .0
                .iter_mut()
                .for_each(|(step, entry)| change(*step, entry))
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
                board.read(|faults| faults.admit(&[0].into(), is_custom)),
                may_begin,
                "{stage:?}"
            );
        }
    }
}
