//! Collects evidence of a crash from the `ptrace` stops of a traced process.
//!
//! A fault that the server handles costs no stack copy. The stack is copied only when the process
//! ends, or when a check finds the handler running. For example, a server has a handler that logs a
//! fault and then aborts:
//!
//! ```text
//! stop                          what is recorded
//! SIGSEGV, which has a handler  the delivery, with the registers of the faulting code
//! SIGABRT, which has none       the process will die; the site is the faulting code, not `abort`
//! exit                          nothing new
//! ```

use std::collections::HashMap;
use std::os::unix::process::ExitStatusExt;

use peer_base::util::timeouts::CORE_THREAD_STOP_TIMEOUT;
use rustix::process::Signal;

use super::site::CrashSite;
use crate::core_dump::CrashedThread;
use crate::os::crash_notice::FrameRegisters;
use crate::os::{self, Stop, StopCause, ThreadStatus, tracer};
use crate::traced::{self, DeliveredSignal, Handler, HandlerSearchResult, StackDepth};

#[derive(Default)]
pub(super) struct CrashEvidence {
    /// Whether the process is now certain to exit abnormally.
    pub(super) is_fatal: bool,
    /// The stack at the point where the fatal crash began.
    pub(super) site: Option<CrashSite>,
    /// The thread of a fatal crash signal. The tracer takes it, to write a core file at that stop.
    pub(super) crashed_thread: Option<CrashedThread>,
    /// For each thread id, the latest crash signal that was delivered to a handler. Such a signal
    /// need not be fatal, since some runtimes handle faults and continue.
    pub(super) latest_deliveries: HashMap<u32, Delivery>,
    /// The total number of crash signals that were delivered to handlers.
    pub(super) delivery_count: u64,
}

/// The delivery of a crash signal to a handler.
#[derive(Clone, Copy)]
pub(super) struct Delivery {
    /// The sequence number of this delivery, starting at 0.
    pub(super) number: u64,
    pub(super) signal: DeliveredSignal,
    fault_address: Option<u64>,
}

impl CrashEvidence {
    pub(super) fn record_stop(&mut self, stop: &Stop) {
        match stop.cause {
            StopCause::Signal(signal) if os::CRASH_SIGNALS.contains(&signal) => {
                self.record_crash_signal(stop, signal);
            }
            StopCause::Exit => {
                self.record_exit(stop);
                self.latest_deliveries.remove(&stop.tid);
            }
            // The evidence so far belongs to the previous program.
            StopCause::Exec => *self = Self::default(),
            _ => {}
        }
    }

    fn record_crash_signal(&mut self, stop: &Stop, signal: i32) {
        let tid = stop.tid;
        let registers = stop.registers().map(|registers| registers.frame);
        let status = ThreadStatus::read(tid);
        let (Some(registers), Some(status)) = (registers, status) else {
            return;
        };
        let fault_address = stop
            .fault_address()
            .or_else(|| self.earlier_fault_address(tid, registers));

        if status.catches_any(&[signal]) {
            // Do not copy the stack yet. It can be copied later, because a handler does not modify
            // the stack frames of the interrupted code.
            let delivery = Delivery {
                number: self.delivery_count,
                signal: DeliveredSignal { signal, registers },
                fault_address,
            };
            self.latest_deliveries.insert(tid, delivery);
            self.delivery_count += 1;
        } else if !status.ignores(signal) && !self.is_fatal {
            self.is_fatal = true;
            self.record_site_before_handler(tid, registers);
            if self.site.is_none() {
                self.site = CrashSite::capture(tid, registers, fault_address);
            }
            self.crashed_thread.get_or_insert(CrashedThread {
                tid,
                signal,
                signal_frame: None,
            });
        }
    }

    /// Returns the fault address of the thread's latest delivery, if that had the same registers.
    ///
    /// If a handler re-raises its signal and returns, the signal arrives again with the same
    /// registers, but without the fault address.
    fn earlier_fault_address(&self, tid: u32, registers: FrameRegisters) -> Option<u64> {
        self.latest_deliveries
            .get(&tid)
            .filter(|earlier| earlier.signal.registers == registers)?
            .fault_address
    }

    fn record_exit(&mut self, stop: &Stop) {
        let Some(status) = stop.exit_status().filter(|status| !status.success()) else {
            return;
        };
        let Some(registers) = stop.registers() else {
            return;
        };
        let tid = stop.tid;

        // SIGSYS need not be fatal to the process, because a seccomp filter can kill a single
        // thread with it.
        let is_process_killed = status
            .signal()
            .is_some_and(|signal| signal != Signal::SYS.as_raw());
        if registers.has_called_exit || is_process_killed {
            self.is_fatal = true;
        }

        let has_run_the_only_handler =
            self.delivery_count == 1 && self.latest_deliveries.contains_key(&tid);
        let has_fault_site = self.site.as_ref().is_some_and(|site| site.is_fault);

        if registers.has_called_exit && self.site.is_none() {
            self.record_site_before_handler(tid, registers.frame);
            if self.site.is_none() && status.code().is_some_and(os::has_exit_site) {
                self.site = CrashSite::capture(tid, registers.frame, None);
            }
        } else if has_run_the_only_handler && !has_fault_site {
            // The handler may have asked another thread to end the process. So prefer the site at
            // which the handler's signal occurred to the site of that other thread.
            self.record_site_before_handler(tid, registers.frame);
        }
    }

    /// At the exit stop of any thread, finds the crash handler that is ending the process with an
    /// error status. The thread of that handler may be the last one to stop, and a core file needs
    /// the others, too.
    pub(super) fn find_exiting_handler(&self, stop: &Stop) -> Option<CrashedThread> {
        if stop.cause != StopCause::Exit || self.latest_deliveries.is_empty() {
            return None;
        }
        stop.exit_status()?.code().filter(|code| *code != 0)?;

        let threads = tracer::freeze(stop.tid, CORE_THREAD_STOP_TIMEOUT);
        let handler = threads.iter().find_map(|thread| {
            self.latest_deliveries.get(&thread.tid)?;
            self.running_handler(thread.tid, thread.general.frame())
        })?;
        Some(crashed_thread_of(&handler))
    }

    fn running_handler(&self, tid: u32, registers: FrameRegisters) -> Option<Handler> {
        let delivery = self.latest_deliveries.get(&tid);
        let delivered = delivery.map(|delivery| delivery.signal);

        match traced::find_running_handler(tid, registers, delivered, StackDepth::Deep) {
            HandlerSearchResult::Found(handler) => Some(handler),
            HandlerSearchResult::NotFound | HandlerSearchResult::Unknown => None,
        }
    }

    /// If the thread is inside a crash handler, records the site where the signal occurred. This is
    /// the real crash site. The handler's later call to `abort`, `_exit` or `raise` only ends the
    /// process.
    fn record_site_before_handler(&mut self, tid: u32, registers: FrameRegisters) {
        let Some(handler) = self.running_handler(tid, registers) else {
            return;
        };

        if let Some(site) = CrashSite::capture_interrupted_code(&handler) {
            self.site = Some(site);
        }
        self.crashed_thread = Some(crashed_thread_of(&handler));
    }
}

pub(super) fn crashed_thread_of(handler: &Handler) -> CrashedThread {
    CrashedThread {
        tid: handler.tid,
        signal: handler.signal,
        signal_frame: Some(handler.frame.clone()),
    }
}
