//! Implementation detail of the `peer` crate: the origin, its peers and their scopes.
//!
//! Use this crate only through the `peer` crate, because this crate's interface changes without notice. Its modules
//! are public for `peer-harness` and `peer-faults`.
//!
//! Each module below imports only the modules that are declared before it.

#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub mod util;

#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub mod os;

pub mod diag;

pub mod api;

mod protocol;

#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub mod resources;

#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub mod process;

#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub mod faults;

pub mod origin;

pub mod scope;

#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub mod hook;

#[cfg(any(test, fuzzing))]
pub mod fuzz;

#[doc(hidden)]
pub mod private;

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

/// Erlang support: represent Erlang terms, start Erlang nodes as peers, and join this process to an Erlang cluster.
///
/// Needs the feature `erlang`.
///
/// ```
/// use peer::erlang::{Atom, Term};
/// let reply: Result<u8, Atom> = Term::new(&(Atom::new("error"), Atom::new("enoent")))?.get()?;
/// assert_eq!(reply, Err(Atom::new("enoent")));
/// # Ok::<(), peer::erlang::InvalidTerm>(())
/// ```
#[cfg(feature = "erlang")]
pub mod erlang {
    pub use peer_node::erlang::*;

    pub use crate::api::options::Erlang;
    pub use crate::origin::erlang::Eval;
}
pub use api::look::Look;
pub use api::options::Endpoint;
pub use api::options::{
    BootNotice, BootNotices, BootNotify, Connection, Crashes, EnvValue, Exec, Host, Input, InvalidHost, PeerDown,
    Ready, Shutdown, Signal, StartOptions, WaitBoot,
};
pub use api::warning::Warning;
pub use diag::state::PeerState;
pub use origin::disk::Disk;
pub use origin::{Call, Line, LinePattern, LineWait, Peer, Start, Stop};
pub use peer_base::util::name::random_name;
pub use peer_node::{
    Address, Barrier, Error, Failure, Mailbox, Reason, Recipient, RemoteFn, RemotePanic, Result, UNLIMITED, barrier,
    block_on, mailbox,
};
pub use peer_report::facts::disk::loss::FileLoss;
pub use peer_report::facts::disk::loss::PowerLoss;
pub use scope::public::{Scope, scope as current_scope};
pub use scope::{Entered, Nodes, allow, cargo_bin, eventually, free_port, priv_dir, start, start_link};
pub use scope::{TestWriter, test_writer};
