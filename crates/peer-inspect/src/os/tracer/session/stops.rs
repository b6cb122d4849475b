//! Handles the stops of traced threads. It resumes each thread so that the thread behaves as it
//! would without a tracer.

use std::time::{Duration, Instant};

use libc::c_int;

use super::{Fork, Session, UntracedPeriod};
use crate::os::ptrace::{self, Resume, Stop, StopCause, ThreadEvent};
use crate::os::registers::SyscallRegisters;
use crate::os::thread::{ThreadStatus, signal_mask};
use crate::os::tracer::repeat::{self, RepairOutcome, RepeatedCall};
use crate::os::tracer::status::SideEffect;
use crate::os::tracer::{blocking, editor};
use crate::os::{motion, process};

/// How long a thread runs untraced after it has handled too many faults.
const UNTRACED_TIME_AFTER_FAULTS: Duration = Duration::from_millis(250);

/// Whether a thread may stay traced until a repeated system call ends.
#[derive(Clone, Copy)]
enum Attachment {
    MayContinue,
    EndsAtThisStop,
}

impl Session {
    /// Handles the stops and exits that have already happened.
    pub(crate) fn handle_pending_events(&mut self) {
        for tid in self.tids() {
            if let Some(event) = self.poll_thread(tid) {
                self.handle_event(event);
            }
        }
    }

    /// Checks whether a thread has stopped or exited.
    ///
    /// Another thread of this process may call `waitpid` for any child, and so consume a stop that
    /// was meant for the tracer. This function detects such a lost stop too. It then ends the
    /// tracing, because the two threads would keep disturbing each other.
    pub(super) fn poll_thread(&mut self, tid: u32) -> Option<ThreadEvent> {
        if let Some(event) = ptrace::poll(tid) {
            return Some(event);
        }

        let unreported_stop = ptrace::current_stop(tid)?;
        // The stop is not lost if the thread has stopped after the first poll.
        if let Some(event) = ptrace::poll(tid) {
            return Some(event);
        }

        self.begin_leaving(Some(SideEffect::ForeignWait));
        Some(ThreadEvent::Stopped(unreported_stop))
    }

    pub(crate) fn handle_event(&mut self, event: ThreadEvent) {
        match event {
            ThreadEvent::Stopped(stop) => self.handle_stop(stop),
            ThreadEvent::Gone(tid) => self.forget_thread(tid),
        }
    }

    fn handle_stop(&mut self, stop: Stop) {
        self.quiet_rounds = 0;

        let thread = self.threads.entry(stop.tid).or_default();
        thread.update_follow_mode(&stop, self.reasons.follow_mode());
        thread.record_stop(stop.cause);
        let has_too_many_faults = thread.has_too_many_faults();

        let had_editors = self.editors.contains_key(&stop.tid);
        self.run_editors(&stop);
        self.update_process_state(&stop);
        self.record_caused_waits(&stop);

        let attachment = if had_editors || !self.is_leaving() {
            Attachment::MayContinue
        } else {
            Attachment::EndsAtThisStop
        };
        self.repair_interrupted_call(&stop, attachment);

        self.reasons.notify_observers(&stop);
        if self.is_leaving() {
            self.status.lock().has_gaps = true;
        }

        if self.repeated_calls.contains_key(&stop.tid) {
            self.resume(discard_ignored_signal(stop), Resume::ToSyscall);
        } else if self.editors.contains_key(&stop.tid) {
            self.resume(stop, Resume::ToSyscall);
        } else if self.is_leaving() {
            self.detach(stop);
        } else if has_too_many_faults {
            self.begin_untraced_period();
            self.detach(stop);
        } else {
            self.resume(stop, Resume::Freely);
        }
    }

    /// Shows a stop to the editors of its thread, if it has any.
    fn run_editors(&mut self, stop: &Stop) {
        let Some(editors) = self.editors.get_mut(&stop.tid) else {
            return;
        };

        let outcome = editor::run_all(editors, stop);
        if outcome.has_changed_call {
            // A repetition would overwrite the change with the registers that it has saved.
            self.repeated_calls.remove(&stop.tid);
        }
        if !outcome.needs_next_stop {
            self.editors.remove(&stop.tid);
        }
    }

