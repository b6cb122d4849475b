//! The plan of a run: the tree of groups, hooks and tests to run. It is built from the declarations
//! without any I/O.

mod check;
mod order;
mod tree;
pub(crate) mod weight;

pub(crate) use check::declaration_errors;
pub(crate) use order::shuffle;
pub(crate) use tree::{GroupPlan, PlanItem, position_in_sequence};
pub(crate) use weight::{slots_for_group, slots_for_test};
