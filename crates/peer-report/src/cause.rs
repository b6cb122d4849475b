//! Finds the first cause of a failure.
//!
//! 1. The harness gathers typed [`evidence`], including the [`node_facts`].
//! 2. [`ranking`] classifies that evidence, without I/O. Its result is a [`first_cause`].
//! 3. `render/findings.rs` makes all text from the result.
//!
//! Evidence is classified, not scored. A healthy server shows many weak signs of trouble, and
//! adding up their scores would blame it wrongly.

pub mod evidence;
pub mod first_cause;
pub mod node_facts;
pub mod ranking;
#[cfg(test)]
pub(crate) mod samples;
