//! Copies the stacks of a process.

use std::fmt;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::thread;

use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts::THREAD_STOP_TIMEOUT;

use crate::os::crash_notice::FrameRegisters;
use crate::os::procfs::{self, ProcFields};
use crate::os::stack_copy::{ProcessStackCopy, ThreadSample, UnwindRegisters};
use crate::os::tracer::{self, Halt};
use crate::os::{ProcDir, RunState, ThreadCounters, blocked_registers, run_state};

/// The maximum number of bytes copied from one stack.
pub(super) const MAX_BYTES_PER_STACK: usize = 256 << 10;
/// The maximum number of bytes copied from all stacks of a process.
const MAX_BYTES_PER_PROCESS: usize = 16 << 20;
const PAGE_SIZE: u64 = 4 << 10;
/// After a stack overflow, the stack pointer may lie up to this many pages below the stack.
const MAX_OVERFLOW_PAGES: u64 = 16;
/// How far below the stack pointer a function may write, in bytes.
const RED_ZONE_SIZE: u64 = 128;
/// The frame pointer of a thread that was not stopped. The kernel does not report that register for
/// a blocked thread.
pub(super) const UNKNOWN_FRAME_POINTER: u64 = u64::MAX >> 1;

/// The threads of a process at one moment.
pub struct Sample {
    pub(super) threads: Vec<ThreadSample>,
    /// The mappings of the process, as `/proc/PID/maps` lists them.
    pub(super) maps: String,
    pub(super) executable: Executable,
    /// The text of `/proc/PID/status`.
    pub(super) status: ProcFields,
    /// Whether the tracer found the process stopped by a signal. `status` does not show this for a
    /// traced process.
    was_stopped: bool,
    /// The threads that were not asleep just before the tracer stopped them.
    pub(super) awake_tids: Vec<u32>,
    /// The counters of the threads while the tracer had stopped them, by thread id.
    pub(super) counters: Vec<(u32, ThreadCounters)>,
    /// Whether the process runs on this machine, so that its file paths are valid here.
    pub(super) is_local: bool,
}

/// The executable of a sampled process.
pub(super) struct Executable {
    /// The path as listed in the mappings. It may no longer refer to `file`.
    pub(super) path: String,
    pub(super) file: File,
}

/// Samples several processes in parallel. The result is `None` where there is no pid, and for a
/// process that cannot be traced, because it has exited or the kernel refuses.
pub(super) fn sample_all(pids: &[Option<u32>]) -> Vec<Option<Sample>> {
    /// Serializes sampling, because two tests may share a node and a thread can have only one
    /// tracer.
    static SAMPLING: Mutex<()> = Mutex::new(());
    let _sampling = SAMPLING.lock();

    let mut workers = Vec::new();
    for pid in pids {
        workers.push(pid.and_then(start_sampling));
    }

    let mut samples = Vec::new();
    for worker in workers {
        samples.push(worker.and_then(|worker| worker.join().ok()?.ok()));
    }
    samples
}

/// Samples a process on a new thread. Returns `None` if no thread can be started.
fn start_sampling(pid: u32) -> Option<thread::JoinHandle<io::Result<Sample>>> {
    thread::Builder::new()
        .name("peer-stacks".to_owned())
        .spawn(move || Sample::by_tracing(pid))
        .ok()
}

impl fmt::Debug for Sample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sample")
            .field("executable", &self.executable.path)
            .field("threads", &self.threads.len())
            .finish_non_exhaustive()
    }
}

impl Sample {
    pub(super) fn new(
        threads: Vec<ThreadSample>,
        maps: String,
        executable: Executable,
        status: ProcFields,
    ) -> Self {
        Self {
            threads,
            maps,
            executable,
            status,
            was_stopped: false,
            awake_tids: Vec::new(),
            counters: Vec::new(),
            is_local: true,
        }
    }

    /// Builds a sample of the live process `pid` from stacks that have already been copied.
    pub(super) fn with_threads(pid: u32, mut threads: Vec<ThreadSample>) -> io::Result<Self> {
        let process = ProcDir::for_pid(pid);
        let maps = process.maps()?;
        for thread in &mut threads {
            thread.trim(&maps);
        }

        let executable = Executable {
            path: process.executable_name()?,
            file: process.open_executable()?,
        };
        Ok(Self::new(threads, maps, executable, process.status()?))
    }

    /// Reads only the mappings, the executable and the status of a live process.
    pub(super) fn without_threads(pid: u32) -> io::Result<Self> {
        Self::with_threads(pid, Vec::new())
    }

    /// Builds a sample from the stacks that a process on another host has copied. That process runs
    /// the same executable as the current process.
    pub(super) fn from_other_host(copy: ProcessStackCopy) -> io::Result<Self> {
        let executable = Executable {
            path: copy.executable,
            file: ProcDir::Own.open_executable()?,
        };
        Ok(Self {
            is_local: false,
            ..Self::new(copy.threads, copy.maps, executable, ProcFields(copy.status))
        })
    }

