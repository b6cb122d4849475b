//! Finds the first cause of a failure: `ranking` turns `evidence` into a `first_cause`.

pub mod evidence;
pub mod first_cause;
pub mod node_facts;
pub mod ranking;
