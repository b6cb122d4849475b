//! A scope owns the peers, mailboxes, console and directory of a test, and cleans them up when it ends. Code outside
//! any test uses the root scope, which lasts as long as the process.

#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
mod barriers;
mod cargo_bin;
mod cleanups;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
mod conclusion;
pub(crate) mod console;
mod current;
mod events;
mod eventually;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
mod handle;
mod in_node;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub(crate) mod lane;
mod loans;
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
mod run;
mod settle;
mod shared_servers;
mod sharing;
mod stale;
mod stop_order;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
mod survivors;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
mod teardown;
mod test_options;
mod test_output;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
mod time_off;

pub use cargo_bin::cargo_bin;
pub use conclusion::{Conclusion, Occasion};
pub use console::Show;
pub use current::{
    Entered, Threads, allow, at_end, checked, entered, existing, free_port, priv_dir, root, scope, start, start_link,
    test_name,
};
pub(crate) use current::{barrier_gate, find_tests_with, mailboxes, note};
pub use eventually::eventually;
pub use handle::{Attachment, Replayable, Scope};
pub(crate) use in_node::before_halt;
pub use nested::Nested;
pub use nodes::{Nodes, ct_peer, ct_peer_name, ct_peer_name_of};
pub use program::{end_by_harness, let_harness_end};
pub(crate) use route::send_to_peer;
pub use run::run;
pub use settle::{settle, settle_fully, settle_test, take_panic, unknown_crash};
pub use shared_servers::SharedServers;
pub use sharing::share_without_scope;
pub use stale::stale_handles;
pub use survivors::{UnlinkedExit, has_survivors, remaining_scopes};
pub use teardown::{Dropping, View, look_before_drops};
pub use test_options::test_options;
pub use test_output::{TestWriter, test_writer};
