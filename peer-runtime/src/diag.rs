//! Diagnostics: errors, panics, exit reasons and stack frames.

pub(crate) mod backtrace;
pub(crate) mod boot;
pub(crate) mod caveat;
pub(crate) mod crash_report;
pub(crate) mod error;
pub(crate) mod failure;
pub(crate) mod fault_band;
pub(crate) mod foreign;
pub(crate) mod labels;
pub(crate) mod leak;
pub(crate) mod location;
pub(crate) mod node_id;
pub(crate) mod own_code;
pub(crate) mod panic;
pub(crate) mod place;
pub(crate) mod reason;
pub(crate) mod span;
pub(crate) mod stack_frame;
pub(crate) mod state;
pub(crate) mod trace;
