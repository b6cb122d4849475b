//! Checks that a store recovers from a power loss at each of its syncs. See [`Exploration`].
//!
//! Needs the feature `faults`.

// An exploration has these steps, which `builder` connects:
//
// 1. `recording` runs the workload only once, while the disk takes a snapshot just before each sync
//    completes. Each snapshot is a *crash point*. The workload logs its acknowledgements in `acks`.
// 2. `plan` chooses some *crash states* of each crash point. A state is the snapshot without some
//    of its unsynced changes, which are the *losses* of the state.
// 3. `search` gives the states to `checker`, which runs the user's check on each in a nested scope
//    that is discarded afterwards.
// 4. If a check fails, `shrink` removes the losses that the failure does not need. Only the shrunk
//    state runs in the test's own scope, so that the usual report explains its crash or hang.

mod acks;
mod builder;
mod checker;
mod coverage;
mod failed_state;
mod failure;
mod plan;
mod recording;
pub(crate) mod saved;
mod search;
mod shrink;
mod state;
mod stray_files;
mod workload_node;

pub use acks::Acks;
pub use builder::Exploration;
pub use coverage::Coverage;
pub use state::CrashState;
