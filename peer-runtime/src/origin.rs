//! The code that runs in the origin: one control process per peer, and the handle to that control process.
//!
//! This module talks to nodes only through the protocol, and sees a scope only as the
//! [`Owner`](crate::api::owner::Owner) of a peer.

mod address;
mod announcements;
mod backtraces;
mod barrier;
mod boot;
mod boot_result;
pub(crate) mod build;
mod call;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub mod call_name;
mod changed_options;
pub(crate) mod clock;
mod condition;
mod connection;
mod console;
mod control;
mod crash_site;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
mod describe;
pub(crate) mod disk;
mod down;
#[cfg_attr(not(feature = "erlang"), path = "origin/erlang/none.rs")]
pub(crate) mod erlang;
#[cfg_attr(not(feature = "erlang"), path = "origin/erlang_peer/none.rs")]
mod erlang_peer;
mod executable;
mod follow;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
mod footprint;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
mod handle;
mod heartbeat;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
mod identity;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
mod incarnation;
mod journal;
mod kind;
pub(crate) mod last_output;
mod leaks;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
pub(crate) mod leniency;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
mod life;
mod lifecycle;
mod line;
mod line_reader;
mod line_wait;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
mod link;
mod link_probe;
mod location;
mod nickname;
mod own_files;
mod pause;
mod peer;
mod pending_calls;
mod post_mortem;
mod readiness;
mod release;
mod resolve;
mod restart;
#[allow(missing_docs, missing_debug_implementations, reason = "not public API")]
mod scoped_names;
mod send;
mod state_machine;
mod stopped_files;
mod stopping;
mod surroundings;
mod timeline;
pub(crate) mod tool;

pub use backtraces::attach;
pub use boot::Start;
pub(crate) use boot::start;
pub use call::Call;
pub(crate) use condition::come_to_rest;
pub use condition::{is_dying, look_for_end};
pub use describe::Snapshot;
pub use footprint::Footprint;
pub use handle::Adopter;
pub use handle::{AfterRestart, Handle};
pub use incarnation::Incarnation;
pub(crate) use leaks::remove_host;
pub use lifecycle::Stop;
pub use line::Line;
pub use line_wait::{LinePattern, LineWait};
pub use restart::{restart_process, run_each};
pub(crate) use scoped_names::ScopedNames;
pub(crate) use send::post;
pub use surroundings::move_to_annex;

pub use self::peer::Peer;
