//! A scope owns the peers, mailboxes, transcript and directory of a test, and cleans them up when
//! it ends. Code outside any test uses the root scope, which lasts as long as the process.
//!
//! It may use every other subject.

#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
mod barriers;
mod cargo_bin;
mod current;
mod dump;
mod end;
mod events;
mod eventually;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
mod handle;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub(crate) mod lane;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
mod nested;
mod nodes;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
mod panics;
mod peer_slice;
mod peers;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub mod progress;
pub(crate) mod public;
mod route;
mod run;
mod test_output;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
mod time_off;

pub use crate::output::transcript::Show;
pub use cargo_bin::cargo_bin;
pub use current::{
    Entered, Threads, allow, at_end, checked, entered, existing, free_port, priv_dir, root, scope,
    start, start_link, test_name,
};
pub(crate) use current::{barrier_gate, find_tests_with, mailboxes, undelivered};
pub use dump::dump_on_failure;
pub use end::conclusion::{Conclusion, Occasion};
pub use end::guards::{Dropping, View, look_before_drops};
pub(crate) use end::in_node::before_halt;
pub use end::program::{end_by_harness, let_harness_end};
pub use end::settle::{settle, settle_fully, settle_test, take_panic, unknown_crash};
pub use end::sharing::share_without_scope;
pub use end::stale::stale_handles;
pub use end::survivors::{UnlinkedExit, has_survivors, remaining_scopes};
pub use eventually::eventually;
pub use handle::SharedServers;
pub use handle::{Attachment, Dump, Replayable, Scope};
pub use nested::Nested;
pub use nodes::test_options;
pub use nodes::{Nodes, ct_peer, ct_peer_labelled, ct_peer_name, ct_peer_name_of};
pub use peer_slice::PeerSlice;
pub(crate) use route::send_to_peer;
pub use run::run;
pub use test_output::{TestWriter, test_writer};
