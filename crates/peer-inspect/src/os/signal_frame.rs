//! The frames that the kernel pushes on a stack when it calls a signal handler
//! (`struct rt_sigframe`).
//!
//! Such a frame holds the registers of the interrupted code. Nothing points to it from outside, so
//! this module searches a copy of the stack for bytes that have a fixed value in every frame.

use std::mem::offset_of;
use std::ops::Range;

use libc::c_int;

use super::thread::{copy_memory, signal_mask, word_at};
use crate::os::CRASH_SIGNALS;
use crate::os::crash_notice::FrameRegisters;
use crate::os::find_bytes;

/// A byte pattern that identifies a signal frame.
struct FrameMark {
    pattern: u64,
    /// The offset of the pattern in the frame.
    offset: usize,
}

/// The saved segment registers, which have fixed values in 64-bit code.
#[cfg(target_arch = "x86_64")]
const MARK: FrameMark = FrameMark {
    pattern: 0x002b_0000_0000_0033,
    offset: 184,
};
/// The header of the floating-point registers.
#[cfg(target_arch = "aarch64")]
const MARK: FrameMark = FrameMark {
    pattern: 0x0000_0210_4650_8001,
    offset: 592,
};

/// The machine code that calls `rt_sigreturn`. Every signal handler returns to this code.
#[cfg(target_arch = "x86_64")]
const SIGRETURN_CODE: &[&[u8]] = &[b"\x48\xc7\xc0\x0f\0\0\0\x0f\x05", b"\xb8\x0f\0\0\0\x0f\x05"];
#[cfg(target_arch = "aarch64")]
const SIGRETURN_CODE: &[&[u8]] = &[b"\x68\x11\x80\xd2\x01\0\0\xd4"];
/// How many bytes of machine code are read for a comparison with [`SIGRETURN_CODE`].
const MAX_SIGRETURN_SIZE: usize = 16;

const WORD_SIZE: usize = size_of::<u64>();

/// A signal frame found in a copy of a stack. A frame stays in memory after its handler has
/// returned, so finding one does not prove that the handler is still running.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SignalFrame {
    /// The stack pointer when the handler returns.
    pub(crate) address: u64,
    /// The registers of the code that the signal has interrupted.
    pub(crate) registers: FrameRegisters,
    /// The faulting memory address, if a fault raised the signal.
    pub(crate) fault_address: Option<u64>,
    /// The alternate signal stack of the thread; empty if it has none.
    pub(crate) alternate_stack: Range<u64>,
    /// All general-purpose registers. They distinguish two faults at the same instruction.
    pub(super) general_registers: Vec<u8>,
    /// The signals that were blocked before the handler was called.
    blocked_before: u64,
    /// The signal number, if it can be determined from the frame. The kernel stores the number only
    /// for a handler with `SA_SIGINFO`.
    signal: Option<c_int>,
}

impl SignalFrame {
    /// Finds all signal frames in `stack`, innermost first. `stack` is a copy of the stack of
    /// thread `tid`, beginning at address `start`.
    pub(crate) fn find_all(tid: u32, start: u64, stack: &[u8]) -> Vec<Self> {
        let pattern = MARK.pattern.to_ne_bytes();
        let mut frames = Vec::new();

        let mut search_from = MARK.offset;
        while let Some(rest) = stack.get(search_from..)
            && let Some(position) = find_bytes(rest, &pattern)
        {
            let offset = search_from + position - MARK.offset;
            if let Some(frame) = Self::parse(tid, start + offset as u64, &stack[offset..]) {
                frames.push(frame);
            }
            search_from += position + 1;
        }
        frames
    }

    /// Returns the frame's signal if it is a crash signal. `blocked_now` is the thread's current
    /// signal mask.
    pub(crate) fn crash_signal(&self, blocked_now: u64) -> Option<c_int> {
        // By default, the kernel blocks only the signal itself while its handler runs.
        let newly_blocked = blocked_now & !self.blocked_before;
        let signal_by_mask = CRASH_SIGNALS
            .into_iter()
            .find(|signal| newly_blocked == signal_mask(&[*signal]));

        signal_by_mask
            .or(self.signal)
            .filter(|signal| CRASH_SIGNALS.contains(signal))
    }

