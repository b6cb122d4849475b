//! Checks that a store recovers from a power loss at each of its syncs. See [`Exploration`].
//!
//! Needs the feature `faults`.

mod acks;
mod builder;
mod checker;
mod coverage;
mod finding;
mod original;
mod plan;
mod recording;
pub(crate) mod saved;
mod search;
mod shrink;
mod state;
mod strays;

pub use acks::Acks;
pub use builder::Exploration;
pub use coverage::Coverage;
pub use state::CrashState;
