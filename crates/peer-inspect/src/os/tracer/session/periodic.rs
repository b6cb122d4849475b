//! The work of a session that is due at a certain time: its rounds, and the deadlines of repeated
//! system calls.

use std::time::Instant;

use super::Session;
use crate::os::process;
use crate::os::registers::SyscallRegisters;
use crate::os::tracer::repeat::RepeatedCall;
use crate::os::tracer::rounds::THREADS_SAMPLED_PER_ROUND;

impl Session {
    /// Does the work that is due at `now`, and returns when the next work is due.
    pub(crate) fn run_due_work(&mut self, now: Instant) -> Instant {
        if self.next_round() <= now {
            self.run_round(now);
        }

        for (tid, call) in &mut self.repeated_calls {
            if call.deadline().is_some_and(|deadline| deadline <= now) {
                call.expire(*tid);
            }
        }

        self.repeated_calls
            .values()
            .filter_map(RepeatedCall::deadline)
            .fold(self.next_round(), Instant::min)
    }

    /// Returns when the next round is due.
    fn next_round(&self) -> Instant {
        if self.needs_frequent_rounds() {
            self.rounds.earliest_next_round()
        } else if self.reasons.has_observers() {
            self.rounds.next_round_by_idle_time()
        } else {
            // Only a clock needs the tracer. Sampling matters little then, because the clock knows
            // when most waits began.
            self.rounds.latest_next_round()
        }
    }

    /// Whether the session has work to finish, or has a thread whose next system call will probably
    /// be interrupted again.
    fn needs_frequent_rounds(&self) -> bool {
        // A session that is leaving is over after a whole round without a stop. That round has
        // passed only when the second quiet round begins.
        let required_quiet_rounds = if self.is_leaving() { 2 } else { 1 };

        self.quiet_rounds < required_quiet_rounds
            || self.untraced_period.is_some()
            || self
                .threads
                .values()
                .any(|thread| thread.was_interrupted_by_signal)
    }

    fn run_round(&mut self, now: Instant) {
        let cpu_time = process::cpu_time(self.pid);
        let must_sample = self.rounds.begin_round(now, cpu_time, self.threads.len());

        self.handle_pending_events();
        self.recent_signals = 0;
        self.recent_ignored_signals = 0;
        self.quiet_rounds = self.quiet_rounds.saturating_add(1);

        self.end_untraced_period_if_due();
        for thread in self.threads.values_mut() {
            thread.record_round();
        }

        let tids_in_turn = self.advance_round_robin();
        // The samples serve only to find the deadline of a repeated system call.
        if must_sample && SyscallRegisters::CAN_REPEAT {
            self.sample_threads(&tids_in_turn);
        }
    }

    /// Attaches again to the threads that were detached for their faults.
    fn end_untraced_period_if_due(&mut self) {
        let ended = self
            .untraced_period
            .take_if(|period| period.ends_at <= Instant::now());

        if let Some(period) = ended
            && !self.is_leaving()
            && process::process_start_time(self.pid) == period.process_start_time
        {
            self.attach_to_all_threads();
        }
    }

    /// Returns the threads whose turn it is to be sampled.
    fn advance_round_robin(&mut self) -> Vec<u32> {
        let later = self.threads.range(self.last_sampled_tid + 1..);
        let earlier = self.threads.range(..=self.last_sampled_tid);
        let tids: Vec<u32> = later
            .chain(earlier)
            .map(|(tid, _)| *tid)
            .take(THREADS_SAMPLED_PER_ROUND)
            .collect();

        self.last_sampled_tid = tids.last().copied().unwrap_or_default();
        tids
    }

    /// Notes which threads are asleep. The threads that usually receive signals are sampled even if
    /// it is not their turn.
    fn sample_threads(&mut self, tids_in_turn: &[u32]) {
        for (tid, thread) in &mut self.threads {
            let usually_receives_signals = *tid == self.pid || thread.was_interrupted_by_signal;
            if usually_receives_signals || tids_in_turn.contains(tid) {
                thread.sleep_start.sample(*tid);
            }
        }
    }
}
