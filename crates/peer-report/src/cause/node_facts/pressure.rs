//! Resource readings that indicate that a node is unhealthy.
//!
//! | reading | compared with | shown |
//! |---|---|---|
//! | open descriptors | the soft `RLIMIT_NOFILE` | from 90 % |
//! | address space | the soft `RLIMIT_AS` | from 90 % |
//! | data memory | the soft `RLIMIT_DATA` | from 90 % |
//! | the memory of its control group, without cached files | the limit of that group, or of a group around it | from 90 % |
//! | TCP connections that wait for `accept` | | from one |
//!
//! The readings are taken after the failure, before the nodes stop, so a server may have closed the
//! test's connections by then. They cover a node and its descendants, and each amount is that of
//! the process that is nearest to its limit. The test and the other nodes are usually in the same
//! control group.
//!
//! There are no readings for nodes that are down or run on other hosts, and none on the portable
//! back end. The descriptors and listeners of another user's process are unknown, and the queues of
//! Unix sockets are not read.

use serde::Serialize;

use crate::facts::limits::{Limits, MemoryLimit, Usage};

/// A node is near a limit if it uses at least this percentage of the limit.
const NEAR: u64 = 90;
/// Memory counts as exhausted at this percentage of the limit, because allocations fail before the
/// last byte is used.
const FULL: u64 = 99;

/// The resource limits that a node is close to, and the number of connections that it has not
/// accepted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Pressure {
    pub descriptors: Option<Usage>,
    /// The memory limit that the node is closest to, and its usage in MiB.
    pub memory: Option<(MemoryLimit, Usage)>,
    /// The number of connections that are waiting for `accept`, summed over all of the node's
    /// listeners.
    pub unaccepted: u64,
    is_at_limit: bool,
}

impl Pressure {
    /// Extracts the notable readings from `limits`. Returns `None` if there are none.
    pub(super) fn of(limits: &Limits) -> Option<Self> {
        let descriptors = limits.descriptors.filter(|usage| usage.percent() >= NEAR);
        let near = limits
            .memory
            .iter()
            .filter(|(_, usage)| usage.percent() >= NEAR);
        // The memory limit of a control group never counts as exhausted by this node, because
        // another process in the group may have used the memory.
        let is_full = |(kind, usage): &(_, Usage)| {
            *kind != MemoryLimit::ControlGroup && usage.percent() >= FULL
        };
        let memory = near.max_by_key(|it| (is_full(it), it.1.percent()));
        let pressure = Self {
            descriptors,
            memory: memory.map(|(kind, it)| {
                (
                    *kind,
                    Usage {
                        used: it.used >> 20,
                        limit: it.limit >> 20,
                    },
                )
            }),
            unaccepted: limits
                .listeners
                .iter()
                .map(|listener| listener.unaccepted)
                .sum(),
            is_at_limit: descriptors.is_some_and(|usage| usage.used >= usage.limit)
                || memory.is_some_and(is_full),
        };
        (pressure != Self::default()).then_some(pressure)
    }

    pub(super) fn is_at_limit(&self) -> bool {
        self.is_at_limit
    }
}
