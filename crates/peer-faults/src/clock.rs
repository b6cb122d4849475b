//! The clock of a node: its faults and skips, their bands on the timeline, and the warnings about
//! what did not notice or follow them.

mod device;
mod escapes;
mod left_behind;
mod node_clock;
mod shortfalls;
mod skip;

pub(crate) use node_clock::{ActiveFault, NodeClock};
pub(crate) use skip::{FinishedSkip, skip_as_fault};
