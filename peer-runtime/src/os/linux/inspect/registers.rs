//! The registers of a thread that is stopped or interrupted, on x86_64 and aarch64.

use std::io;

use serde::{Deserialize, Serialize};

use crate::os::linux::crash;
use crate::os::unix::crash_notice::FrameRegisters;

/// `NT_PRSTATUS` of `elf.h`.
const GENERAL_REGISTERS: usize = 1;

/// The registers that an unwinder needs.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Registers {
    pub(crate) pc: u64,
    pub(crate) sp: u64,
    /// In the order of framehop: `rip`, `rsp`, `rbp`; or `lr`, `sp`, `fp`.
    pub(crate) unwind: [u64; 3],
    /// The futex for which the thread waits.
    pub(crate) futex: Option<u64>,
}

impl Registers {
    /// The registers of a thread that waits for nothing.
    pub(crate) fn at_crash([pc, sp, frame, link]: FrameRegisters) -> Self {
        Self { pc, sp, unwind: [if cfg!(target_arch = "aarch64") { link } else { pc }, sp, frame], futex: None }
    }
}

#[derive(Default)]
pub(super) struct Snapshot {
    pub(super) frame: FrameRegisters,
    /// The number and the first argument of the system call in which the thread is.
    call: [u64; 2],
}

impl Snapshot {
    /// Reads a stopped thread that the caller traces.
    pub(super) fn read(tid: u32) -> io::Result<Self> {
        // SAFETY: zeroes are valid registers.
        let mut all: libc::user_regs_struct = unsafe { std::mem::zeroed() };
        let mut vector = libc::iovec { iov_base: (&raw mut all).cast(), iov_len: size_of_val(&all) };
        // SAFETY: the kernel writes at most as many bytes as the vector says.
        if unsafe { libc::ptrace(libc::PTRACE_GETREGSET, tid, GENERAL_REGISTERS, &raw mut vector) } == -1 {
            return Err(io::Error::last_os_error());
        }
        #[cfg(target_arch = "x86_64")]
        let (frame, call) = ([all.rip, all.rsp, all.rbp, 0], [all.orig_rax, all.rdi]);
        // Before the stop, the kernel has restored the first argument of a call that starts again.
        #[cfg(target_arch = "aarch64")]
        let (frame, call) = ([all.pc, all.sp, all.regs[29], all.regs[30]], [all.regs[8], all.regs[0]]);
        Ok(Self { frame, call })
    }

    /// Reads the context of a signal handler. The kernel has prepared an interrupted call to start again.
    pub(super) fn at_signal(context: &libc::ucontext_t) -> Self {
        #[cfg(target_arch = "x86_64")]
        let call = [libc::REG_RAX, libc::REG_RDI].map(|at| context.uc_mcontext.gregs[at as usize].cast_unsigned());
        #[cfg(target_arch = "aarch64")]
        let call = [8, 0].map(|at| context.uc_mcontext.regs[at]);
        Self { frame: crash::registers(context), call }
    }

    /// The first argument, if the thread is in this system call.
    pub(super) fn argument_of(&self, call: libc::c_long) -> Option<u64> {
        (self.call[0].cast_signed() == call).then_some(self.call[1])
    }

    pub(super) fn for_unwinding(&self) -> Registers {
        // On aarch64 the result of a finished call, a count or an error, has replaced the address.
        let futex = self.argument_of(libc::SYS_futex).filter(|address| address.cast_signed() >= 4096);
        Registers { futex, ..Registers::at_crash(self.frame) }
    }
}
