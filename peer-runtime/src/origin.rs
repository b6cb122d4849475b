//! The origin's side: one control process per peer, and the handle to it.
//!
//! It knows nodes only by the protocol, and scopes only as the [`Owner`](crate::api::owner::Owner) of a peer.

mod address;
mod backtraces;
mod barrier;
mod boot;
mod boot_error;
mod call;
mod connection;
mod control;
mod crash_site;
mod describe;
#[cfg(feature = "faults")]
pub(crate) mod disk;
#[cfg_attr(not(feature = "erlang"), path = "origin/erlang/none.rs")]
pub(crate) mod erlang;
#[cfg_attr(not(feature = "erlang"), path = "origin/erlang_peer/none.rs")]
mod erlang_peer;
mod executable;
mod faults;
#[cfg(feature = "harness")]
mod footprint;
mod handle;
mod heartbeat;
pub(crate) mod last_output;
mod leaks;
mod lifecycle;
mod line_wait;
mod output;
mod peer;
mod pending_calls;
mod post_mortem;
mod readiness;
mod release;
mod send;
mod shared;
mod status;
mod timeline;

pub(crate) use backtraces::attach;
pub use boot::Start;
pub(crate) use boot::start;
pub use call::Call;
pub(crate) use describe::{Description, Snapshot};
#[cfg(feature = "harness")]
pub(crate) use footprint::Footprint;
pub(crate) use handle::{Adopter, AfterRestart, Handle};
pub(crate) use leaks::remove_host;
pub use lifecycle::Stop;
pub use line_wait::{LinePattern, LineWait};
pub use output::Line;
pub use peer::Peer;
pub(crate) use shared::{How, PeerShared};
