//! Lets a server run as a node of a `peer` test, so that the test can call functions in it.
//!
//! A server depends on this crate, and its tests depend on the crate `peer`. This crate contains no test harness and no
//! fault injection, and it starts no processes. That stays true whichever features of `peer` the tests enable.
//!
//! ```
//! /// A test calls this with `server.apply("mydb", "rows", ())`.
//! #[peer_node::remote]
//! fn rows() -> usize {
//!     0
//! }
//!
//! fn main() {
//!     let node = peer_node::enter_booting(); // does nothing unless a test started this process
//!     // Bind the server's ports here.
//!     node.started(); // now `ct_peer!` returns in the test
//! #   assert!(!peer_node::is_node());
//! }
//! ```
//!
//! | to | use |
//! |---|---|
//! | become a node | [`enter`], or [`enter_booting`] and [`Node::started`] |
//! | let the test call a function | [`remote`] |
//! | send a message to the test | [`origin`], or an [`Address`] that the test has passed |
//! | receive messages | [`mailbox`] |
//! | wait for the test and the other nodes | [`barrier`] |
//! | shut down in order | [`on_stop`], [`stopping`] |
//!
//! The crate `peer` re-exports these items, and their examples are written from a test's point of view. Where an
//! example has `peer::node::name()` or `peer::mailbox(..)`, a server writes `peer_node::name()` or
//! `peer_node::mailbox(..)`.
//!
//! On Windows, the crate compiles to stubs, which behave as if the process were not a node. There are no stubs for
//! barriers.
//!
//! # Features
//! - `erlang`: adds the module `erlang`, and lets an Erlang node start this server as its peer. The feature `erlang` of
//!   the crate `peer` also enables this feature.

// Without `hide`, every item would be marked "Unix only", although Windows has stubs.
#![cfg_attr(docsrs, feature(doc_cfg), doc(auto_cfg(hide(unix))))]

// The hidden modules are the interface to `peer-runtime`. Each module imports only the modules that are declared above
// it.
#[cfg(all(unix, feature = "erlang"))]
#[doc(hidden)]
pub use peer_etf as term;
#[cfg(all(unix, not(feature = "erlang")))]
#[doc(hidden)]
pub mod term;

#[cfg(unix)]
#[doc(hidden)]
#[allow(missing_debug_implementations, reason = "only `peer-runtime` uses these items")]
pub mod diag;

#[cfg(all(unix, feature = "erlang"))]
#[doc(hidden)]
#[allow(missing_debug_implementations, reason = "only `peer-runtime` uses these items")]
pub mod distribution;

#[cfg(unix)]
#[doc(hidden)]
#[allow(missing_debug_implementations, reason = "only `peer-runtime` uses these items")]
pub mod api;

#[cfg(unix)]
#[doc(hidden)]
#[allow(missing_debug_implementations, reason = "only `peer-runtime` uses these items")]
pub mod protocol;

#[cfg(unix)]
#[doc(hidden)]
#[allow(missing_debug_implementations, reason = "only `peer-runtime` uses these items")]
pub mod node;

#[cfg(unix)]
#[doc(hidden)]
#[path = "private.rs"]
pub mod __private;

#[cfg(not(unix))]
mod inert;
#[cfg(not(unix))]
pub use inert::*;

#[cfg(unix)]
pub use {
    api::barrier::Barrier,
    api::block_on::block_on,
    api::mailbox::{Address, Mailbox, Recipient},
    diag::error::Error,
    diag::failure::{Failure, Result},
    diag::panic::RemotePanic,
    node::route::mailbox,
    node::{
        Node, Origin, addr, args, barrier, enter, enter_booting, halt, ip, is_node, name, on_stop, origin, stopping,
    },
    peer_base::{Reason, UNLIMITED},
    peer_macros::node_remote as remote,
    protocol::registry::RemoteFn,
};

/// Erlang's terms, and this process as a node of an Erlang cluster. Needs the feature `erlang`.
#[cfg(all(unix, feature = "erlang"))]
pub mod erlang {
    pub use peer_etf::{Atom, Charlist, InvalidTerm, NoneAsNil, Pairs, Pid, Reference, Term};

    pub use crate::diag::error::{Class, Exception};
    pub use crate::distribution::{
        Caller, Node, NodeEvent, NodeMonitor, NodeOptions, Process, RemoteCall, Signal, node,
    };
    pub use crate::node::erlang::{own_node, raise};
}
