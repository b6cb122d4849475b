//! The frames that the kernel pushes on a stack when it calls a signal handler
//! (`struct rt_sigframe`).

use std::ops::Range;

use libc::c_int;

use super::thread::{read_memory, set_of, word};
use crate::os::CRASH_SIGNALS;
use crate::os::crash_notice::FrameRegisters;
use crate::os::find_bytes;

/// A byte pattern that identifies a signal frame, and its offset in the frame. The pattern consists
/// of the saved segment registers, which have fixed values in 64-bit code.
#[cfg(target_arch = "x86_64")]
const MARK: (u64, usize) = (0x002b_0000_0000_0033, 184);
/// A byte pattern that identifies a signal frame, and its offset in the frame. The pattern is the
/// header of the floating-point registers.
#[cfg(target_arch = "aarch64")]
const MARK: (u64, usize) = (0x0000_0210_4650_8001, 592);

/// The machine code that calls `rt_sigreturn`. Every signal handler returns to this code.
#[cfg(target_arch = "x86_64")]
const RETURNS: &[&[u8]] = &[b"\x48\xc7\xc0\x0f\0\0\0\x0f\x05", b"\xb8\x0f\0\0\0\x0f\x05"];
#[cfg(target_arch = "aarch64")]
const RETURNS: &[&[u8]] = &[b"\x68\x11\x80\xd2\x01\0\0\xd4"];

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
    general: Vec<u8>,
    /// The signals that were blocked before the handler was called.
    blocked: u64,
    /// The signal number, if it can be determined from the frame. The kernel stores the number only
    /// for a handler with `SA_SIGINFO`.
    signal: Option<c_int>,
}

impl SignalFrame {
    /// Finds all signal frames in `stack`, innermost first. `stack` is a copy of the stack of
    /// thread `tid`, beginning at address `start`.
    pub(crate) fn all(tid: u32, start: u64, stack: &[u8]) -> Vec<Self> {
        let (mut frames, mut from) = (Vec::new(), MARK.1);
        while let Some(at) = stack
            .get(from..)
            .and_then(|rest| find_bytes(rest, &MARK.0.to_ne_bytes()))
        {
            let offset = from + at - MARK.1;
            frames.extend(Self::parse(tid, start + offset as u64, &stack[offset..]));
            from += at + 1;
        }
        frames
    }

    /// Returns the frame's signal if it is a crash signal. `blocked` is the thread's current signal
    /// mask.
    pub(crate) fn crash_signal(&self, blocked: u64) -> Option<c_int> {
        // By default, the kernel blocks only the signal itself while its handler runs.
        let by_mask = CRASH_SIGNALS
            .into_iter()
            .find(|signal| blocked & !self.blocked == set_of(&[*signal]));
        by_mask
            .or(self.signal)
            .filter(|signal| CRASH_SIGNALS.contains(signal))
    }

