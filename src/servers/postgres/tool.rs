//! The user's own migration tool.

mod function;
mod identity;
mod offer;
mod ok_value;

pub use function::MigrationTool;
pub(super) use function::Tool;
pub(super) use offer::{Attempt, Offer, ask_for_run};
