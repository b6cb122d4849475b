//! Copies the stacks of a process.

use std::fmt;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::thread;

use peer_base::util::mutex::Mutex;
use peer_base::util::timeouts::THREAD_STOP_TIMEOUT;

use crate::os::crash_notice::{CrashNotice, FrameRegisters};
use crate::os::procfs::{self, ProcFields};
use crate::os::stack_copy::{ProcessStackCopy, ThreadSample, UnwindRegisters};
use crate::os::tracer;
use crate::os::{Counters, ProcDir, RunState, run_state, waiting_at};

/// The maximum number of bytes copied from one stack, and from all stacks of a process.
const STACK: usize = 256 << 10;
const PROCESS: usize = 16 << 20;
/// `PAGE` is the page size. After a stack overflow, the stack pointer may lie up to `GUARD` pages
/// below the stack.
const PAGE: u64 = 4 << 10;
const GUARD: u64 = 16;
/// How far below the stack pointer a function may write.
const RED_ZONE: u64 = 128;
/// The frame pointer of a thread that was not stopped. The kernel does not report that register for
/// a blocked thread.
pub(super) const UNKNOWN_FRAME: u64 = u64::MAX >> 1;

/// The threads of a process at one moment.
pub struct Sample {
    pub(super) threads: Vec<ThreadSample>,
    /// The mappings of the process, as `/proc/PID/maps` lists them.
    pub(super) maps: String,
    /// The executable's path as listed in the mappings, and the open file. The path may no longer
    /// refer to that file.
    pub(super) executable: (String, File),
    /// The text of `/proc/PID/status`.
    pub(super) status: ProcFields,
    /// Whether the tracer found the process stopped by a signal. `status` does not show this for a
    /// traced process.
    was_stopped: bool,
    /// The threads that were not asleep just before the tracer stopped them.
    pub(super) awake: Vec<u32>,
    /// The counters of the threads while the tracer had stopped them, by thread id.
    pub(super) counters: Vec<(u32, Counters)>,
    /// Whether the process runs on this machine, so that its file paths are valid here.
    pub(super) is_here: bool,
}

/// Samples several processes in parallel. The result is `None` for a process that cannot be traced,
/// because it has exited or the kernel refuses.
pub(super) fn of_all(pids: &[Option<u32>]) -> Vec<Option<Sample>> {
    /// Serializes sampling, because two tests may share a node and a thread can have only one
    /// tracer.
    static TURN: Mutex<()> = Mutex::new(());
    let _turn = TURN.lock();
    let take = |pid: u32| {
        thread::Builder::new()
            .name("peer-stacks".to_owned())
            .spawn(move || Sample::traced(pid))
            .ok()
    };
    let threads: Vec<_> = pids.iter().map(|pid| pid.and_then(take)).collect();
    threads
        .into_iter()
        .map(|thread| thread?.join().ok()?.ok())
        .collect()
}

impl fmt::Debug for Sample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sample")
            .field("executable", &self.executable.0)
            .field("threads", &self.threads.len())
            .finish_non_exhaustive()
    }
}

impl Sample {
    fn new(
        threads: Vec<ThreadSample>,
        maps: String,
        executable: (String, File),
        status: ProcFields,
    ) -> Self {
        let (awake, counters) = Default::default();
        Self {
            threads,
            maps,
            executable,
            status,
            was_stopped: false,
            awake,
            counters,
            is_here: true,
        }
    }

    /// Builds a sample from thread stacks that the process `pid` has copied by itself.
    pub(super) fn copied(pid: u32, mut threads: Vec<ThreadSample>) -> io::Result<Self> {
        let (process, maps) = (ProcDir::for_pid(pid), ProcDir::for_pid(pid).maps()?);
        threads.iter_mut().for_each(|thread| thread.trim(&maps));
        Ok(Self::new(
            threads,
            maps,
            (process.executable_name()?, process.open_executable()?),
            process.status()?,
        ))
    }

    /// Builds a sample from the stacks that a process on another host has copied. That process runs
    /// the same executable as the current process.
    pub(super) fn elsewhere(
        ProcessStackCopy {
            threads,
            maps,
            executable,
            status,
        }: ProcessStackCopy,
    ) -> io::Result<Self> {
        Ok(Self {
            is_here: false,
            ..Self::new(
                threads,
                maps,
                (executable, ProcDir::Own.open_executable()?),
                ProcFields(status),
            )
        })
    }

