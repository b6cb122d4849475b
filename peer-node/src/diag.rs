//! Errors, test failures and panics.

pub mod error;
pub mod failure;
pub mod panic;
