//! Notices clients that stop succeeding while no fault is in effect.
//!
//! The progress after a fault shows only that the cluster has recovered once. It may hang later,
//! and the next kill would then end that hang, or be blamed for it. So the scheduler asks here just
//! before each fault that requires progress, and at the end of each pass.
//!
//! An outage is a warning, because a workload that is right can cause one, for example by stopping
//! its nodes. If that warning fails the test, the run ends at once, while the nodes still hang.
//!
//! This file is about all requests and all changes. `partial_outages` is about smaller groups.

use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::time::{Duration, Instant};

use peer_base::util::timeouts::format_tenths;
use peer_runtime::eventually;
use peer_runtime::facade::verdicts::{IncidentJudgement, WarningMessage};

use super::recovery::{Recovery, Stall};
use crate::history::{AnyHistory, Outage, Requests};

/// A time in which no fault has been in effect, up to now.
#[derive(Clone)]
pub(super) struct Gap {
    pub(super) began: Instant,
    /// The faults that had ended then. `None` before the first fault.
    pub(super) last_faults: Option<String>,
}

/// An unusual outage, with what is needed to find out whether it goes on.
struct WatchedOutage {
    history: Arc<dyn AnyHistory>,
    requests: Requests,
    gap: Gap,
    began: Instant,
}

impl WatchedOutage {
    fn find(history: &Arc<dyn AnyHistory>, requests: Requests, gap: &Gap) -> Option<Self> {
        let outage = history.find_outage(gap.began, requests)?;
        outage.is_unusual().then(|| Self {
            history: Arc::clone(history),
            requests,
            gap: gap.clone(),
            began: outage.began,
        })
    }

    /// Returns the present state of the outage, or `None` if it has ended.
    fn current(&self) -> Option<Outage> {
        let outage = self.history.find_outage(self.gap.began, self.requests)?;
        (outage.began == self.began).then_some(outage)
    }

    fn describe(&self) -> String {
        let what = match self.requests {
            Requests::All => "no operation succeeded",
            Requests::Changes => "the cluster accepted no change",
            Requests::Reads => "the cluster answered no read",
        };
        let when = match &self.gap.last_faults {
            Some(faults) => {
                let delay = format_tenths(self.began.saturating_duration_since(self.gap.began));
                format!("{delay} after {faults} had ended")
            }
            None => "before the first fault".to_owned(),
        };
        let lasted = format_tenths(self.began.elapsed());
        format!("{what} for {lasted}; that began without a fault in effect, {when}")
    }
}

pub(super) struct OutageWatch<'a> {
    recovery: &'a Recovery,
    /// The outages that had not ended when the schedule went on, oldest first.
    passed_over: RefCell<Vec<WatchedOutage>>,
    has_warned: Cell<bool>,
}

impl<'a> OutageWatch<'a> {
    pub(super) fn new(recovery: &'a Recovery) -> Self {
        Self {
            recovery,
            passed_over: RefCell::default(),
            has_warned: Cell::new(false),
        }
    }

    /// Waits for the end of each unusual outage that has begun in `gap`. Returns whether it has
    /// waited for one.
    pub(super) async fn wait_for_end(&self, gap: &Gap) -> Result<bool, Stall> {
        let mut has_waited = false;
        for history in self.recovery.histories() {
            for requests in [Requests::All, Requests::Changes] {
                let Some(watched) = WatchedOutage::find(&history, requests, gap) else {
                    continue;
                };
                if self.is_worth_waiting() {
                    has_waited = true;
                    self.wait_or_report(&watched).await?;
                }
                if watched.current().is_some() {
                    self.passed_over.borrow_mut().push(watched);
                }
            }
        }
        Ok(has_waited)
    }

    /// A wait would only slow down a test that allows the warning, or that already has it.
    pub(super) fn is_worth_waiting(&self) -> bool {
        let judgement = self.recovery.judge_history_warning();
        !matches!(judgement, IncidentJudgement::Expected) && !self.has_warned.get()
    }

    async fn wait_or_report(&self, watched: &WatchedOutage) -> Result<(), Stall> {
        let limit = self.recovery.time_until_warning();
        let remaining = limit.saturating_sub(watched.began.elapsed());
        if remaining > Duration::ZERO {
            // The lines below find out whether the wait has succeeded.
            let _ = eventually(remaining, async || watched.current().is_none()).await;
        }
        let Some(outage) = watched.current() else {
            return Ok(());
        };

        // If the clients soon gave up such requests, the cluster may have recovered long ago.
        if outage.tried_for < limit / 2 {
            return Ok(());
        }
        if let IncidentJudgement::Fails(_) = self.recovery.judge_history_warning() {
            return Err(Stall::outage(watched.describe(), outage.last_attempt));
        }

        self.recovery
            .incidents
            .raise_warning(WarningMessage::Outage {
                what: watched.describe(),
                last_attempt: outage.last_attempt,
            });
        self.has_warned.set(true);
        Ok(())
    }

    /// Describes the oldest outage that the schedule has passed over, and that still goes on.
    pub(super) fn describe_unended(&self) -> Option<String> {
        let outages = self.passed_over.borrow();
        let unended = outages.iter().find(|outage| outage.current().is_some())?;
        Some(unended.describe())
    }
}
