//! All registers of a thread, in the layout that `ptrace` and core files share.

use super::registers::{self, FLOATING_POINT_REGISTERS, GENERAL_REGISTERS};
use super::signal_frame::SignalFrame;
use super::thread::{blocked_registers, word_at};
use crate::os::crash_notice::FrameRegisters;

const WORD_BYTES: usize = size_of::<u64>();
const REGISTER_COUNT: usize = size_of::<libc::user_regs_struct>() / WORD_BYTES;

/// The indices of registers in a `user_regs_struct`.
#[cfg(target_arch = "x86_64")]
mod index {
    pub(super) const PC: usize = libc::RIP as usize;
    pub(super) const SP: usize = libc::RSP as usize;
    pub(super) const FRAME: usize = libc::RBP as usize;
    pub(super) const LINK: Option<usize> = None;

    /// The index of each register that a signal frame saves, in the order of that frame.
    pub(super) fn of_saved_registers() -> impl Iterator<Item = usize> {
        use libc::{R8, R9, R10, R11, R12, R13, R14, R15};
        use libc::{RAX, RBP, RBX, RCX, RDI, RDX, RIP, RSI, RSP};

        let numbered = [R8, R9, R10, R11, R12, R13, R14, R15];
        let named = [RDI, RSI, RBP, RBX, RDX, RAX, RCX, RSP, RIP];
        numbered
            .into_iter()
            .chain(named)
            .map(|index| index as usize)
    }
}

#[cfg(target_arch = "aarch64")]
mod index {
    pub(super) const PC: usize = 32;
    pub(super) const SP: usize = 31;
    pub(super) const FRAME: usize = 29;
    pub(super) const LINK: Option<usize> = Some(30);

    /// The index of each register that a signal frame saves, in the order of that frame.
    pub(super) fn of_saved_registers() -> impl Iterator<Item = usize> {
        0..=PC
    }
}

#[derive(Clone, Debug)]
pub(crate) struct ThreadState {
    pub(crate) tid: u32,
    pub(crate) general: GeneralRegisters,
    /// `None` if they are unknown.
    pub(crate) floating_point: Option<Vec<u8>>,
}

/// The words of a `user_regs_struct`.
#[derive(Clone, Debug)]
pub(crate) struct GeneralRegisters([u64; REGISTER_COUNT]);

impl ThreadState {
    /// Returns `None` unless the calling thread traces `tid`, and that thread is stopped.
    pub(super) fn of_stopped(tid: u32) -> Option<Self> {
        let general = registers::read_set(tid, GENERAL_REGISTERS).ok()?;
        Some(Self {
            tid,
            general: GeneralRegisters::from_bytes(&general)?,
            floating_point: registers::read_set(tid, FLOATING_POINT_REGISTERS).ok(),
        })
    }

    /// Returns `None` unless the thread is blocked. Only its program counter and its stack pointer
    /// are known then.
    pub(crate) fn of_blocked(tid: u32) -> Option<Self> {
        Some(Self::with_frame(tid, blocked_registers(tid)?))
    }

    /// Returns a thread with this program counter and stack pointer, and 0 in all other registers.
    pub(crate) fn with_frame(tid: u32, frame: FrameRegisters) -> Self {
        let mut words = [0; REGISTER_COUNT];
        words[index::PC] = frame.pc;
        words[index::SP] = frame.sp;
        Self {
            tid,
            general: GeneralRegisters(words),
            floating_point: None,
        }
    }

    /// Changes the registers of a signal handler into those of the code that it has interrupted.
    pub(crate) fn return_to(&mut self, frame: &SignalFrame) {
        let (saved, _) = frame.general_registers.as_chunks();
        for (index, word) in index::of_saved_registers().zip(saved) {
            self.general.0[index] = u64::from_ne_bytes(*word);
        }
        // The handler has its own values in them.
        self.floating_point = None;
    }
}

impl GeneralRegisters {
    /// Reads the registers with which `bytes` begin.
    pub(crate) fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let mut words = [0; REGISTER_COUNT];
        for (index, word) in words.iter_mut().enumerate() {
            *word = word_at(bytes, index * WORD_BYTES)?;
        }
        Some(Self(words))
    }

    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        self.0.iter().flat_map(|word| word.to_ne_bytes()).collect()
    }

    pub(crate) fn frame(&self) -> FrameRegisters {
        FrameRegisters {
            pc: self.0[index::PC],
            sp: self.0[index::SP],
            frame: self.0[index::FRAME],
            link: index::LINK.map_or(0, |index| self.0[index]),
        }
    }
}
