//! Renders results as text, for all reports.

pub(super) mod cause;
pub(super) mod facts;
pub(super) mod findings;
pub(super) mod nodes;
pub(super) mod notes;
pub(super) mod palette;
pub(super) mod result;
pub(super) mod short_names;
pub(super) mod stacks;
mod waits;
