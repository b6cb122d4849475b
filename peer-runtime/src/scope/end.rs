//! The end of a scope (`conclusion`), and the peers that end before it or outlive it.

pub(super) mod cleanups;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub(super) mod conclusion;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub(super) mod guards;
pub(super) mod in_node;
mod loans;
pub(super) mod program;
pub(super) mod settle;
pub(super) mod sharing;
pub(super) mod stale;
pub(super) mod stop_order;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub(super) mod survivors;
