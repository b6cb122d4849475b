//! The readings of a node that a healthy one would not have.

use crate::os::limits::{Limits, MemoryLimit, Usage};

/// From this percentage on, a node is near a limit.
const NEAR: u64 = 90;
/// From this percentage on, memory is used up. An allocation fails before the last byte is taken.
const FULL: u64 = 99;

/// The limits that a node is near, and the clients that it leaves waiting.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Pressure {
    pub(crate) descriptors: Option<Usage>,
    /// The nearest limit, in MiB.
    pub(crate) memory: Option<(MemoryLimit, Usage)>,
    /// The connections that wait for `accept`, at all its listeners.
    pub(crate) unaccepted: u64,
    is_at_limit: bool,
}

impl Pressure {
    /// `None` if no reading is notable.
    pub(super) fn of(limits: &Limits) -> Option<Self> {
        let descriptors = limits.descriptors.filter(|usage| usage.percent() >= NEAR);
        let near = limits.memory.iter().filter(|(_, usage)| usage.percent() >= NEAR);
        // Any other process of a control group may have filled it.
        let is_full = |(kind, usage): &(_, Usage)| *kind != MemoryLimit::ControlGroup && usage.percent() >= FULL;
        let memory = near.max_by_key(|it| (is_full(it), it.1.percent()));
        let pressure = Self {
            descriptors,
            memory: memory.map(|(kind, it)| (*kind, Usage { used: it.used >> 20, limit: it.limit >> 20 })),
            unaccepted: limits.listeners.iter().map(|listener| listener.unaccepted).sum(),
            is_at_limit: descriptors.is_some_and(|usage| usage.used >= usage.limit) || memory.is_some_and(is_full),
        };
        (pressure != Self::default()).then_some(pressure)
    }

    pub(super) fn is_at_limit(&self) -> bool {
        self.is_at_limit
    }
}
