//! The registers of a thread that is stopped or interrupted, on x86_64 and aarch64.

use std::io;

use crate::os::RegisterSnapshot;
use crate::os::crash_notice::FrameRegisters;

/// `NT_PRSTATUS` of `elf.h`.
pub(super) const GENERAL_REGISTERS: usize = 1;
/// `NT_PRFPREG` of `elf.h`.
pub(super) const FLOATING_POINT_REGISTERS: usize = 2;
/// Both sets of registers are smaller than this.
const MAX_SET_BYTES: usize = 1024;

/// Reads the registers of a stopped thread that the caller traces.
pub(super) fn snapshot(tid: u32) -> io::Result<RegisterSnapshot> {
    let general = read_general_registers(tid)?;

    #[cfg(target_arch = "x86_64")]
    let frame = FrameRegisters {
        pc: general.rip,
        sp: general.rsp,
        frame: general.rbp,
        link: 0,
    };
    #[cfg(target_arch = "aarch64")]
    let frame = FrameRegisters {
        pc: general.pc,
        sp: general.sp,
        frame: general.regs[29],
        link: general.regs[30],
    };

    #[cfg(target_arch = "x86_64")]
    let syscall = [general.orig_rax, general.rdi];
    // If a system call will be restarted, the kernel has already restored its first argument in
    // `regs[0]`.
    #[cfg(target_arch = "aarch64")]
    let syscall = [general.regs[8], general.regs[0]];

    Ok(RegisterSnapshot { frame, syscall })
}

/// The registers of a stopped thread that is in a system call, or has just left one.
#[derive(Clone, Copy)]
pub(super) struct SyscallRegisters(libc::user_regs_struct);

impl SyscallRegisters {
    /// Whether a tracer can restart a finished system call. It cannot on aarch64, where the result
    /// overwrites the first argument.
    pub(super) const CAN_REPEAT: bool = cfg!(target_arch = "x86_64");

    pub(super) fn read(tid: u32) -> Option<Self> {
        read_general_registers(tid).ok().map(Self)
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
impl SyscallRegisters {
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

    /// Whether both have the same instruction pointer and the same stack pointer.
    pub(super) fn has_same_call_site(&self, other: &Self) -> bool {
        self.0.rip == other.0.rip && self.0.rsp == other.0.rsp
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
    /// `transferred` bytes.
    pub(super) fn with_buffer_advanced(self, transferred: u64) -> Self {
        Self(libc::user_regs_struct {
            rsi: self.0.rsi + transferred,
            rdx: self.0.rdx - transferred,
            ..self.0
        })
    }

    /// Returns the registers with which the `syscall` instruction at the address `instruction`
    /// makes another system call.
    pub(super) fn redirected_to_call(
        self,
        instruction: u64,
        number: i64,
        arguments: [u64; 6],
    ) -> Self {
        Self(libc::user_regs_struct {
            rip: instruction,
            rax: number.cast_unsigned(),
            ..self.with_arguments(arguments).0
        })
    }

    /// Returns the registers for another system call in place of the present one.
    pub(super) fn with_call(self, number: i64, arguments: [u64; 6]) -> Self {
        Self(libc::user_regs_struct {
            orig_rax: number.cast_unsigned(),
            ..self.with_arguments(arguments).0
        })
    }

    fn with_arguments(self, arguments: [u64; 6]) -> Self {
        let [rdi, rsi, rdx, r10, r8, r9] = arguments;
        Self(libc::user_regs_struct {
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
    pub(super) fn marked_finished(self) -> Self {
        Self(libc::user_regs_struct {
            orig_rax: u64::MAX,
            ..self.0
        })
    }
}

/// The tracer neither repeats nor edits system calls on aarch64, so the methods that would change
/// the registers return them as they are.
#[cfg(target_arch = "aarch64")]
impl SyscallRegisters {
    pub(super) fn number(&self) -> i64 {
        self.0.regs[8].cast_signed()
    }

    pub(super) fn has_same_call_site(&self, other: &Self) -> bool {
        self.0.pc == other.0.pc && self.0.sp == other.0.sp
    }

    /// The result has overwritten the first argument, so a placeholder stands for it.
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

    pub(super) fn with_call(self, _: i64, _: [u64; 6]) -> Self {
        self
    }

    pub(super) fn with_buffer_advanced(self, _: u64) -> Self {
        self
    }

    pub(super) fn marked_finished(self) -> Self {
        self
    }
}

fn read_general_registers(tid: u32) -> io::Result<libc::user_regs_struct> {
    // SAFETY: zeroes are valid registers.
    let mut general: libc::user_regs_struct = unsafe { std::mem::zeroed() };
    // SAFETY: any bytes are valid registers.
    unsafe { read_set_into(tid, GENERAL_REGISTERS, &mut general)? };
    Ok(general)
}

/// Reads a set of registers of a stopped thread that the caller traces.
pub(super) fn read_set(tid: u32, set: usize) -> io::Result<Vec<u8>> {
    let mut bytes = [0_u8; MAX_SET_BYTES];
    // SAFETY: any bytes are valid in an array of bytes.
    let length = unsafe { read_set_into(tid, set, &mut bytes)? };
    Ok(bytes[..length].to_vec())
}

/// Returns how many bytes the kernel has written.
///
/// # Safety
/// Any bytes must be a valid `T`.
unsafe fn read_set_into<T>(tid: u32, set: usize, target: &mut T) -> io::Result<usize> {
    let mut vector = libc::iovec {
        iov_base: std::ptr::from_mut(target).cast(),
        iov_len: size_of::<T>(),
    };

    // SAFETY: the kernel writes at most `iov_len` bytes, which is the size of `target`.
    let result = unsafe { libc::ptrace(libc::PTRACE_GETREGSET, tid, set, &raw mut vector) };
    if result == -1 {
        return Err(io::Error::last_os_error());
    }
    Ok(vector.iov_len)
}
