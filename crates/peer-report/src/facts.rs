//! The facts in a report, which the other crates record where they happen.

pub mod clock_fault;
pub mod crash;
pub mod description;
pub mod disk;
pub mod files;
pub mod labels;
pub mod leak;
pub mod limits;
pub mod line;
pub mod node_status;
pub mod place;
pub mod process;
pub mod replay;
pub mod revision;
pub mod run;
pub mod timeline;