    /// Parses the frame at `address`, with which `bytes` begin.
    #[cfg(target_arch = "x86_64")]
    fn parse(tid: u32, address: u64, bytes: &[u8]) -> Option<Self> {
        use libc::{
            REG_CR2, REG_EFL, REG_OLDMASK, REG_RAX, REG_RBP, REG_RDX, REG_RIP, REG_RSI, REG_RSP,
            REG_TRAPNO,
        };

        // The byte offsets in a frame, which is a `ucontext_t` followed by a `siginfo_t`.
        const GENERAL_REGISTERS: Range<usize> = 40..176;
        const FLOAT_REGISTERS_POINTER: usize = 224;
        const BLOCKED_SIGNALS: usize = 296;
        const SIGNAL_INFO: usize = 304;
        /// The floating-point registers begin within this many bytes of the start of their frame.
        const MAX_FLOAT_REGISTERS_DISTANCE: u64 = 1024;

        /// The processor sets this flag when an instruction faults.
        const RESUME_FLAG: u64 = 1 << 16;
        // The processor's numbers of exceptions.
        const INVALID_OPCODE: u64 = 6;
        const PROTECTION_FAULT: u64 = 13;
        const PAGE_FAULT: u64 = 14;

        let register =
            |index: c_int| word_at(bytes, GENERAL_REGISTERS.start + WORD_SIZE * index as usize);
        let blocked_before = word_at(bytes, BLOCKED_SIGNALS)?;
        let float_registers = word_at(bytes, FLOAT_REGISTERS_POINTER)?;
        let info = SignalInfo::parse(bytes.get(SIGNAL_INFO..)?)?;

        // The kernel stores the signal mask twice.
        if register(REG_OLDMASK)? != blocked_before {
            return None;
        }
        // In a frame that the kernel wrote, the floating-point registers lie directly after the
        // frame. A handler may have copied the frame elsewhere. Reject such a copy: it still points
        // to the registers after the original frame, which are not nearby.
        if float_registers.wrapping_sub(address) > MAX_FLOAT_REGISTERS_DISTANCE {
            return None;
        }

        // The trap number and address always describe the thread's latest fault, even for an
        // unrelated signal. So trust them only if the resume flag is set.
        let is_fault = register(REG_EFL)? & RESUME_FLAG != 0;
        let trap = is_fault.then_some(register(REG_TRAPNO)?);
        let accessed = register(REG_CR2)?;
        let pc = register(REG_RIP)?;
        let fault_signal = match trap {
            Some(PAGE_FAULT) if info.signal == libc::SIGBUS && info.address == accessed => {
                Some(libc::SIGBUS)
            }
            Some(PROTECTION_FAULT | PAGE_FAULT) => Some(libc::SIGSEGV),
            Some(INVALID_OPCODE) => Some(libc::SIGILL),
            Some(_) if info.signal == libc::SIGFPE && info.address == pc => Some(libc::SIGFPE),
            _ => None,
        };

        // `raise` calls `tgkill(pid, tid, signal)`. The signal arrives when that call has returned
        // 0, while its arguments are still in the registers.
        let is_after_raise = register(REG_RAX)? == 0 && register(REG_RSI)? == u64::from(tid);
        let raised_signal = if is_after_raise {
            c_int::try_from(register(REG_RDX)?).ok()
        } else {
            None
        };

        Some(Self {
            address,
            registers: FrameRegisters {
                pc,
                sp: register(REG_RSP)?,
                frame: register(REG_RBP)?,
                link: 0,
            },
            fault_address: (trap == Some(PAGE_FAULT)).then_some(accessed),
            alternate_stack: alternate_stack(bytes)?,
            general_registers: bytes.get(GENERAL_REGISTERS)?.to_vec(),
            blocked_before,
            signal: fault_signal.or(raised_signal).or(info.sent_signal()),
        })
    }

