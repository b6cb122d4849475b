//! Without the feature `stacks`, only the exit status shows a crash.

use super::tracing::Tracing;
use super::tracing::{Condition, Look};
use crate::diag::crash_report::CrashReport;
use crate::diag::reason::Reason;

#[derive(Debug)]
pub(crate) struct CrashWatch;

impl CrashWatch {
    pub(crate) fn begin(_: u32, _: Tracing) -> Self {
        Self
    }

    pub(crate) fn is_traced(&self) -> bool {
        false
    }

    pub(crate) fn is_stopped(&self) -> bool {
        false
    }

    pub(crate) fn is_fatal(&self) -> bool {
        false
    }

    pub(crate) fn look_for_handler(&self, _: Look) -> Condition {
        Condition::Healthy
    }

    pub(crate) fn remark(&self) -> Option<String> {
        None
    }

    pub(crate) async fn report(&self, _: &Reason) -> Option<CrashReport> {
        None
    }
}
