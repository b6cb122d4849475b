//! A scope owns the peers, mailboxes, console and directory of a test, and cleans them up when it ends. Code outside
//! any test uses the root scope, which lasts as long as the process.

#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
mod barriers;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
mod conclusion;
pub(crate) mod console;
mod current;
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
mod peers;
mod program;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub mod progress;
pub(crate) mod public;
mod route;
mod settle;
mod stale;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
mod survivors;
mod test_output;

pub use conclusion::{Conclusion, Occasion};
pub use console::Show;
pub use current::{
    Entered, allow, checked, free_port, has_entered, mark_thread_of_test, priv_dir, root, scope, start, start_link,
};
pub(crate) use current::{barrier_gate, find_plain_tests, has_peer_tests, mailboxes, note};
pub use eventually::eventually;
pub use handle::{Attachment, Replayable, Scope};
pub use nested::Nested;
pub use nodes::{Nodes, ct_peer, ct_peer_name, ct_peer_name_of};
pub use program::{end_by_harness, let_harness_end};
pub(crate) use route::send_to_peer;
pub use settle::{settle, settle_fully, settle_test, take_panic, unknown_crash};
pub use stale::stale_handles;
pub use survivors::{UnlinkedExit, has_survivors, remaining_scopes};
pub use test_output::{Printed, TestWriter, test_writer};
