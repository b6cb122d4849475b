//! The registers of an interrupted thread, and the system call in which it waits.

use crate::os::crash_notice::FrameRegisters;
use crate::os::stack_copy::UnwindRegisters;

/// No futex lies in the first page of memory.
const LOWEST_FUTEX_ADDRESS: i64 = 4096;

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
        let syscall = [libc::REG_RAX, libc::REG_RDI]
            .map(|register| context.uc_mcontext.gregs[register as usize].cast_unsigned());
        // The number is in `x8`, and the first argument in `x0`.
        #[cfg(target_arch = "aarch64")]
        let syscall = [8, 0].map(|register| context.uc_mcontext.regs[register]);
        #[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
        let syscall = [0; 2];

        Self {
            frame: frame_registers(context),
            syscall,
        }
    }

    /// If the thread is in the system call with the number `call`, returns the first argument of
    /// that system call.
    pub fn first_argument_of(&self, call: libc::c_long) -> Option<u64> {
        let [number, first_argument] = self.syscall;
        (number == call as u64).then_some(first_argument)
    }

    /// Returns the registers that an unwinder needs, and the futex on which the thread waits, if
    /// any.
    pub fn for_unwinding(&self) -> UnwindRegisters {
        // Ignore small and negative values, which are not addresses. On aarch64, a finished system
        // call overwrites the futex address with its result, which is a count or an error code.
        let futex = self
            .first_argument_of(libc::SYS_futex)
            .filter(|address| address.cast_signed() >= LOWEST_FUTEX_ADDRESS);
        UnwindRegisters {
            futex,
            ..UnwindRegisters::from_frame(self.frame)
        }
    }
}

/// Captures the caller's registers. They are valid only as long as the caller's stack frame is
/// live.
#[inline(always)]
pub(super) fn own_context() -> libc::ucontext_t {
    // SAFETY: all zeroes is a valid `ucontext_t`, which `getcontext` then fills in.
    unsafe {
        let mut context: libc::ucontext_t = std::mem::zeroed();
        libc::getcontext(&raw mut context);
        context
    }
}

/// Extracts the registers needed for unwinding from a signal context.
#[cfg(target_arch = "x86_64")]
pub(super) fn frame_registers(context: &libc::ucontext_t) -> FrameRegisters {
    let register = |index: libc::c_int| context.uc_mcontext.gregs[index as usize].cast_unsigned();
    FrameRegisters {
        pc: register(libc::REG_RIP),
        sp: register(libc::REG_RSP),
        frame: register(libc::REG_RBP),
        link: 0,
    }
}

/// Extracts the registers needed for unwinding from a signal context.
#[cfg(target_arch = "aarch64")]
pub(super) fn frame_registers(context: &libc::ucontext_t) -> FrameRegisters {
    let machine = &context.uc_mcontext;
    FrameRegisters {
        pc: machine.pc,
        sp: machine.sp,
        frame: machine.regs[29],
        link: machine.regs[30],
    }
}

#[cfg(not(any(target_arch = "x86_64", target_arch = "aarch64")))]
pub(super) fn frame_registers(_: &libc::ucontext_t) -> FrameRegisters {
    FrameRegisters::default()
}