    #[cfg(target_arch = "x86_64")]
    fn parse(tid: u32, address: u64, bytes: &[u8]) -> Option<Self> {
        use libc::{
            REG_CR2, REG_EFL, REG_OLDMASK, REG_RAX, REG_RBP, REG_RDX, REG_RIP, REG_RSI, REG_RSP,
            REG_TRAPNO,
        };
        /// The processor sets this flag when an instruction faults.
        const RESUME_FLAG: u64 = 1 << 16;
        let register = |at: c_int| word(bytes, 40 + 8 * at as usize);
        let (blocked, floats, info) = (
            word(bytes, 296)?,
            word(bytes, 224)?,
            Info::parse(bytes.get(304..)?)?,
        );
        // In a frame that the kernel wrote, `floats` points to the floating-point registers
        // directly after the frame. A handler may have copied the frame elsewhere. Reject such a
        // copy: its `floats` still points to the registers after the original frame, which are not
        // nearby.
        if register(REG_OLDMASK)? != blocked || floats.wrapping_sub(address) > 1024 {
            return None;
        }
        // The trap number and address always describe the thread's latest fault, even for an
        // unrelated signal. So trust them only if the resume flag is set.
        let (trap, accessed) = (
            (register(REG_EFL)? & RESUME_FLAG != 0).then_some(register(REG_TRAPNO)?),
            register(REG_CR2)?,
        );
        let pc = register(REG_RIP)?;
        let of_trap = match trap {
            Some(14) if (info.signal, info.address) == (libc::SIGBUS, accessed) => {
                Some(libc::SIGBUS)
            }
            Some(13 | 14) => Some(libc::SIGSEGV),
            Some(6) => Some(libc::SIGILL),
            Some(_) if (info.signal, info.address) == (libc::SIGFPE, pc) => Some(libc::SIGFPE),
            _ => None,
        };
        let is_after_raise = register(REG_RAX)? == 0 && register(REG_RSI)? == u64::from(tid);
        let raised = c_int::try_from(register(REG_RDX)?)
            .ok()
            .filter(|_| is_after_raise);
        Some(Self {
            address,
            registers: FrameRegisters {
                pc,
                sp: register(REG_RSP)?,
                frame: register(REG_RBP)?,
                link: 0,
            },
            fault_address: (trap == Some(14)).then_some(accessed),
            alternate_stack: alternate_stack(bytes)?,
            general: bytes.get(40..176)?.to_vec(),
            blocked,
            signal: of_trap.or(raised).or(info.sent()),
        })
    }

    #[cfg(target_arch = "aarch64")]
    fn parse(tid: u32, address: u64, bytes: &[u8]) -> Option<Self> {
        let (info, context) = (Info::parse(bytes)?, bytes.get(128..)?);
        let register = |at: usize| word(context, 184 + 8 * at);
        let (accessed, pc) = (word(context, 176)?, register(32)?);
        let is_fault = info.code > 0 && [accessed, pc].contains(&info.address);
        let is_after_raise =
            register(8)?.cast_signed() == libc::SYS_tgkill && register(1)? == u64::from(tid);
        let raised = c_int::try_from(register(2)?)
            .ok()
            .filter(|_| is_after_raise);
        Some(Self {
            address,
            registers: FrameRegisters {
                pc,
                sp: register(31)?,
                frame: register(29)?,
                link: register(30)?,
            },
            fault_address: (is_fault && info.address == accessed).then_some(accessed),
            alternate_stack: alternate_stack(context)?,
            general: context.get(184..448)?.to_vec(),
            blocked: word(context, 40)?,
            signal: raised.or(is_fault.then_some(info.signal)).or(info.sent()),
        })
    }
}

/// The beginning of a `siginfo_t`. Without `SA_SIGINFO`, these bytes are whatever was on the stack
/// before.
struct Info {
    signal: c_int,
    code: c_int,
    address: u64,
}

impl Info {
    fn parse(bytes: &[u8]) -> Option<Self> {
        // This word holds the signal number followed by `si_errno`, which is 0.
        let signal = c_int::try_from(word(bytes, 0)?).unwrap_or_default();
        Some(Self {
            signal,
            code: word(bytes, 8)? as c_int,
            address: word(bytes, 16)?,
        })
    }

    /// Returns the signal number if a process sent the signal, for example with `kill`. In that
    /// case, the bytes of `address` hold the sender's pid.
    fn sent(&self) -> Option<c_int> {
        /// The kernel's limit for process ids.
        const PIDS: u32 = 1 << 22;
        let is_sent = [libc::SI_USER, libc::SI_TKILL].contains(&self.code)
            && (1..PIDS).contains(&(self.address as u32));
        is_sent.then_some(self.signal)
    }
}

/// Reads `uc_stack` of a `ucontext_t`.
fn alternate_stack(context: &[u8]) -> Option<Range<u64>> {
    let start = word(context, 16)?;
    Some(start..start.checked_add(word(context, 32)?)?)
}

/// Whether the code at `address` is the `rt_sigreturn` trampoline. The code is read from the
/// process of thread `tid`.
pub(crate) fn returns_from_handler(tid: u32, address: u64) -> bool {
    let code = read_memory(tid, address, 16);
    RETURNS.iter().any(|expected| code.starts_with(expected))
}
