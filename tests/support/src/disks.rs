//! What the tests of disks share with their subjects.

pub mod shell;
pub mod store;
