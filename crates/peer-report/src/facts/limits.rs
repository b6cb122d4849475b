//! Types that describe the resource usage of a process relative to its limits.

use serde::Serialize;

/// The used amount of a resource, and its limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Usage {
    pub used: u64,
    pub limit: u64,
}

impl Usage {
    /// The used percentage of the limit, rounded down. A limit of zero is fully used.
    pub fn percent(self) -> u64 {
        self.used
            .saturating_mul(100)
            .checked_div(self.limit)
            .unwrap_or(100)
    }
}

/// A kind of limit on the memory of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum MemoryLimit {
    /// `RLIMIT_AS`.
    AddressSpace,
    /// `RLIMIT_DATA`.
    Data,
    /// The limit of a control group, which other processes may share. Cached files do not count as
    /// used.
    ControlGroup,
}

/// A TCP socket that listens.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Listener {
    pub port: u16,
    /// The number of connections that wait to be accepted.
    pub unaccepted: u64,
}

/// The resource usage of a process and its descendants. For each resource, the value comes from the
/// process that is closest to its limit.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Limits {
    /// The number of open descriptors, with `RLIMIT_NOFILE` as the limit.
    pub descriptors: Option<Usage>,
    /// The resident memory of the largest process, in bytes.
    pub resident: Option<u64>,
    /// The usage of each memory limit that is set, in bytes.
    pub memory: Vec<(MemoryLimit, Usage)>,
    pub listeners: Vec<Listener>,
    /// The ports of all TCP listeners and UDP sockets in the network namespace, whichever process
    /// has them. They are only read for a node that declares ports.
    pub open_ports: Option<Vec<u16>>,
}
