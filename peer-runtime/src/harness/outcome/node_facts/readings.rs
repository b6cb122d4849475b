//! The resource usage and the limits of the nodes at the time of a failure.

use std::collections::BTreeMap;

use crate::origin::Snapshot;
use crate::os;
use crate::os::limits::Limits;

/// The resource usage and the limits of each node that ran on this machine, keyed by node name.
#[derive(Clone, Debug, Default)]
pub(crate) struct Readings(BTreeMap<String, Limits>);

impl Readings {
    /// Reads the limits of the peers that still run. Call it before anything stops them.
    pub(crate) fn take<'a>(peers: impl Iterator<Item = &'a Snapshot>) -> Self {
        let (names, pids): (Vec<&str>, Vec<u32>) = peers.filter_map(|it| Some((it.name(), it.local_pid()?))).unzip();
        names.into_iter().zip(os::read_limits(&pids)).collect()
    }

    pub(crate) fn of(&self, node: &str) -> Option<&Limits> {
        self.0.get(node)
    }
}

impl<'a> FromIterator<(&'a str, Limits)> for Readings {
    fn from_iter<I: IntoIterator<Item = (&'a str, Limits)>>(nodes: I) -> Self {
        Self(nodes.into_iter().map(|(name, limits)| (name.to_owned(), limits)).collect())
    }
}
