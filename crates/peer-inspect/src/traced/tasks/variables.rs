//! Reads the local variables of a waiting thread. In optimized code, few variables have a fixed
//! address.

use std::fs;

use addr2line::gimli::{self, Operation};

use super::entries::{DwarfEntry, Entries, Id};
use crate::traced::tasks::source_code::{self, Use};
use crate::traced::thread::PhysicalFrame;

/// The DWARF register numbers of the stack pointer and the frame pointer.
const REGISTERS: [u16; 2] = if cfg!(target_arch = "aarch64") {
    [31, 29]
} else {
    [7, 6]
};

/// A local variable that is in scope in a waiting function.
pub(super) struct Variable {
    pub(super) of: Id,
    /// What the source code seems to have done with the variable.
    pub(super) used: Use,
    /// The base register of the variable's address, as an index into [`PhysicalFrame::registers`].
    register: usize,
    /// The first offset is added to the base register. For each further offset, the address so far
    /// is dereferenced and the offset is added.
    offsets: Vec<i64>,
}

impl Variable {
    /// Returns the variables of the stack frame `call`. `base` is the load base of the executable
    /// in the process.
    pub(super) fn all(entries: &mut Entries, call: &PhysicalFrame, base: u64) -> Option<Vec<Self>> {
        let (function, line) = (
            entries.at_address(call.start.checked_sub(base)?)?,
            call.users_line?,
        );
        let frame = frame_register(&function)?;
        let in_scope = function.in_scope(call.address.checked_sub(base)?);
        let (file, first_line) = entries
            .origin(function)
            .declared()
            .or_else(|| in_scope.first()?.declared())?;
        // Read the source, because the debug information does not record whether a variable was
        // moved.
        let source = fs::read_to_string(file).ok()?;
        let variable = |entry: &DwarfEntry| {
            let declared = entry.number(gimli::DW_AT_decl_line)?.max(first_line);
            Self::of(
                entry,
                frame,
                source_code::use_of(&source, entry.name(), declared + 1..=line.into()),
            )
        };
        Some(in_scope.iter().filter_map(variable).collect())
    }

    fn of(entry: &DwarfEntry, frame: usize, used: Use) -> Option<Self> {
        let (mut register, mut offsets) = (frame, Vec::new());
        for operation in entry.location()? {
            match operation {
                Operation::FrameOffset { offset } => offsets.push(offset),
                Operation::RegisterOffset {
                    register: based_on,
                    offset,
                    ..
                } => {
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
        Some(Self {
            of: entry.reference(gimli::DW_AT_type)?,
            used,
            register,
            offsets,
        })
    }

    /// Computes the variable's address in `call`. `word` reads the pointer at a given address.
    pub(super) fn address(
        &self,
        call: &PhysicalFrame,
        mut word: impl FnMut(u64) -> Option<u64>,
    ) -> Option<u64> {
        let (first, rest) = self.offsets.split_first()?;
        let start = call.registers[self.register].wrapping_add_signed(*first);
        rest.iter().try_fold(start, |at, offset| {
            Some(word(at)?.wrapping_add_signed(*offset))
        })
    }
}

/// Returns a function's frame base register, as an index into [`PhysicalFrame::registers`].
pub(super) fn frame_register(function: &DwarfEntry) -> Option<usize> {
    let Operation::Register { register } = function.operation(gimli::DW_AT_frame_base)? else {
        return None;
    };
    REGISTERS.iter().position(|number| *number == register.0)
}
