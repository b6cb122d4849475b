//! The plan of a run: the tree of groups, hooks and tests to run. It is built from the declarations
//! without any I/O.

mod check;
mod order;
mod tree;
pub(crate) mod weight;

pub(crate) use check::problems;
pub(crate) use order::shuffled;
pub(crate) use tree::{Branch, Item, before_in_sequence};
pub(crate) use weight::{reservation, weight};