    /// Builds a sample from the stack of a process that ran on this machine, and that may have
    /// ended.
    pub(super) fn of_blocked(copy: &ProcessStackCopy) -> io::Result<Self> {
        let executable = (copy.executable.clone(), File::open(&copy.executable)?);
        Ok(Self::new(
            copy.threads.clone(),
            copy.maps.clone(),
            executable,
            ProcFields(copy.status.clone()),
        ))
    }

    /// Samples the thread that crashes.
    pub(super) fn of_crash(pid: u32, CrashNotice { registers }: CrashNotice) -> io::Result<Self> {
        // Read the memory through `/proc`, because some containers forbid the tracing system calls.
        let memory = ProcDir::for_pid(pid).open_memory()?;
        Self::copied(
            pid,
            vec![read_stack(
                &memory,
                UnwindRegisters::from_frame(registers),
                STACK,
            )],
        )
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
        let lowest = thread.registers.sp.saturating_sub(RED_ZONE);
        !procfs::mappings(&self.maps)
            .any(|it| it.permissions.starts_with("rw") && (it.start..it.end).contains(&lowest))
    }

    fn traced(pid: u32) -> io::Result<Self> {
        let memory = ProcDir::for_pid(pid).open_memory()?;
        // Read the process state first, before tracing stops the threads.
        let sample = Self::copied(pid, Vec::new())?;
        let tids: Vec<u32> = ProcDir::for_pid(pid).threads().collect();
        let is_awake = |tid: &u32| run_state(*tid).is_some_and(|state| state != RunState::Sleeping);
        let awake = tids.iter().copied().filter(is_awake).collect();
        let halt = tracer::halt(pid, &tids, THREAD_STOP_TIMEOUT).ok_or(io::ErrorKind::TimedOut)?;
        if halt.threads.is_empty() && !sample.is_stopped() {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        let (size, was_stopped) = (
            STACK.min(PROCESS / halt.threads.len().max(1)),
            halt.was_stopped,
        );
        let copy = |(tid, at): &(u32, UnwindRegisters)| ThreadSample {
            tid: Some(*tid),
            ..read_stack(&memory, *at, size)
        };
        let mut threads: Vec<_> = halt.threads.iter().map(copy).collect();
        // A thread that waits for a disk does not stop, but its stack stands still.
        let unstopped = tids
            .iter()
            .filter(|tid| halt.threads.iter().all(|(stopped, _)| stopped != *tid));
        let blocked = unstopped.filter(|tid| run_state(**tid) == Some(RunState::Uninterruptible));
        threads.extend(blocked.filter_map(|tid| read_blocked(&memory, *tid, size)));
        let counters = tids
            .iter()
            .filter_map(|tid| Some((*tid, Counters::of(*tid)?)))
            .collect();
        drop(halt);
        threads
            .iter_mut()
            .for_each(|thread| thread.trim(&sample.maps));
        Ok(Self {
            threads,
            was_stopped,
            awake,
            counters,
            ..sample
        })
    }
}

/// Copies the stack of a thread that is blocked in a system call.
pub(super) fn read_blocked(memory: &File, tid: u32, size: usize) -> Option<ThreadSample> {
    let registers = FrameRegisters {
        frame: UNKNOWN_FRAME,
        ..waiting_at(tid)?
    };
    Some(ThreadSample {
        tid: Some(tid),
        ..read_stack(memory, UnwindRegisters::from_frame(registers), size)
    })
}

/// Copies at most `size` bytes of a thread's stack from the memory of its process.
fn read_stack(memory: &File, registers: UnwindRegisters, size: usize) -> ThreadSample {
    let mut stack = vec![0; size];
    // After a stack overflow, the stack pointer is below the lowest readable page.
    let pages = (0..GUARD).map(|page| registers.sp.next_multiple_of(PAGE) + page * PAGE);
    let mut starts = std::iter::once(registers.sp).chain(pages);
    let read = starts.find_map(|start| Some((start, memory.read_at(&mut stack, start).ok()?)));
    let (start, size) = read.unwrap_or_default();
    stack.truncate(size);
    ThreadSample {
        tid: None,
        registers,
        start,
        stack,
    }
}
