//! The diagnostics that only an origin needs: boot failures, caveats, leaks, and parsers for the output of servers.

pub(crate) mod boot;
pub mod caveat;
pub(crate) mod explanation;
pub mod fault_band;
pub mod foreign;
pub mod state;
