//! The control of a peer. `boot` starts it, with the steps `resolve` and `spawn`. Its `task` runs
//! it until it is gone, and most other files are the methods of [`Peer`](crate::Peer).
//!
//! It may use every subject except `scope`, which it sees only as the owner of a peer.

pub(crate) mod boot;
pub(crate) mod clock;
pub(crate) mod comeback;
pub(crate) mod disk;
pub(crate) mod guard;
pub(crate) mod lifecycle;
pub(crate) mod line_wait;
pub(crate) mod peer;
pub(crate) mod peer_dirs;
pub(crate) mod remote;
mod resolve;
pub(crate) mod restart;
mod run_turns;
mod spawn;
pub(crate) mod task;
pub(crate) mod tool;

pub use task::lost_profile::ON_LOST_PROFILE;
