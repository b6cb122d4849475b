//! What the stops of a traced process say about its crash.

use std::collections::BTreeMap;
use std::os::unix::process::ExitStatusExt;

use rustix::process::Signal;

use crate::diag::crash_report::CrashReport;
use crate::os::crash_notice::{CrashNotice, FrameRegisters};
use crate::os::{self, Stop, StopCause, ThreadStatus};
use crate::stacks::{self, Handler, InHandler, Sample};

/// A fault this close to the stack pointer has hit the guard of the stack.
const GUARD: u64 = 64 << 10;

#[derive(Default)]
pub(super) struct Observed {
    /// Whether nothing can keep the process from ending abnormally.
    pub(super) is_fatal: bool,
    /// Where that began.
    pub(super) site: Option<Site>,
    /// The latest crash signal that each thread has passed to a handler. Some runtimes handle faults and go on.
    pub(super) handled: BTreeMap<u32, Delivery>,
    /// How many there have been in all.
    pub(super) deliveries: u64,
}

#[derive(Clone, Copy)]
pub(super) struct Delivery {
    /// How many deliveries there were before.
    pub(super) number: u64,
    signal: i32,
    registers: FrameRegisters,
    fault_address: Option<u64>,
}

/// A copy of the stack of a thread that crashed.
pub(super) struct Site {
    sample: Sample,
    is_fault: bool,
    is_overflow: bool,
}

impl Observed {
    pub(super) fn update(&mut self, stop: &Stop) {
        match stop.cause {
            StopCause::Signal(signal) if os::CRASH_SIGNALS.contains(&signal) => self.at_signal(stop, signal),
            StopCause::Exit => {
                self.at_exit(stop);
                self.handled.remove(&stop.tid);
            }
            StopCause::Exec => *self = Self::default(),
            _ => {}
        }
    }

    fn at_signal(&mut self, stop: &Stop, signal: i32) {
        let (Some((registers, _)), Some(status)) = (stop.registers(), ThreadStatus::read(stop.tid)) else { return };
        // A handler that raises its signal again and returns gets it at the same place, without the address.
        let earlier = self.handled.get(&stop.tid).filter(|earlier| earlier.registers == registers);
        let fault_address = stop.fault_address().or_else(|| earlier?.fault_address);
        if status.catches_any(&[signal]) {
            // The handler leaves the frames of the interrupted code as they are, so they can be copied later.
            self.handled.insert(stop.tid, Delivery { number: self.deliveries, signal, registers, fault_address });
            self.deliveries += 1;
        } else if !status.ignores(signal) && !std::mem::replace(&mut self.is_fatal, true) {
            self.site =
                self.site_of_handler(stop.tid, registers).or_else(|| Site::at(stop.tid, registers, fault_address));
        }
    }

    fn at_exit(&mut self, stop: &Stop) {
        let Some(status) = stop.exit_status().filter(|status| !status.success()) else { return };
        let Some((registers, has_called_exit)) = stop.registers() else { return };
        // A seccomp filter can end a single thread with SIGSYS.
        self.is_fatal |= has_called_exit || status.signal().is_some_and(|signal| signal != Signal::SYS.as_raw());
        if has_called_exit && self.site.is_none() {
            let of_exit =
                || Site::at(stop.tid, registers, None).filter(|_| status.code().is_some_and(os::has_exit_site));
            self.site = self.site_of_handler(stop.tid, registers).or_else(of_exit);
        } else if self.deliveries == 1 && self.handled.contains_key(&stop.tid) {
            // The only handler that has ever run may have had another thread end the process.
            let is_explained = self.site.as_ref().is_some_and(|site| site.is_fault);
            if let Some(site) = (!is_explained).then(|| self.site_of_handler(stop.tid, registers)).flatten() {
                self.site = Some(site);
            }
        }
    }

    /// A handler ends the process with `abort`, `_exit` or `raise`. The place of its signal is that of the crash.
    fn site_of_handler(&self, tid: u32, registers: FrameRegisters) -> Option<Site> {
        match stacks::in_handler(tid, registers, self.handled.get(&tid).map(Delivery::place), true) {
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
    /// Where the signal of a running handler has interrupted its thread.
    pub(super) fn of(handler: &Handler) -> Option<Self> {
        Self::at(handler.tid, handler.frame.registers, handler.frame.fault_address)
    }

    fn at(tid: u32, registers: FrameRegisters, fault_address: Option<u64>) -> Option<Self> {
        // By the thread's id: the main thread may have ended, and then shows no memory.
        let sample = stacks::of_crash(tid, CrashNotice { registers })?;
        let is_overflow = fault_address.is_some_and(|address| address.abs_diff(registers[1]) < GUARD);
        Some(Self { sample, is_fault: fault_address.is_some(), is_overflow })
    }

    /// Names the frames, which is slow.
    pub(super) fn report(&self) -> CrashReport {
        CrashReport { is_overflow: self.is_overflow, ..stacks::describe(&self.sample) }
    }
}