    /// Parses the frame at `address`, with which `bytes` begin.
    #[cfg(target_arch = "aarch64")]
    fn parse(tid: u32, address: u64, bytes: &[u8]) -> Option<Self> {
        /// The byte offset of the `ucontext_t` in a frame, which begins with a `siginfo_t`.
        const CONTEXT: usize = 128;
        // The byte offsets in the `ucontext_t`.
        const BLOCKED_SIGNALS: usize = 40;
        const FAULT_ADDRESS: usize = 176;
        const GENERAL_REGISTERS: Range<usize> = 184..448;

        // The indices of registers.
        const SECOND_ARGUMENT: usize = 1;
        const THIRD_ARGUMENT: usize = 2;
        const SYSCALL_NUMBER: usize = 8;
        const FRAME_POINTER: usize = 29;
        const LINK_REGISTER: usize = 30;
        const STACK_POINTER: usize = 31;
        const PROGRAM_COUNTER: usize = 32;

        let info = SignalInfo::parse(bytes)?;
        let context = bytes.get(CONTEXT..)?;
        let register = |index: usize| word_at(context, GENERAL_REGISTERS.start + WORD_SIZE * index);

        let accessed = word_at(context, FAULT_ADDRESS)?;
        let pc = register(PROGRAM_COUNTER)?;
        let is_fault = info.code > 0 && [accessed, pc].contains(&info.address);
        let fault_signal = is_fault.then_some(info.signal);

        // `raise` calls `tgkill(pid, tid, signal)`. The signal arrives while the number and the
        // later arguments of that call are still in the registers.
        let is_after_raise = register(SYSCALL_NUMBER)?.cast_signed() == libc::SYS_tgkill
            && register(SECOND_ARGUMENT)? == u64::from(tid);
        let raised_signal = if is_after_raise {
            c_int::try_from(register(THIRD_ARGUMENT)?).ok()
        } else {
            None
        };

        Some(Self {
            address,
            registers: FrameRegisters {
                pc,
                sp: register(STACK_POINTER)?,
                frame: register(FRAME_POINTER)?,
                link: register(LINK_REGISTER)?,
            },
            fault_address: (is_fault && info.address == accessed).then_some(accessed),
            alternate_stack: alternate_stack(context)?,
            general_registers: context.get(GENERAL_REGISTERS)?.to_vec(),
            blocked_before: word_at(context, BLOCKED_SIGNALS)?,
            signal: raised_signal.or(fault_signal).or(info.sent_signal()),
        })
    }
}

/// The beginning of a `siginfo_t`. Without `SA_SIGINFO`, these bytes are whatever was on the stack
/// before.
struct SignalInfo {
    signal: c_int,
    code: c_int,
    address: u64,
}

impl SignalInfo {
    fn parse(bytes: &[u8]) -> Option<Self> {
        // The byte offsets of `si_code` and `si_addr`.
        const CODE: usize = 8;
        const ADDRESS: usize = 16;

        // The first word holds the signal number followed by `si_errno`, which is 0.
        let signal = c_int::try_from(word_at(bytes, 0)?).unwrap_or_default();
        Some(Self {
            signal,
            code: word_at(bytes, CODE)? as c_int,
            address: word_at(bytes, ADDRESS)?,
        })
    }

    /// Returns the signal number if a process sent the signal, for example with `kill`. In that
    /// case, the bytes of `address` hold the sender's pid.
    fn sent_signal(&self) -> Option<c_int> {
        /// The kernel's limit for process ids.
        const PID_LIMIT: u32 = 1 << 22;

        let is_sent = [libc::SI_USER, libc::SI_TKILL].contains(&self.code)
            && (1..PID_LIMIT).contains(&(self.address as u32));
        is_sent.then_some(self.signal)
    }
}

/// Reads `uc_stack` of a `ucontext_t`.
fn alternate_stack(context: &[u8]) -> Option<Range<u64>> {
    let start = word_at(context, offset_of!(libc::ucontext_t, uc_stack.ss_sp))?;
    let size = word_at(context, offset_of!(libc::ucontext_t, uc_stack.ss_size))?;
    Some(start..start.checked_add(size)?)
}

/// Whether the code at `address` is the `rt_sigreturn` trampoline. The code is read from the
/// process of thread `tid`.
pub(crate) fn returns_from_handler(tid: u32, address: u64) -> bool {
    let code = copy_memory(tid, address, MAX_SIGRETURN_SIZE);
    SIGRETURN_CODE
        .iter()
        .any(|expected| code.starts_with(expected))
}
