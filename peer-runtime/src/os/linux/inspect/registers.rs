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
    /// The registers in the order that framehop expects: `rip`, `rsp`, `rbp` on x86_64, and `lr`, `sp`, `fp` on
    /// aarch64.
    pub(crate) unwind: [u64; 3],
    /// The address of the futex on which the thread is blocked, if any.
    pub(crate) futex: Option<u64>,
}

impl Registers {
    /// The inverse of [`at_crash`](Self::at_crash).
    pub(crate) fn frame(&self) -> FrameRegisters {
        [self.pc, self.sp, self.unwind[2], if cfg!(target_arch = "aarch64") { self.unwind[0] } else { 0 }]
    }

    /// Builds the registers of a thread that is not blocked on a futex, such as a crashing thread.
    pub(crate) fn at_crash([pc, sp, frame, link]: FrameRegisters) -> Self {
        Self { pc, sp, unwind: [if cfg!(target_arch = "aarch64") { link } else { pc }, sp, frame], futex: None }
    }
}

#[derive(Default)]
pub(super) struct Snapshot {
    pub(super) frame: FrameRegisters,
    /// The number and the first argument of the thread's current system call.
    call: [u64; 2],
}

impl Snapshot {
    /// Reads the registers of a stopped thread that the caller traces.
    pub(super) fn read(tid: u32) -> io::Result<Self> {
        let all = read_all(tid)?;
        #[cfg(target_arch = "x86_64")]
        let (frame, call) = ([all.rip, all.rsp, all.rbp, 0], [all.orig_rax, all.rdi]);
        // If the system call will be restarted, the kernel has restored its first argument before the stop.
        #[cfg(target_arch = "aarch64")]
        let (frame, call) = ([all.pc, all.sp, all.regs[29], all.regs[30]], [all.regs[8], all.regs[0]]);
        Ok(Self { frame, call })
    }

    /// Reads the registers from the context of a signal handler. By then, the kernel has set up an interrupted system
    /// call to be restarted.
    pub(super) fn at_signal(context: &libc::ucontext_t) -> Self {
        #[cfg(target_arch = "x86_64")]
        let call = [libc::REG_RAX, libc::REG_RDI].map(|at| context.uc_mcontext.gregs[at as usize].cast_unsigned());
        #[cfg(target_arch = "aarch64")]
        let call = [8, 0].map(|at| context.uc_mcontext.regs[at]);
        Self { frame: crash::registers(context), call }
    }

    /// Returns the first argument of the system call `call`, if the thread is currently in that call.
    pub(super) fn argument_of(&self, call: libc::c_long) -> Option<u64> {
        (self.call[0].cast_signed() == call).then_some(self.call[1])
    }

    pub(super) fn for_unwinding(&self) -> Registers {
        // Ignore small and negative values: on aarch64, the result of a finished call (a count or an error) replaces
        // the futex address.
        let futex = self.argument_of(libc::SYS_futex).filter(|address| address.cast_signed() >= 4096);
        Registers { futex, ..Registers::at_crash(self.frame) }
    }
}

/// The registers of a stopped thread that is in a system call, or has just left one.
#[derive(Clone, Copy)]
pub(super) struct Call(libc::user_regs_struct);

impl Call {
    /// Whether a tracer can restart a finished system call. It cannot on aarch64, where the result overwrites the first
    /// argument.
    pub(super) const CAN_REPEAT: bool = cfg!(target_arch = "x86_64");

    pub(super) fn read(tid: u32) -> Option<Self> {
        read_all(tid).ok().map(Self)
    }

    /// Writes these registers to the stopped thread. Has no effect if the thread has been killed.
    pub(super) fn write(mut self, tid: u32) {
        let mut vector = libc::iovec { iov_base: (&raw mut self.0).cast(), iov_len: size_of_val(&self.0) };
        // SAFETY: the kernel reads at most `iov_len` bytes, which is the size of the register struct.
        unsafe { libc::ptrace(libc::PTRACE_SETREGSET, tid, GENERAL_REGISTERS, &raw mut vector) };
    }
}

#[cfg(target_arch = "x86_64")]
impl Call {
    /// Returns the system call number, or a negative value if the thread is not in a system call.
    pub(super) fn number(&self) -> i64 {
        // The instruction `syscall` leaves its return address in `rcx`. The kernel changes `rip` when it prepares a restart or
        // a handler, and `rax` then holds no result, although `orig_rax` still names the call.
        if self.0.rip == self.0.rcx { self.0.orig_rax.cast_signed() } else { -1 }
    }

    /// Returns the instruction pointer and the stack pointer.
    pub(super) fn place(&self) -> [u64; 2] {
        [self.0.rip, self.0.rsp]
    }

    pub(super) fn arguments(&self) -> [u64; 6] {
        [self.0.rdi, self.0.rsi, self.0.rdx, self.0.r10, self.0.r8, self.0.r9]
    }

    /// A negative result is an error number.
    pub(super) fn result(&self) -> i64 {
        self.0.rax.cast_signed()
    }

    pub(super) fn with_result(self, result: i64) -> Self {
        Self(libc::user_regs_struct { rax: result.cast_unsigned(), ..self.0 })
    }

    /// Returns the same call with its buffer advanced past the first `done` bytes.
    pub(super) fn after(self, done: u64) -> Self {
        Self(libc::user_regs_struct { rsi: self.0.rsi + done, rdx: self.0.rdx - done, ..self.0 })
    }

    /// Marks the thread as outside of a system call, so that no later stop changes the result.
    pub(super) fn finished(self) -> Self {
        Self(libc::user_regs_struct { orig_rax: u64::MAX, ..self.0 })
    }
}

#[cfg(target_arch = "aarch64")]
impl Call {
    pub(super) fn number(&self) -> i64 {
        self.0.regs[8].cast_signed()
    }

    pub(super) fn place(&self) -> [u64; 2] {
        [self.0.pc, self.0.sp]
    }

    pub(super) fn arguments(&self) -> [u64; 6] {
        [u64::MAX, self.0.regs[1], self.0.regs[2], self.0.regs[3], self.0.regs[4], self.0.regs[5]]
    }

    pub(super) fn result(&self) -> i64 {
        self.0.regs[0].cast_signed()
    }

    pub(super) fn with_result(self, _: i64) -> Self {
        self
    }

    pub(super) fn after(self, _: u64) -> Self {
        self
    }

    pub(super) fn finished(self) -> Self {
        self
    }
}

fn read_all(tid: u32) -> io::Result<libc::user_regs_struct> {
    // SAFETY: zeroes are valid registers.
    let mut all: libc::user_regs_struct = unsafe { std::mem::zeroed() };
    let mut vector = libc::iovec { iov_base: (&raw mut all).cast(), iov_len: size_of_val(&all) };
    // SAFETY: the kernel writes at most `iov_len` bytes, which is the size of the register struct.
    match unsafe { libc::ptrace(libc::PTRACE_GETREGSET, tid, GENERAL_REGISTERS, &raw mut vector) } {
        -1 => Err(io::Error::last_os_error()),
        _ => Ok(all),
    }
}
