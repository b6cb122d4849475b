//! An injected fault that lasts for a period of time, such as a partition. Reports show it as a
//! band on the timeline.

use std::sync::{Arc, OnceLock};
use std::time::Instant;

use peer_base::util::mutex::Mutex;
use peer_report::facts::timeline::BandSpan;

/// Describes what does not follow a clock. The list can grow after a fault has begun.
pub type ClockEscapeList = Arc<Mutex<Vec<String>>>;

/// The period from the injection of a fault to its end. Clones refer to the same fault.
#[derive(Clone, Debug)]
pub struct FaultBand(Arc<BandRecord>);

#[derive(Debug)]
struct BandRecord {
    text: String,
    remark: OnceLock<String>,
    nodes: Vec<String>,
    clocks: Vec<ClockEscapeList>,
    begun: Instant,
    ended: OnceLock<Instant>,
}

impl FaultBand {
    pub(crate) fn began_at(&self) -> Instant {
        self.0.begun
    }

    pub(crate) fn is_same_band(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    pub(crate) fn affects_only(&self, node: &str) -> bool {
        self.0.nodes == [node]
    }

    /// The part of the fault that lies between `since` and now, or `None` if the fault ended before
    /// `since`.
    pub(crate) fn span(&self, since: Instant) -> Option<BandSpan> {
        let BandRecord {
            text,
            remark,
            nodes,
            clocks,
            begun,
            ended,
        } = &*self.0;
        let text = remark
            .get()
            .map_or_else(|| text.clone(), |remark| format!("{text} ({remark})"));
        let (begun, ended) = (since.max(*begun), ended.get().copied());
        let took = ended
            .unwrap_or_else(Instant::now)
            .checked_duration_since(begun)?;
        let escapes = (!clocks.is_empty())
            .then(|| clocks.iter().flat_map(|list| list.lock().clone()).collect());
        Some(BandSpan {
            text,
            nodes: nodes.clone(),
            at: begun - since,
            took,
            is_healed: ended.is_some(),
            escapes,
        })
    }
}

// These methods are needed only by the code that injects faults.
impl FaultBand {
    /// Begins a fault that affects the peers named in `nodes`, or all peers if `nodes` is empty.
    pub fn begin(text: impl Into<String>, nodes: Vec<String>) -> Self {
        Self::begin_clock_change(text, nodes, Vec::new())
    }

    /// Begins a change of the clocks that have these lists.
    pub fn begin_clock_change(
        text: impl Into<String>,
        nodes: Vec<String>,
        clocks: Vec<ClockEscapeList>,
    ) -> Self {
        let (remark, ended) = Default::default();
        Self(Arc::new(BandRecord {
            text: text.into(),
            remark,
            nodes,
            clocks,
            begun: Instant::now(),
            ended,
        }))
    }

    /// Adds the circumstances of the fault, such as the role of its node, unless `remark` is empty.
    pub fn set_detail(&self, remark: &str) {
        if !remark.is_empty() {
            self.0.remark.get_or_init(|| remark.to_owned());
        }
    }

    /// Ends the fault. Only the first call counts.
    pub fn end(&self) {
        self.0.ended.get_or_init(Instant::now);
    }
}
