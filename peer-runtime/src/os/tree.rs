//! Trees of processes: finds the descendants of a process, and ends them even if they try to escape.

mod kill;
mod member;
mod search;
#[cfg(test)]
#[cfg(linux_backend)]
mod tests;

pub(crate) use kill::{KEEPER, LeakedProcess, SubtreeKill};
pub(crate) use member::signal;
pub(crate) use search::{Found, Roots, Search};

pub(crate) use crate::os::processes::{Seen, pid};
