//! The plain data of diagnostics: source locations, stack frames, exit reasons and crash reports.

pub mod backtrace;
pub mod crash_report;
pub mod file_lock;
pub mod hang;
pub mod history_evidence;
pub mod libraries;
pub mod location;
pub mod node_id;
pub mod own_code;
pub mod reason;
pub mod stack_frame;
pub mod stacks;
pub mod trace;
pub mod user_frames;
pub mod violation_kind;

/// The prefix of the console lines that this library itself writes.
pub const CONSOLE_PREFIX: &str = "[peer] ";
