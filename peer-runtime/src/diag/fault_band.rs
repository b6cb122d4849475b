//! An injected fault that lasts, such as a partition. Reports show it as a band on the timeline.

use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

/// A fault from its injection to its end. Clones are the same fault.
#[derive(Clone, Debug)]
pub(crate) struct FaultBand(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    text: String,
    nodes: Vec<String>,
    begun: Instant,
    ended: OnceLock<Instant>,
}

/// A band as a report shows it.
#[derive(Clone, Debug)]
pub(crate) struct BandSpan {
    pub(crate) text: String,
    pub(crate) nodes: Vec<String>,
    /// From the start of the attempt.
    pub(crate) at: Duration,
    pub(crate) took: Duration,
    pub(crate) is_healed: bool,
}

impl FaultBand {
    /// Begins a fault of the peers with these names. Without names, it concerns all peers.
    pub(crate) fn begin(text: impl Into<String>, nodes: Vec<String>) -> Self {
        Self(Arc::new(Shared { text: text.into(), nodes, begun: Instant::now(), ended: OnceLock::new() }))
    }

    /// Ends the fault. Only the first call counts.
    pub(crate) fn end(&self) {
        self.0.ended.get_or_init(Instant::now);
    }

    /// The part between `since` and now; `None` if the fault ended earlier.
    pub(crate) fn span(&self, since: Instant) -> Option<BandSpan> {
        let Shared { text, nodes, begun, ended } = &*self.0;
        let (begun, ended) = (since.max(*begun), ended.get().copied());
        let took = ended.unwrap_or_else(Instant::now).checked_duration_since(begun)?;
        Some(BandSpan { text: text.clone(), nodes: nodes.clone(), at: begun - since, took, is_healed: ended.is_some() })
    }
}
