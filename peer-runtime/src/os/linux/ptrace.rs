//! Stops a thread of another process for a moment, and reads its registers.

use std::io;
use std::mem::MaybeUninit;
use std::ptr;

use libc::{c_int, c_void, pid_t, user_regs_struct};
use serde::{Deserialize, Serialize};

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
    /// The registers that a thread had when it crashed.
    #[cfg(target_arch = "x86_64")]
    pub(crate) fn at_crash([pc, sp, frame]: [u64; 3]) -> Self {
        Self { pc, sp, unwind: [pc, sp, frame], futex: None }
    }

    /// The registers that a thread had when it crashed.
    #[cfg(target_arch = "aarch64")]
    pub(crate) fn at_crash([pc, sp, frame]: [u64; 3]) -> Self {
        Self { pc, sp, unwind: [0, sp, frame], futex: None }
    }
}

/// A thread that this thread traces. It runs again when this is dropped. If this process is killed, it runs on, too.
pub(crate) struct TracedThread {
    tid: pid_t,
    /// The signal at whose delivery the thread stopped, or 0. It gets this signal when it runs again.
    signal: usize,
}

impl TracedThread {
    /// Asks the kernel to stop a thread. Call the other functions on the same thread of this process.
    pub(crate) fn stop(tid: u32) -> io::Result<Self> {
        let traced = Self { tid: pid_t::try_from(tid).map_err(io::Error::other)?, signal: 0 };
        traced.request(libc::PTRACE_SEIZE, ptr::null_mut(), ptr::null_mut())?;
        // From here on, dropping it detaches the thread.
        traced.request(libc::PTRACE_INTERRUPT, ptr::null_mut(), ptr::null_mut())?;
        Ok(traced)
    }

    /// Whether the thread has stopped.
    pub(crate) fn has_stopped(&mut self) -> io::Result<bool> {
        let mut status = 0;
        // SAFETY: `status` is valid for a write.
        match unsafe { libc::waitpid(self.tid, &raw mut status, libc::__WALL | libc::WNOHANG) } {
            0 => Ok(false),
            -1 => Err(io::Error::last_os_error()),
            _ if libc::WIFSTOPPED(status) => {
                let is_delivery = status >> 16 == 0;
                self.signal = if is_delivery { libc::WSTOPSIG(status).unsigned_abs() as usize } else { 0 };
                Ok(true)
            }
            _ => Err(io::Error::other("the thread has ended")),
        }
    }

    /// Reads the registers of the stopped thread.
    pub(crate) fn registers(&self) -> io::Result<Registers> {
        let mut registers = MaybeUninit::<user_regs_struct>::zeroed();
        let mut vector = libc::iovec { iov_base: registers.as_mut_ptr().cast(), iov_len: size_of_val(&registers) };
        self.request(libc::PTRACE_GETREGSET, ptr::without_provenance_mut(NT_PRSTATUS), (&raw mut vector).cast())?;
        // SAFETY: all bytes were set to zero or by the kernel, and every value of these integers is valid.
        Ok(select(&unsafe { registers.assume_init() }))
    }

    fn request(&self, request: libc::c_uint, address: *mut c_void, data: *mut c_void) -> io::Result<()> {
        // SAFETY: the kernel writes only to the buffers in `data`, which the callers own.
        match unsafe { libc::ptrace(request, self.tid, address, data) } {
            -1 => Err(io::Error::last_os_error()),
            _ => Ok(()),
        }
    }
}

impl Drop for TracedThread {
    fn drop(&mut self) {
        // Only a stopped thread can be detached. Fails if it has ended.
        let _ = self.request(libc::PTRACE_DETACH, ptr::null_mut(), ptr::without_provenance_mut(self.signal));
    }
}

/// The general registers, of `elf.h`.
const NT_PRSTATUS: usize = 1;

#[cfg(target_arch = "x86_64")]
fn select(registers: &user_regs_struct) -> Registers {
    let user_regs_struct { rip, rsp, rbp, orig_rax, rdi, .. } = *registers;
    let futex = (c_int::try_from(orig_rax).map(i64::from) == Ok(libc::SYS_futex)).then_some(rdi);
    Registers { pc: rip, sp: rsp, unwind: [rip, rsp, rbp], futex }
}

#[cfg(target_arch = "aarch64")]
fn select(registers: &user_regs_struct) -> Registers {
    let user_regs_struct { regs, sp, pc, .. } = *registers;
    // The kernel has replaced the first argument of a system call by its result.
    Registers { pc, sp, unwind: [regs[30], sp, regs[29]], futex: None }
}
