//! Implementation detail of the `peer` crate: the origin, its peers and their scopes.
//!
//! Use this crate only through the `peer` crate, because this crate's interface changes without notice. Its modules
//! are public for `peer-harness` and `peer-faults`.
//!
//! Each module below is one subject, and imports only the modules that are declared before it.

#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub mod util;

#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub mod os;

#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub mod resources;

pub mod options;

pub mod output;

pub mod verdicts;

#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub mod process;

#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub mod link;

#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub mod hosts;

#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub mod faults;

pub mod state;

pub mod calls;

#[cfg_attr(not(feature = "erlang"), path = "erlang/none.rs")]
mod erlang;

mod readiness;

#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub mod snapshot;

pub mod control;

pub mod scope;

#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub mod hook;

#[cfg(any(test, fuzzing))]
pub mod fuzz;

#[doc(hidden)]
pub mod private;

pub mod public;

/// Functions for code that runs in a node. They turn the process into a node, reach the origin, and stop the node
/// gracefully.
///
/// ```
/// // The main of a server that can run as a node. Here it does not.
/// let _node = peer::node::enter();
/// match peer::node::origin() {
///     Some(origin) => origin.send("hello", peer::node::name()),
///     None => assert_eq!(peer::node::args().len(), 0),
/// }
/// ```
pub mod node {
    pub use peer_node::{
        Node, Origin, addr, args, enter, enter_booting, halt, ip, is_node, name, on_stop, origin, stopping,
    };
}

pub use calls::call::Call;
pub use control::boot::Start;
pub use control::clock::{Clock, Clocks};
pub use control::disk::Disk;
pub use control::lifecycle::Stop;
pub use control::line_wait::{LinePattern, LineWait};
pub use control::peer::Peer;
pub use options::Endpoint;
pub use options::look::Look;
pub use options::{
    BootNotice, BootNotices, BootNotify, Connection, Crashes, EnvValue, Exec, Host, Input, InvalidHost, PeerDown,
    Ready, Shutdown, Signal, StartOptions, WaitBoot,
};
pub use output::line::Line;
pub use peer_base::util::name::random_name;
pub use peer_node::{
    Address, Barrier, Error, Failure, Mailbox, Reason, Recipient, RemoteFn, RemotePanic, Result, UNLIMITED, barrier,
    block_on, mailbox,
};
pub use peer_report::facts::disk::loss::FileLoss;
pub use peer_report::facts::disk::loss::PowerLoss;
pub use scope::public::{Scope, scope as current_scope};
pub use scope::run;
pub use scope::{Entered, Nodes, allow, cargo_bin, eventually, free_port, priv_dir, start, start_link};
pub use scope::{TestWriter, at_end, test_name, test_options, test_writer};
pub use state::peer_state::PeerState;
pub use verdicts::warning::Warning;
