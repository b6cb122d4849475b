//! Traces a process, and copies the stack of a thread that faults or exits with an error.

use std::fmt;
use std::path::Path;
use std::sync::Arc;

use tokio::sync::oneshot;

use crate::api::options::EnvValue;
use crate::diag::reason::Reason;
use crate::os::Inspected;
use crate::os::crash_notice::{CrashNotice, CrashReport};
use crate::os::elf::Elf;
use crate::os::processes;
use crate::os::tracer;
use crate::os::{self, Stop, StopCause};
use crate::process::client::request::SpawnRequest;
use crate::stacks;
use crate::util::io_thread;
use crate::util::mutex::Mutex;
use crate::util::setting;
use crate::util::threads;
use crate::util::timeouts::{Deadline, NAMES, debugged};

/// A fault this close to the stack pointer has hit the guard of the stack.
const GUARD: u64 = 64 << 10;

pub(crate) struct CrashWatch(Arc<Mutex<Observed>>);

#[derive(Default)]
struct Observed {
    /// The latest event that may end the process. Some runtimes handle faults and go on.
    crash: Option<Crash>,
    is_stopped: bool,
}

struct Crash {
    tid: u32,
    /// `None` for an exit.
    signal: Option<i32>,
    /// Whether nothing can keep the process from ending.
    is_fatal: bool,
    /// Names the frames of the copied stack, which is slow.
    report: Box<dyn FnOnce() -> Option<CrashReport> + Send>,
}

impl CrashWatch {
    /// Whether to trace this process. Nodes of the origin's executable announce their crashes, unless a relay starts them.
    pub(crate) fn suits(request: &SpawnRequest, is_relayed: bool) -> bool {
        let variable = |name: &str| match request.env.iter().rfind(|(key, _)| key == name) {
            Some((_, EnvValue::Set(value))) if !value.is_empty() => Some(value.to_string_lossy().into_owned()),
            Some(_) => None,
            None => setting::text(name),
        };
        let by_default = is_relayed || request.program != processes::own_executable();
        // A thread has one tracer. A debugger needs to be it, and so does the leak check of a sanitizer.
        let is_debugged = debugged().is_some() || variable("PEER_DEBUG").is_some_and(|node| !setting::is_off(&node));
        variable("PEER_TRACE").map_or(by_default, |value| !setting::is_off(&value))
            && !is_debugged
            && !variable("LD_PRELOAD").is_some_and(|libraries| libraries.contains("san"))
            && is_traceable(&request.program)
    }

    /// Returns `None` if the kernel refuses to trace the process.
    pub(crate) fn begin(pid: u32) -> Option<Self> {
        let observed = Arc::<Mutex<Observed>>::default();
        let watch = Self(Arc::clone(&observed));
        let observe = move |stop: &Stop| {
            observed.lock().update(stop);
            stop.cause != StopCause::Exec || is_traceable(&processes::executable(pid))
        };
        tracer::trace(pid, observe).then_some(watch)
    }

    /// Whether a signal has stopped the process. The kernel shows all stops of a traced process alike.
    pub(crate) fn is_stopped(&self) -> bool {
        self.0.lock().is_stopped
    }

    /// The signal of a crash whose handler is running.
    pub(crate) fn handled_signal(&self) -> Option<i32> {
        self.0.lock().crash.as_ref().filter(|crash| crash.is_in_handler())?.signal
    }

    /// Whether the process is ending abnormally, or handles a crash.
    pub(crate) fn is_crashing(&self) -> bool {
        self.0.lock().crash.as_ref().is_some_and(|crash| crash.is_fatal || crash.is_in_handler())
    }

    /// Says where the process was, after it has ended for `reason`.
    pub(crate) async fn report(&self, reason: &Reason) -> Option<CrashReport> {
        let crash = self.0.lock().crash.take().filter(|_| match reason {
            Reason::Killed(signal) => os::CRASH_SIGNALS.contains(signal),
            other => matches!(other, Reason::Exited(_)),
        })?;
        let (found, report) = oneshot::channel();
        threads::spawn("peer-names", move || drop(found.send((crash.report)()))).ok()?; // The wait may have ended.
        io_thread::within(Deadline::after(NAMES), report).await?.ok()?
    }
}

impl fmt::Debug for CrashWatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CrashWatch").finish_non_exhaustive()
    }
}

impl Observed {
    fn update(&mut self, stop: &Stop) {
        self.is_stopped = stop.cause == StopCause::JobControl;
        let (signal, fault) = match stop.cause {
            StopCause::Signal(signal) if os::CRASH_SIGNALS.contains(&signal) => (Some(signal), stop.fault_address()),
            StopCause::Exit => (None, None),
            _ => return,
        };
        let Some((registers, status)) = stop.registers().filter(|(_, status)| signal.is_some() || status.is_some())
        else {
            return;
        };
        // A handler ends the process with `abort`, `_exit` or `raise`. The place of the first signal stays.
        let is_raised_again = |first: &Crash| first.tid == stop.tid && first.signal == signal && fault.is_none();
        if self.crash.as_ref().is_some_and(|first| is_raised_again(first) || first.is_in_handler()) {
            return;
        }
        self.crash = (signal.is_some() || status.is_some_and(|status| os::has_exit_site(status.into()))).then(|| {
            // By the thread's id: the main thread may have ended, and then shows no memory.
            let sample = stacks::of_crash(stop.tid, CrashNotice { registers });
            let is_overflow = fault.is_some_and(|address| address.abs_diff(registers[1]) < GUARD);
            let report = move || {
                let (place, details) = stacks::describe(&sample?);
                Some(CrashReport { place, details, is_overflow })
            };
            let is_fatal =
                !signal.is_some_and(|signal| ["SigCgt:", "SigIgn:"].iter().any(|set| is_in(set, stop.tid, signal)));
            Crash { tid: stop.tid, signal, is_fatal, report: Box::new(report) }
        });
    }
}

impl Crash {
    /// The kernel blocks a signal while its handler runs.
    fn is_in_handler(&self) -> bool {
        self.signal.is_some_and(|signal| is_in("SigBlk:", self.tid, signal))
    }
}

/// Whether one of the signal sets of a thread contains `signal`.
fn is_in(set: &str, tid: u32, signal: i32) -> bool {
    let status = Inspected(tid).status().unwrap_or_default();
    let bits = status.lines().find_map(|line| u64::from_str_radix(line.strip_prefix(set)?.trim(), 16).ok());
    bits.is_some_and(|bits| bits >> (signal - 1) & 1 == 1)
}

/// Whether an executable has Rust code with names, and no sanitizer.
fn is_traceable(program: &Path) -> bool {
    Elf::open(program).is_some_and(|elf| {
        let is_sanitized = || elf.has(".preinit_array") || elf.mentions(".dynstr", "san.so");
        elf.has(".symtab") && elf.mentions(".comment", "rustc") && !is_sanitized()
    })
}
