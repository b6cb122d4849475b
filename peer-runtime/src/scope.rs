//! A scope owns the peers, mailboxes, console and directory of a test, and cleans them up when it ends. Code outside
//! any test uses the root scope, which lasts as long as the process.

mod barriers;
mod conclusion;
pub(crate) mod console;
mod current;
mod events;
mod eventually;
mod handle;
#[cfg(feature = "faults")]
mod healing;
pub(crate) mod lane;
mod nested;
#[cfg(feature = "faults")]
pub(crate) mod network;
mod nodes;
mod panics;
mod peers;
mod program;
pub(crate) mod progress;
mod route;
mod settle;
mod stale;
mod survivors;
mod test_output;

pub use current::{Entered, allow, free_port, priv_dir, scope, start, start_link};
pub(crate) use current::{barrier_gate, has_peer_tests, mailboxes, note};
pub use eventually::eventually;
pub use handle::Scope;
#[cfg(feature = "faults")]
pub(crate) use healing::heal_all;
pub use nodes::{Nodes, ct_peer, ct_peer_name, ct_peer_name_of};
pub(crate) use route::send_to_peer;
pub(crate) use settle::take_panic;
pub use test_output::{TestWriter, test_writer};
pub(crate) use {
    conclusion::{Conclusion, Occasion},
    console::Show,
    current::{find_plain_tests, has_entered, mark_thread_of_test, root},
    handle::Attachment,
    program::{end_by_harness, let_harness_end},
    settle::{settle, settle_fully, settle_test, unknown_crash},
    stale::stale_handles,
    survivors::{UnlinkedExit, has_survivors, remaining_scopes},
};
pub(crate) use {handle::Replayable, nested::Nested};
