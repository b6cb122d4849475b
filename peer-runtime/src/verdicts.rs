//! Whether what happened to a peer fails its test. A peer reports each `incident` to its `owner`,
//! and `verdict` turns it into a failure, a warning, or something that the test asked for.
//!
//! It may use `options` and `output`. It touches no process.

pub(crate) mod announcements;
#[allow(missing_docs, reason = "not public API")]
pub mod call_warning;
pub(crate) mod ending;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub mod fault_allowances;
pub mod fault_band;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub mod incident;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub mod incidents;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub mod lost_error;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub mod observation;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub mod owner;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub mod pending_warning;
pub(crate) mod python_source;
pub(crate) mod teardown;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub mod unexpected_exit;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub mod verdict;
pub mod warning;
