//! The diagnostics that only an origin needs: boot failures, caveats, leaks, and parsers for the output of servers.

pub(crate) mod boot;
pub(crate) mod caveat;
pub(crate) mod description;
pub(crate) mod explanation;
#[cfg(feature = "test")]
pub(crate) mod fault_band;
pub(crate) mod foreign;
#[cfg(feature = "test")]
pub(crate) mod labels;
pub(crate) mod leak;
pub(crate) mod line;
pub(crate) mod state;
pub(crate) mod timeline;