    /// Builds a sample from the stacks of a process that ran on this machine, and that may have
    /// ended.
    pub(super) fn from_local_copy(copy: &ProcessStackCopy) -> io::Result<Self> {
        let executable = Executable {
            path: copy.executable.clone(),
            file: File::open(&copy.executable)?,
        };
        Ok(Self::new(
            copy.threads.clone(),
            copy.maps.clone(),
            executable,
            ProcFields(copy.status.clone()),
        ))
    }

    /// Samples the crashing thread that has these registers.
    pub(super) fn of_crashing_thread(pid: u32, registers: FrameRegisters) -> io::Result<Self> {
        // Read the memory through `/proc`, because some containers forbid the tracing system calls.
        let memory = ProcDir::for_pid(pid).open_memory()?;
        let registers = UnwindRegisters::from_frame(registers);
        let thread = copy_stack(&memory, registers, MAX_BYTES_PER_STACK);
        Self::with_threads(pid, vec![thread])
    }

    /// Stops all threads of a process for a moment, and copies their stacks.
    fn by_tracing(pid: u32) -> io::Result<Self> {
        let memory = ProcDir::for_pid(pid).open_memory()?;

        // Read the process state first, before tracing stops the threads.
        let mut sample = Self::without_threads(pid)?;
        let tids: Vec<u32> = ProcDir::for_pid(pid).threads().collect();
        sample.awake_tids = tids.iter().copied().filter(|tid| is_awake(*tid)).collect();

        let halt = tracer::halt(pid, &tids, THREAD_STOP_TIMEOUT).ok_or(io::ErrorKind::TimedOut)?;
        if halt.threads.is_empty() && !sample.is_stopped() {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        sample.was_stopped = halt.was_stopped;
        sample.threads = copy_stacks_during_halt(&memory, &tids, &halt);
        sample.counters = tids
            .iter()
            .filter_map(|tid| Some((*tid, ThreadCounters::read(*tid)?)))
            .collect();
        drop(halt);

        for thread in &mut sample.threads {
            thread.trim(&sample.maps);
        }
        Ok(sample)
    }

    /// Whether a signal such as SIGSTOP had stopped the process.
    pub(super) fn is_stopped(&self) -> bool {
        self.was_stopped || self.status.state() == Some(RunState::Stopped)
    }

    /// Returns whether the stack of the sample's first thread has overflowed.
    pub(super) fn has_overflowed(&self) -> bool {
        let Some(thread) = self.threads.first() else {
            return false;
        };

        let lowest_used = thread.registers.sp.saturating_sub(RED_ZONE_SIZE);
        let is_writable = procfs::mappings(&self.maps).any(|mapping| {
            mapping.permissions.starts_with("rw")
                && (mapping.start..mapping.end).contains(&lowest_used)
        });
        !is_writable
    }
}

fn is_awake(tid: u32) -> bool {
    run_state(tid).is_some_and(|state| state != RunState::Sleeping)
}

/// Copies the stacks of those threads of `tids` that stand still during `halt`.
fn copy_stacks_during_halt(memory: &File, tids: &[u32], halt: &Halt) -> Vec<ThreadSample> {
    let max_size = MAX_BYTES_PER_STACK.min(MAX_BYTES_PER_PROCESS / halt.threads.len().max(1));

    let mut threads = Vec::new();
    for halted in &halt.threads {
        threads.push(ThreadSample {
            tid: Some(halted.tid),
            ..copy_stack(memory, halted.registers, max_size)
        });
    }

    // A thread that waits for a disk does not stop, but its stack stands still.
    for &tid in tids {
        let is_halted = halt.threads.iter().any(|halted| halted.tid == tid);
        if !is_halted
            && run_state(tid) == Some(RunState::Uninterruptible)
            && let Some(thread) = copy_blocked_stack(memory, tid, max_size)
        {
            threads.push(thread);
        }
    }
    threads
}

/// Copies the stack of a thread that is blocked in a system call.
pub(super) fn copy_blocked_stack(memory: &File, tid: u32, max_size: usize) -> Option<ThreadSample> {
    let registers = FrameRegisters {
        frame: UNKNOWN_FRAME_POINTER,
        ..blocked_registers(tid)?
    };
    Some(ThreadSample {
        tid: Some(tid),
        ..copy_stack(memory, UnwindRegisters::from_frame(registers), max_size)
    })
}

/// Copies at most `max_size` bytes of a thread's stack from the memory of its process. The copy is
/// empty if the stack cannot be read.
fn copy_stack(memory: &File, registers: UnwindRegisters, max_size: usize) -> ThreadSample {
    // After a stack overflow, the stack pointer is below the lowest readable page. So the pages
    // above it are tried, too.
    let pages_above = (0..MAX_OVERFLOW_PAGES)
        .map(|page| registers.sp.next_multiple_of(PAGE_SIZE) + page * PAGE_SIZE);

    let mut stack = vec![0; max_size];
    let mut start = 0;
    let mut size = 0;
    for address in std::iter::once(registers.sp).chain(pages_above) {
        if let Ok(bytes_read) = memory.read_at(&mut stack, address) {
            start = address;
            size = bytes_read;
            break;
        }
    }
    stack.truncate(size);

    ThreadSample {
        tid: None,
        registers,
        start,
        stack,
    }
}
