//! The `stat` file of a process or of a thread.

use super::run_state::RunState;

/// The fields after the name. The constants are their numbers in proc(5).
#[derive(Debug)]
pub struct ProcStat(String);

impl ProcStat {
    const STATE: usize = 3;
    pub const PARENT: usize = 4;
    pub const GROUP: usize = 5;
    pub const SESSION: usize = 6;
    pub const FLAGS: usize = 9;
    pub const MAJOR_FAULTS: usize = 12;
    pub const USER_TIME: usize = 14;
    pub const SYSTEM_TIME: usize = 15;
    pub const THREADS: usize = 20;
    pub const START_TIME: usize = 22;
    pub const MEMORY_SIZE: usize = 23;
    pub const CODE_ADDRESS: usize = 26;
    pub const STACK_ADDRESS: usize = 28;
    pub const PENDING_SIGNALS: usize = 31;

    pub(super) fn new(text: String) -> Self {
        // Search for the last `)`, since the parenthesized name may contain any character.
        let (_, after_name) = text.rsplit_once(") ").unwrap_or_default();
        Self(after_name.to_owned())
    }

    pub fn state(&self) -> Option<RunState> {
        self.0.bytes().next().map(RunState::from_letter)
    }

    /// Parses the field that one of this type's constants selects.
    pub fn number(&self, field: usize) -> Option<u64> {
        // The stored text begins with the field `STATE`.
        self.0.split(' ').nth(field - Self::STATE)?.parse().ok()
    }
}
