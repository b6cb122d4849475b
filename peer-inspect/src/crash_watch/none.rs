//! Without the feature `stacks`, only the exit status shows a crash.

use peer_base::diag::crash_report::CrashReport;
use peer_base::diag::reason::Reason;

use super::tracing::Tracing;
use super::tracing::{Condition, Look};

#[derive(Debug)]
pub struct CrashWatch;

impl CrashWatch {
    pub fn begin(_: u32, _: Tracing) -> Self {
        Self
    }

    pub fn is_traced(&self) -> bool {
        false
    }

    pub fn is_stopped(&self) -> bool {
        false
    }

    pub fn is_fatal(&self) -> bool {
        false
    }

    pub fn look_for_handler(&self, _: Look) -> Condition {
        Condition::Healthy
    }

    pub fn remark(&self) -> Option<String> {
        None
    }

    pub async fn report(&self, _: &Reason) -> Option<CrashReport> {
        None
    }
}
