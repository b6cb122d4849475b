//! Without the feature `stacks`, only the exit status shows a crash.

use peer_base::diag::crash_report::CrashReport;
use peer_base::diag::reason::Reason;

use super::tracing::{CheckDepth, Condition, Tracing, TracingNote};

/// A stand-in for the crash watch of a process. It detects nothing.
#[derive(Debug)]
pub struct CrashWatch;

impl CrashWatch {
    /// Returns a watch that leaves the process alone.
    pub fn begin(_: u32, _: Tracing) -> Self {
        Self
    }

    /// Returns `false`, because there is no tracer.
    pub fn is_traced(&self) -> bool {
        false
    }

    /// Returns `false`, because only a tracer reports that a signal has stopped the process.
    pub fn is_stopped(&self) -> bool {
        false
    }

    /// Returns `false`, because only a tracer sees that the process is ending abnormally.
    pub fn is_fatal(&self) -> bool {
        false
    }

    /// Returns `Healthy` without examining the process.
    pub fn check_for_handler(&self, _: CheckDepth) -> Condition {
        Condition::Healthy
    }

    /// Returns `None`. This method describes the side effects of tracing, and this build never
    /// traces.
    pub fn side_effect_note(&self) -> Option<TracingNote> {
        None
    }

    /// Returns `None`, because the crash location is unknown.
    pub async fn report(&self, _: &Reason) -> Option<CrashReport> {
        None
    }
}
