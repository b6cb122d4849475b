//! Types that describe the resource usage of a process relative to its limits.

use serde::Serialize;

/// The used amount of a resource, and its limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Usage {
    pub(crate) used: u64,
    pub(crate) limit: u64,
}

impl Usage {
    /// How much of the limit is used, rounded down.
    pub(crate) fn percent(self) -> u64 {
        self.used.saturating_mul(100).checked_div(self.limit).unwrap_or(100)
    }
}

/// A kind of limit on the memory of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[cfg_attr(not(linux_backend), allow(dead_code, reason = "the portable back end reads no limits"))]
pub(crate) enum MemoryLimit {
    /// `RLIMIT_AS`.
    AddressSpace,
    /// `RLIMIT_DATA`.
    Data,
    /// The limit of a control group, which other processes may share. Cached files do not count as used.
    ControlGroup,
}

/// A TCP socket that listens.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Listener {
    pub(crate) port: u16,
    /// The number of connections that wait to be accepted.
    pub(crate) unaccepted: u64,
}

/// The resource usage of a process and its descendants. For each resource, the value comes from the process that is
/// closest to its limit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct Limits {
    /// The number of open descriptors, with `RLIMIT_NOFILE` as the limit.
    pub(crate) descriptors: Option<Usage>,
    /// The resident memory of the largest process, in bytes.
    pub(crate) resident: Option<u64>,
    /// The usage of each memory limit that is set, in bytes.
    pub(crate) memory: Vec<(MemoryLimit, Usage)>,
    pub(crate) listeners: Vec<Listener>,
}
