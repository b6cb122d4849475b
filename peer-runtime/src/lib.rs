//! Implementation detail of the `peer` crate: nodes, control connections and the harness.
//!
//! Use this crate only through `peer`: its own interface changes without notice. Modules are listed in the order in
//! which they may import each other.

#![cfg_attr(
    not(all(feature = "harness", feature = "hosts")),
    allow(dead_code, unused_imports, unreachable_pub, reason = "only these features use some items of this crate")
)]

#[cfg(not(all(target_os = "linux", target_env = "gnu")))]
compile_error!(
    "`peer` runs on Linux with the GNU C library only: a node serves before main, and other C libraries pass no arguments to \
     code that runs there. Build the tests for a target such as `x86_64-unknown-linux-gnu`"
);

mod barrier;
mod bounded_log;
mod cargo;
mod codec;
mod elf;
mod error;
mod eventually;
mod failure;
mod files;
mod io_thread;
mod ip;
mod leak;
mod mailbox;
mod mutex;
mod name;
mod options;
mod owner;
mod panic;
mod reason;
mod sanitize;
mod secure_dir;
mod setting;
mod stack_frame;
mod state;
mod threads;
mod timeouts;
mod truncate;
mod unexpected_exit;

#[cfg(feature = "erlang")]
mod term;

mod sys;
mod wire;

#[cfg(feature = "erlang")]
mod dist;

mod loader;

#[cfg(feature = "stacks")]
mod tracer;

mod stacks;

mod awaits;
mod tree;

mod resources;

mod keeper;
mod launch;
mod link;
mod process;

mod host;

mod registry;

pub mod node;
mod origin;

mod scope;

#[cfg(feature = "test")]
mod slots;

#[cfg(feature = "harness")]
mod bundle;

#[cfg(feature = "test")]
mod harness;
mod hook;

#[cfg(any(test, fuzzing))]
pub mod fuzz;

#[doc(hidden)]
pub mod private;

pub use barrier::Barrier;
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
    pub use crate::dist::{Caller, Node, NodeEvent, NodeMonitor, NodeOptions, Process, RemoteCall, Signal, node};
    pub use crate::error::{Class, Exception};
    pub use crate::node::otp::{own_node, raise};
    pub use crate::options::Erlang;
    pub use crate::origin::Eval;
    pub use crate::term::{Atom, Charlist, InvalidTerm, NoneAsNil, Pairs, Pid, Reference, Term};
}
pub use error::Error;
pub use eventually::{Look, eventually};
pub use failure::{Failure, Result};
#[cfg(feature = "test")]
pub use harness::{Member, Rank, TestStatus, comment, skip};
pub use mailbox::{Address, Mailbox, Recipient};
pub use name::random_name;
pub use options::{
    BootNotice, BootNotices, BootNotify, Connection, Crashes, EnvValue, Exec, Host, Input, InvalidHost, PeerDown,
    Ready, Shutdown, Signal, StartOptions, WaitBoot,
};
pub use origin::{Call, Line, LinePattern, LineWait, Peer, Start, Stop};
pub use panic::RemotePanic;
pub use reason::Reason;
pub use registry::RemoteFn;
pub use scope::{Entered, Nodes, Scope, barrier, free_port, mailbox, priv_dir, scope, start, start_link};
pub use state::PeerState;
pub use timeouts::UNLIMITED;
