//! Checks that a store recovers from a power loss at each of its syncs. See [`Exploration`].
//!
//! Needs the feature `faults`.

// The workload runs only once, while the disk takes a snapshot just before each sync completes.
// Each crash state is then checked in a nested scope that is discarded afterwards. Of the states
// that a search finds, only the shrunk one runs in the test's own scope, so that the usual report
// explains its crash or hang.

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
