//! The stacks of all threads of a node, taken from outside: a node that hangs answers nothing.
//!
//! `sample` stops the nodes for about a millisecond and copies their stacks. What takes longer, to unwind the stacks and
//! to name their frames, works on the copy. Without the feature `stacks`, nothing is sampled.

#[cfg(not(feature = "stacks"))]
mod none;
#[cfg(feature = "stacks")]
mod traced;
mod view;

#[cfg(not(feature = "stacks"))]
pub(crate) use none::{OwnStack, OwnThread, Stacks, copied, describe, of_crash};
#[cfg(feature = "stacks")]
pub(crate) use traced::{OwnStack, OwnThread, Stacks, copied, describe, of_crash};
pub(crate) use view::{NodeStacks, Stack};

/// What a node may be doing for its origin.
#[cfg_attr(not(feature = "stacks"), expect(dead_code, reason = "nothing looks for them"))]
pub(crate) struct Functions {
    /// The paths of all remote functions.
    pub(crate) remote: Vec<String>,
    /// The node and the path of each function that was called and has not returned.
    pub(crate) in_flight: Vec<(String, String)>,
}
