//! What a session remembers about one traced thread.

use super::sleep_start::SleepStart;
use crate::os::CRASH_SIGNALS;
use crate::os::ptrace::{FollowMode, Stop, StopCause};

/// The maximum number of faults, such as SIGSEGV, that a thread may handle in a row. The row ends
/// with a round in which the thread has no fault. Above this limit, the tracer detaches from the
/// thread for a while.
const MAX_FAULTS_IN_A_ROW: u32 = 100;

#[derive(Default)]
pub(super) struct Tracee {
    /// The mode that the tracer has last set for this thread in the kernel.
    follow_mode: FollowMode,
    /// Whether the thread has reached its exit stop, after which it never stops again.
    pub(super) has_exited: bool,
    /// Whether a signal has ever interrupted a system call of this thread. If so, that will
    /// probably happen again.
    pub(super) was_interrupted_by_signal: bool,
    pub(super) sleep_start: SleepStart,
    /// The number of faults (crash signals) since the last round without a fault.
    faults_in_a_row: u32,
    /// The value of `faults_in_a_row` at the previous round.
    faults_at_previous_round: u32,
}

impl Tracee {
    pub(super) fn attached_with(follow_mode: FollowMode) -> Self {
        Self {
            follow_mode,
            ..Self::default()
        }
    }

    /// Changes the thread's mode in the kernel, which is possible only while the thread is stopped.
    pub(super) fn update_follow_mode(&mut self, stop: &Stop, follow_mode: FollowMode) {
        if self.follow_mode != follow_mode {
            self.follow_mode = follow_mode;
            stop.set_follow_mode(follow_mode);
        }
    }

    /// Records whether the thread is exiting, and counts a crash signal as a fault. Other stops do
    /// not reset that count; `record_round` does.
    pub(super) fn record_stop(&mut self, cause: StopCause) {
        self.has_exited = cause == StopCause::Exit;

        if let StopCause::Signal(signal) = cause
            && CRASH_SIGNALS.contains(&signal)
        {
            self.faults_in_a_row += 1;
        }
    }

    /// Ends the row of faults if the thread has had none since the previous round.
    pub(super) fn record_round(&mut self) {
        let has_new_faults = self.faults_in_a_row != self.faults_at_previous_round;
        if !has_new_faults {
            self.faults_in_a_row = 0;
        }
        self.faults_at_previous_round = self.faults_in_a_row;
    }

    pub(super) fn has_too_many_faults(&self) -> bool {
        self.faults_in_a_row > MAX_FAULTS_IN_A_ROW
    }
}
