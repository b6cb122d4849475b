//! The registers of an interrupted thread, and the system call in which it waits.

use super::crash;
use crate::os::crash_notice::FrameRegisters;
use crate::os::stack_copy::UnwindRegisters;

/// The registers of a thread at the moment when a signal or a tracer interrupted it.
#[derive(Default)]
pub struct RegisterSnapshot {
    pub frame: FrameRegisters,
    /// The number and the first argument of the thread's current system call.
    pub syscall: [u64; 2],
}

impl RegisterSnapshot {
    /// Reads the registers from the context of a signal handler. If the signal interrupted a system
    /// call, the kernel has already reset the registers to restart that system call.
    pub fn from_signal_context(context: &libc::ucontext_t) -> Self {
        #[cfg(target_arch = "x86_64")]
        let call = [libc::REG_RAX, libc::REG_RDI]
            .map(|at| context.uc_mcontext.gregs[at as usize].cast_unsigned());
        #[cfg(target_arch = "aarch64")]
        let call = [8, 0].map(|at| context.uc_mcontext.regs[at]);
        #[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
        let call = [0; 2];
        Self {
            frame: crash::frame_registers(context),
            syscall: call,
        }
    }

    /// If the thread is in the system call with the number `call`, returns the first argument of
    /// that system call.
    pub fn first_argument_of(&self, call: libc::c_long) -> Option<u64> {
        (self.syscall[0] == call as u64).then_some(self.syscall[1])
    }

    pub fn for_unwinding(&self) -> UnwindRegisters {
        // Ignore small and negative values, which are not addresses. On aarch64, a finished system
        // call overwrites the futex address with its result, which is a count or an error code.
        let futex = self
            .first_argument_of(libc::SYS_futex)
            .filter(|address| address.cast_signed() >= 4096);
        UnwindRegisters {
            futex,
            ..UnwindRegisters::from_frame(self.frame)
        }
    }
}
