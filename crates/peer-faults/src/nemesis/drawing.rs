//! Draws, varies and shrinks schedules.
//!
//! | module | job |
//! |---|---|
//! | `defaults` | fills in the faults that a test has left to the nemesis |
//! | `spec` | draws a schedule from the faults of a test and a seed |
//! | `variation` | varies those faults for one round of a campaign |
//! | `combination` | adds second faults, triggers on syncs, torn writes and busy clients to such a round |
//! | `round_events` | finds the rare log messages and the syncs of a round that has ended |
//! | `guide` | learns from those events which faults and triggers later rounds should use |
//! | `shrink` | removes faults from a schedule that has failed |
//!
//! Users store seeds, so a seed must give the same schedule in every release. The number and the
//! order of the calls to `Dice` must therefore stay as they are, even where a result is not used.

pub(crate) mod combination;
pub(crate) mod defaults;
pub(crate) mod guide;
pub(crate) mod round_events;
pub(crate) mod shrink;
pub(crate) mod spec;
pub(crate) mod variation;
