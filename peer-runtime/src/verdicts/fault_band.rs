//! An injected fault that lasts for a period of time, such as a partition. Reports show it as a
//! band on the timeline.

use std::sync::{Arc, OnceLock};
use std::time::Instant;

use peer_base::util::mutex::Mutex;
use peer_report::facts::timeline::BandSpan;

/// Describes the *escapes* of a simulated clock: whatever keeps the true time in spite of its
/// fault. The list can grow after the fault has begun.
pub type ClockEscapeList = Arc<Mutex<Vec<String>>>;

/// The period from the injection of a fault to its end. Clones refer to the same fault.
#[derive(Clone, Debug)]
pub struct FaultBand(Arc<BandRecord>);

#[derive(Debug)]
struct BandRecord {
    text: String,
    detail: OnceLock<String>,
    /// How far a fault that takes time has come, until it is complete.
    progress: Mutex<Option<String>>,
    nodes: Vec<String>,
    clocks: Vec<ClockEscapeList>,
    began_at: Instant,
    ended_at: OnceLock<Instant>,
}

impl FaultBand {
    pub(crate) fn began_at(&self) -> Instant {
        self.0.began_at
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
        let band = &*self.0;
        let start = since.max(band.began_at);
        let ended_at = band.ended_at.get().copied();
        let end = ended_at.unwrap_or_else(Instant::now);
        let took = end.checked_duration_since(start)?;

        let progress = band.progress.lock().clone();
        let text = match band.detail.get().or(progress.as_ref()) {
            Some(detail) => format!("{} ({detail})", band.text),
            None => band.text.clone(),
        };
        Some(BandSpan {
            text,
            nodes: band.nodes.clone(),
            at: start - since,
            took,
            is_healed: ended_at.is_some(),
            clock_escapes: self.clock_escapes(),
        })
    }

    /// Lists what has not followed the changed clocks, or `None` if the fault changes no clock.
    fn clock_escapes(&self) -> Option<Vec<String>> {
        let lists = &self.0.clocks;
        if lists.is_empty() {
            return None;
        }
        Some(lists.iter().flat_map(|list| list.lock().clone()).collect())
    }
}

// These methods are needed only by the code that injects faults.
impl FaultBand {
    /// Begins a fault that affects the peers named in `nodes`, or all peers if `nodes` is empty.
    pub fn begin(text: impl Into<String>, nodes: Vec<String>) -> Self {
        Self::begin_clock_change(text, nodes, Vec::new())
    }

    /// Begins a fault that changes clocks. `clocks` has the escape list of each changed clock.
    pub fn begin_clock_change(
        text: impl Into<String>,
        nodes: Vec<String>,
        clocks: Vec<ClockEscapeList>,
    ) -> Self {
        Self(Arc::new(BandRecord {
            text: text.into(),
            detail: OnceLock::new(),
            progress: Mutex::default(),
            nodes,
            clocks,
            began_at: Instant::now(),
            ended_at: OnceLock::new(),
        }))
    }

    /// Adds the circumstances of the fault, such as the role of its node, unless `detail` is empty.
    pub fn set_detail(&self, detail: &str) {
        if !detail.is_empty() {
            self.0.detail.get_or_init(|| detail.to_owned());
        }
    }

    /// Says how far the fault has come, in case the test ends before it. `None` means that it is
    /// complete.
    pub fn set_progress(&self, progress: Option<String>) {
        *self.0.progress.lock() = progress;
    }

    /// Ends the fault. Only the first call counts.
    pub fn end(&self) {
        self.0.ended_at.get_or_init(Instant::now);
    }
}
