//! The stack of a crashing thread, from which the source location of the crash is found.

use peer_base::diag::crash_report::CrashReport;

use crate::os::crash_notice::{CrashNotice, FrameRegisters};
use crate::traced::{self, Handler, Sample};

/// A fault within this many bytes of the stack pointer counts as a stack overflow, since it has hit
/// the stack's guard region.
const STACK_GUARD_SIZE: u64 = 64 << 10;

/// A copy of the stack of a thread that crashed.
pub(super) struct CrashSite {
    sample: Sample,
    /// Whether the crash is a fault with a known address.
    pub(super) is_fault: bool,
    pub(super) is_overflow: bool,
}

impl CrashSite {
    /// Copies the stack that begins at these registers.
    pub(super) fn capture(
        tid: u32,
        registers: FrameRegisters,
        fault_address: Option<u64>,
    ) -> Option<Self> {
        // Read memory through the thread id instead of the pid. If the main thread has exited, the
        // pid gives no access to the memory.
        let sample = traced::sample_crash(tid, CrashNotice { registers })?;

        let is_overflow =
            fault_address.is_some_and(|address| address.abs_diff(registers.sp) < STACK_GUARD_SIZE);
        Some(Self {
            sample,
            is_fault: fault_address.is_some(),
            is_overflow,
        })
    }

    /// Copies the stack of the code that was interrupted by the signal of `handler`.
    pub(super) fn capture_interrupted_code(handler: &Handler) -> Option<Self> {
        let frame = &handler.frame;
        Self::capture(handler.tid, frame.registers, frame.fault_address)
    }

    /// Builds the crash report. This symbolizes the stack frames, which is slow.
    pub(super) fn report(&self) -> CrashReport {
        CrashReport {
            is_overflow: self.is_overflow,
            ..traced::describe_crash(&self.sample)
        }
    }
}
