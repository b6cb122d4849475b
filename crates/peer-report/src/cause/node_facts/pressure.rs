//! Resource readings that indicate that a node is unhealthy.
//!
//! | reading | compared with | shown |
//! |---|---|---|
//! | open descriptors | the soft `RLIMIT_NOFILE` | from 90 % |
//! | address space | the soft `RLIMIT_AS` | from 90 % |
//! | data memory | the soft `RLIMIT_DATA` | from 90 % |
//! | the control group's memory, without cached files | its or an outer group's limit | from 90 % |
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
const NEAR_LIMIT_PERCENT: u64 = 90;
/// Memory counts as exhausted at this percentage of the limit, because allocations fail before the
/// last byte is used.
const EXHAUSTED_MEMORY_PERCENT: u64 = 99;

const BYTES_PER_MIB: u64 = 1 << 20;

/// The resource limits that a node is close to, and the number of connections that it has not
/// accepted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct ResourcePressure {
    /// The open descriptors, if they are near their limit.
    pub descriptors: Option<Usage>,
    /// The memory limit that the node is closest to, and its usage in MiB.
    pub memory: Option<(MemoryLimit, Usage)>,
    /// The number of connections that are waiting for `accept`, summed over all of the node's
    /// listeners.
    pub unaccepted: u64,
    /// Whether the descriptors or the memory are exhausted, and not just near their limit.
    is_at_limit: bool,
}

impl ResourcePressure {
    /// Extracts the notable readings from `limits`. Returns `None` if there are none.
    pub(super) fn from_limits(limits: &Limits) -> Option<Self> {
        let descriptors = limits.descriptors.filter(|usage| is_near_limit(*usage));
        let lacks_descriptors = descriptors.is_some_and(|usage| usage.used >= usage.limit);

        let memory = limits
            .memory
            .iter()
            .copied()
            .filter(|&(_, usage)| is_near_limit(usage))
            .max_by_key(|&(kind, usage)| (is_memory_exhausted(kind, usage), usage.percent()));
        let lacks_memory = memory.is_some_and(|(kind, usage)| is_memory_exhausted(kind, usage));

        let unaccepted = limits
            .listeners
            .iter()
            .map(|listener| listener.unaccepted)
            .sum();

        let pressure = Self {
            descriptors,
            memory: memory.map(|(kind, usage)| (kind, bytes_to_mib(usage))),
            unaccepted,
            is_at_limit: lacks_descriptors || lacks_memory,
        };
        let is_notable = pressure != Self::default();
        is_notable.then_some(pressure)
    }

    pub(super) fn is_at_limit(&self) -> bool {
        self.is_at_limit
    }
}

fn is_near_limit(usage: Usage) -> bool {
    usage.percent() >= NEAR_LIMIT_PERCENT
}

fn is_memory_exhausted(kind: MemoryLimit, usage: Usage) -> bool {
    // The memory limit of a control group never counts as exhausted by this node, because another
    // process in the group may have used the memory.
    kind != MemoryLimit::ControlGroup && usage.percent() >= EXHAUSTED_MEMORY_PERCENT
}

fn bytes_to_mib(usage: Usage) -> Usage {
    Usage {
        used: usage.used / BYTES_PER_MIB,
        limit: usage.limit / BYTES_PER_MIB,
    }
}
