//! Without the feature `stacks`, only the exit status shows a crash.

use peer_base::diag::crash_report::CrashReport;
use peer_base::diag::reason::Reason;
use peer_base::os::crash_notice::CrashNotice;

use super::tracing::{CheckDepth, Condition, Tracing, TracingNote};
use crate::core_dump::{CoreDump, CoreError, CoreSettings};

/// A stand-in for the crash watch of a process. It detects nothing.
#[derive(Debug)]
pub struct CrashWatch;

impl CrashWatch {
    /// Returns a watch that leaves the process alone.
    pub fn begin(_: u32, _: Tracing, _: Option<CoreSettings>) -> Self {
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

    /// Calls `release` at once, because this build writes no core files.
    pub fn write_announced_core(&self, _: u32, _: CrashNotice, release: impl FnOnce()) {
        release();
    }

    /// Does nothing, for the same reason.
    pub async fn write_stuck_core(&self) {}

    /// Returns `false`, for the same reason.
    pub fn is_writing_core(&self) -> bool {
        false
    }

    /// Returns `None`, for the same reason.
    pub fn take_core(&self) -> Option<Result<CoreDump, CoreError>> {
        None
    }

    /// Returns `None`, because the crash location is unknown.
    pub async fn report(&self, _: &Reason) -> Option<CrashReport> {
        None
    }
}
