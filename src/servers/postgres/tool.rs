//! The user's own migration tool.

mod function;
mod identity;
mod offer;
mod ok_value;

pub(super) use function::ErasedTool;
pub use function::MigrationTool;
pub(super) use offer::{ToolAttempt, ToolOffer, request_tool_run};
