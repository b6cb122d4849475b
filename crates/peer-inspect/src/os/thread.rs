//! Reads the state of another process's thread without stopping the thread.

use libc::c_int;
use peer_base::os::procfs::{ProcDir, ProcFields, RunState};

use crate::os::crash_notice::FrameRegisters;

/// The signals whose default action is to do nothing.
const IGNORED_BY_DEFAULT: [c_int; 4] = [libc::SIGCHLD, libc::SIGCONT, libc::SIGURG, libc::SIGWINCH];

/// Returns `None` if the thread has ended.
pub(crate) fn run_state(tid: u32) -> Option<RunState> {
    ProcDir::Task(tid, tid).stat().ok()?.state()
}

/// The text of `/proc/TID/status`.
pub(crate) struct ThreadStatus(ProcFields);

impl ThreadStatus {
    /// Returns `None` if the thread has ended.
    pub(crate) fn read(tid: u32) -> Option<Self> {
        ProcDir::Id(tid).status().ok().map(Self)
    }

    /// The signals that the thread blocks. Signal 1 is the lowest bit.
    pub(crate) fn blocked(&self) -> u64 {
        self.0.signals("SigBlk")
    }

    pub(crate) fn blocks_any(&self, signals: &[c_int]) -> bool {
        self.blocked() & set_of(signals) != 0
    }

    /// Whether the thread's process has a handler for any of these signals.
    pub(crate) fn catches_any(&self, signals: &[c_int]) -> bool {
        self.0.signals("SigCgt") & set_of(signals) != 0
    }

    /// Whether the thread's process ignores `signal`, explicitly or by default.
    pub(crate) fn ignores(&self, signal: c_int) -> bool {
        if IGNORED_BY_DEFAULT.contains(&signal) {
            !self.catches_any(&[signal])
        } else {
            self.0.signals("SigIgn") & set_of(&[signal]) != 0
        }
    }

    pub(super) fn state(&self) -> Option<RunState> {
        self.0.state()
    }

    /// Returns the thread's number of voluntary context switches, including those for a tracer.
    pub(super) fn waits(&self) -> Option<u64> {
        self.0.voluntary_switches()
    }
}

pub(super) fn set_of(signals: &[c_int]) -> u64 {
    signals
        .iter()
        .fold(0, |set, signal| set | 1 << (signal - 1))
}

/// Returns the program counter and the stack pointer of a blocked or stopped thread, with the other
/// registers set to 0. Returns `None` if the thread is running or has exited.
pub(crate) fn waiting_at(tid: u32) -> Option<FrameRegisters> {
    let line = ProcDir::Id(tid).read_text("syscall").ok()?;
    let mut last = line
        .trim_end()
        .rsplit(' ')
        .map(|word| u64::from_str_radix(word.strip_prefix("0x")?, 16).ok());
    let pc = last.next()??;
    let sp = last.next()??;
    Some(FrameRegisters {
        pc,
        sp,
        frame: 0,
        link: 0,
    })
}

/// Copies up to `size` bytes at `address` from the process of thread `tid`. Stops at unreadable
/// memory.
pub(crate) fn read_memory(tid: u32, address: u64, size: usize) -> Vec<u8> {
    let mut bytes = Vec::<u8>::with_capacity(size);
    let here = libc::iovec {
        iov_base: bytes.as_mut_ptr().cast(),
        iov_len: size,
    };
    let there = libc::iovec {
        iov_base: std::ptr::without_provenance_mut(address as usize),
        iov_len: size,
    };
    // SAFETY: the kernel writes at most `size` bytes, for which the vector has room, and returns
    // how many it has written.
    unsafe {
        let read = libc::process_vm_readv(
            tid.cast_signed(),
            &raw const here,
            1,
            &raw const there,
            1,
            0,
        );
        bytes.set_len(usize::try_from(read).unwrap_or_default());
    }
    bytes
}

/// The 64-bit word at an offset.
pub(super) fn word(bytes: &[u8], at: usize) -> Option<u64> {
    Some(u64::from_ne_bytes(*bytes.get(at..)?.first_chunk()?))
}
