//! Renders reports as text. The entry point is [`result::RenderedReport`], whose module lists the
//! parts of a report.
//!
//! A report has two lengths. The *full* report has everything. The *brief* report is for the
//! terminal, and leaves out what the bundle has. `shortened` lists the differences.

pub(crate) mod cause;
pub mod crashes;
pub mod details;
mod digest;
mod facts;
mod failure_text;
mod file_locks;
pub(crate) mod findings;
mod lasting_faults;
mod nodes;
mod output_lines;
pub mod palette;
pub mod result;
pub(crate) mod short_names;
mod shortened;
mod source_code;
pub mod stacks;
mod waits;
