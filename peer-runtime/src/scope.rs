//! A scope owns the peers, mailboxes, console and directory of a test or a program, and cleans them up when it ends.

mod barriers;
pub(crate) mod console;
mod current;
mod events;
mod eventually;
mod handle;
mod incidents;
pub(crate) mod lane;
#[cfg(feature = "faults")]
pub(crate) mod network;
mod nodes;
mod panics;
mod peers;
mod printed_panics;
mod program;
mod route;
mod settle;
mod stale;
mod survivors;
#[cfg(feature = "test")]
mod test_output;

pub(crate) use console::{Line, LineKind, Show};
pub use current::{Entered, free_port, priv_dir, scope, start, start_link};
pub(crate) use current::{
    barrier_gate, find_plain_tests, has_entered, has_peer_tests, mailboxes, mark_thread_of_test, note, root,
};

pub use eventually::eventually;
pub(crate) use handle::Attachment;
pub use handle::Scope;
pub use nodes::{Nodes, ct_peer, ct_peer_name, ct_peer_name_of};
pub(crate) use panics::Panicked;
pub(crate) use printed_panics::PrintedPanic;
pub(crate) use program::{end_by_harness, let_harness_end};
pub(crate) use route::send_to_peer;
pub(crate) use settle::{settle, settle_fully, settle_test, take_panic, unknown_crash};
pub(crate) use stale::stale_handles;
pub(crate) use survivors::{UnlinkedExit, has_survivors, remaining_scopes};
#[cfg(feature = "test")]
pub use test_output::{Printed, TestWriter, test_writer};
