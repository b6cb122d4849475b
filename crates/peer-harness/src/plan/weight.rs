//! Computes how many slots a test or a group occupies. Slots limit the number of nodes that run at
//! once.

use peer_runtime::resources::slots;

use super::tree::{GroupPlan, PlanItem};
use crate::declare::Test;

/// How many slots a test occupies.
pub(crate) fn slots_for_test(test: &Test) -> u32 {
    if test.exclusive {
        slots::EXCLUSIVE_WEIGHT
    } else {
        test.weight.unwrap_or(test.nodes).max(1)
    }
}

/// How many slots a group reserves for itself and its contents. `capacity` is the number of slots
/// of the run. Nested groups run one after the other, so only the largest of their reservations
/// counts.
pub(crate) fn slots_for_group(branch: &GroupPlan, runs_ignored: bool, capacity: u32) -> u32 {
    let own = branch.group.weight.unwrap_or(0);
    let capacity = capacity.saturating_sub(own);
    let (mut side_by_side, mut heaviest) = (0u32, 0);
    for item in &branch.items {
        let one = match item {
            PlanItem::Test(test) if test.ignore.is_some() && !runs_ignored => 0,
            PlanItem::Test(test) => {
                side_by_side = side_by_side.saturating_add(slots_for_test(test));
                slots_for_test(test)
            }
            PlanItem::Group(inner) => slots_for_group(inner, runs_ignored, capacity),
        };
        heaviest = heaviest.max(one);
    }
    own.saturating_add(if branch.group.sequence {
        heaviest
    } else {
        heaviest.max(side_by_side.min(capacity))
    })
}
