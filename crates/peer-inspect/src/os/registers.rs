//! The registers of a thread that is stopped or interrupted, on x86_64 and aarch64.

use std::io;

use crate::os::RegisterSnapshot;
use crate::os::crash_notice::FrameRegisters;

/// `NT_PRSTATUS` of `elf.h`.
const GENERAL_REGISTERS: usize = 1;

/// Reads the registers of a stopped thread that the caller traces.
pub(super) fn snapshot(tid: u32) -> io::Result<RegisterSnapshot> {
    let all = read_all(tid)?;

    #[cfg(target_arch = "x86_64")]
    let frame = FrameRegisters {
        pc: all.rip,
        sp: all.rsp,
        frame: all.rbp,
        link: 0,
    };
    #[cfg(target_arch = "aarch64")]
    let frame = FrameRegisters {
        pc: all.pc,
        sp: all.sp,
        frame: all.regs[29],
        link: all.regs[30],
    };

    #[cfg(target_arch = "x86_64")]
    let syscall = [all.orig_rax, all.rdi];
    // If a system call will be restarted, the kernel has already restored its first argument in
    // `regs[0]`.
    #[cfg(target_arch = "aarch64")]
    let syscall = [all.regs[8], all.regs[0]];

    Ok(RegisterSnapshot { frame, syscall })
}

/// The registers of a stopped thread that is in a system call, or has just left one.
#[derive(Clone, Copy)]
pub(super) struct Call(libc::user_regs_struct);

impl Call {
    /// Whether a tracer can restart a finished system call. It cannot on aarch64, where the result
    /// overwrites the first argument.
    pub(super) const CAN_REPEAT: bool = cfg!(target_arch = "x86_64");

    pub(super) fn read(tid: u32) -> Option<Self> {
        read_all(tid).ok().map(Self)
    }

    /// Writes these registers to the stopped thread. Has no effect if the thread has been killed.
    pub(super) fn write(mut self, tid: u32) {
        let mut vector = libc::iovec {
            iov_base: (&raw mut self.0).cast(),
            iov_len: size_of_val(&self.0),
        };
        // SAFETY: the kernel reads at most `iov_len` bytes, which is the size of the register
        // struct.
        unsafe {
            libc::ptrace(
                libc::PTRACE_SETREGSET,
                tid,
                GENERAL_REGISTERS,
                &raw mut vector,
            )
        };
    }
}

#[cfg(target_arch = "x86_64")]
impl Call {
    /// Returns the system call number, or a negative value if the thread is not in a system call.
    pub(super) fn number(&self) -> i64 {
        // The `syscall` instruction saves its return address in `rcx`. If `rip` differs from `rcx`,
        // the kernel has prepared a restart or a signal handler. In that case `rax` holds no
        // result, although `orig_rax` still holds the system call number.
        if self.0.rip == self.0.rcx {
            self.0.orig_rax.cast_signed()
        } else {
            -1
        }
    }

    /// Returns the instruction pointer and the stack pointer.
    pub(super) fn place(&self) -> [u64; 2] {
        [self.0.rip, self.0.rsp]
    }

    pub(super) fn arguments(&self) -> [u64; 6] {
        [
            self.0.rdi, self.0.rsi, self.0.rdx, self.0.r10, self.0.r8, self.0.r9,
        ]
    }

    /// Returns the result of the system call. A negative result is a negated error number.
    pub(super) fn result(&self) -> i64 {
        self.0.rax.cast_signed()
    }

    pub(super) fn with_result(self, result: i64) -> Self {
        Self(libc::user_regs_struct {
            rax: result.cast_unsigned(),
            ..self.0
        })
    }

    /// Returns the registers for the same system call, with its buffer advanced past the first
    /// `done` bytes.
    pub(super) fn after(self, done: u64) -> Self {
        Self(libc::user_regs_struct {
            rsi: self.0.rsi + done,
            rdx: self.0.rdx - done,
            ..self.0
        })
    }

    /// Returns the registers with which the `syscall` instruction at `rip` makes another system
    /// call.
    pub(super) fn redirected(
        self,
        rip: u64,
        number: i64,
        [rdi, rsi, rdx, r10, r8, r9]: [u64; 6],
    ) -> Self {
        Self(libc::user_regs_struct {
            rip,
            rax: number.cast_unsigned(),
            rdi,
            rsi,
            rdx,
            r10,
            r8,
            r9,
            ..self.0
        })
    }

    /// Returns the registers for another system call in place of the present one.
    pub(super) fn replaced(self, number: i64, [rdi, rsi, rdx, r10, r8, r9]: [u64; 6]) -> Self {
        Self(libc::user_regs_struct {
            orig_rax: number.cast_unsigned(),
            rdi,
            rsi,
            rdx,
            r10,
            r8,
            r9,
            ..self.0
        })
    }

    /// Marks the thread as not being in a system call. This keeps a later stop from changing the
    /// system call's result.
    pub(super) fn finished(self) -> Self {
        Self(libc::user_regs_struct {
            orig_rax: u64::MAX,
            ..self.0
        })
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
        [
            u64::MAX,
            self.0.regs[1],
            self.0.regs[2],
            self.0.regs[3],
            self.0.regs[4],
            self.0.regs[5],
        ]
    }

    pub(super) fn result(&self) -> i64 {
        self.0.regs[0].cast_signed()
    }

    pub(super) fn with_result(self, _: i64) -> Self {
        self
    }

    pub(super) fn replaced(self, _: i64, _: [u64; 6]) -> Self {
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
    let mut vector = libc::iovec {
        iov_base: (&raw mut all).cast(),
        iov_len: size_of_val(&all),
    };
    // SAFETY: the kernel writes at most `iov_len` bytes, which is the size of the register struct.
    match unsafe {
        libc::ptrace(
            libc::PTRACE_GETREGSET,
            tid,
            GENERAL_REGISTERS,
            &raw mut vector,
        )
    } {
        -1 => Err(io::Error::last_os_error()),
        _ => Ok(all),
    }
}