    /// Records what a stop shows about the process as a whole.
    fn update_process_state(&mut self, stop: &Stop) {
        match stop.cause {
            StopCause::Clone => self.record_clone(stop),
            StopCause::Exec => self.record_exec(stop.tid),
            StopCause::JobControl => {
                // A tracer that detaches now would not learn when the process continues, so it
                // does not record the process as stopped.
                let stays_attached = !self.is_leaving() || !self.editors.is_empty();
                self.status.lock().is_stopped = stays_attached;
            }
            StopCause::Trap => {
                if stop.tid == self.pid {
                    self.is_in_initial_stop = false;
                }
                self.status.lock().is_stopped = false;
            }
            // These signals are not recorded. SIGPIPE wakes no thread, because its target is
            // already running. SIGCONT is expected, because it resumes the process after the
            // initial stop and after every pause.
            StopCause::Signal(libc::SIGPIPE | libc::SIGCONT) => {}
            StopCause::Signal(signal) => self.record_signal(stop.tid, signal),
            StopCause::Exit | StopCause::Syscall => {}
        }
    }

    /// Registers a new thread or process at the stop of its parent, because its own first stop may
    /// never be reported to the tracer.
    fn record_clone(&mut self, stop: &Stop) {
        let Some(new_id) = stop.event_message() else {
            return;
        };

        if ptrace::is_thread_of(self.pid, new_id) {
            self.threads.entry(new_id).or_default();
        } else {
            self.new_forks.push(Fork {
                pid: new_id,
                is_guarded: self.reasons.is_guarded,
            });
        }
    }

    /// Forgets the old program. All other threads have exited, and `remaining_tid` is now the pid
    /// of the process.
    fn record_exec(&mut self, remaining_tid: u32) {
        self.threads.retain(|tid, _| *tid == remaining_tid);
        self.repeated_calls.clear();
        self.editors.clear();
        // A new program has no signal handlers, so it needs no guard.
        self.reasons.is_guarded = false;
    }

    /// Records a signal. This function reads from `/proc` whether the process ignores it, but only
    /// at its first arrival in each round.
    fn record_signal(&mut self, tid: u32, signal: c_int) {
        let mask = signal_mask(&[signal]);
        let is_first_of_round = self.recent_signals & mask == 0;
        if is_first_of_round && is_signal_ignored(tid, signal) {
            self.recent_ignored_signals |= mask;
            self.record_side_effect(SideEffect::IgnoredSignal(signal));
        }
        self.recent_signals |= mask;
    }

    /// Reports a stop to `motion`, so that the stop does not count as progress of the thread.
    fn record_caused_waits(&self, stop: &Stop) {
        let is_woken_by_tracing = match stop.cause {
            StopCause::Exit => return motion::forget_thread(stop.tid),
            StopCause::Signal(signal) => self.recent_ignored_signals & signal_mask(&[signal]) != 0,
            cause => cause == StopCause::Trap,
        };

        if is_woken_by_tracing {
            motion::record_wakeup_and_stop(stop.tid);
        } else {
            motion::record_stop(stop.tid);
        }
    }

    /// Restarts the thread's system call if this stop has interrupted it. An interruption that
    /// would also have happened without a tracer is kept.
    fn repair_interrupted_call(&mut self, stop: &Stop, attachment: Attachment) {
        let previous = self.repeated_calls.remove(&stop.tid);
        let next = match (stop.cause, previous) {
            (StopCause::Exit | StopCause::Exec | StopCause::Clone, _) => None,
            (StopCause::Syscall, None) => None,
            (StopCause::Syscall, Some(call)) => call.handle_syscall_stop(self.pid, stop.tid),
            (_, Some(mut call)) if self.is_caused_by_tracing(stop) => {
                call.prepare_restart(stop.tid);
                Some(call)
            }
            (_, Some(call)) => {
                call.end_as_interrupted(stop.tid);
                None
            }
            (_, None) => self.repair_first_interruption(stop, attachment),
        };

        if let Some(call) = next {
            self.repeated_calls.insert(stop.tid, call);
        }
    }

