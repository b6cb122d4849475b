//! What a process uses of its limits.

/// An amount against its limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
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

/// What limits the memory of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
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
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Listener {
    pub(crate) port: u16,
    /// The connections that wait for `accept`.
    pub(crate) unaccepted: u64,
}

/// What a process and its descendants use. Each amount is that of the process that is nearest to its limit.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Limits {
    /// The open descriptors against `RLIMIT_NOFILE`.
    pub(crate) descriptors: Option<Usage>,
    /// The resident memory of the largest process, in bytes.
    pub(crate) resident: Option<u64>,
    /// The limits that are set, in bytes.
    pub(crate) memory: Vec<(MemoryLimit, Usage)>,
    pub(crate) listeners: Vec<Listener>,
}
