//! Whether what happened to a peer fails its test. A peer reports each `incident` to its `owner`,
//! and `verdict` turns it into a failure, a warning, or something that the test asked for.
//!
//! It may use `options` and `output`. It touches no process.

pub(crate) mod announcements;
#[allow(missing_docs, reason = "not public API")]
pub(crate) mod call_warning;
pub(crate) mod ending;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub(crate) mod fault_allowances;
pub(crate) mod fault_band;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub(crate) mod incident;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub(crate) mod incidents;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub(crate) mod lost_error;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub(crate) mod nested_warning;
pub(crate) mod observation;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub(crate) mod owner;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub(crate) mod pending_warning;
pub(crate) mod python_source;
pub(crate) mod teardown;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub(crate) mod unexpected_exit;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub(crate) mod verdict;
pub(crate) mod warning;
