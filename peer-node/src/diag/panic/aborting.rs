//! The messages with which the standard library aborts a process after a panic.

/// The messages of the standard library for a panic that aborts the process.
pub const ABORTING: [&str; 2] = [IN_CLEANUP, "panic in a function that cannot unwind"];

/// The standard library's abort message for a panic during another panic.
pub const IN_CLEANUP: &str = "panic in a destructor during cleanup";