    /// Repairs a system call that is not being repeated yet. Returns the repetition if the tracer
    /// has to follow it.
    fn repair_first_interruption(
        &mut self,
        stop: &Stop,
        attachment: Attachment,
    ) -> Option<RepeatedCall> {
        let tid = stop.tid;
        let registers = SyscallRegisters::read(tid)?;
        repeat::restart_suspended_call(tid, &registers);
        if !blocking::is_cut_short(tid, &registers) {
            return None;
        }

        if !self.is_caused_by_tracing(stop) {
            // This interruption must be kept, so mark the system call as finished. Otherwise the
            // stop for a later SIGCONT would restart the call.
            registers.marked_finished().write(tid);
            return None;
        }

        let thread = self.threads.get_mut(&tid)?;
        if matches!(stop.cause, StopCause::Signal(_)) {
            thread.was_interrupted_by_signal = true;
        }
        let outcome = match attachment {
            Attachment::MayContinue => {
                let blocked_since = thread.sleep_start.of_interrupted_call(tid);
                repeat::repair_and_follow(self.pid, tid, registers, blocked_since)
            }
            Attachment::EndsAtThisStop => repeat::repair_before_detach(self.pid, tid, registers),
        };

        match outcome {
            RepairOutcome::Repeating(call) => Some(*call),
            RepairOutcome::Done => None,
            RepairOutcome::Failed => {
                self.handle_failed_repair(stop.cause);
                None
            }
        }
    }

    /// Ends the tracing if an ignored signal has caused an interruption that could not be hidden,
    /// because more such signals may follow.
    ///
    /// Other interruptions are not reported. They come from a halt or a pause, and
    /// `docs/src/processes.md` says that a halt can interrupt a system call.
    fn handle_failed_repair(&mut self, cause: StopCause) {
        if let StopCause::Signal(signal) = cause
            && signal != libc::SIGCONT
            && !self.is_in_initial_stop
        {
            self.begin_leaving(Some(SideEffect::InterruptedCall));
        }
    }

    /// Whether the thread's system call would have continued if the process were not traced.
    fn is_caused_by_tracing(&self, stop: &Stop) -> bool {
        match stop.cause {
            StopCause::Signal(libc::SIGSTOP) | StopCause::JobControl => self.is_in_initial_stop,
            StopCause::Signal(signal) => is_signal_ignored(stop.tid, signal),
            _ => true,
        }
    }

    /// Prepares to detach from a thread that has handled too many faults. If a period has begun
    /// for another thread, this thread shares it.
    fn begin_untraced_period(&mut self) {
        if self.untraced_period.is_none() {
            self.untraced_period = Some(UntracedPeriod {
                ends_at: Instant::now() + UNTRACED_TIME_AFTER_FAULTS,
                process_start_time: process::process_start_time(self.pid),
            });
        }

        self.status.lock().has_gaps = true;
        self.record_side_effect(SideEffect::ManyFaults);
    }

    fn detach(&mut self, stop: Stop) {
        self.forget_thread(stop.tid);
        self.resume(stop, Resume::Untraced);
    }

    fn resume(&mut self, stop: Stop, how: Resume) {
        let is_accepted = stop.resume(how);
        if !is_accepted {
            self.is_refused = true;
            self.begin_leaving(None);
        }
    }
}

/// Removes the signal from the stop of a thread whose system call is being repeated.
///
/// At such a stop, any signal other than SIGSTOP is one that the process ignores. If it were passed
/// on, it could reach a handler that the process installs before the signal is delivered.
fn discard_ignored_signal(stop: Stop) -> Stop {
    match stop.cause {
        StopCause::Signal(signal) if signal != libc::SIGSTOP => Stop {
            tid: stop.tid,
            cause: StopCause::Trap,
        },
        _ => stop,
    }
}

fn is_signal_ignored(tid: u32, signal: c_int) -> bool {
    ThreadStatus::read(tid).is_some_and(|status| status.ignores(signal))
}
