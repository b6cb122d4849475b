//! Reads the local variables of a thread that waits. Optimized code has few at a fixed address.

use std::fs;

use addr2line::gimli::{self, Operation};

use super::entries::{Entries, Entry, Id};
use crate::diag::foreign::source_code::{self, Use};
use crate::stacks::traced::thread::Call;

/// The numbers that DWARF has for the stack pointer and the frame pointer.
const REGISTERS: [u16; 2] = if cfg!(target_arch = "aarch64") { [31, 29] } else { [7, 6] };

/// A variable that is in scope where a function waits, and that the function has not dropped or moved.
pub(super) struct Variable {
    pub(super) of: Id,
    /// Whether a method of it was called, such as a `commit` that takes `self`.
    pub(super) was_called: bool,
    /// The register that its address is based on, as a position in [`Call::registers`].
    register: usize,
    /// The offset from that register. Each further offset applies to the pointer that the ones before lead to.
    offsets: Vec<i64>,
}

impl Variable {
    /// The variables of a call in a process whose executable begins at `base`.
    pub(super) fn all(entries: &mut Entries, call: &Call, base: u64) -> Option<Vec<Self>> {
        let (function, line) = (entries.at_address(call.start.checked_sub(base)?)?, call.users_line?);
        let frame = frame_register(&function)?;
        let in_scope = function.in_scope(call.address.checked_sub(base)?);
        let (file, first_line) = entries.origin(function).declared().or_else(|| in_scope.first()?.declared())?;
        // The debug information does not say that a variable was moved.
        let source = fs::read_to_string(file).ok()?;
        let variable = |entry: &Entry| {
            let declared = entry.number(gimli::DW_AT_decl_line)?.max(first_line);
            let used = source_code::use_of(&source, entry.name(), declared + 1..=line.into());
            Self::of(entry, frame)
                .filter(|_| used != Use::Moved)
                .map(|it| Self { was_called: used == Use::Called, ..it })
        };
        Some(in_scope.iter().filter_map(variable).collect())
    }

    fn of(entry: &Entry, frame: usize) -> Option<Self> {
        let (mut register, mut offsets) = (frame, Vec::new());
        for operation in entry.location()? {
            match operation {
                Operation::FrameOffset { offset } => offsets.push(offset),
                Operation::RegisterOffset { register: based_on, offset, .. } => {
                    register = REGISTERS.iter().position(|number| *number == based_on.0)?;
                    offsets.push(offset);
                }
                Operation::Deref { .. } => offsets.push(0),
                Operation::PlusConstant { value } => {
                    *offsets.last_mut()? = offsets.last()?.checked_add_unsigned(value)?
                }
                _ => return None,
            }
        }
        Some(Self { of: entry.reference(gimli::DW_AT_type)?, was_called: false, register, offsets })
    }

    /// `word` reads a pointer.
    pub(super) fn address(&self, call: &Call, mut word: impl FnMut(u64) -> Option<u64>) -> Option<u64> {
        let (first, rest) = self.offsets.split_first()?;
        let start = call.registers[self.register].wrapping_add_signed(*first);
        rest.iter().try_fold(start, |at, offset| Some(word(at)?.wrapping_add_signed(*offset)))
    }
}

/// The register from which the variables of a function are counted, as a position in [`Call::registers`].
pub(super) fn frame_register(function: &Entry) -> Option<usize> {
    let Operation::Register { register } = function.operation(gimli::DW_AT_frame_base)? else { return None };
    REGISTERS.iter().position(|number| *number == register.0)
}
