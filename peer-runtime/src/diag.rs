//! The diagnostics that only an origin needs: boot failures, caveats, leaks, and parsers for the output of servers.

pub(crate) mod boot;
pub(crate) mod caveat;
pub(crate) mod explanation;
pub(crate) mod fault_band;
pub(crate) mod foreign;
pub(crate) mod state;
