//! The diagnostics that only an origin needs: boot failures, caveats, leaks, and parsers for the output of servers.

pub(crate) mod boot;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub mod caveat;
pub(crate) mod explanation;
pub mod fault_band;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub mod foreign;
pub mod state;
