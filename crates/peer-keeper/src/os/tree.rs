//! Finds the descendants of a process and kills them, even if they keep forking.

mod kill;
mod member;
mod search;
#[cfg(test)]
#[cfg(linux_backend)]
mod tests;

pub use kill::{KEEPER, LeakedProcess, SubtreeKill};
pub(crate) use member::signal;
pub use search::{Found, Roots, Search};

pub(crate) use crate::os::processes::{Seen, pid};
