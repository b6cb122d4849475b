//! Finds the first cause of a failure: `ranking` turns `evidence` into a `first_cause`.
//!
//! Evidence is classified, not scored. A healthy server shows many weak signs of trouble, and
//! adding up their scores would blame it wrongly. The harness gathers the typed evidence, `ranking`
//! sorts it without I/O, and `render/findings.rs` makes all text from the result.

pub mod evidence;
pub mod first_cause;
pub mod node_facts;
pub mod ranking;
#[cfg(test)]
pub(crate) mod samples;
