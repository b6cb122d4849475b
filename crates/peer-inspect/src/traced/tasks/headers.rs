//! Reads the layout of a tokio task from the debug information, and searches memory for the headers
//! of tasks.

use std::ops::Range;

use addr2line::gimli;
use peer_base::diag::libraries::tokio;

use super::entries::{DwarfEntry, EntryId};
use super::types::{POINTER_SIZE, Types};

/// How many levels below a `poll` function its variables are searched.
const MAX_VARIABLE_DEPTH: isize = 3;

/// The values that the state word of a live task can have. It has flags in its low bits and a
/// reference count above them. This range rejects freed tasks, into which the allocator writes
/// pointers.
const LIVE_STATES: Range<u64> = 8..1 << 32;

/// The offsets of the fields of a tokio task.
#[derive(Clone, Copy)]
pub(super) struct TaskLayout {
    alignment: u64,
    pub(super) state_offset: u64,
    vtable_offset: u64,
    /// The offset of the id of the runtime that owns the task. The id is zero in `spawn_blocking`
    /// tasks, and in the stale copies of a task that `spawn` leaves on a stack.
    owner_offset: u64,
    /// The offset of `poll` in the vtable.
    pub(super) poll_offset: u64,
    /// The offset of the *stage*, which is the enum that stores the future while the task is alive.
    pub(super) stage_offset: u64,
    pub(super) stage_type: EntryId,
}

/// Why the tasks of a program cannot be read.
#[derive(Clone, Copy)]
pub(super) enum LayoutError {
    /// The debug information has no variables and types.
    NoTypes,
    /// The types differ from those of the known versions of tokio.
    Unrecognised,
}

/// A place in a chunk of memory that looks like the header of a live task.
pub(super) struct PossibleHeader {
    /// The offset of the header in the chunk.
    pub(super) offset: u64,
    /// The address of the vtable in the process.
    pub(super) vtable: u64,
}

impl TaskLayout {
    /// Returns the layout of the tasks whose `poll` function is at this address of the file. One of
    /// that function's variables points to the task, so its type gives the layout.
    pub(super) fn read(types: &mut Types, poll_address: u64) -> Result<Self, LayoutError> {
        let Some(function) = types.debug_info.at_address(poll_address) else {
            return Err(LayoutError::NoTypes);
        };
        let variables = types.debug_info.origin(function).descendants(
            MAX_VARIABLE_DEPTH,
            &[gimli::DW_TAG_variable, gimli::DW_TAG_formal_parameter],
        );
        if variables.is_empty() {
            return Err(LayoutError::NoTypes);
        }

        variables
            .into_iter()
            .find_map(|variable| Self::from_variable(types, variable))
            .ok_or(LayoutError::Unrecognised)
    }

    /// Returns the layout of the task that a variable points to, if it points to one.
    fn from_variable(types: &mut Types, variable: DwarfEntry) -> Option<Self> {
        let type_id = types.debug_info.origin(variable).type_id()?;
        let variable_type = types.get(type_id);
        let task = types.find_pointee(variable_type, tokio::CELL)?.part;

        let state = types.find_field(task, tokio::CELL_STATE)?;
        let owner = types.find_field(task, tokio::CELL_OWNER)?;
        let vtable_pointer = types.find_field(task, tokio::CELL_VTABLE)?;
        let vtable = types.get(vtable_pointer.ty.pointee?);
        let wrapped_stage = types.find_field(task, tokio::CELL_STAGE)?;
        let stage = types.find_part(wrapped_stage, &|ty| {
            ty.member(tokio::STAGE_FUTURE).is_some()
        })?;

        Some(Self {
            alignment: task.ty.alignment.max(POINTER_SIZE),
            state_offset: state.offset,
            vtable_offset: vtable_pointer.offset,
            owner_offset: owner.offset,
            poll_offset: vtable.member(tokio::VTABLE_POLL)?.offset,
            stage_offset: stage.offset,
            stage_type: stage.ty.id,
        })
    }

    /// Returns the places in `bytes` that look like the header of a live task. `image` is the
    /// executable's address range, in which every vtable lies.
    pub(super) fn find_headers(&self, bytes: &[u8], image: &Range<u64>) -> Vec<PossibleHeader> {
        // The loop below runs eight million times per GiB, in an unoptimized build. As a fast
        // filter, it first compares a single byte of the candidate vtable address. It uses the
        // highest byte that is nonzero in the executable's addresses.
        let byte_index = u64::from(image.end.max(1).ilog2() / 8);
        let lowest = image.start.to_le_bytes()[byte_index as usize];
        let highest = image.end.to_le_bytes()[byte_index as usize];
        let offset_in_header = self.vtable_offset + byte_index;

        let mut headers = Vec::new();
        let length = bytes.len() as u64;
        let mut position = offset_in_header;
        while position < length {
            let byte = bytes[position as usize];
            if lowest <= byte && byte <= highest {
                let offset = position - offset_in_header;
                let vtable = word_at(bytes, offset + self.vtable_offset);
                if image.contains(&vtable) && self.is_live_task(bytes, offset) {
                    headers.push(PossibleHeader { offset, vtable });
                }
            }
            position += self.alignment;
        }
        headers
    }

    /// Returns whether the header at `offset` belongs to an unfinished task that a runtime owns.
    fn is_live_task(&self, bytes: &[u8], offset: u64) -> bool {
        let state = word_at(bytes, offset + self.state_offset);
        state & tokio::STATE_COMPLETE == 0
            && LIVE_STATES.contains(&state)
            && word_at(bytes, offset + self.owner_offset) != 0
    }
}

/// Returns the 64-bit word at `offset`, or zero if it does not lie within `bytes`.
fn word_at(bytes: &[u8], offset: u64) -> u64 {
    bytes
        .get(offset as usize..)
        .and_then(<[u8]>::first_chunk)
        .map_or(0, |word| u64::from_le_bytes(*word))
}
