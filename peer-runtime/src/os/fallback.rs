//! Stubs for the features that only Linux provides. The book's page on platforms lists the
//! consequences.
//!
//! Beyond what the book lists, the other back ends differ in these points:
//! - A report does not name a lack of memory or a core file.
//! - The hint of a failed boot cannot tell whether a wrapper command has kept standard input from
//!   the node.
//! - A bundle has files outside a node's directory only if the node's options name them.
//! - A failure of a shared `end` hook after nextest's exit is not printed.
//!
//! The portable back end also differs in these:
//! - A report does not name a stack overflow in a node of the test executable.
//! - A plain test keeps its directory after a panic or an error of `peer::Result`, but not after
//!   another error.
//! - A leased port may be busy for UDP while other threads spawn processes.
//! - An executable with a `#[peer_test]` warns of a thread that has not entered the scope of its
//!   test.

use std::ops::RangeInclusive;

use crate::os::process_facts::{MemoryAtKill, PtraceStopMeaning, WritableFile};

// Queries for information that callers can do without. These stubs return an empty or default
// value.

pub fn read_limits(_: &[u32]) -> Vec<peer_report::facts::limits::Limits> {
    Vec::new()
}

pub fn read_open_ports(_: u32) -> Option<Vec<u16>> {
    None
}

pub(crate) fn boot_id() -> Option<String> {
    None
}

pub(crate) fn is_on_local_file_system(_: &std::path::Path) -> bool {
    false
}

pub(crate) fn available_memory() -> Option<u64> {
    None
}

pub(crate) fn out_of_memory_kills() -> u64 {
    0
}

pub(crate) fn read_memory_at_kill(_: &peer_keeper::process_tree::KilledProcess) -> MemoryAtKill {
    MemoryAtKill::default()
}

pub(crate) fn core_pattern() -> Option<String> {
    None
}

pub(crate) fn awaits_crash_signal(_: u32, _: PtraceStopMeaning) -> bool {
    false
}

pub(crate) fn is_dumping_core(_: u32) -> bool {
    false
}

pub fn files_open_for_writing(_: u32) -> Vec<WritableFile> {
    Vec::new()
}

pub fn open_stderr_of(_: u32) -> Option<std::fs::File> {
    None
}

pub fn open_parent_stderr() -> Option<std::fs::File> {
    None
}

pub(crate) fn ephemeral_ports() -> Option<RangeInclusive<u16>> {
    None
}

pub(crate) fn reserved_ports() -> Vec<RangeInclusive<u16>> {
    Vec::new()
}

pub fn read_process_trees(_: &[u32]) -> Vec<Vec<peer_report::facts::process::Process>> {
    Vec::new()
}

/// Has no values, because only Linux can open a further read end of a pipe.
pub(crate) enum PipeBacklog {}

impl PipeBacklog {
    pub(crate) fn watch(_: &peer_base::os::byte_stream::ByteStream) -> Option<Self> {
        None
    }

    pub(crate) fn has_unread_bytes(&self) -> bool {
        match *self {}
    }
}
