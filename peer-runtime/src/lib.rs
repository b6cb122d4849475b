//! Implementation detail of the `peer` crate: nodes, control connections and the harness.
//!
//! Use this crate only through `peer`: its own interface changes without notice. Modules are listed in the order in
//! which they may import each other.

#![cfg_attr(
    not(all(feature = "erlang", feature = "harness", hosts)),
    allow(dead_code, unused_imports, unreachable_pub, reason = "only these features use some items of this crate")
)]

#[cfg(not(any(target_os = "linux", target_os = "macos")))]
compile_error!("among Unix systems, `peer` supports only Linux and macOS");

mod util;

mod os;

#[cfg_attr(not(feature = "erlang"), path = "term/none.rs")]
mod term;

mod diag;

#[cfg(feature = "erlang")]
mod distribution;

#[cfg(feature = "faults")]
pub mod history;

mod api;

mod protocol;

mod resources;
mod stacks;

mod process;

mod net;

mod disk;

pub mod node;
mod origin;

mod scope;

#[cfg(feature = "faults")]
pub mod nemesis;

#[cfg(feature = "test")]
mod harness;

mod hook;

#[cfg(any(test, fuzzing))]
pub mod fuzz;

#[doc(hidden)]
pub mod private;

pub use api::barrier::Barrier;
/// Erlang: its terms, its nodes, and this process as one of them.
///
/// ```
/// use peer::erlang::{Atom, Term};
/// let reply: Result<u8, Atom> = Term::new(&(Atom::new("error"), Atom::new("enoent")))?.get()?;
/// assert_eq!(reply, Err(Atom::new("enoent")));
/// # Ok::<(), peer::erlang::InvalidTerm>(())
/// ```
#[cfg(feature = "erlang")]
pub mod erlang {
    pub use crate::api::options::Erlang;
    pub use crate::diag::error::{Class, Exception};
    pub use crate::distribution::{
        Caller, Node, NodeEvent, NodeMonitor, NodeOptions, Process, RemoteCall, Signal, node,
    };
    pub use crate::node::erlang::{own_node, raise};
    pub use crate::origin::erlang::Eval;
    pub use crate::term::{Atom, Charlist, InvalidTerm, NoneAsNil, Pairs, Pid, Reference, Term};
}
pub use api::block_on::block_on;
pub use api::look::Look;
pub use api::mailbox::{Address, Mailbox, Recipient};
pub use api::options::{
    BootNotice, BootNotices, BootNotify, Connection, Crashes, EnvValue, Exec, Host, Input, InvalidHost, PeerDown,
    Ready, Shutdown, Signal, StartOptions, WaitBoot,
};
pub use diag::error::Error;
pub use diag::failure::{Failure, Result};
pub use diag::panic::RemotePanic;
pub use diag::reason::Reason;
pub use diag::state::PeerState;
#[cfg(feature = "test")]
pub use harness::{Member, Rank, TestStatus, comment, skip};
pub use node::barrier;
pub use node::route::mailbox;
pub use origin::{Call, Line, LinePattern, LineWait, Peer, Start, Stop};
pub use protocol::registry::RemoteFn;
pub use scope::{Entered, Nodes, Scope, eventually, free_port, priv_dir, scope, start, start_link};
#[cfg(feature = "test")]
pub use scope::{TestWriter, test_writer};
pub use util::name::random_name;
pub use util::timeouts::UNLIMITED;
#[cfg(feature = "faults")]
pub use {
    api::options::Endpoint,
    scope::network::{Endpoints, Link, Net, NetFault},
};
#[cfg(feature = "faults")]
pub use {disk::FileLoss, disk::PowerLoss, origin::disk::Disk};
