//! Reads the local variables of a waiting thread. In optimized code, few variables have a fixed
//! address.

use std::fs;

use addr2line::gimli::{self, Operation, Register};

use super::entries::{DebugInfo, DwarfEntry, EntryId};
use super::source_code::{self, VariableUse};
use crate::traced::memory::MemoryReader;
use crate::traced::thread::PhysicalFrame;

/// The DWARF register number of the stack pointer.
const STACK_POINTER_NUMBER: u16 = if cfg!(target_arch = "aarch64") { 31 } else { 7 };
/// The DWARF register number of the frame pointer.
const FRAME_POINTER_NUMBER: u16 = if cfg!(target_arch = "aarch64") { 29 } else { 6 };

/// How many levels below a function [`find_by_type`] searches.
const MAX_SCOPE_DEPTH: isize = 8;

/// A register whose value is known for each stack frame, so that it can lead to a variable.
#[derive(Clone, Copy)]
enum BaseRegister {
    StackPointer,
    FramePointer,
}

impl BaseRegister {
    fn from_dwarf(register: Register) -> Option<Self> {
        match register.0 {
            STACK_POINTER_NUMBER => Some(Self::StackPointer),
            FRAME_POINTER_NUMBER => Some(Self::FramePointer),
            _ => None,
        }
    }

    fn value_in(self, frame: &PhysicalFrame) -> u64 {
        match self {
            Self::StackPointer => frame.stack_pointer,
            Self::FramePointer => frame.frame_pointer,
        }
    }
}

/// A local variable that is in scope in a waiting function.
pub(super) struct Variable {
    pub(super) type_id: EntryId,
    /// What the source code seems to have done with the variable.
    pub(super) usage: VariableUse,
    base_register: BaseRegister,
    /// The first offset is added to the base register. For each further offset, the address so far
    /// is dereferenced and the offset is added.
    offsets: Vec<i64>,
}

impl Variable {
    /// Returns the variables that are in scope in a stack frame. Returns `None` if the
    /// function's debug information or its source code is missing.
    pub(super) fn all_in_scope(
        debug_info: &mut DebugInfo,
        frame: &PhysicalFrame,
        load_base: u64,
    ) -> Option<Vec<Self>> {
        let function = debug_info.at_address(frame.start.checked_sub(load_base)?)?;
        let current_line = u64::from(frame.user_line?);
        let frame_register = frame_register(&function)?;
        let entries = function.variables_in_scope(frame.address.checked_sub(load_base)?);

        // Read the source, because the debug information does not record whether a variable was
        // moved.
        let function_start = debug_info
            .origin(function)
            .declaration()
            .or_else(|| entries.first()?.declaration())?;
        let source = fs::read_to_string(&function_start.file).ok()?;

        let variables = entries.iter().filter_map(|entry| {
            let declared_line = entry.number(gimli::DW_AT_decl_line)?;
            let later_lines = declared_line.max(function_start.line) + 1..=current_line;
            let usage = source_code::classify_use(&source, entry.name(), later_lines);
            Self::read(entry, frame_register, usage)
        });
        Some(variables.collect())
    }

    /// Returns `None` unless the variable is in memory that the saved registers lead to.
    fn read(entry: &DwarfEntry, frame_register: BaseRegister, usage: VariableUse) -> Option<Self> {
        let mut base_register = frame_register;
        let mut offsets = Vec::new();
        for operation in entry.location()? {
            match operation {
                Operation::FrameOffset { offset } => offsets.push(offset),
                Operation::RegisterOffset {
                    register, offset, ..
                } => {
                    base_register = BaseRegister::from_dwarf(register)?;
                    offsets.push(offset);
                }
                Operation::Deref { .. } => offsets.push(0),
                Operation::PlusConstant { value } => {
                    let offset = offsets.last_mut()?;
                    *offset = offset.checked_add_unsigned(value)?;
                }
                _ => return None,
            }
        }

        Some(Self {
            type_id: entry.type_id()?,
            usage,
            base_register,
            offsets,
        })
    }

    /// Computes the variable's address in a stack frame.
    pub(super) fn address(
        &self,
        frame: &PhysicalFrame,
        memory: &mut MemoryReader<'_>,
    ) -> Option<u64> {
        let (first, rest) = self.offsets.split_first()?;
        let mut address = self
            .base_register
            .value_in(frame)
            .wrapping_add_signed(*first);
        for offset in rest {
            address = memory.read_word(address)?.wrapping_add_signed(*offset);
        }
        Some(address)
    }
}

/// A variable in one particular stack frame.
pub(super) struct LocatedVariable {
    pub(super) address: u64,
    pub(super) type_id: EntryId,
}

/// Returns the first variable of a stack frame that has a fixed address, and whose type
/// name starts with `type_prefix`.
pub(super) fn find_by_type(
    debug_info: &mut DebugInfo,
    frame: &PhysicalFrame,
    load_base: u64,
    type_prefix: &str,
) -> Option<LocatedVariable> {
    let function = debug_info.at_address(frame.start.checked_sub(load_base)?)?;
    let frame_base = frame_register(&function)?.value_in(frame);
    let variables = function.descendants(
        MAX_SCOPE_DEPTH,
        &[gimli::DW_TAG_variable, gimli::DW_TAG_formal_parameter],
    );

    variables.into_iter().find_map(|variable| {
        let location = variable.single_operation(gimli::DW_AT_location)?;
        let Operation::FrameOffset { offset } = location else {
            return None;
        };
        let type_id = variable.type_id()?;

        let has_wanted_type = debug_info.get(type_id)?.name().starts_with(type_prefix);
        has_wanted_type.then_some(LocatedVariable {
            address: frame_base.wrapping_add_signed(offset),
            type_id,
        })
    })
}

/// Returns a function's frame base register.
fn frame_register(function: &DwarfEntry) -> Option<BaseRegister> {
    match function.single_operation(gimli::DW_AT_frame_base)? {
        Operation::Register { register } => BaseRegister::from_dwarf(register),
        _ => None,
    }
}
