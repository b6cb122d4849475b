//! What the tests of disks share with their subjects.

pub mod calls_program;
pub mod shell;
pub mod store;
