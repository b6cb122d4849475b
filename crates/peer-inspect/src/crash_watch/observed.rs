//! Collects evidence of a crash from the `ptrace` stops of a traced process.
//!
//! A fault that the server handles costs no stack copy. The stack is copied only when the process
//! ends, or when a check finds the handler running.

use std::collections::HashMap;
use std::os::unix::process::ExitStatusExt;

use peer_base::diag::crash_report::CrashReport;
use rustix::process::Signal;

use crate::os::crash_notice::{CrashNotice, FrameRegisters};
use crate::os::{self, Stop, StopCause, ThreadStatus};
use crate::traced::{self, Handler, InHandler, Sample};

/// A fault within this many bytes of the stack pointer counts as a stack overflow, since it has hit
/// the stack's guard region.
const GUARD: u64 = 64 << 10;

#[derive(Default)]
pub(super) struct Observed {
    /// Whether the process is now certain to exit abnormally.
    pub(super) is_fatal: bool,
    /// The stack at the point where the fatal crash began.
    pub(super) site: Option<Site>,
    /// For each thread id, the latest crash signal that was delivered to a handler. Such a signal
    /// need not be fatal, since some runtimes handle faults and continue.
    pub(super) handled: HashMap<u32, Delivery>,
    /// The total number of crash signals that were delivered to handlers.
    pub(super) deliveries: u64,
}

#[derive(Clone, Copy)]
pub(super) struct Delivery {
    /// The sequence number of this delivery, starting at 0.
    pub(super) number: u64,
    signal: i32,
    registers: FrameRegisters,
    fault_address: Option<u64>,
}

/// A copy of the stack of a thread that crashed.
pub(super) struct Site {
    sample: Sample,
    is_fault: bool,
    pub(super) is_overflow: bool,
}

impl Observed {
    pub(super) fn update(&mut self, stop: &Stop) {
        match stop.cause {
            StopCause::Signal(signal) if os::CRASH_SIGNALS.contains(&signal) => {
                self.at_signal(stop, signal)
            }
            StopCause::Exit => {
                self.at_exit(stop);
                self.handled.remove(&stop.tid);
            }
            StopCause::Exec => *self = Self::default(),
            _ => {}
        }
    }

    fn at_signal(&mut self, stop: &Stop, signal: i32) {
        let (Some((registers, _)), Some(status)) = (stop.registers(), ThreadStatus::read(stop.tid))
        else {
            return;
        };
        // If a handler re-raises its signal and returns, the signal arrives with the same registers
        // but without the fault address. Reuse the address from the earlier delivery.
        let earlier = self
            .handled
            .get(&stop.tid)
            .filter(|earlier| earlier.registers == registers);
        let fault_address = stop.fault_address().or_else(|| earlier?.fault_address);
        if status.catches_any(&[signal]) {
            // Do not copy the stack yet. It can be copied later, because a handler does not modify
            // the stack frames of the interrupted code.
            self.handled.insert(
                stop.tid,
                Delivery {
                    number: self.deliveries,
                    signal,
                    registers,
                    fault_address,
                },
            );
            self.deliveries += 1;
        } else if !status.ignores(signal) && !std::mem::replace(&mut self.is_fatal, true) {
            self.site = self
                .site_of_handler(stop.tid, registers)
                .or_else(|| Site::at(stop.tid, registers, fault_address));
        }
    }

    fn at_exit(&mut self, stop: &Stop) {
        let Some(status) = stop.exit_status().filter(|status| !status.success()) else {
            return;
        };
        let Some((registers, has_called_exit)) = stop.registers() else {
            return;
        };
        // SIGSYS need not be fatal to the process, because a seccomp filter can kill a single
        // thread with it.
        self.is_fatal |= has_called_exit
            || status
                .signal()
                .is_some_and(|signal| signal != Signal::SYS.as_raw());
        if has_called_exit && self.site.is_none() {
            let of_exit = || {
                Site::at(stop.tid, registers, None)
                    .filter(|_| status.code().is_some_and(os::has_exit_site))
            };
            self.site = self.site_of_handler(stop.tid, registers).or_else(of_exit);
        } else if self.deliveries == 1 && self.handled.contains_key(&stop.tid) {
            // Only one crash handler has run so far, and it ran on this thread. The handler may
            // have asked another thread to end the process. So report the site at which the
            // handler's signal occurred, unless `self.site` already holds the site of a fault.
            let is_explained = self.site.as_ref().is_some_and(|site| site.is_fault);
            if let Some(site) = (!is_explained)
                .then(|| self.site_of_handler(stop.tid, registers))
                .flatten()
            {
                self.site = Some(site);
            }
        }
    }

    /// If the thread is inside a crash handler, returns the site where the signal occurred. This is
    /// the real crash site. The handler's later call to `abort`, `_exit` or `raise` only ends the
    /// process.
    fn site_of_handler(&self, tid: u32, registers: FrameRegisters) -> Option<Site> {
        match traced::in_handler(
            tid,
            registers,
            self.handled.get(&tid).map(Delivery::place),
            true,
        ) {
            InHandler::Yes(handler) => Site::of(&handler),
            InHandler::No | InHandler::Unknown => None,
        }
    }
}

impl Delivery {
    pub(super) fn place(&self) -> (i32, FrameRegisters) {
        (self.signal, self.registers)
    }
}

impl Site {
    /// Captures the stack of the code that was interrupted by the signal of `handler`.
    pub(super) fn of(handler: &Handler) -> Option<Self> {
        Self::at(
            handler.tid,
            handler.frame.registers,
            handler.frame.fault_address,
        )
    }

    fn at(tid: u32, registers: FrameRegisters, fault_address: Option<u64>) -> Option<Self> {
        // Read memory through the thread id instead of the pid. If the main thread has exited, the
        // pid gives no access to the memory.
        let sample = traced::of_crash(tid, CrashNotice { registers })?;
        let is_overflow =
            fault_address.is_some_and(|address| address.abs_diff(registers.sp) < GUARD);
        Some(Self {
            sample,
            is_fault: fault_address.is_some(),
            is_overflow,
        })
    }

    /// Builds the crash report. This symbolizes the stack frames, which is slow.
    pub(super) fn report(&self) -> CrashReport {
        CrashReport {
            is_overflow: self.is_overflow,
            ..traced::describe(&self.sample)
        }
    }
}
